internal import MarbleFlight
internal import MarbleSQL

/// Runs a query, in its transaction or on the newest rows.
struct QueryRun: Sendable {
    let sql: SQLService
    let ticket: SQLTicket

    /// Takes the messages of the result.
    ///
    /// - Parameter take: is also told whether the next message, or the end, comes at once.
    func read(
        _ statement: ParsedStatement, _ context: FlightCallContext,
        _ take: (FlightData, _ isFollowed: Bool) async throws -> Void
    ) async throws {
        try sql.resources.transactions.checkUser(of: ticket.transaction, context)
        guard let transaction = ticket.transaction else {
            try await sql.host.linearize()
            var hasResult = false
            do {
                return try await read(statement, in: nil) {
                    hasResult = true
                    try await take($0, $1)
                }
            } catch let error as FlightError where error.reason == .shardUnavailable && !hasResult {
                // A node may have failed during the query, and a new snapshot uses other replicas.
                return try await read(statement, in: nil, take)
            }
        }
        do {
            try await read(statement, in: sql.scope(in: transaction), take)
        } catch let error as FlightError {
            throw error.inTransaction
        }
    }

    private func read(
        _ statement: ParsedStatement, in scope: StatementScope?,
        _ take: (FlightData, _ isFollowed: Bool) async throws -> Void
    ) async throws {
        let statement: ParsedStatement = try sql.parser(in: ticket.transaction).current(
            statement, ticket, in: scope)
        if let (explanation, change) = statement.explained {
            return try await ExplainRun(
                sql: sql, statement: statement, parameters: ticket.parameters, scope: scope
            ).read(explanation, of: change) { try await take($0, false) }
        }
        let direct = DirectReads(sql: sql, scope: scope)
        if let (schema, batches) = try await direct.result(of: statement, ticket.parameters) {
            try await take(FlightData(schema: schema), true)
            for batch in batches { try await take(FlightData(batch: batch), true) }
            return
        }
        let request = try SQLRequest(sql: statement.text, parameters: ticket.parameters)
        try await sql.bound(to: statement.names).engine.read(request, from: StatementSource(scope))
        {
            try await take($0, false)
        }
    }
}
