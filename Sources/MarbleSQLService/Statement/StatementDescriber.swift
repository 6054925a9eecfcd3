package import MarbleArrow
internal import MarbleDB
internal import MarbleFlight
internal import MarbleSQL

/// The columns of a statement's result, and its parameters.
package struct StatementDescription: Sendable {
    package var schema: ArrowSchema = ArrowSchema([])
    package var parameterSchema: ArrowSchema = ArrowSchema([])
    /// Whether other values of the parameters may give the result other types.
    var dependsOnValues: Bool = false
}

/// Describes statements without running them.
struct StatementDescriber: Sendable {
    let sql: SQLService

    private var host: any SQLHost { sql.host }
    private var database: Database { host.database }

    /// What a statement's result looks like, and its parameters. No columns for a change without `RETURNING`.
    func describe(_ statement: ParsedStatement, _ ticket: SQLTicket) async throws
        -> StatementDescription
    {
        let transaction = try ticket.transaction.map { try sql.resources.transactions.find($0) }
        func known(_ version: Int) -> StatementDescription? {
            sql.resources.descriptions.find(ticket.sql, for: host.access, catalogVersion: version)
                .flatMap { $0.dependsOnValues && ticket.parameters != nil ? nil : $0 }
        }
        // Only the columns of a result must be current; the types of parameters are hints.
        let hasResult = statement.change == .query || statement.change.returning != nil
        let isCurrent = transaction.map { $0.hasSnapshot && !$0.hasOlderCatalog } ?? false
        if !hasResult || isCurrent, let known = known(database.catalog.version) {
            return known
        }
        try await host.linearize()
        if let transaction, transaction.hasOlderCatalog {
            let scope = try await StatementScope(host, in: transaction)
            do { return try await describe(ticket, in: scope) } catch {
                throw await scope.diagnose(error)
            }
        }
        let version = database.catalog.version
        if let known = known(version) { return known }
        let found = try await describe(ticket, in: nil)
        if !hasResult || ticket.parameters == nil {
            sql.resources.descriptions.remember(
                found, of: ticket.sql, for: host.access, catalogVersion: version)
        }
        return found
    }

    private func describe(_ ticket: SQLTicket, in scope: StatementScope?) async throws
        -> StatementDescription
    {
        let statement: ParsedStatement = try sql.parser(in: ticket.transaction).described(
            ticket.sql, in: scope)
        return try await StatementDescriber(sql: sql.bound(to: statement.names)).describe(
            statement, parameters: ticket.parameters, in: scope)
    }

    private func describe(
        _ statement: ParsedStatement, parameters values: ArrowRecordBatch?,
        in scope: StatementScope?
    ) async throws -> StatementDescription {
        let change: SQLChange = statement.change
        guard change != .query else {
            return try await describe(
                SQLRequest(sql: statement.text, parameters: values), in: scope)
        }
        let parameterSchema = try await parameters(of: change, in: scope) ?? ArrowSchema([])
        guard let returning = change.returning else {
            return StatementDescription(parameterSchema: parameterSchema)
        }
        // The table's own columns, as they would be written.
        let table = try scope?.table(returning.table) ?? sql.table(returning.table)
        let name = returning.alias ?? table.name.sqlName
        var source: String = "\(table.name.sqlName) AS \(name)"
        if case .edit(let edit) = change, edit.hasMergeAction(in: table) {
            source += ", (SELECT '' AS merge_action)"
        }
        let request = try SQLRequest(sql: "SELECT \(returning.list) FROM \(source)")
        return StatementDescription(
            schema: try await describe(request, in: scope).schema, parameterSchema: parameterSchema)
    }

    private func describe(_ request: SQLRequest, in scope: StatementScope?) async throws
        -> StatementDescription
    {
        // With the values of parameters, DuckDB may have to start the statement to learn its types.
        let mayScan = scope != nil || request.parameters != nil
        return try await sql.engine.describe(
            request, from: mayScan ? StatementSource(scope) : .definitions)
    }

    /// What the parameters of a change are, as far as DuckDB knows; nil if it can't have any.
    private func parameters(of change: SQLChange, in scope: StatementScope?) async throws
        -> ArrowSchema?
    {
        let search: SQLRowSearch
        switch change {
        case .insert(let insert):
            search = try SQLRowSearch(
                insert, of: scope?.table(insert.table) ?? sql.table(insert.table))
        case .update(let rows), .delete(let rows):
            search = try SQLRowSearch(rows, of: scope?.table(rows.table) ?? sql.table(rows.table))
        case .edit(let edit):
            search = try SQLEditSearch(edit, of: scope?.table(edit.table) ?? sql.table(edit.table))
                .search(rowCountMax: nil, isDescribed: true)
        default: return nil
        }
        do {
            return try await describe(
                SQLRequest(sql: search.text, change: search.change), in: scope
            )
            .parameterSchema
        } catch let error as FlightError {
            throw error.about(change)
        }
    }
}
