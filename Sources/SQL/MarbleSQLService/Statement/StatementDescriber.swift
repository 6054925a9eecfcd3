package import MarbleArrow
internal import MarbleDB
internal import MarbleFlight
internal import MarbleSQLProcess
internal import MarbleSQLSyntax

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
    private var cache: StatementCache<StatementDescription> {
        sql.hasExactResults ? sql.resources.exactDescriptions : sql.resources.descriptions
    }

    /// What a statement's result looks like, and its parameters. No columns for a change without `RETURNING`.
    func describe(_ statement: ParsedStatement, _ ticket: SQLTicket) async throws
        -> StatementDescription
    {
        let transaction = try ticket.transaction.map { try sql.resources.transactions.find($0) }
        func known(_ version: Int) -> StatementDescription? {
            cache.find(ticket.sql, for: host.access, catalogVersion: version)
                .flatMap { $0.dependsOnValues && ticket.parameters != nil ? nil : $0 }
        }
        // Only the columns of a result must be current; the types of parameters are hints.
        let hasResult = statement.change == .query || statement.change.returning != nil
        let isCurrent = transaction.map { $0.hasSnapshot && !$0.hasOlderCatalog } ?? false
        if !hasResult || isCurrent, let known = known(database.catalog.version) {
            return known
        }
        if !statement.readsOnlyActivity { try await host.linearizeInterruptibly() }
        if let transaction, transaction.hasOlderCatalog {
            let scope = try await StatementScope(host, in: transaction)
            do { return try await describe(statement, ticket, in: scope) } catch {
                throw await scope.diagnose(error)
            }
        }
        let version = database.catalog.version
        if let known = known(version) { return known }
        let found = try await describe(statement, ticket, in: nil)
        if !hasResult || ticket.parameters == nil {
            cache.remember(
                found,
                byteCount: 256 * (found.schema.fields.count + found.parameterSchema.fields.count),
                of: ticket.sql, for: host.access, catalogVersion: version)
        }
        return found
    }

    /// The types that the expressions of a definition give their parameters, by the parameters' numbers.
    ///
    /// It has none if the definition names something that doesn't exist. Running the definition reports that, or has nothing to do.
    func parameters(ofDefinition prepared: PreparedStatement) async throws -> [(Int, ArrowField)] {
        try await host.linearizeInterruptibly()
        do {
            let statement = try sql.parser(in: nil).current(
                prepared.parsed, prepared.ticket, in: nil)
            var (query, names): (String, StatementNames) = ("", statement.names)
            switch TypingQuery(statement.change) {
            case nil: return []
            case .query(let text): query = text
            case .view(let view):
                names = try sql.resolver.names(ofNew: view)
                (query, names.typeOwner) = (names.views.removeLast().query, view.name)
            }
            let (text, numbers) = SQLText(query).numberingParameters()
            let description = try await StatementDescriber(sql: sql.bound(to: names))
                .describe(SQLRequest(sql: text.description), in: nil)
            return Array(zip(numbers, description.parameterSchema.fields))
        } catch let error as FlightError where error.code == .notFound { return [] }
    }

    private func describe(
        _ statement: ParsedStatement, _ ticket: SQLTicket, in scope: StatementScope?
    ) async throws
        -> StatementDescription
    {
        let statement: ParsedStatement = try sql.parser(in: ticket.transaction).current(
            statement, ticket, in: scope)
        func run() async throws -> StatementDescription {
            try await StatementDescriber(sql: sql.bound(to: statement.names)).describe(
                statement, parameters: ticket.parameters, in: scope)
        }
        guard let caller = host.caller else { return try await run() }
        return try await sql.resources.running.track(
            ticket.clientText, of: caller, in: ticket.transaction, isDescription: true, run)
    }

    private func describe(
        _ statement: ParsedStatement, parameters values: ArrowRecordBatch?,
        in scope: StatementScope?
    ) async throws -> StatementDescription {
        let change: StatementTree = statement.change
        guard change != .query else {
            return try await describe(
                SQLRequest(sql: statement.text, parameters: values), in: scope)
        }
        var description = StatementDescription()
        guard case .rows(let rows) = change else { return description }
        let plan = try RowChangePlan(rows, of: scope?.table(rows.table) ?? sql.table(rows.table))
        // DuckDB needs hundreds of bytes for each literal, and would find no parameter.
        if case .insert(let insert, nil) = plan.method, insert.conflict == nil,
            insert.returning == nil,
            let values = insert.values, values.isLong, values.parameterUses.isEmpty
        {
            return description
        }
        let search = try plan.search(isDescribed: true)
        do {
            let request = try SQLRequest(sql: search.text, change: search.change)
            description.parameterSchema = try await describe(request, in: scope).parameterSchema
        } catch let error as FlightError {
            throw error.about(change)
        }
        if var query = plan.returningQuery {
            if sql.hasExactResults { query = SQLText(query).numberingParameters().text.description }
            description.schema = try await describe(SQLRequest(sql: query), in: scope).schema
        }
        return description
    }

    private func describe(_ request: SQLRequest, in scope: StatementScope?) async throws
        -> StatementDescription
    {
        // With the values of parameters, DuckDB may have to start the statement to learn its types.
        let mayScan = scope != nil || request.parameters != nil
        var request = request
        if sql.hasExactResults { request.isStored = true }
        return try await sql.process.describe(
            request, from: mayScan ? StatementSource(scope) : .definitions)
    }
}
