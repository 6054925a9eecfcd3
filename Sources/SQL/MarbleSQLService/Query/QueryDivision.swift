package import MarbleArrow
package import MarbleDB
package import MarbleSQLProcess

/// A query that only filters and projects a distributed table, and so can run on each shard separately.
package struct QueryDivision: Sendable {
    /// With stored names.
    package let request: SQLRequest
    /// The scan that has all rows that the query needs.
    package private(set) var scan: ScanRequest
    private let sql: SQLService

    /// Nil if the statement can't be divided.
    package init?(_ prepared: PreparedStatement, in session: SQLSession) async throws {
        let (sql, ticket, database) = (session.sql, prepared.ticket, session.host.database)
        // A transaction's changes and a session's names are only on this node.
        guard prepared.isQuery, ticket.transaction == nil, ticket.parameters?.rowCount ?? 1 == 1,
            database.isDistributed, sql.session == nil, prepared.parsed.backendCalls == nil,
            !prepared.parsed.readsOnlyActivity
        else { return nil }
        try await sql.host.linearize()
        let statement = try sql.parser(in: nil).current(prepared.parsed, ticket, in: nil)
        request = try SQLRequest(sql: statement.text, parameters: ticket.parameters)
        guard statement.names.views.isEmpty,
            let found = try await sql.bound(to: statement.names).process.rowwiseScan(of: request),
            let table = try? sql.table(found.table), database.isDistributed(table: table.name),
            // A lookup by key takes less time than pinning a snapshot.
            statement.pointQuery?.request(for: table, ticket.parameters) == nil
        else { return nil }
        // A statement that DuckDB refuses must not leave a pin behind.
        _ = try await sql.describer.describe(statement, ticket)
        self.sql = sql
        scan = ScanRequest(table: table.name)
        scan.isUnordered = true
        scan.condition = found.condition
        // The condition only rules out shards.
        if (try? database.schema(of: scan)) == nil { scan.condition = nil }
    }

    /// The result's columns in a pinned snapshot. The table may have been altered before it was pinned.
    package func schema(on shards: ScanRequest) async throws -> ArrowSchema {
        try await sql.process.describe(request, from: .endpoint(shards)).schema
    }
}
