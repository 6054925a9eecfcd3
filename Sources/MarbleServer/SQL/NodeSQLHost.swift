internal import Foundation
internal import MarbleArrow
internal import MarbleCluster
internal import MarbleDB
internal import MarbleFlight
internal import MarbleJSON
internal import MarbleSQL
internal import MarbleSQLService
internal import NIOCore

/// A node, as its SQL service uses it.
struct NodeSQLHost: SQLHost {
    let database: Database
    var access: TableAccess
    private let router: CommitRouter
    private let planner: FlightPlanner
    private let settings: LiveSettings
    private let sqlProcess: SQLProcess
    private let callLog: CallLog

    init(router: CommitRouter, settings: LiveSettings, sqlProcess: SQLProcess, callLog: CallLog) {
        database = router.writes.database
        access = .denyingAll(database)
        self.router = router
        planner = FlightPlanner(
            database: database, router: router.writes.router,
            pins: FlightPins(
                database: database, barrier: router.writes.barrier, admin: router.admin))
        self.settings = settings
        self.sqlProcess = sqlProcess
        self.callLog = callLog
    }

    var version: String { MarbleVersion.current }

    var expressions: any ExpressionEngine { router.writes.expressions.inTimeZone(timeZone) }

    /// A statement's rows are in memory several times on their way to the log, so they get a quarter of the budget for rows.
    var statementByteCountMax: Int {
        min(settings.read { $0.messageByteCountMax }, database.memoryLimit / 4)
    }

    /// Until a statement is applied, each replica needs about 70 bytes for each of its keys.
    var statementRowCountMax: Int { database.memoryLimit / 128 }

    func linearize() async throws(FlightError) { try await router.writes.barrier.linearize() }

    func state(of names: [String]?) async throws -> DatabaseState {
        try await planner.cluster.state(of: names)
    }

    func scan(_ request: ScanRequest, _ body: (ArrowRecordBatch) async throws -> Void) async throws
    {
        try await planner.cluster.scan(request, body)
    }

    func shardEndpoints(
        _ request: ScanRequest, _ context: FlightCallContext
    ) async throws -> [ShardEndpoint]? {
        try await planner.shardEndpoints(request, context)
    }

    func schema(ofEndpoint request: ScanRequest) async throws -> ArrowSchema {
        if let index = request.pinnedIndex {
            try await router.writes.barrier.waitUntilApplied(index)
        }
        return try database.schema(of: request)
    }

    func reportRead(ofEndpoint request: ScanRequest, _ context: FlightCallContext) {
        planner.pins.reportRead(request, context)
    }

    func callEngine<Result>(_ body: (FlightClient) async throws -> Result) async throws -> Result {
        try await RunningStatements.interruptibly { try await sqlProcess.call(body) }
    }

    func commit(
        _ commit: Commit, reservation: WriteGate.ReservationID?, _ context: FlightCallContext
    ) async throws -> Int64 {
        try await answering {
            guard let publication = commit.publication else {
                return try await router.commit(commit, reservation: reservation, context)
            }
            guard database.membersHave(.tableReplacement) else {
                if let reservation { await router.release(reservation) }
                return try await publishInSteps(publication, context)
            }
            let request = JSONWriter.object { writer in
                writer.member("table", publication.name)
                writer.member("replace", publication.isReplacing)
            }
            return try await callLog.auditing(.createTable, request, context) {
                try await router.commit(commit, reservation: reservation, context)
            }
        }
    }

    /// While a member runs a release that can't replace a table in one step, the table is missing between two log entries.
    private func publishInSteps(
        _ publication: Commit.Publication, _ context: FlightCallContext
    ) async throws -> Int64 {
        if publication.isReplacing {
            do { try await apply(.drop(table: publication.name), context) } catch let error
                as FlightError
                where error.code == .notFound
            {}
        }
        return try await apply(
            .rename(table: publication.stagingTable, to: publication.name), context)
    }

    func reserve(_ reads: ReadSet, for duration: Duration) async throws -> WriteGate.ReservationID?
    {
        do { return try await router.reserve(reads, for: duration) } catch {
            let error = FlightError(answering: error)
            // The statement has had no effect, and its next attempt finds out whether there is a leader.
            guard error.code == .unavailable else { throw error }
            return nil
        }
    }

    func release(_ reservation: WriteGate.ReservationID) {
        Task { await router.release(reservation) }
    }

    @discardableResult
    func apply(_ change: CatalogChange, _ context: FlightCallContext) async throws -> Int64 {
        try await answering {
            if case .object(let change) = change { return try await apply(change, context) }
            let (kind, body) = try action(for: change)
            let action = FlightAction(type: kind.rawValue, body: body)
            return try await router.admin.performOnLeader(kind, action, context).first?.body
                .writtenRowCount() ?? 0
        }
    }

    private func apply(_ change: ObjectChange, _ context: FlightCallContext) async throws -> Int64 {
        let (kind, name): (CatalogObject.Kind, String) = change.subject
        let request: ByteBuffer = JSONWriter.object { $0.member("\(kind)", name) }
        try await callLog.auditing(action: change.name, request, context) {
            try await router.change(change)
        }
        return 0
    }

    /// The leader of every release understands the public actions, and the audit log records them.
    private func action(for change: CatalogChange) throws -> (ServerAction, ByteBuffer) {
        func body(_ table: String, _ members: (inout JSONWriter) -> Void = { _ in }) -> ByteBuffer {
            JSONWriter.object { writer in
                writer.member("table", table)
                members(&writer)
            }
        }
        func base64(_ schema: ArrowSchema) -> String {
            Data(ArrowIPC.encodeEncapsulatedSchema(schema)).base64EncodedString()
        }
        switch change {
        case .object: throw FlightError(.internal, "no action changes a catalog object")
        case .drop(let table): return (.dropTable, body(table))
        case .truncate(let table): return (.truncateTable, body(table))
        case .rename(let table, let name):
            return (.alterTable, body(table) { $0.member("rename_to", name) })
        case .partition(let table, let key):
            return (.alterTable, body(table) { $0.member("partition_by", key) })
        case .index(let table, let change):
            let request = body(table) { writer in
                writer.key(change.kind.rawValue)
                writer.json(ByteBuffer(string: change.json))
            }
            return (.alterTable, request)
        case .options(let table, let values):
            let request = body(table) { writer in
                writer.key("set")
                writer.object { for case (let name, let text?) in values { $0.member(name, text) } }
                writer.key("reset")
                writer.array(values.filter { $0.text == nil }) { $0.value($1.name) }
            }
            return (.alterTable, request)
        case .create(let table, let schema, let primaryKey):
            let request = body(table) { writer in
                writer.member("schema", base64(schema))
                writer.key("primary_key")
                writer.array(primaryKey) { $0.value($1) }
            }
            return (.createTable, request)
        case .alter(let table, let schema, let renamed, let defaults, let writeID):
            let defaults = try defaults?.base64Stream()
            let request = body(table) { writer in
                writer.member("schema", base64(schema))
                writer.key("renamed")
                writer.object { for (new, old) in renamed { $0.member(new, old) } }
                if let defaults { writer.member("defaults", defaults) }
                if database.membersHave(.streamTables) {
                    writer.member("columns_unchanged_since", writeID)
                }
            }
            return (.alterTable, request)
        }
    }

    /// A bulk load is an ordinary `do_put` stream, with its pipelining, backpressure, type conversions and
    /// continuation across changes of leader.
    func load(
        into table: String, operation: RowOperation,
        _ produce: (_ send: (FlightData) async throws -> Void) async throws -> Void
    ) async throws -> Int64 {
        var callOptions = FlightCallOptions()
        if let timeZone { callOptions.metadata.add(Forwarding.timeZoneHeader, timeZone) }
        let call = try router.writes.router.ownClient().doPut(options: callOptions)
        async let answers = call.remainingResponses()
        var isFirst = true
        let options: ByteBuffer =
            operation == .upsert
            ? ByteBuffer() : JSONWriter.object { $0.member("operation", operation.rawValue) }
        do {
            try await produce { data in
                // What a client sends beside its rows is for Flight SQL.
                var message = FlightData(
                    descriptor: isFirst ? .path([table]) : nil, dataHeader: data.dataHeader,
                    dataBody: data.dataBody)
                if !isFirst { message.appMetadata = options }
                try await call.writer.write(message)
                isFirst = false
            }
            call.finishWriting()
            return try await answers.reduce(0) { try $0 + $1.appMetadata.writtenRowCount() }
        } catch {
            call.cancel()
            throw (error as? FlightError)?.ofLeader ?? error
        }
    }
}
