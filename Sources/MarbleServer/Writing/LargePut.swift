internal import MarbleCluster
internal import MarbleDB
internal import MarbleFlight
internal import NIOCore
internal import NIOPosix

/// Writes one batch of a `do_put` stream that is too large for one entry of the log: reads and cuts it on a
/// thread pool, and proposes the parts one by one, so that heartbeats and other writes can be sent between
/// them. The last part makes all rows visible.
///
/// Lives on the stream's event loop, as the `LeaderPut` does that it belongs to.
final class LargePut: RaftProposalOwner, @unchecked Sendable {
    // Sendable because threads and Raft carry it; the state is only touched on the loop.

    /// Smaller batches are one entry.
    static let byteCountMin = 16 << 20
    /// At most about so many bytes of it are proposed and not yet answered, in addition to the stream's `PutWindow`.
    private static let inFlightByteCountMax = 8 << 20

    static let noMemory = FlightError(
        .resourceExhausted,
        "the memory budget for queued large batches is exhausted; try again "
            + "later, or send smaller batches, for example with pyarrow's write_table(table, max_chunksize=100000)"
    )

    private let put: LeaderPut
    private let stream: FlightStream
    private let writer: TableWriter
    private let raft: RaftServer
    private let gate: WriteGate
    private let budget: WriteBudget
    private let streamID: UInt64
    private let sequence: RaftProposalSequence

    private var message: FlightData?
    private var keptByteCount = 0
    private var parts: BatchParts?
    /// The queue in which this batch has its turn, until it is written.
    private var turns: TurnQueue?
    /// The batch's number in the stream; nil while the message may still be a dictionary.
    private var batch: UInt64?
    private var isTaken = false
    private var isFailed = false
    private var isCutting = false
    private var partCount: UInt64 = 0
    private var lastPart: UInt64?
    /// Byte counts of the parts that aren't answered yet.
    private var inFlight: [UInt64: Int] = [:]
    private var inFlightByteCount = 0

    init(
        _ message: FlightData, of put: LeaderPut, stream: FlightStream, writer: TableWriter,
        raft: RaftServer, gate: WriteGate, budget: WriteBudget, streamID: UInt64,
        sequence: RaftProposalSequence
    ) {
        self.message = message
        self.put = put
        self.stream = stream
        self.writer = writer
        self.raft = raft
        self.gate = gate
        self.budget = budget
        self.streamID = streamID
        self.sequence = sequence
    }

    /// Starts when the large batches before this one, of all streams, are written.
    func start(when turns: TurnQueue) {
        let byteCount = message?.byteCount ?? 0
        guard stream.keepMemory(byteCount) else {
            return fail(Self.noMemory)
        }
        keptByteCount = byteCount
        turns.take {
            self.stream.eventLoop.execute {
                self.turns = turns
                self.read()
            }
        }
    }

    private func read() {
        guard let message else { return }
        self.message = nil
        let (writer, streamID) = (writer, streamID)
        onThread {
            try writer.parts(
                dataHeader: message.dataHeader, dataBody: message.dataBody,
                appMetadata: message.appMetadata, streamID: streamID)
        } then: { result in
            switch result {
            case .success(let parts):
                // Without parts it was a dictionary.
                self.batch = parts == nil ? nil : self.put.largeBatchCame()
                guard self.batch != nil else { return self.end() }
                self.parts = parts
                self.cut()
            case .failure(let error): self.fail(FlightError(answering: error))
            }
        }
    }

    /// Makes the next part, unless too many bytes are proposed and not yet answered.
    private func cut() {
        guard !isCutting, let parts else { return }
        let byteCountMax = Self.inFlightByteCountMax + put.window.allowanceByteCount
        guard inFlightByteCount < (budget.isSpent ? 1 : byteCountMax) else { return }
        isCutting = true
        onThread {
            var parts = parts
            let command = try parts.next()
            return (command, parts)
        } then: { (result: Result<(ByteBuffer, BatchParts), any Error>) in
            self.isCutting = false
            guard !self.isFailed else { return }
            switch result {
            case .success((let command, let parts)):
                self.parts = parts
                self.propose(command, isLast: parts.isComplete)
                self.cut()
            case .failure(let error): self.fail(FlightError(answering: error))
            }
        }
    }

    private func propose(_ command: ByteBuffer, isLast: Bool) {
        let part = partCount
        partCount += 1
        inFlight[part] = command.readableBytes
        inFlightByteCount += command.readableBytes
        budget.add(command.readableBytes)
        if isLast { lastPart = part }
        gate.submit(.init([command], of: self, firstToken: part, in: sequence, to: raft))
        if isLast { endTaking() }
    }

    // MARK: Answers

    func proposalsApplied(_ results: [RaftProposalResult]) {
        gate.settle(results.lazy.map(\.token), of: self)
        stream.eventLoop.execute {
            for result in results { self.applied(result) }
            self.cut()
        }
    }

    func proposalsFailed(_ tokens: [UInt64], _ error: RaftError) {
        gate.settle(tokens, of: self)
        let error = error.ofProposal
        stream.eventLoop.execute {
            for token in tokens { self.answered(token) }
            self.fail(self.lastPart == nil ? Self.unwritten(error) : FlightError(error))
        }
    }

    private func applied(_ result: RaftProposalResult) {
        put.committed(inFlight[result.token] ?? 0)
        answered(result.token)
        guard !isFailed, let batch else { return }
        if result.token == lastPart {
            endTurn()
            var answer = result
            answer.token = batch
            return put.largeBatchApplied(answer)
        }
        do throws(DatabaseError) {
            if case .failed(let error) = try WriteOutcome(decoding: result.outcome) { throw error }
        } catch {
            fail(FlightError(error))
        }
    }

    private func answered(_ part: UInt64) {
        guard let byteCount = inFlight.removeValue(forKey: part) else { return }
        inFlightByteCount -= byteCount
        budget.subtract(byteCount)
    }

    /// Without its last part, nothing of a batch is written, whatever becomes of the others.
    private static func unwritten(_ error: RaftError) -> FlightError {
        guard error.code == .outcomeUnknown else { return FlightError(error) }
        return FlightError(
            .unavailable,
            "this node lost leadership before it received the whole batch; the batch was not "
                + "written, so write it again", reason: .noLeader, cause: error)
    }

    // MARK: End

    private func fail(_ error: FlightError) {
        guard !isFailed else { return }
        isFailed = true
        put.largeMessageFailed(batch, error)
        end()
    }

    private func end() {
        endTurn()
        endTaking()
    }

    private func endTurn() {
        turns?.end()
        turns = nil
    }

    /// Releases the message's memory, since nothing more of it is needed.
    private func endTaking() {
        guard !isTaken else { return }
        isTaken = true
        message = nil
        parts = nil
        stream.giveMemoryBack(keptByteCount)
        put.largeMessageTaken()
    }

    /// Runs `body` on a thread pool, then `then` with its result on the event loop.
    private func onThread<Value: Sendable>(
        _ body: @escaping @Sendable () throws -> Value,
        then: @escaping @Sendable (Result<Value, any Error>) -> Void
    ) {
        NIOThreadPool.singleton.runIfActive(eventLoop: stream.eventLoop, body).whenComplete(then)
    }
}
