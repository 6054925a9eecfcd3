internal import Logging
internal import MarbleArrow
internal import MarbleDB
internal import MarbleEngine
internal import MarbleEnvironment
internal import MarbleFlight
internal import MarbleJSON
internal import MarbleSQLProcess
internal import MarbleSQLService
internal import NIOCore

/// A node, as its SQL service uses it.
struct NodeSQLHost: SQLHost {
    var caller: (any SQLCaller)?
    var access: TableAccess
    var isForRefreshes: Bool = false
    let engine: Engine
    let router: LeaderRouter
    let settings: LiveSettings
    let sqlProcesses: SQLProcesses
    let callLog: CallLog
    let systemTables: any SystemTableSource

    var database: Database { engine.node.database }
    var account: MemoryAccount { settings.account }

    private var origin: CallLog.Origin { (caller?.identity, caller?.address) }
    var version: String { MarbleVersion.current }

    func status(of error: any Error) -> FlightError { FlightError(answering: error) }
    var sequences: any SequenceSource { engine.pipeline.sequences }

    var expressions: any ExpressionEvaluator { engine.node.expressions.inTimeZone(timeZone) }

    /// A statement's rows are in memory several times on their way to the log, so they get a quarter of the budget for rows.
    var statementByteCountMax: Int {
        min(settings.read { $0.messageByteCountMax }, database.storage.memoryLimit / 4)
    }

    /// Until a statement is applied, each replica needs about 70 bytes for each of its keys.
    var statementRowCountMax: Int { database.storage.memoryLimit / 128 }

    var statementTimeout: Duration? { settings.read { $0.sql.timeout } }

    func makeWriteMemory(besides heldByteCount: Int, coveredByteCount: Int) -> StreamMemory {
        StreamMemory(of: memory, besides: heldByteCount, coveredByteCount: coveredByteCount)
    }

    func linearize() async throws(FlightError) {
        try await answering { try await engine.node.barrier.linearize() }
    }

    func state(of names: [String]?) async throws -> DatabaseState {
        try await answering { try await engine.reads.state(of: names) { FlightError($0) } }
    }

    func scan(_ request: ScanRequest, _ body: (ArrowRecordBatch) async throws -> Void) async throws
    {
        do { try await engine.reads.scan(request, body) } catch let error as EngineError {
            throw FlightError(error)
        }
    }

    func schema(ofEndpoint request: ScanRequest) async throws -> ArrowSchema {
        if let index = request.pinnedIndex {
            try await answering { try await engine.node.barrier.waitUntilApplied(index) }
        }
        return try database.schema(of: request)
    }

    func logWarning(_ message: String) { engine.node.logger.warning("\(message)") }

    func callProcess<Result>(for request: SQLRequest?, _ body: (SQLChannel) async throws -> Result)
        async throws -> Result
    {
        let work = SQLWork(request, of: caller, isRefresh: isForRefreshes)
        return try await RunningStatements.interruptibly {
            try await sqlProcesses.call(for: work, body)
        }
    }

    func commit(_ commit: Commit) async throws -> Int64 {
        try await self.commit(commit, reservation: nil)
    }

    func autocommit<Attempt: StatementAttempt, Result>(
        linearize: () async throws -> Void,
        begin: (_ draftsByEstimate: Bool) -> Attempt,
        execute: (Attempt) async throws -> (result: Result, commit: Commit?)
    ) async throws -> (result: Result, rowCount: Int64) {
        do {
            return try await engine.statements.run(
                linearize: linearize, begin: begin, execute: execute
            ) {
                try await commit($0, reservation: $1)
            }
        } catch let error as EngineError { throw FlightError(error) }
    }

    private func commit(
        _ commit: Commit, reservation: WriteGate.ReservationID?
    ) async throws -> Int64 {
        guard let publication = commit.publication else {
            return try await send(commit, reservation)
        }
        guard database.membersHave(.tableReplacement) else {
            if let reservation { await engine.commits.release(reservation) }
            return try await EarlierLeader.publish(publication) { try await apply($0) }
        }
        let request = JSONWriter.object { writer in
            writer.member("table", publication.name)
            writer.member("replace", publication.isReplacing)
        }
        return try await callLog.auditing(.createTable, request, by: origin) {
            try await send(commit, reservation)
        }
    }

    private func send(_ commit: Commit, _ reservation: WriteGate.ReservationID?)
        async throws(FlightError) -> Int64
    {
        try await answering {
            try await BlockingExecutor.run(if: commit.isLengthy(in: database)) {
                let count = try await engine.transactions.commit(commit, reservation: reservation)
                if let count { return count }
                return try await EarlierLeader(router: router, catalog: engine.catalog)
                    .commit(commit)
            }
        }
    }

    @discardableResult
    func apply(_ change: CatalogChange) async throws -> Int64 {
        try await callLog.auditing(change, by: origin) {
            try await answering {
                Int64(
                    try await engine.catalog.apply(EarlierLeader.adapt(change, to: database))
                        .rowCount)
            }
        }
    }

    func auditingTruncation(of table: String, _ body: () async throws -> Int64?) async throws
        -> Int64?
    {
        let request = JSONWriter.object { writer in
            writer.member("table", table)
            writer.member("in_transaction", true)
        }
        return try await callLog.auditing(.truncateTable, request, by: origin, body)
    }

    func refresh(_ view: MaterializedView) async throws {
        try await RunningStatements.interruptibly {
            try await answering { try await engine.views.refresh(view) }
        }
    }

    func removeHold(named name: String) async throws {
        guard database.catalog.hold(named: name) != nil else { return }
        let request = JSONWriter.object {
            $0.member("name", name)
            $0.member("remove", true)
        }
        try await answering {
            try await engine.node.leader.perform(
                "the removal of a hold", remedy: "repeat the statement"
            ) { _ in
                _ = try await engine.catalog.applyHere(HoldCommand(name: name, .remove))
            } there: { leader in
                _ = try await router.peers.forward(
                    FlightAction(type: ServerAction.holdChanges.rawValue, body: request), to: leader
                )
            }
        }
    }

    func closeWindows(dependingOn relation: String, endsJournal: Bool) async throws {
        try await RunningStatements.interruptibly {
            await engine.views.closeWindows(dependingOn: relation, endsJournal: endsJournal)
        }
    }

    func perform(_ recomputation: BucketRecomputation, of view: MaterializedView) async throws {
        let request = JSONWriter.object { writer in
            writer.member("materialized_view", view.name)
            writer.member("from", CommitTime(microseconds: recomputation.times.lowerBound).text)
            writer.member("to", CommitTime(microseconds: recomputation.times.upperBound).text)
            writer.member("force", recomputation.isForced)
        }
        try await callLog.auditing(action: "refresh_range", request, by: origin) {
            try await RunningStatements.interruptibly {
                // A round that has begun continues without its client.
                RunningStatements.own?.noteEffect("its recomputation may still take effect")
                try await answering { try await engine.views.perform(recomputation, of: view) }
            }
        }
    }

    func storedSizes(of tables: [String]) async -> [String: StoredSize] {
        await engine.reads.storedSizes(of: tables)
    }

    func views(refreshedWith view: MaterializedView) -> [MaterializedView] {
        RefreshForecast.views(refreshedWith: view, in: database)
    }

    /// A bulk load is an ordinary write stream, with its pipelining, backpressure, type conversions and
    /// continuation across changes of leader.
    func load(
        into table: String, operation: RowOperation,
        _ produce: (_ send: (FlightData) async throws -> Void) async throws -> Void
    ) async throws -> Int64 {
        let options: ByteBuffer =
            operation == .upsert
            ? ByteBuffer() : JSONWriter.object { $0.member("operation", operation.rawValue) }
        var writer: StreamWriter?
        var hasSent: Bool = false
        defer { writer?.cancel() }
        do {
            try await produce { data in
                // What a client sends beside its rows is for Flight SQL.
                if let writer {
                    hasSent = true
                    try await answering {
                        try await writer.write(
                            StreamMessage(
                                header: data.dataHeader, body: data.dataBody, appMetadata: options))
                    }
                } else if data.dataHeader.readableBytes > 0 {
                    let request = StreamRequest(
                        table: table, schema: data.dataHeader, timeZone: timeZone)
                    writer = StreamWriter(
                        request, to: engine.streams,
                        reservation: UploadReservation(memory.reservation(for: .upload)))
                }
            }
            guard let writer else { throw PutStream.noSchema }
            writer.finish()
            var rowCount: Int64 = 0
            while let receipt = try await writer.receipt() { rowCount += Int64(receipt.rowCount) }
            return rowCount
        } catch
            where hasSent && !StagingTable.isName(table) && status(of: error).reason == .overloaded
        {
            throw status(of: error).afterEffect("some batches may have been written")
        } catch let error as EngineError {
            throw FlightError(error)
        }
    }
}
