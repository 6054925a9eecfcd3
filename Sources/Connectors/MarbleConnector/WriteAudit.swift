internal import MarbleArrow
internal import MarbleClient
internal import MarbleFlight
internal import MarbleJSON
internal import NIOCore

/// Distinguishes writes from the expiry of rows. Both violate `UnchangedTables`, but the change stream has the operation.
package struct WriteAudit: Sendable {
    private enum History {
        case onlyExpired(through: UInt64)
        case written(firstAt: UInt64)
        /// The changes are no longer retained, or the table was altered or dropped.
        case unknown
    }

    private let cluster: ConnectorClient

    package init(_ cluster: ConnectorClient) { self.cluster = cluster }

    /// The retention column of each table whose rows expire.
    package func retentionColumns() async throws -> [String: String] {
        try await cluster.definitions().reduce(into: [:]) {
            if $1.options?["retention"] != nil { $0[$1.name] = $1.options?["retention_column"] }
        }
    }

    /// The tables that violate a condition, unless expiry is known to be the only cause.
    package func tables(violating condition: UnchangedTables) async throws -> [String] {
        let changed = try await cluster.tables(violating: condition)
        let expired = try await onlyExpired(among: changed, after: condition.index)
        return changed.filter { expired[$0] == nil }
    }

    /// Whether a table with retention is known to have a write between two log indexes, excluding both.
    package func hasWrite(to table: String, column: String, after start: UInt64, before end: UInt64)
        async throws -> Bool
    {
        guard case .written(let index) = try await history(of: table, column: column, after: start)
        else { return false }
        return index < end
    }

    /// Moves a condition past the expiries that violate it. Returns nil if there are none, or if there are other changes.
    func renewed(_ condition: UnchangedTables) async throws -> UnchangedTables? {
        let changed = try await cluster.tables(violating: condition)
        let expired = try await onlyExpired(among: changed, after: condition.index)
        // The other tables are tested again, because the new index can be later than their first test.
        let others = UnchangedTables(
            condition.names.filter { expired[$0] == nil }, since: condition.index)
        guard let index = expired.values.min(), index > condition.index,
            try await tables(violating: others).isEmpty
        else { return nil }
        return UnchangedTables(condition.names, since: index)
    }

    /// The tables whose only changes are expiries, each with the log index up to which that is known.
    private func onlyExpired(among tables: [String], after index: UInt64) async throws -> [String:
        UInt64]
    {
        guard !tables.isEmpty else { return [:] }
        var found: [String: UInt64] = [:]
        for (table, column) in try await retentionColumns() where tables.contains(table) {
            if case .onlyExpired(let end) = try await history(
                of: table, column: column, after: index)
            {
                found[table] = end
            }
        }
        for table in try await cluster.tablesReplaced(after: index) { found[table] = nil }
        return found
    }

    private func history(of table: String, column: String, after index: UInt64) async throws
        -> History
    {
        let ticket = JSONWriter.object {
            $0.member("changes", table)
            $0.member("after", index)
            $0.member("follow", false)
            $0.key("columns")
            $0.array([column]) { $0.value($1) }
        }
        var cursor = ChangeCursor(ChangeRequest(table: table, after: index))
        do {
            for try await message in try await cluster.client.doGet(
                FlightTicket(String(buffer: ticket)))
            {
                guard let rows = try cursor.receive(message).rows else { continue }
                for row in 0..<rows.rowCount {
                    if case .text("expire")? = rows.column("_operation")?.value(at: row) {
                        continue
                    }
                    guard case .uint(let first)? = rows.column("_index")?.value(at: row) else {
                        return .unknown
                    }
                    return .written(firstAt: first)
                }
            }
        } catch {
            guard [.outOfRange, .notFound, .invalidArgument].contains(error.code) else {
                throw error
            }
            return .unknown
        }
        return .onlyExpired(through: cursor.index ?? index)
    }
}
