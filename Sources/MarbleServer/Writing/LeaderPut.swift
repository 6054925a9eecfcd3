internal import MarbleCluster
internal import MarbleDB
internal import MarbleFlight
internal import NIOCore

/// A `do_put` stream on the leader: validates batches, proposes all of a read at once, and answers
/// each with a PutResult when it is committed and applied.
///
/// Lives on the stream's event loop; Raft's answers are handed to it once for all entries that were applied
/// together.
final class LeaderPut: BatchSink, RaftProposalOwner, @unchecked Sendable {
    // Sendable because Raft holds it as the proposals' owner; the state is only touched on the loop.

    /// Reading pauses when so many bytes of one stream are proposed and not yet answered, in addition to its `PutWindow`.
    static let inFlightByteCountMax = 16 << 20
    static let inFlightCountMax = 8192
    /// The same number of bytes while the node's `WriteBudget` is spent.
    static let inFlightByteCountShare = 256 << 10
    /// A stream fails when more bytes of PutResults than this wait for a client that doesn't read them.
    static let unreadResultByteCountMax = 32 << 20
    static let unreadResults = FlightError(
        .resourceExhausted,
        "more than \(unreadResultByteCountMax) bytes of PutResults are unread by this"
            + " client; read them while writing")

    private let stream: FlightStream
    private let eventLoop: any EventLoop
    private let writer: TableWriter
    private let raft: RaftServer
    private let gate: WriteGate
    private let budget: WriteBudget
    private let largePutTurns: TurnQueue
    private let replay: PutReplay?
    /// Takes over the stream when the leadership has changed. No batch after the last answered one has had an effect.
    private let handOver: (FlightError) -> Void

    /// Names the stream to the state machine, which refuses what follows a refused batch of the same
    /// stream.
    private let streamID = UInt64.random(in: .min ... .max)
    /// Lets a proposal that is in flight take effect only if all those in flight before it do.
    private var sequence = RaftProposalSequence()
    /// The messages behind a batch that must be answered before them, while `isHolding`.
    private var held: [FlightData] = []
    private var isHolding = false
    private var isWritingLarge = false
    private var hasLargeBatches = false
    /// The number of the next batch of the stream; also the token of its proposal.
    private var nextBatch: UInt64
    /// The batch whose PutResult comes next.
    private var nextResult: UInt64
    /// Reused for every PutResult, which the stream copies.
    private var resultText = ByteBuffer()
    /// Byte counts of the proposals from `firstInFlight` on; 0 once answered.
    private var inFlight = CircularBuffer<Int>(initialCapacity: 64)
    private var firstInFlight: UInt64
    private var inFlightCount = 0
    private var inFlightByteCount = 0
    private(set) var window = PutWindow(now: .now())
    private var failure: (batch: UInt64, error: FlightError)?
    private var hasInputEnded = false
    private var inputRefusal: FlightError?
    private var isClosed = false
    /// Whether it has paused reading from the client.
    private(set) var isPaused = false

    /// - Parameter firstBatch: the client's number of the first batch.
    init(
        stream: FlightStream, writer: TableWriter, raft: RaftServer, writes: WriteService,
        firstBatch: UInt64, replay: PutReplay?, handOver: @escaping (FlightError) -> Void
    ) {
        self.stream = stream
        eventLoop = stream.eventLoop
        self.writer = writer
        self.raft = raft
        (gate, budget, largePutTurns) = (writes.gate, writes.budget, writes.largePutTurns)
        (nextBatch, nextResult, firstInFlight) = (firstBatch, firstBatch, firstBatch)
        self.replay = replay
        self.handOver = handOver
    }

    func received(_ messages: inout [FlightData]) {
        guard failure == nil, !isClosed else { return }
        guard !isHolding else { return held.append(contentsOf: messages) }
        write(messages[...])
        proceed()
    }

    private func write(_ messages: ArraySlice<FlightData>) {
        // A member of an older version can't read which stream a batch belongs to.
        let streamID = raft.memberFeatures.contains(.writeStreams) ? streamID : nil
        let firstToken = nextBatch
        let byteCountBefore = inFlightByteCount
        var payloads: [ByteBuffer] = []
        payloads.reserveCapacity(messages.count)
        var large: FlightData?
        for (position, message) in zip(messages.indices, messages) {
            if streamID != nil, message.dataBody.readableBytes > LargePut.byteCountMin {
                large = message
                hold(messages[(position + 1)...])
                break
            }
            do throws(DatabaseError) {
                let encoded = try writer.encode(
                    dataHeader: message.dataHeader, dataBody: message.dataBody,
                    appMetadata: message.appMetadata, streamID: streamID)
                guard let payload = encoded else { continue }
                inFlight.append(payload.readableBytes)
                inFlightByteCount += payload.readableBytes
                payloads.append(payload)
                nextBatch += 1
                if streamID == nil, Database.mayRefuseAlone(payload) {
                    hold(messages[(position + 1)...])
                    break
                }
            } catch {
                if streamID != nil, error.code == .resourceExhausted {
                    // Decompressed, or with its dictionaries' values, it is larger than it looks.
                    large = message
                    hold(messages[(position + 1)...])
                } else {
                    fail(nextBatch, FlightError(error))
                }
                break
            }
        }
        if inFlightCount == 0 { sequence = RaftProposalSequence() }
        if !payloads.isEmpty {
            inFlightCount += payloads.count
            budget.add(inFlightByteCount - byteCountBefore)
            gate.submit(.init(payloads, of: self, firstToken: firstToken, in: sequence, to: raft))
        }
        if let large, let streamID { write(large, streamID: streamID) }
    }

    /// Keeps messages until `writeHeld()`.
    private func hold(_ messages: ArraySlice<FlightData>) {
        isHolding = true
        held = Array(messages)
    }

    private func writeHeld() {
        guard isHolding else { return }
        isHolding = false
        let messages = held
        held = []
        if failure == nil, !isClosed { write(messages[...]) }
    }

    func inputEnded(refusal: FlightError? = nil) {
        (hasInputEnded, inputRefusal) = (true, refusal)
        proceed()
    }

    func closed() {
        isClosed = true
    }

    /// Takes no more batches, and ends with the error once those that were taken are answered.
    func end(_ error: FlightError) {
        guard !hasInputEnded else { return }
        fail(nextBatch, error)
        proceed()
    }

    func proposalsApplied(_ results: [RaftProposalResult]) {
        gate.settle(results.lazy.map(\.token), of: self)
        // This doesn't reenter the driver, because proposals are queued. It must not overtake the result of a large batch, which
        // comes in a task of its own.
        if eventLoop.inEventLoop, !hasLargeBatches { return applied(results) }
        eventLoop.execute { self.applied(results) }
    }

    func proposalsFailed(_ tokens: [UInt64], _ error: RaftError) {
        gate.settle(tokens, of: self)
        eventLoop.execute { self.failed(tokens, FlightError(error.ofProposal)) }
    }

    private func applied(_ results: [RaftProposalResult]) {
        let firstResult: UInt64 = nextResult
        let byteCountBefore = inFlightByteCount
        for result in results {
            answered(result.token)
            // A result behind a batch that failed has no PutResult: the stream ends before it.
            let isBehindFailure = failure.map { result.token > $0.batch } ?? false
            guard !isClosed, result.token == nextResult, !isBehindFailure else { continue }
            do {
                switch try WriteOutcome(decoding: result.outcome) {
                case .done(let receipt):
                    resultText.clear()
                    receipt.writePutResult(into: &resultText)
                    stream.sendPutResult(appMetadata: resultText)
                    nextResult += 1
                case .failed(let error): fail(result.token, FlightError(error))
                }
            } catch {
                fail(result.token, FlightError(error))
            }
        }
        committed(byteCountBefore - inFlightByteCount)
        replay?.answered(Int(nextResult - firstResult))
        if stream.pendingByteCount > Self.unreadResultByteCountMax {
            fail(nextBatch, Self.unreadResults)
        }
        if inFlightCount == 0, !isWritingLarge { writeHeld() }
        proceed()
    }

    /// Records bytes of the stream that have been committed.
    func committed(_ byteCount: Int) {
        window.committed(byteCount, now: .now(), roundTrip: raft.longestRoundTrip)
    }

    private func failed(_ tokens: [UInt64], _ error: FlightError) {
        for token in tokens {
            answered(token)
            fail(token, error)
        }
        proceed()
    }

    private func fail(_ batch: UInt64, _ error: FlightError) {
        guard failure.map({ batch < $0.batch }) ?? true else { return }
        failure = (batch, error)
    }

    private func answered(_ token: UInt64) {
        guard token >= firstInFlight else { return }
        let place = inFlight.index(inFlight.startIndex, offsetBy: Int(token - firstInFlight))
        inFlightByteCount -= inFlight[place]
        budget.subtract(inFlight[place])
        inFlightCount -= 1
        inFlight[place] = 0
        while let first = inFlight.first, first == 0 {
            inFlight.removeFirst()
            firstInFlight += 1
        }
    }

    /// Ends the stream if it has failed or is complete, and nothing is in flight; else pauses or resumes
    /// reading.
    private func proceed() {
        guard !isClosed else { return }
        if inFlightCount == 0, let failure {
            isClosed = true
            let error = failure.error.inBatch(failure.batch)
            let isResumable = error.reason == .noLeader && failure.batch == nextResult
            return isResumable ? handOver(error) : stream.finish(error)
        }
        if inFlightCount == 0, hasInputEnded, !isHolding {
            isClosed = true
            guard let error = inputRefusal?.inBatch(nextBatch) else { return stream.finish(nil) }
            return error.reason == .noLeader ? handOver(error) : stream.finish(error)
        }
        let marks = window.watermarks(isBudgetSpent: budget.isSpent)
        let isFull =
            isHolding || inFlightByteCount >= marks.high || inFlightCount >= Self.inFlightCountMax
        let hasRoom =
            !isHolding && inFlightByteCount < marks.low && inFlightCount < Self.inFlightCountMax / 2
        if !isPaused, isFull || failure != nil {
            isPaused = true
            stream.pauseReading()
        } else if isPaused, hasRoom, failure == nil {
            isPaused = false
            stream.resumeReading()
        }
    }
}

// MARK: Large batches

extension LeaderPut {
    /// Writes a batch that may be too large for one entry. What comes behind it is held until all of it has
    /// been proposed.
    private func write(_ message: FlightData, streamID: UInt64) {
        (isWritingLarge, hasLargeBatches) = (true, true)
        LargePut(
            message, of: self, stream: stream, writer: writer, raft: raft, gate: gate,
            budget: budget,
            streamID: streamID, sequence: sequence
        ).start(when: largePutTurns)
    }

    /// Gives a large message its number in the stream, now that it is known to be a batch that can be
    /// written.
    ///
    /// - Returns: its number, or nil if the stream has failed meanwhile.
    func largeBatchCame() -> UInt64? {
        guard failure == nil else { return nil }
        // Its parts are counted where they are proposed.
        inFlight.append(1)
        inFlightByteCount += 1
        inFlightCount += 1
        budget.add(1)
        defer { nextBatch += 1 }
        return nextBatch
    }

    /// All of a large message has been proposed, or nothing more of it will be.
    func largeMessageTaken() {
        isWritingLarge = false
        writeHeld()
        proceed()
    }

    func largeBatchApplied(_ result: RaftProposalResult) {
        applied([result])
    }

    /// - Parameter batch: its number; nil if it never got one.
    func largeMessageFailed(_ batch: UInt64?, _ error: FlightError) {
        if let batch { return failed([batch], error) }
        fail(nextBatch, error)
    }
}
