internal import MarbleDB
internal import MarbleFlight
internal import MarbleSQL
internal import MarbleSQLService
internal import NIOCore
internal import NIOPosix

/// A client's `do_put` call: finds out from the first messages which table it is about and who leads,
/// then hands the stream to `LeaderPut` on the leader, to `ForwardedPut` elsewhere, or to `PartitionedPut` on any node.
///
/// If the leadership changes, the node that the client has called routes the stream again, and sends the next leader the batches
/// that had no effect.
///
/// Everything happens on the stream's event loop, except for the opening, which is a task.
final class PutStream: FlightStreamDelegate, @unchecked Sendable {
    // Sendable because the opening task carries it; the state is only touched on the event loop.

    private enum State {
        /// The schema hasn't come yet.
        case waiting
        /// The leader, or the table, is being found; reading is paused.
        case opening(Task<Void, Never>)
        /// The table is missing, or columns of it have no type yet: a first valid batch is waited for.
        case checking(TableWriter)
        case leading(LeaderPut)
        case forwarding(ForwardedPut)
        case partitioned(PartitionedPut)
        case sql(SQLPut)
        case ended
    }

    private let call: FlightCall
    private let stream: FlightStream
    private let writes: WriteService
    private let flightSQL: FlightSQLService
    private let isForwarded: Bool
    private var state = State.waiting
    /// Precedes the `leading` or `partitioned` put if the table's defaults or checks need DuckDB.
    private var evaluation: PutEvaluation?
    /// What came before the stream had a handler.
    private var held: [FlightData] = []
    private var heldByteCount = 0
    /// How many of them were looked at for the first batch.
    private var checkedCount = 0
    private var isChecking = false
    private var hasInputEnded = false
    /// Until when a leader is looked for; set by the first look.
    private var deadline: ContinuousClock.Instant?
    /// Whether the current leader got the stream without batches that an earlier one had refused. If it hands the stream over,
    /// that is a new change of leader, which gets its own deadline.
    private var hasFreshLeader = false
    /// Nil until the stream is first routed, and on the leader of a forwarded stream.
    private var replay: PutReplay?
    /// Nil unless a leader has handed the stream over.
    private var resumption: PutResumption?
    /// Selects the shard if the table is partitioned and has no key.
    private let seed: UInt64
    /// Nil until the stream has been permitted, and for a caller without grants.
    private var batchAccess: BatchAccess?
    /// Why a batch wasn't permitted. It ends the input, and becomes the stream's status once the batches before it are answered.
    private var denial: FlightError?

    init(_ call: FlightCall, writes: WriteService, flightSQL: FlightSQLService) {
        self.call = call
        stream = call.stream
        self.writes = writes
        self.flightSQL = flightSQL
        isForwarded = stream.metadata.first(Forwarding.header) != nil
        let forwardedSeed = isForwarded ? stream.metadata.first(Forwarding.seedHeader) : nil
        seed = forwardedSeed.flatMap { UInt64($0) } ?? writes.nextStreamSeed()
    }

    private var expressions: SQLExpressionEngine {
        writes.expressions.inTimeZone(stream.metadata.first(Forwarding.timeZoneHeader))
    }

    /// Ends the stream because this node stops: it takes nothing more, and ends with the error once what it
    /// has taken is answered. A stream whose client has sent everything is still completed. From any
    /// thread.
    func stop(_ error: FlightError) {
        stream.eventLoop.execute {
            // The node that has forwarded the stream continues it with the next leader.
            var error = error
            if self.isForwarded { error.reason = .noLeader }
            self.interrupt(with: error)
        }
    }

    private func interrupt(with error: FlightError) {
        if let evaluation { return evaluation.inputEnded(refusal: error) }
        switch state {
        case .leading(let put): put.end(error)
        case .forwarding(let put): put.end(error)
        case .partitioned(let put): put.end(error)
        case .opening(let task) where !hasInputEnded:
            task.cancel()
            refuse(error, atBatch: 0)
        case .waiting: refuse(error)
        case .checking where !hasInputEnded: refuse(error, atBatch: 0)
        case .sql, .opening, .checking, .ended: break
        }
    }

    func flightStream(_ stream: FlightStream, received messages: inout [FlightData]) {
        guard denial == nil else { return }
        denial = batchAccess?.admit(&messages)
        defer { if denial != nil { endInput() } }
        replay?.append(messages)
        if let evaluation { return evaluation.received(messages) }
        switch state {
        case .leading(let put): put.received(&messages)
        case .forwarding(let put): put.received(&messages)
        case .partitioned(let put): put.received(&messages)
        case .sql(let put): put.received(&messages)
        case .waiting:
            held.append(contentsOf: messages)
            open()
        case .opening: held.append(contentsOf: messages)
        case .checking(let writer):
            held.append(contentsOf: messages)
            if !isChecking { check(by: writer) }
        case .ended: break
        }
    }

    func flightStreamInputEnded(_ stream: FlightStream) {
        if denial == nil { endInput() }
    }

    private func endInput() {
        hasInputEnded = true
        if let evaluation { return evaluation.inputEnded(refusal: denial) }
        switch state {
        case .leading(let put): put.inputEnded(refusal: denial)
        case .forwarding(let put): put.inputEnded(refusal: denial)
        case .partitioned(let put): put.inputEnded(refusal: denial)
        case .sql(let put): put.inputEnded()
        case .waiting:
            end(
                FlightError(
                    .invalidArgument,
                    "the stream ended before its schema; a do_put starts with a descriptor"
                        + " PATH [table] and a schema, which some drivers leave out if there are no rows"
                ))
        case .checking(let writer): if !isChecking { endWithoutBatch(writer) }
        case .opening, .ended: break
        }
    }

    func flightStreamWritabilityChanged(_ stream: FlightStream) {
        if case .forwarding(let put) = state { put.clientWritabilityChanged() }
    }

    func flightStream(_ stream: FlightStream, closed error: FlightError?) {
        evaluation.take()?.cancel()
        switch state {
        case .leading(let put): put.closed()
        case .forwarding(let put): put.clientClosed()
        case .partitioned(let put): put.closed()
        case .sql(let put): put.closed()
        case .opening(let task): task.cancel()
        case .waiting, .checking, .ended: break
        }
        state = .ended
        held.removeAll()
        replay = nil
        writes.puts.remove(self)
    }

    private func end(_ error: FlightError?) {
        state = .ended
        held.removeAll()
        replay = nil
        stream.finish(error)
    }

    /// Ends a stream that has no leader at the moment, so that none of its unanswered batches has had an effect.
    ///
    /// - Parameter batch: the batch that the error names unless the stream was resumed; nil if it is about the whole stream.
    private func refuse(_ error: FlightError, atBatch batch: UInt64? = nil) {
        if isForwarded, error.code == .unavailable {
            stream.responseTrailers.add(Forwarding.refusedTrailer, "1")
        }
        end((resumption?.firstBatch ?? batch).map(error.inBatch) ?? error)
    }
}

extension PutStream {
    private func open() {
        guard let descriptor = held.first?.descriptor else {
            return end(
                FlightError(
                    .invalidArgument,
                    "the first message of a do_put has no descriptor; specify PATH [table]"))
        }
        if case .command(let command) = descriptor, FlightSQLCommand.isCommand(command) {
            return beginSQL(command)
        }
        do throws(FlightError) {
            // Grants are checked once the table is known.
            if call.identity?.grants == nil {
                try call.identity?.require(.writer, for: FlightMethod.doPut.rawValue)
            }
        } catch {
            return end(error)
        }
        guard case .path(let path) = descriptor, path.count == 1, let table = path.first else {
            return end(
                FlightError(
                    .invalidArgument,
                    "a do_put's descriptor must be PATH [table]: a path of one name"))
        }
        guard let position = held.firstIndex(where: { $0.dataHeader.readableBytes > 0 }) else {
            // A descriptor alone: the schema is in a message to come.
            guard held.count < 16 else {
                return end(
                    FlightError(
                        .invalidArgument, "the stream's first messages contain no schema"))
            }
            return
        }
        if isForwarded, let header = stream.metadata.first(Forwarding.resumptionHeader) {
            resumption = PutResumption(header: header)
            guard resumption != nil else {
                return end(
                    FlightError(
                        .invalidArgument, "the header \(Forwarding.resumptionHeader) is malformed"))
            }
        }
        let filter = TypeDependencyFilter(TableAccess(call.identity, writes.database))
        if let schema = filter.filtered(held[position].dataHeader) {
            held[position].dataHeader = schema
        }
        stream.pauseReading()
        find(table: table, schema: held[position].dataHeader)
    }

    private func beginSQL(_ command: ByteBuffer) {
        do throws(FlightError) {
            guard !writes.router.isWitness else {
                throw WitnessProxy(router: writes.router).needsTables("SQL", nodes: [])
            }
            let context = FlightCallContext(call)
            let put = SQLPut(
                try FlightSQLCommand(decoding: command), stream: stream,
                context: context, flightSQL: flightSQL.serving(context))
            state = .sql(put)
            var messages: [FlightData] = []
            swap(&messages, &held)
            put.received(&messages)
            if hasInputEnded { put.inputEnded() }
        } catch {
            end(error)
        }
    }

    private func find(
        table: String, schema: ByteBuffer, isValid: Bool = false, isRetry: Bool = false
    ) {
        let deadline = deadline ?? writes.router.leaderDeadline
        self.deadline = deadline
        let tableID = resumption?.tableID
        let access: CallAccess? =
            batchAccess == nil && call.identity?.grants != nil
            ? writes.access(of: call.identity) : nil
        let task = Task { [self] in
            do {
                try await access?.require(.writer, table: table, for: FlightMethod.doPut.rawValue)
                if isRetry { try await writes.router.pauseForLeader(until: deadline) }
                let route = try await writes.route(
                    table: table, schema: schema, isValid: isValid, tableID: tableID,
                    until: deadline,
                    isForwarded: isForwarded)
                stream.eventLoop.execute { self.opened(route, table: table) }
            } catch {
                let error = FlightError(answering: error)
                stream.eventLoop.execute { self.openingFailed(error) }
            }
        }
        state = .opening(task)
    }

    private func openingFailed(_ error: FlightError) {
        if case .opening = state { refuse(error) }
    }

    private func opened(_ route: PutRoute, table: String) {
        guard case .opening = state else { return }
        if batchAccess == nil {
            batchAccess = BatchAccess(TableAccess(call.identity, writes.database))
            denial = batchAccess?.admit(&held)
            if let denial {
                hasInputEnded = true
                // The options may have been those of the schema's message.
                guard held.contains(where: { $0.dataHeader.readableBytes > 0 }) else {
                    return refuse(denial, atBatch: 0)
                }
            }
        }
        if case .here(let writer, _) = route, writer.preparation != nil {
            return awaitBatch(for: writer)
        }
        var route: PutRoute = route
        var evaluator: StreamEvaluator?
        if case .here(let writer, let raft) = route, writer.needsEngine {
            evaluator = StreamEvaluator(writer, engine: expressions)
            do throws(DatabaseError) { route = .here(try writer.afterEvaluation(), raft) } catch {
                return end(FlightError(error))
            }
        }
        var messages: [FlightData] = []
        swap(&messages, &held)
        let preambleCount = (messages.firstIndex { $0.dataHeader.readableBytes > 0 } ?? -1) + 1
        if replay == nil, !isForwarded {
            replay = PutReplay(preamble: Array(messages[..<preambleCount]))
            replay?.append(messages[preambleCount...])
        }
        hasFreshLeader = resumption == nil || replay?.isCaughtUp == true
        switch route {
        case .here(let writer, let raft) where writer.isPartitioned:
            // It follows changes of leader itself.
            replay = nil
            let put = PartitionedPut(
                stream: stream, writer: writer, raft: raft, writes: writes,
                firstBatch: resumption?.firstBatch ?? 0, seed: seed,
                handOver: isForwarded
                    ? { [weak self] in self?.handOver($0, table: table, tableID: writer.writeID) }
                    : nil)
            state = .partitioned(put)
            messages.removeFirst(preambleCount)
            begin(put, with: &messages, after: evaluator)
        case .here(let writer, let raft):
            let put = LeaderPut(
                stream: stream, writer: writer, raft: raft, writes: writes,
                firstBatch: resumption?.firstBatch ?? 0, replay: replay
            ) { [unowned self] error in
                handOver(error, table: table, tableID: writer.writeID)
            }
            state = .leading(put)
            // The schema was read already, and with it what came before it.
            messages.removeFirst(preambleCount)
            begin(put, with: &messages, after: evaluator)
        case .leader(let client, let leader):
            guard let replay else {
                preconditionFailure("a forwarded stream is never forwarded again")
            }
            let put = ForwardedPut(
                client: stream, table: table, leader: leader, origin: writes.router.nodeID,
                replay: replay
            ) { [unowned self] error, tableID in
                handOver(error, table: table, tableID: tableID)
            }
            state = .forwarding(put)
            put.open(client, resuming: resumption, seed: seed)
            put.received(&messages)
            if hasInputEnded { put.inputEnded(refusal: denial) }
        }
        // An evaluation resumes reading itself.
        guard evaluation == nil else { return }
        switch state {
        case .leading(let put) where !put.isPaused: stream.resumeReading()
        case .partitioned(let put) where !put.isPaused: stream.resumeReading()
        case .forwarding(let put) where !put.isClientPaused: stream.resumeReading()
        default: break
        }
    }

    private func begin(
        _ sink: any BatchSink, with messages: inout [FlightData], after evaluator: StreamEvaluator?
    ) {
        guard let evaluator else {
            if !messages.isEmpty { sink.received(&messages) }
            if hasInputEnded { sink.inputEnded(refusal: denial) }
            return
        }
        evaluation = PutEvaluation(stream: stream, evaluator: evaluator, sink: sink)
        evaluation?.received(messages)
        if hasInputEnded { evaluation?.inputEnded(refusal: denial) }
    }

    /// Waits for the first batch before the table is created or altered, so that nothing changes for a
    /// batch that can't be written.
    private func awaitBatch(for writer: TableWriter) {
        state = .checking(writer)
        deadline = nil
        // The schema was read already, and with it what came before it.
        let schema = held.firstIndex { $0.dataHeader.readableBytes > 0 }
        checkedCount = (schema ?? -1) + 1
        check(by: writer)
    }

    /// Looks for the first batch in what has come; dictionaries may be ahead of it. It may be a large one,
    /// so that happens on a thread pool, and reading is paused meanwhile.
    private func check(by writer: TableWriter) {
        let messages = held[checkedCount...]
        checkedCount = held.count
        guard !messages.isEmpty else {
            return hasInputEnded ? endWithoutBatch(writer) : stream.resumeReading()
        }
        heldByteCount += messages.reduce(0) { $0 + $1.byteCount + MemoryLayout<FlightData>.size }
        isChecking = true
        stream.pauseReading()
        guard !writer.needsEngine else {
            let evaluator = StreamEvaluator(writer, engine: expressions)
            return stream.eventLoop.makeFutureWithTask {
                for message in messages {
                    let output: StreamEvaluator.Output = await evaluator.evaluate([.init(message)])
                    if let failure = output.failure { throw failure }
                    if !output.batches.isEmpty { return true }
                }
                return false
            }.whenComplete { self.checked($0, by: writer) }
        }
        NIOThreadPool.singleton.runIfActive(eventLoop: stream.eventLoop) {
            try messages.contains { message in
                try writer.check(
                    dataHeader: message.dataHeader, dataBody: message.dataBody,
                    appMetadata: message.appMetadata)
            }
        }.whenComplete { self.checked($0, by: writer) }
    }

    private func checked(_ hasBatch: Result<Bool, any Error>, by writer: TableWriter) {
        isChecking = false
        guard case .checking = state else { return }
        switch hasBatch {
        case .success(true): prepare(writer)
        case .success(false):
            let byteCountMax = 2 * writes.router.configuration.messageByteCountMax
            guard heldByteCount > byteCountMax else { return check(by: writer) }
            end(
                FlightError(
                    .resourceExhausted,
                    "more than \(byteCountMax) bytes were received up to the stream's first batch; "
                        + "send fewer dictionaries, or plain columns"))
        case .failure(let error): end(FlightError(answering: error).inBatch(0))
        }
    }

    /// A table is created even if it stays empty.
    private func endWithoutBatch(_ writer: TableWriter) {
        if let denial {
            refuse(denial, atBatch: 0)
        } else if writer.preparation?.createsTable == true {
            prepare(writer)
        } else {
            end(nil)
        }
    }

    /// What has come is valid: the table can be prepared for it, and then all of it be written.
    private func prepare(_ writer: TableWriter) {
        guard let schema = held.first(where: { $0.dataHeader.readableBytes > 0 }) else { return }
        stream.pauseReading()
        find(table: writer.table.name, schema: schema.dataHeader, isValid: true)
    }

    /// The leader wasn't reached, or no longer leads. The stream continues with the next one, if that is possible.
    ///
    /// - Parameters:
    ///   - error: what the client receives otherwise.
    ///   - tableID: the write ID of the table, if the leader had accepted the stream.
    private func handOver(_ error: FlightError, table: String, tableID: UInt64?) {
        evaluation.take()?.cancel()
        if case .ended = state { return }
        guard let replay else {
            stream.responseTrailers.add(Forwarding.refusedTrailer, "1")
            if let tableID { stream.responseTrailers.add(Forwarding.tableTrailer, "\(tableID)") }
            return end(error)
        }
        if let tableID {
            if hasFreshLeader || replay.answeredCount > resumption?.firstBatch ?? 0 {
                deadline = nil
            }
            resumption = PutResumption(firstBatch: replay.answeredCount, tableID: tableID)
        }
        // A leader of an earlier release would number the batches from 0 in its errors.
        guard replay.answeredCount == 0 || writes.database.membersHave(.resumedStreams),
            replay.answeredCount == resumption?.firstBatch ?? 0,
            deadline.map({ .now < $0 }) ?? true, let messages = replay.messages,
            let schema = messages.first(where: { $0.dataHeader.readableBytes > 0 })
        else { return end(error) }
        held = messages
        stream.pauseReading()
        find(table: table, schema: schema.dataHeader, isRetry: true)
    }
}
