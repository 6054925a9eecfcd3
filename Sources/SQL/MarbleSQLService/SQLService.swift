internal import Foundation
package import MarbleArrow
internal import MarbleDB
internal import MarbleFlight
internal import MarbleSQLProcess
internal import MarbleSQLSyntax

/// What the parts of a statement share. Each `SQLSession` has a copy with its caller's permissions and session.
package struct SQLService: Sendable {
    package private(set) var host: any SQLHost
    package let resources: SQLResources
    /// The session of the client that is being served.
    private(set) var session: NameSession? {
        didSet { host.access.session = session }
    }
    /// Those of the statement that is being run.
    private(set) var names = StatementNames()
    /// What the client has written; nil unless the statement that is being run was translated from it.
    private var clientText: String?
    /// Nil unless the statement's scans are reported.
    var scanLog: ScanLog?
    /// Set while a statement changes a catalog object.
    var notices: StatementNotices?
    /// Set while a statement defines a temporary object.
    var temporaryDefinition: TemporaryDefinition?

    package init(host: any SQLHost, resources: SQLResources) {
        self.host = host
        self.resources = resources
    }

    /// The service with the permissions and the session of a call's client.
    func serving(_ caller: any SQLCaller) -> SQLService {
        var sql: SQLService = self
        sql.host.caller = caller
        sql.host.access = TableAccess(caller.identity, database)
        sql.host.access.isForSQL = true
        sql.session = caller.session
        return sql
    }

    var namedTypes: NamedTypes { NamedTypes(resolver, owner: names.typeOwner) }

    var resolver: NameResolver { NameResolver(host) }

    var hasExactResults: Bool { host.caller?.hasExactResults == true }

    /// The service with the client's session, which is opened if it has none.
    func withSession() throws -> SQLService {
        var sql: SQLService = self
        if session == nil { sql.session = try host.caller?.openSession() }
        return sql
    }

    var hasLostSession: Bool { session == nil && host.caller?.hasLostSession == true }

    /// The service for a request that sets up a session, with a new session in place of a lost one.
    func replacingLostSession() throws -> SQLService {
        guard hasLostSession else { return self }
        try host.caller?.checkSession(isSettingUp: true, isQualified: false)
        return try withSession()
    }

    /// The service for one statement. Throws `permissionDenied` if the caller may not read one of its views.
    func bound(to names: StatementNames) throws(FlightError) -> SQLService {
        for view in names.views { try StatementAccess(host).require(.reader, table: view.name) }
        var sql: SQLService = self
        sql.names = names
        return sql
    }

    /// The service whose errors quote what the client has written for a ticket.
    func quoting(_ ticket: SQLTicket) -> SQLService {
        var sql: SQLService = self
        sql.clientText = ticket.origin?.text
        return sql
    }

    /// Runs `body`, and has its error quote the client's text, and name tables as the client does.
    func showingOwnNames<Result>(_ body: () async throws -> Result) async throws -> Result {
        do { return try await body() } catch {
            guard var named = error.knownStatus else { throw error }
            let original = named.message
            named.message.replace(
                QualifiedName.prefix(ofSession: session?.id ?? NameSession.placeholderID), with: "")
            if clientText?.contains(CatalogVocabulary.prefix) == false {
                named.message.replace(CatalogVocabulary.prefix, with: "")
            }
            if let excerpt = names.excerpt(for: named, in: clientText) {
                named = named.quoting(excerpt)
            }
            if named.reason == .tableNotFound, let unbuilt = unbuiltViewError {
                named.message = unbuilt.message
            }
            guard session != nil || named.message != original else { throw error }
            throw named
        }
    }

    /// Nil unless the statement reads a materialized view that has not been published yet.
    private var unbuiltViewError: DatabaseError? {
        let views: MaterializedViews = database.catalog.views
        return names.tables.compactMap { views.named($0).first?.name }
            .filter { host.access.allows(.reader, table: $0) }.compactMap(views.unbuiltError).first
    }

    /// Runs a check of the caller's permissions against the current catalog.
    func authorize(_ check: (StatementAccess) throws -> Void) async throws {
        try await host.access.check({ try check(StatementAccess(host)) }) {
            try await host.linearizeInterruptibly()
        }
    }

    private var database: Database { host.database }
    func parser(in transaction: String?) -> StatementParser {
        StatementParser(sql: self, transaction: transaction)
    }
    var describer: StatementDescriber { StatementDescriber(sql: self) }
    var process: SQLProcessClient { SQLProcessClient(sql: self) }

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
        if !transaction.hasSnapshot { try await ViewWait(self)?.wait(in: transaction) { _ in [] } }
        if !transaction.hasSnapshot { try await host.linearizeInterruptibly() }
        return try await StatementScope(host, in: transaction)
    }

    // MARK: Transactions

    /// An open transaction of the caller.
    func transaction(_ name: String) throws(FlightError) -> SQLTransaction {
        try checkUser(of: name)
        return try resources.transactions.find(name)
    }

    func checkUser(of transaction: String) throws(FlightError) {
        try resources.transactions.checkUser(of: transaction, host.caller?.identity)
    }

    /// Commits what a transaction has changed so far, as DDL does. If that fails, the transaction has ended, so that its later
    /// statements aren't committed without the earlier ones.
    ///
    /// If the transaction outlasts DDL on a temporary object, that commits only the changes of the tables that it alters.
    func commitImplicitly(_ transaction: SQLTransaction?) async throws {
        guard let transaction else { return }
        if temporaryDefinition == nil {
            try await EffectMarking(sql: self).mark(transaction, mayFreeSpace: true)
        }
        transaction.noteDefinition()
        if let temporaryDefinition, transaction.outlastsTemporaryDefinition {
            return try await commit(temporaryDefinition.alteredTables, of: transaction)
        }
        do { _ = try await commit(transaction) } catch {
            if host.status(of: error).reason != .outcomeUnknown {
                resources.transactions.abortBeforeDefinition(transaction)
            } else {
                resources.transactions.abort(transaction)
            }
            throw error
        }
    }

    /// Commits a transaction's changes of some tables, which it must then adopt again. If that fails, the transaction has ended.
    func commit(_ tables: [String], of transaction: SQLTransaction) async throws {
        do {
            guard let part = try await transaction.takeCommit(of: tables) else { return }
            _ = try await apply(part)
        } catch {
            resources.transactions.abort(transaction)
            throw error
        }
    }

    func commit(_ transaction: SQLTransaction) async throws -> Int64 {
        let effect = transaction.lastingEffect
        do {
            guard let commit = try await transaction.takeCommit() else { return 0 }
            let rowCount = try await apply(commit)
            transaction.recordCommit(commit, rowCount: rowCount)
            return rowCount
        } catch {
            guard let effect else { throw error }
            var status = host.status(of: error)
            if status.invitesRetry { throw status.afterPartialCommit(effect) }
            status.message += ". \(effect)"
            throw status
        }
    }

    /// Runs a request of a transaction. If a part of the transaction has taken effect, no error invites the client to repeat it.
    func guardingRetries<Result>(of transaction: String?, _ body: () async throws -> Result)
        async throws -> Result
    {
        do { return try await body() } catch {
            guard let transaction, case let status = host.status(of: error), status.invitesRetry
            else { throw error }
            if let effect = resources.transactions.lastingEffect(of: transaction) {
                throw status.afterPartialCommit(effect)
            }
            if status.reason == .transactionNotFound {
                try await EffectMarking(sql: self).checkUnmarked(transaction)
            }
            throw error
        }
    }

    static func implicitCommit(of table: String) -> String {
        "CREATE, ALTER or DROP had already committed the preceding changes, including those of table \"\(table)\""
    }

    private func apply(_ commit: Commit) async throws -> Int64 {
        try StatementAccess(host).check(commit)
        return try await showingOwnNames {
            try await host.commit(commit)
        }
    }
}

extension ArrowRecordBatch {
    /// One row of one column.
    package init(_ value: ArrowValue, in schema: ArrowSchema) throws {
        var rows = ArrowRecordBatchBuilder(schema: schema)
        rows.columns[0].append(value)
        self = try rows.makeBatch()
    }
}
