internal import MarbleArrow
package import MarbleDB
internal import MarbleFlight
package import MarbleSQLProcess
package import MarbleSQLSyntax

/// Runs a client's statements, whichever protocol they come by.
///
/// A value has the permissions and settings that its caller had when it was created, so an adapter creates one for each request.
/// `EngineError(answering:)` gives each of its errors a code, a reason and a message.
package struct SQLSession: Sendable {
    let sql: SQLService
    let caller: any SQLCaller

    package init(_ service: SQLService, caller: any SQLCaller) {
        sql = service.serving(caller)
        self.caller = caller
    }

    package var host: any SQLHost { sql.host }

    // MARK: Statements

    package func prepare(_ ticket: SQLTicket) async throws -> PreparedStatement {
        let parsed = try await sql.guardingRetries(of: ticket.transaction) {
            // Parameters and views are copied into the request to the SQL process.
            if let byteCount = ticket.parameters?.byteCount,
                byteCount > StatementMemory.freeByteCount
            {
                try await caller.memory?.hold(3 * byteCount, for: \.parameters)
            }
            let parser = sql.parser(in: ticket.transaction)
            let parsed: ParsedStatement
            if StatementMemory.isFree(ticket.sql) {
                parsed = try await parser.statement(ticket.sql)
            } else {
                parsed = try await BlockingExecutor.run(
                    if: BlockingExecutor.isNeeded(toParse: ticket.sql)
                ) {
                    try await caller.memory?.hold(text: ticket.sql)
                    return try await parser.statement(ticket.sql)
                }
            }
            if !parsed.names.views.isEmpty {
                try caller.memory?.holdNow(3 * parsed.names.viewByteCount, for: \.views)
            }
            return parsed
        }
        return PreparedStatement(ticket: ticket, parsed: parsed)
    }

    /// The columns of a statement's result, and its parameters. Changes nothing.
    package func describe(_ statement: PreparedStatement) async throws -> StatementDescription {
        // ROLLBACK must work when the transaction is no longer open.
        if statement.controlsTransaction { return StatementDescription() }
        return try await sql.guardingRetries(of: statement.ticket.transaction) {
            try await sql.quoting(statement.ticket).describer.describe(
                statement.parsed, statement.ticket)
        }
    }

    /// What descriptions depend on at present. This node may not have applied the newest definitions yet.
    package func descriptionBasis(in transaction: SQLTransaction?) -> DescriptionBasis {
        DescriptionBasis(
            catalogVersion: host.database.catalog.version, session: sql.session,
            hasPostgresMeaning: caller.hasPostgresMeaning,
            olderTransaction: transaction?.hasOlderCatalog == true ? transaction?.name : nil)
    }

    /// Runs a statement on the caller's task. A query passes its result to `take`, and waits while that is suspended.
    package func execute(
        _ statement: PreparedStatement, control: some SQLTransactionControl,
        _ take: (ArrowStreamPart) async throws -> Void = { _ in }
    ) async throws -> SQLOutcome {
        let (ticket, parsed) = (statement.ticket, statement.parsed)
        let sql = sql.quoting(ticket)
        let transaction = ticket.transaction.flatMap { try? sql.transaction($0) }
        transaction?.noteReads(of: parsed.names.tables + parsed.names.views.map(\.name))
        return try await track(ticket) {
            switch parsed.change {
            case .query:
                try await QueryRun(sql: sql, ticket: ticket).read(parsed, take)
                return SQLOutcome()
            case .session(.begin(let options, _)):
                let mode = options.applied(to: SQLTransactionMode())
                return SQLOutcome(transaction: try control.begin(mode, in: ticket.transaction))
            case .session(.end(let commits, _)):
                return SQLOutcome(
                    rowCount: try await control.end(ticket.transaction, commits: commits))
            case .session(.savepoint(let change)):
                return try perform(change, in: ticket.transaction)
            case .session, .configuration, .copy, .subscribe, .empty:
                preconditionFailure("DuckDB's dialect lacks this statement, so no ticket has it")
            case .rows, .truncate, .create, .drop, .alter, .index, .object, .type, .setting:
                var sql = sql
                if !parsed.change.changesRows { sql.notices = StatementNotices() }
                let result = try await ChangeRun(sql: sql).perform(parsed, ticket)
                return SQLOutcome(
                    rowCount: result.rowCount ?? 0, rows: result.rows,
                    notices: (ticket.origin?.notices.notices ?? []) + (sql.notices?.all ?? []),
                    warnings: viewWarnings(of: statement, in: transaction)
                        + (ticket.origin?.notices.warnings ?? [])
                )
            }
        }
    }

    /// The warnings about the failed views that a statement reads, as far as this node knows them now.
    package func viewWarnings(of statement: PreparedStatement) -> [String] {
        let transaction = statement.ticket.transaction.flatMap { try? sql.transaction($0) }
        return viewWarnings(of: statement, in: transaction)
    }

    private func viewWarnings(of statement: PreparedStatement, in transaction: SQLTransaction?)
        -> [String]
    {
        let ticket = statement.ticket
        guard statement.parsed.readsRows,
            let warnings = FailedViewWarnings(
                host.database, for: host.access, earlier: transaction?.failedViews)
        else {
            return []
        }
        let current = try? sql.parser(in: ticket.transaction).current(
            statement.parsed, ticket, in: nil)
        return warnings.messages(about: (current ?? statement.parsed).names.tables)
    }

    /// Runs the query of a `QueryDivision` on some shards of a pinned snapshot.
    package func execute(
        _ ticket: SQLTicket, on shards: ScanRequest, _ take: (ArrowStreamPart) async throws -> Void
    ) async throws {
        try await track(ticket) {
            let request = try SQLRequest(sql: ticket.sql, parameters: ticket.parameters)
            let sql = try sql.bound(to: StatementNames(written: ticket.sql))
            try await sql.process.read(request, from: .endpoint(shards), isForClient: true) {
                let warnings =
                    FailedViewWarnings(sql, transaction: nil)?.messages(about: [shards.table]) ?? []
                try await take(ArrowStreamPart(ResultNotices.adding(warnings, toSchemaIn: $0)))
            }
        }
    }

    /// Writes a stream to a table, and returns how many rows it had. The stream must throw if it is incomplete.
    package func ingest(
        _ request: IngestRequest, _ parts: some AsyncSequence<ArrowStreamPart, any Error>,
        driverTransaction: String? = nil
    ) async throws -> Int64 {
        try await sql.guardingRetries(of: request.transaction ?? driverTransaction) {
            try await IngestRun(self, ingest: request, driverTransaction: driverTransaction)
                .perform(parts.map { $0.message })
        }
    }

    /// A portal from which a statement's rows are fetched in steps. The first fetch runs the statement.
    package func portal(for statement: PreparedStatement, control: some SQLTransactionControl)
        -> SQLPortal
    {
        let isByKey = statement.parsed.pointQuery.flatMap {
            try? $0.hasKey(of: sql.table($0.table))
        }
        let portal = SQLPortal(isBounded: !statement.isQuery || isByKey == true) {
            try await execute(statement, control: control, $0)
        }
        portal.host = host
        portal.origin = (statement.parsed, StatementAccess(host))
        return portal
    }

    /// Throws if the caller may no longer read a table or view that a portal of an earlier request reads.
    package func checkAccess(to portal: SQLPortal) throws {
        guard !host.access.isUnrestricted, let origin = portal.origin else { return }
        let names: StatementNames = origin.statement.names
        for name in names.tables + names.views.map(\.name)
        where !QualifiedName.isTemporary(name) && origin.access.allows(.reader, table: name) {
            try StatementAccess(host).require(.reader, table: name, for: "this cursor")
        }
    }

    /// Nil unless later executions of a query outside a transaction can be batched.
    package func lookup(for statement: PreparedStatement) -> PointLookup? { .of(statement, sql) }

    /// Lists, times and counts all of `body` as one statement, such as its preparation together with its execution.
    /// It must enclose all fetches of a portal or none, because later ones could not be cancelled.
    package func track<Result>(_ ticket: SQLTicket, _ body: () async throws -> Result) async throws
        -> Result
    {
        try await sql.guardingRetries(of: ticket.transaction) {
            try await sql.resources.running.track(
                ticket.clientText, of: caller, in: ticket.transaction, body)
        }
    }

    /// Interrupts the caller's running statements, from any task. One that is already committing completes.
    package func cancel() { sql.resources.running.cancelAll(of: caller) }

    // MARK: Transactions

    /// Begins a transaction, and returns the name by which statements join it.
    package func begin(
        _ mode: SQLTransactionMode, owners: [SQLClient] = [],
        _ ownership: SQLTransactions.Ownership = .named
    ) throws -> String {
        try sql.resources.transactions.begin(
            mode, by: caller, memory: host.memory, owners: owners, ownership)
    }

    /// Runs a step of a transaction. If a part of the transaction may have taken effect, no error invites a retry.
    package func guardingRetries<Result>(of transaction: String?, _ body: () async throws -> Result)
        async throws -> Result
    {
        try await sql.guardingRetries(of: transaction, body)
    }

    /// Throws unless the transaction is open, and the caller's.
    package func transaction(_ name: String) throws -> SQLTransaction { try sql.transaction(name) }

    package func perform(_ change: SQLSavepointChange, in name: String?) throws -> SQLOutcome {
        guard let name else {
            throw FlightError(
                .failedPrecondition, "a savepoint requires a transaction; begin one first")
        }
        return SQLOutcome(
            notices: try transaction(name).perform(change) ? [Self.definitionsRemain] : [])
    }

    /// The warning of a rollback that has passed DDL.
    package static let definitionsRemain: String =
        "CREATE, ALTER and DROP were not rolled back, because they aren't transactional; undo them yourself"

    /// Ends a transaction, and returns how many rows it has written. It has ended also if it can't be committed.
    ///
    /// - Parameter isStrict: whether a rollback that DDL has made partial is an error.
    package func end(_ name: String, commits: Bool, isStrict: Bool) async throws -> Int64 {
        try sql.checkUser(of: name)
        let transaction = sql.resources.transactions.end(name)
        if !commits, let table = transaction?.committedTables.min() {
            let message =
                "the transaction was rolled back only in part: \(SQLService.implicitCommit(of: table)). Undo those changes yourself, and run DDL before a transaction's changes"
            sql.host.logWarning(message)
            // Released programs roll back routinely, or only to undo the changes after the DDL.
            if isStrict {
                throw FlightError(.failedPrecondition, message)
            }
        }
        if !commits, let table = transaction?.irreversibleTables.min() {
            throw FlightError(
                .failedPrecondition,
                "the transaction was rolled back, except for an ingestion into table \"\(table)\", which was committed because it replaced the table, needed a newer definition or was too large; open a new connection. To replace rows in a transaction, delete them and ingest with the mode append"
            )
        }
        // A transaction that isn't open has been rolled back, which is what the client wants.
        guard commits else { return 0 }
        guard let transaction else {
            return try await guardingRetries(of: name) { throw SQLTransactions.notOpen }
        }
        return try await sql.commit(transaction)
    }

    /// Cancels the caller's statements, rolls back the transactions of `owners`, and drops its temporary objects and settings.
    package func close(owners: [SQLClient]) {
        cancel()
        for owner in owners { sql.resources.transactions.endAll(of: owner) }
        if let session = caller.session { sql.resources.nameSessions.end(token: session.token) }
    }

    // MARK: Settings and the catalog

    /// Returns false for an unknown zone.
    package func setTimeZone(_ name: String) async throws -> Bool {
        let setting = TimeZoneSetting(sql: try sql.replacingLostSession())
        do {
            try await setting.set(to: name)
            return true
        } catch let error as FlightError where error.code == .invalidArgument { return false }
    }

    /// Sets `wait_for_views`. Returns false unless the text is a Boolean value.
    package func setWaitForViews(_ text: String) async throws -> Bool {
        guard let waits = ViewWaitSetting.value(of: text) else { return false }
        try await SettingRun(sql: sql.replacingLostSession()).perform(.setWaitForViews(waits))
        return true
    }

    /// Sets the schemas that are searched before `main`. Returns false if one is unknown.
    package func use(_ schemas: [String]) async throws -> Bool {
        let settings = SettingRun(sql: try sql.replacingLostSession())
        try await host.linearize()
        do {
            try await settings.perform(.use(schemas))
            return true
        } catch let error as FlightError where error.reason == .objectNotFound { return false }
    }

    /// Sets values that have been validated before. The defaults need no session.
    package func set(schemas: [String], timeZone: String?, waitsForViews: Bool) throws {
        let isDefault = schemas.isEmpty && timeZone == nil && !waitsForViews
        guard let session = try caller.session ?? (isDefault ? nil : caller.openSession()) else {
            return
        }
        sql.resources.nameSessions.setSchemas(schemas, of: session)
        sql.resources.nameSessions.setTimeZone(timeZone, of: session)
        sql.resources.nameSessions.setWaitsForViews(waitsForViews, of: session)
    }

    /// What the caller may see of this node's catalog.
    package func catalog(rebindsViews: Bool) async throws -> SQLCatalog {
        try await CatalogBuilder(sql: sql, rebindsViews: rebindsViews)
            .catalog(of: host.database.reader.state(of: nil))
    }
}
