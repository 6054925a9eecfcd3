internal import Foundation
internal import MarbleArrow
internal import MarbleDB
package import MarbleFlight
internal import MarbleSQL

/// Runs the statements of a node's clients, however they come. A copy for each call has the caller's permissions and session.
package struct SQLService: Sendable {
    private(set) var host: any SQLHost
    let resources: SQLResources
    /// The session of the client that is being served.
    private(set) var sessionLookup: NameSessions.Lookup = .none {
        didSet { host.access.session = session }
    }
    /// Those of the statement that is being run.
    private(set) var names = StatementNames()
    /// Nil unless the statement's scans are reported.
    var scanLog: ScanLog?
    /// Set while a statement defines a temporary object.
    var temporaryDefinition: TemporaryDefinition?

    package init(host: any SQLHost, resources: SQLResources) {
        self.host = host
        self.resources = resources
    }

    /// The service with the permissions and the session of a call's client.
    func serving(_ context: FlightCallContext) -> SQLService {
        var sql: SQLService = self
        sql.host.access = TableAccess(context.identity, database)
        sql.host.access.isForSQL = true
        sql.sessionLookup =
            resources.unreadMarks.hasLostState(context)
            ? .lost(.unread) : resources.nameSessions.find(context)
        return sql
    }

    var session: NameSession? {
        if case .found(let session) = sessionLookup { session } else { nil }
    }

    var namedTypes: NamedTypes { NamedTypes(resolver, owner: names.typeOwner) }

    var resolver: NameResolver { NameResolver(database, access: host.access) }

    /// The service with the client's session, which is opened if it has none.
    func withSession(_ context: FlightCallContext) throws(FlightError) -> SQLService {
        var sql: SQLService = self
        if session == nil { sql.sessionLookup = .found(try resources.nameSessions.open(context)) }
        return sql
    }

    /// The service with the session that a ticket names, instead of the call's.
    func inSession(_ token: String?, _ context: FlightCallContext) throws(FlightError) -> SQLService
    {
        var sql: SQLService = self
        sql.sessionLookup = .none
        if let token {
            sql.sessionLookup = .found(try resources.nameSessions.find(token: token, context))
        }
        return sql
    }

    var hasLostSession: Bool {
        if case .lost = sessionLookup { true } else { false }
    }

    /// Throws if the client's session is gone. A client with cookies may make two kinds of requests after it was notified.
    ///
    /// - Parameters:
    ///   - isSettingUp: whether the request begins a new session.
    ///   - isQualified: whether it names the schema of each of its tables.
    func checkSession(
        _ context: FlightCallContext, isSettingUp: Bool = false, isQualified: Bool = false
    ) throws(FlightError) {
        guard case .lost(let loss) = sessionLookup else { return }
        let isIndependent: Bool =
            isSettingUp || isQualified && !SessionMark(context.metadata).hasTimeZone
        if loss == .reported, isIndependent { return }
        throw resources.nameSessions.report(loss, context)
    }

    /// The service for a request that sets up a session, with a new session in place of a lost one.
    func replacingLostSession(_ context: FlightCallContext) throws(FlightError) -> SQLService {
        guard hasLostSession else { return self }
        try checkSession(context, isSettingUp: true)
        return try withSession(context)
    }

    /// The service for one statement. Throws `permissionDenied` if the caller may not read one of its views.
    func bound(to names: StatementNames) throws(FlightError) -> SQLService {
        for view in names.views { try StatementAccess(host).require(.reader, table: view.name) }
        var sql: SQLService = self
        sql.names = names
        return sql
    }

    /// Runs `body`, and has its error name tables as the client does.
    func showingOwnNames<Result>(_ body: () async throws -> Result) async throws -> Result {
        do { return try await body() } catch {
            guard var named = error as? FlightError ?? (error as? DatabaseError)?.status else {
                throw error
            }
            if names.isRewritten { named = named.withoutExcerpt }
            let prefix: String = QualifiedName.prefix(
                ofSession: session?.id ?? NameSession.placeholderID)
            guard session != nil || names.isRewritten || named.message.contains(prefix) else {
                throw error
            }
            named.message.replace(prefix, with: "")
            throw named
        }
    }

    /// Runs a check of the caller's permissions against the current catalog.
    func authorize(_ check: (StatementAccess) throws -> Void) async throws {
        try await host.access.check({ try check(StatementAccess(host)) }) {
            try await host.linearize()
        }
    }

    private var database: Database { host.database }
    func parser(in transaction: String?) -> StatementParser {
        StatementParser(sql: self, transaction: transaction)
    }
    var describer: StatementDescriber { StatementDescriber(sql: self) }
    var engine: EngineClient { EngineClient(sql: self) }

    func statement(_ ticket: SQLTicket, _ context: FlightCallContext?) async throws
        -> ParsedStatement
    {
        try await parser(in: ticket.transaction).statement(ticket.sql, context)
    }

    /// The table that a statement means by a name. Throws `permissionDenied` if the caller may not read it.
    func table(_ name: String) throws(FlightError) -> DatabaseState.TableOutline {
        try StatementAccess(host).table(name) { () throws(DatabaseError) in
            try database.catalog.outline(of: name)
        }
    }

    /// The same for a materialized view, which may not have been published yet.
    func materializedView(_ name: String) throws(FlightError) -> MaterializedView {
        let view: MaterializedView? = database.catalog.views.named(name).first
        try host.access.require(
            .reader, table: view?.name ?? name, writtenAs: name, for: "this statement")
        if let view { return view }
        guard (try? table(name)) == nil, database.catalog.objects.object(.view, named: name) == nil
        else {
            throw FlightError(
                .failedPrecondition,
                "\"\(name)\" is a table or an ordinary view, not a materialized view")
        }
        throw FlightError(
            .notFound, "there is no materialized view \"\(name)\"; check the name",
            reason: .objectNotFound)
    }

    /// The refusal of a name that SQL can't tell from an existing table's.
    static func tableExists(_ name: String, wanted: String) -> FlightError {
        FlightError(
            .alreadyExists,
            "table \"\(name)\" exists already"
                + (name == wanted
                    ? "; drop it first, or choose another name"
                    : ", and SQL finds names in any case"),
            reason: .tableExists)
    }

    /// The scope of a statement in a transaction. Only the statement that takes the snapshot needs the leader.
    func scope(in name: String) async throws -> StatementScope {
        let transaction = try resources.transactions.find(name)
        if !transaction.hasSnapshot { try await host.linearize() }
        return try await StatementScope(host, in: transaction)
    }

    // MARK: Statements

    /// Runs a statement, and sends its result: rows, or how many were changed.
    package func run(
        _ ticket: SQLTicket, to writer: FlightWriter<FlightData>, context: FlightCallContext
    ) async throws {
        try await resources.running.track(ticket.sql, context) {
            if let endpoint = ticket.endpoint {
                let request = try SQLRequest(sql: ticket.sql, parameters: ticket.parameters)
                try await engine.read(request, from: .endpoint(endpoint)) {
                    try await writer.write($0)
                }
                return host.reportRead(ofEndpoint: endpoint, context)
            }
            let statement = try await statement(ticket, context)
            guard statement.change == .query else {
                return try await writer.write(result: perform(statement, ticket, context))
            }
            try await QueryRun(sql: self, ticket: ticket).read(statement, context) {
                try await writer.write($0, isFollowed: $1)
            }
        }
    }

    /// What a statement gives that is no query: the rows that it asks for, or how many it has changed.
    func perform(
        _ statement: ParsedStatement, _ ticket: SQLTicket, _ context: FlightCallContext
    ) async throws -> ArrowRecordBatch {
        let change: SQLChange = statement.change
        switch change {
        case .begin:
            guard ticket.transaction == nil else {
                throw FlightError(.failedPrecondition, "the statement belongs to a transaction")
            }
            let name = try resources.transactions.begin(
                SQLTransactionMode(begin: ticket.sql), by: context.identity,
                at: context.remoteAddress)
            return try ArrowRecordBatch(.text(name), in: Self.beginSchema)
        case .commit, .rollback:
            guard let transaction = ticket.transaction else {
                throw FlightError(
                    .failedPrecondition,
                    "there is no transaction; run \"begin\", and pass its result as the ticket's \"transaction\""
                )
            }
            let rowCount = try await end(transaction, commits: change == .commit, context)
            return try ArrowRecordBatch(.int(rowCount), in: Self.changeSchema)
        default:
            let result = try await ChangeRun(sql: self, context: context).perform(statement, ticket)
            if session != nil || change.setsUpSession {
                SessionMarker(sql: self, caller: SQLSessions.Caller(context), context: context)
                    .update(afterSuccess: true)
            }
            return try result.rows
                ?? ArrowRecordBatch(.int(result.rowCount ?? 0), in: Self.changeSchema)
        }
    }

    /// The result of a statement that changes rows, where one is asked for.
    private static let changeSchema = ArrowSchema([ArrowField("rows", .int64, nullable: false)])
    private static let beginSchema = ArrowSchema([
        ArrowField("transaction", .utf8, nullable: false)
    ])

    /// What a ticket with a change gives that asks for no rows.
    static func schema(of change: SQLChange) -> ArrowSchema {
        change == .begin ? beginSchema : changeSchema
    }

    // MARK: Transactions

    /// Whether the caller wants an error from a rollback that DDL has made partial.
    @discardableResult
    static func isRollbackStrict(_ context: FlightCallContext) throws(FlightError) -> Bool {
        let mode = context.metadata.first("marble-rollback")
        guard mode == nil || mode == "strict" else {
            throw FlightError(.invalidArgument, "the header marble-rollback must be \"strict\"")
        }
        return mode != nil
    }

    /// Ends a transaction, and returns how many rows it has written. It has ended also if it can't be committed.
    func end(_ name: String, commits: Bool, _ context: FlightCallContext) async throws -> Int64 {
        try resources.transactions.checkUser(of: name, context)
        let isStrict = try Self.isRollbackStrict(context)
        let transaction = resources.transactions.end(name)
        if !commits, let table = transaction?.committedTables.min() {
            let message =
                "the transaction was rolled back only in part: \(Self.implicitCommit(of: table)). Undo those changes yourself, and run DDL before a transaction's changes"
            host.logWarning(message)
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
        guard let transaction else { throw SQLTransactions.notOpen }
        return try await commit(transaction, context)
    }

    /// Commits what a transaction has changed so far, as DDL does. If that fails, the transaction has ended, so that its later
    /// statements aren't committed without the earlier ones.
    ///
    /// If the transaction outlasts DDL on a temporary object, that commits only the changes of the tables that it alters.
    func commitImplicitly(_ transaction: SQLTransaction?, _ context: FlightCallContext) async throws
    {
        guard let transaction else { return }
        if let temporaryDefinition, transaction.outlastsTemporaryDefinition {
            return try await commit(temporaryDefinition.alteredTables, of: transaction, context)
        }
        do { _ = try await commit(transaction, context) } catch {
            resources.transactions.end(transaction.name)
            throw error
        }
    }

    /// Commits a transaction's changes of some tables, which it must then adopt again. If that fails, the transaction has ended.
    func commit(_ tables: [String], of transaction: SQLTransaction, _ context: FlightCallContext)
        async throws
    {
        do {
            guard let part = try await transaction.takeCommit(of: tables) else { return }
            _ = try await apply(part, context)
        } catch {
            resources.transactions.end(transaction.name)
            throw error
        }
    }

    /// Runs a statement that may call `commitImplicitly`. A failure after that must not make the client repeat the transaction.
    func reportingImplicitCommit<Result>(
        of transaction: SQLTransaction?, _ body: () async throws -> Result
    ) async throws -> Result {
        guard let transaction else { return try await body() }
        let commitCount: Int = transaction.commitCount
        do { return try await body() } catch {
            guard transaction.commitCount > commitCount,
                let status = error as? FlightError ?? (error as? DatabaseError)?.status
            else { throw error }
            throw status.afterEffect("the transaction's earlier statements were committed")
        }
    }

    private func commit(_ transaction: SQLTransaction, _ context: FlightCallContext) async throws
        -> Int64
    {
        let earlierTable = transaction.committedTables.min()
        do {
            guard let commit = try await transaction.takeCommit() else { return 0 }
            let rowCount = try await apply(commit, context)
            transaction.recordCommit(commit, rowCount: rowCount)
            return rowCount
        } catch {
            guard let earlierTable,
                let status = error as? FlightError ?? (error as? DatabaseError)?.status
            else { throw error }
            throw status.afterPartialCommit(Self.implicitCommit(of: earlierTable))
        }
    }

    private static func implicitCommit(of table: String) -> String {
        "CREATE, ALTER or DROP had already committed the preceding changes, including those of table \"\(table)\""
    }

    private func apply(_ commit: Commit, _ context: FlightCallContext) async throws -> Int64 {
        try StatementAccess(host).check(commit)
        return try await showingOwnNames {
            try await host.commit(commit, context)
        }
    }
}

extension FlightWriter<FlightData> {
    /// Sends a complete result, in messages that gRPC's libraries accept by default.
    func write(result rows: ArrowRecordBatch) async throws {
        try await write(FlightData(schema: rows.schema), isFollowed: true)
        for part in rows.parts(byteCountMax: 2 << 20) { try await write(FlightData(batch: part)) }
    }
}

extension ArrowRecordBatch {
    /// One row of one column.
    init(_ value: ArrowValue, in schema: ArrowSchema) throws {
        var rows = ArrowRecordBatchBuilder(schema: schema)
        rows.columns[0].append(value)
        self = try rows.makeBatch()
    }
}
