internal import MarbleArrow
internal import MarbleFlight
internal import MarbleSQLProcess
internal import MarbleSQLSyntax

/// Runs a query, in its transaction or on the newest rows.
struct QueryRun: Sendable {
    let sql: SQLService
    let ticket: SQLTicket

    /// Passes the parts of the result to `take`. A query commits nothing, so a cancellation may end it anywhere.
    func read(
        _ statement: ParsedStatement,
        _ take: (ArrowStreamPart) async throws -> Void
    ) async throws {
        try await RunningStatements.interruptibly { try await readLatest(statement, take) }
    }

    /// Waits for the state that the query must see, and reads it.
    private func readLatest(
        _ statement: ParsedStatement, _ take: (ArrowStreamPart) async throws -> Void
    ) async throws {
        guard let transaction = ticket.transaction else {
            if statement.readsOnlyActivity { return try await read(statement, in: nil, take) }
            if let views = ViewWait(sql) {
                try await views.wait(for: statement, ticket)
            } else {
                try await sql.host.linearize()
            }
            var hasResult = false
            do {
                return try await read(statement, in: nil) {
                    hasResult = true
                    try await take($0)
                }
            } catch let error as FlightError where error.reason == .shardUnavailable && !hasResult {
                // A node may have failed during the query, and a new snapshot uses other replicas.
                return try await read(statement, in: nil, take)
            }
        }
        try sql.checkUser(of: transaction)
        do {
            try await ViewWait(sql)?.wait(for: statement, ticket)
            try await read(statement, in: sql.scope(in: transaction), take)
        } catch let error as FlightError {
            throw error.inTransaction
        }
    }

    private func read(
        _ statement: ParsedStatement, in scope: StatementScope?,
        _ take: (ArrowStreamPart) async throws -> Void
    ) async throws {
        let statement: ParsedStatement = try sql.parser(in: ticket.transaction).current(
            statement, ticket, in: scope)
        try ticket.assumed.check(in: scope, of: sql)
        if let (explanation, change) = statement.explained {
            do {
                return try await ExplainRun(
                    sql: sql, statement: statement, parameters: ticket.parameters, scope: scope
                ).read(explanation, of: change) { try await take(ArrowStreamPart($0)) }
            } catch let error as FlightError where change.table != nil { throw error.about(change) }
        }
        let warnings =
            FailedViewWarnings(sql, transaction: ticket.transaction)?.messages(
                about: statement.readsRows ? statement.names.tables : []) ?? []
        let direct = DirectReads(sql: sql, scope: scope)
        if let (schema, batches) = try await direct.result(of: statement, ticket.parameters) {
            let byteCount = batches.reduce(0) { $0 + $1.byteCount }
            let held =
                byteCount < ReadMemory.stepByteCount
                ? nil : try sql.host.memory.reserve(byteCount, for: .result)
            defer { held?.release() }
            try await take(.schema(ResultNotices.adding(warnings, to: schema)))
            for batch in batches { try await take(.rows(batch)) }
            return
        }
        func query(_ text: String, _ take: SignalRun.Sink) async throws {
            var request = try SQLRequest(sql: text, parameters: ticket.parameters)
            if sql.hasExactResults { request.isStored = true }
            try await sql.bound(to: statement.names).process.read(
                request, from: StatementSource(scope), isForClient: true, take)
        }
        // A filter may hide the row of a node that hasn't answered, so there is a warning too.
        let listsActivity = statement.names.tables.contains(SystemTableName.activity)
        var listingStart: ContinuousClock.Instant? = listsActivity ? .now : nil
        // Outside a transaction, a table can change until DuckDB has bound the query.
        var isChecked: Bool = scope != nil
        func send(_ data: FlightData, _ further: [String]) async throws {
            if !exchange(&isChecked, with: true) { try ticket.assumed.check(in: scope, of: sql) }
            let omissions = listingStart.take().map {
                sql.host.systemTables.activity.warnings(since: $0)
            }
            let notices = warnings + (omissions ?? []) + further
            try await take(ArrowStreamPart(ResultNotices.adding(notices, toSchemaIn: data)))
        }
        let small = SmallQueryRun(sql: sql, scope: scope)
        if try await small.read(statement, ticket.parameters, { try await send($0, []) }) { return }
        guard let calls = statement.backendCalls else {
            return try await query(statement.text) { try await send($0, []) }
        }
        try await SignalRun(calls: calls, host: sql.host, query: query).read(take: send)
    }
}
