package import MarbleDB
internal import MarbleEnvironment
internal import MarbleRaft
internal import MarbleReplication
internal import NIOCore

/// A client's stream of batches to one table. Each batch gets a receipt, in order, until one fails; no later batch is written.
///
/// The stream keeps its unanswered messages in a `StreamBuffer`, and has a `BatchSink` write them. If the leader or the table's
/// definition changes, it replaces the sink, and the next one starts again from the original messages.
package final class WriteStream: @unchecked Sendable {
    // Sendable because tasks and jobs carry it; the state is only touched on `queue`.

    /// Larger messages are written in parts.
    static let largeByteCountMin: Int = 16 << 20
    private static let unreadByteCountMax: Int = 32 << 20

    private static let unreadReceipts = EngineError(
        .resourceExhausted,
        "more than \(byteText(unreadByteCountMax)) of PutResults are unread by this client; read them while writing"
    )

    let node: NodeContext
    let pipeline: CommitPipeline
    let client: any StreamClient
    let queue: any SerialQueue
    let buffer: StreamBuffer
    private(set) var request: StreamRequest
    var window: StreamWindow
    private(set) var hasInputEnded: Bool = false
    /// The error of the batch after the last one in the buffer.
    private(set) var refusal: EngineError?

    private let streams: WriteStreams
    private let number: UInt64
    /// Nil while the stream is being routed, and after its end.
    private var sink: (any BatchSink)?
    private var task: Task<Void, Never>?
    /// Until when a leader is looked for.
    private var deadline: Instant?
    /// Whether the current leader got the stream without batches that an earlier one had refused. If it loses the leadership, that
    /// is a new change of leader, which gets its own deadline.
    private var hasFreshLeader: Bool = false
    private var isAcceptedHere: Bool = false
    /// Whether the sink writes to a table that no longer has the requested name.
    private var isRenamed: Bool = false
    private var isReading: Bool = true
    private var isStopping: Bool = false
    private var hasEnded: Bool = false
    private let memory: StreamMemory?
    /// Whether the stream holds more than the node's memory account allows.
    private var isOverdrawn: Bool = false

    init(
        _ request: StreamRequest, number: UInt64, for client: any StreamClient,
        among streams: WriteStreams
    ) {
        (self.request, self.number, self.client, self.streams) = (request, number, client, streams)
        (node, pipeline, queue) = (streams.router.node, streams.router.pipeline, client.queue)
        buffer = StreamBuffer(schema: request.schema, firstBatch: request.firstBatch)
        window = StreamWindow(budget: streams.budget, now: node.runtime.now)
        memory = client.reservation.map { StreamMemory($0) }
        self.request.seed = request.seed ?? number
    }

    // MARK: The client

    /// Accepts a batch or a dictionary. The messages up to the next `proceed()` are proposed together.
    package func append(_ message: StreamMessage) {
        guard !hasInputEnded else { return }
        buffer.append(message)
    }

    package func receive(_ messages: [StreamMessage]) {
        for message in messages { append(message) }
        // A change of the reservation would cancel its wait for room.
        if sink == nil, memory?.lacksRoom == false { chargeMemory(for: SinkLoad()) }
        proceed()
    }

    /// - Parameter refusal: the error of the next batch. The stream ends with it once the earlier ones are answered.
    package func endInput(refusal: EngineError? = nil) {
        guard !hasInputEnded else { return }
        (hasInputEnded, self.refusal) = (true, refusal)
        proceed()
    }

    /// Abandons the stream. Batches in flight may still be written.
    package func close() {
        guard !hasEnded else { return }
        (hasEnded, hasInputEnded) = (true, true)
        task?.cancel()
        // Batches in flight retain the stream, and its reservation lasts as long as they do.
        if sink?.load.count ?? 0 == 0 { memory?.hold(0, keepsRoom: false) }
        removeSink()
        streams.remove(number)
    }

    /// Accepts no more batches, because the node stops. A stream whose client has sent everything is completed. From any thread.
    func stop() {
        queue.execute { [self] in
            guard !hasInputEnded else { return }
            // The node that has forwarded the stream continues it with the next leader.
            let error = EngineError(
                .unavailable,
                "node \(node.id) is stopping and accepts no more writes; write to another node",
                reason: request.isForwarded ? .noLeader : nil)
            isStopping = true
            if sink == nil { fail(error) } else { endInput(refusal: error) }
        }
    }

    // MARK: Writing

    /// Writes what can be written, and then ends the stream, routes it again, or adjusts the backpressure.
    package func proceed() {
        if let outcome = sink?.advance() { handle(outcome) }
        guard let load = sink?.load else { return }
        chargeMemory(for: load)
        let hasRoom: Bool = window.hasRoom(
            for: load, waitingByteCount: buffer.waitingByteCount, isReading: isReading)
        setReading(hasRoom && refusal == nil && !((buffer.isFull || isOverdrawn) && load.count > 0))
    }

    /// Whether a sink with so many bytes in flight may take another message. This limits only batches that have expanded.
    func mayTake(inFlight byteCount: Int) -> Bool {
        let expansion: Int = byteCount - 2 * (buffer.byteCount - buffer.waitingByteCount)
        return expansion <= StreamWindow.shareByteCount
            || !isOverdrawn && expansion < window.watermarks.high
    }

    /// Answers the next batch.
    func answer(_ receipt: WriteReceipt) {
        guard !hasEnded else { return }
        client.send(receipt)
        buffer.answered()
        if buffer.nextBatch % 64 == 0, !hasInputEnded,
            client.unreadByteCount > Self.unreadByteCountMax
        {
            (hasInputEnded, refusal) = (true, Self.unreadReceipts)
        }
    }

    /// Runs a sink's reaction to an event on the queue, and then proceeds. From any thread.
    func enqueue(_ reaction: @escaping @Sendable () -> Void) {
        queue.execute {
            reaction()
            self.proceed()
        }
    }

    private func setReading(_ isReading: Bool) {
        if exchange(&self.isReading, with: isReading) != isReading { client.setReading(isReading) }
    }

    /// Brings the stream's reservation up to date.
    func chargeMemory(for load: SinkLoad) {
        guard let memory, !hasEnded else { return }
        // The buffer and the writer each have the dictionaries, and stop growing at the buffer's limit.
        let dictionaries: Int = min(buffer.dictionaryByteCount, StreamBuffer.byteCountMax)
        let rows: Int = max(buffer.byteCount, load.byteCount, load.unsentByteCount ?? 0)
        isOverdrawn = !memory.hold(
            rows + dictionaries, keepsRoom: buffer.waitingCount > 0 || load.isBlocked,
            isWriting: load.count > 0)
    }

    private func handle(_ outcome: SinkOutcome) {
        switch outcome {
        case .drained:
            buffer.release(keeping: 0)
            if let refusal { fail(refusal) } else if hasInputEnded { finish(nil) }
        case .needsTable:
            deadline = nil
            route(preparesTable: true)
        case .outdated:
            guard buffer.canRewind else {
                return fail(EngineError(.streamOutlived(table: request.table)))
            }
            deadline = nil
            route()
        case .invalid(let error, _)
        where error.reason == .overloaded && memory?.lacksRoom == true && buffer.canRewind:
            // The stream gives up its smaller room, so that others can finish meanwhile.
            memory?.hold(buffer.byteCount + buffer.dictionaryByteCount, keepsRoom: false)
            suspend { [memory] in
                try await memory?.waitForRoom()
            } then: { _ in
                self.handle(.outdated)
            }
        case .invalid(let error, let validator):
            let awaited = validator.writer.horizon.refusedIndex
            suspend { [node] in
                // This node may not have applied the entry that makes the batch valid: its condition's index, or an ALTER.
                if awaited != nil {
                    try await node.barrier.linearize()
                } else if !node.raft.isLeader {
                    _ = try? await node.raft.readIndex()
                }
            } then: {
                let isReached = awaited.map { $0 <= self.node.appliedIndex } ?? false
                self.handle(validator.isOutdated || isReached ? .outdated : .failed(error))
            }
        case .failed(let error)
        where isRenamed && error.code != .unavailable && error.reason != .outcomeUnknown:
            let message: String = DatabaseError.messageAfterRename(of: request.table)
            fail(EngineError(error.code, message, reason: error.reason))
        case .failed(let error): fail(error)
        case .leaderLost(let error, let tableID): followLeader(tableID: tableID, orEndWith: error)
        case .ended(let error): finish(error)
        }
    }

    // MARK: Routing

    func route(preparesTable: Bool = false, isRetry: Bool = false) {
        guard !hasEnded else { return }
        let deadline: Instant = deadline ?? node.leader.deadline
        (self.deadline, request.firstBatch) = (deadline, buffer.nextBatch)
        suspend { [router = streams.router, request] in
            if isRetry { try await router.node.leader.pause(until: deadline) }
            return try await router.route(request, preparesTable: preparesTable, until: deadline)
        } then: {
            try self.begin($0)
        }
    }

    private func begin(_ route: StreamRouter.Route) throws {
        precondition(sink == nil && !hasEnded, "only an open stream without a sink gets one")
        hasFreshLeader = request.tableID == nil || buffer.isAnswered
        buffer.rewind()
        switch route {
        case .leader(let leader): sink = try ForwardingSink(self, to: leader)
        case .here(let writer, let index, let term):
            writer.charge(memory, copies: .perBatch)
            let validator = BatchValidator(self, writer: writer, preparedAt: index)
            guard writer.preparation == nil else { return sink = FirstBatchSink(validator) }
            if !writer.isContinued { request.tableID = writer.writeID }
            (isAcceptedHere, isRenamed) = (true, writer.tableName != request.table)
            sink =
                writer.isPartitioned
                ? ShardSink(validator, router: streams.shards) : RootSink(validator, term: term)
        }
    }

    /// Only the node that the client has called looks for the next leader.
    ///
    /// - Parameter tableID: nil unless the former leader had accepted the stream.
    private func followLeader(tableID: UInt64?, orEndWith error: EngineError) {
        guard !request.isForwarded else { return finish(error, isResumable: true) }
        if isStopping, let refusal { return fail(refusal) }
        if let tableID {
            if hasFreshLeader || buffer.nextBatch > request.firstBatch { deadline = nil }
            (request.tableID, request.firstBatch) = (tableID, buffer.nextBatch)
        }
        // A leader of an earlier release would number the batches from 0 in its errors.
        guard buffer.nextBatch == 0 || node.database.membersHave(.resumedStreams),
            buffer.nextBatch == request.firstBatch, buffer.canRewind,
            deadline.map({ node.runtime.now < $0 }) ?? true
        else { return finish(error) }
        route(isRetry: true)
    }

    /// Waits without a sink. No batch is in flight, so an error leaves the unanswered ones without effect.
    private func suspend<Value: Sendable>(
        _ body: @escaping @Sendable () async throws -> Value,
        then resume: @escaping @Sendable (Value) throws -> Void
    ) {
        removeSink()
        setReading(false)
        task = node.runtime.spawn { [self] in
            let result: Result<Value, any Error>
            do { result = .success(try await body()) } catch { result = .failure(error) }
            enqueue { [self] in
                guard !hasEnded else { return }
                do { try resume(result.get()) } catch {
                    var error = EngineError(answering: error)
                    if request.tableID != nil {
                        error = error.inBatch(buffer.nextBatch, of: request.table)
                    }
                    finish(error, isResumable: error.code == .unavailable)
                }
            }
        }
    }

    private func removeSink() {
        sink.take()?.stop()
        window.charge(0)
    }

    // MARK: Ending

    private func fail(_ error: EngineError) {
        finish(
            error.inBatch(buffer.nextBatch, of: request.table),
            isResumable: error.reason == .noLeader)
    }

    private func finish(_ error: EngineError?, isResumable: Bool = false) {
        var error: EngineError? = error
        error?.delivery = isResumable && request.isForwarded ? .declined : .unknown
        close()
        client.finish(error, tableID: isAcceptedHere ? request.tableID : nil)
    }
}
