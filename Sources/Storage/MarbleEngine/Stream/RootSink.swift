internal import MarbleDB
internal import MarbleEnvironment
internal import MarbleRaft
internal import MarbleReplication
internal import NIOCore

/// Writes the batches of an ordinary table to the root's log, on the leader.
///
/// A batch that is too large for one entry is cut into parts on a thread pool. They are proposed one by one, so that heartbeats and
/// other writes can pass between them. The last part makes all rows visible.
final class RootSink: BatchSink, RaftProposalOwner, @unchecked Sendable {
    // Sendable because Raft and jobs carry it; the state is only touched on the stream's queue.

    private enum Turn { case none, awaited, held }

    private let stream: WriteStream
    private let validator: BatchValidator
    private var proposer: Proposer
    /// The proposals from `firstToken` on.
    private var proposed = CircularBuffer<(byteCount: Int, endsBatch: Bool)>(initialCapacity: 64)
    private var firstToken: UInt64 = 0
    private var inFlight = SinkLoad()
    /// Of the earliest proposal that has failed.
    private var failure: (token: UInt64, error: any Error)?
    /// The results of the validator's last step.
    private var validated = CircularBuffer<TableWriter.Checked>(initialCapacity: 1)
    /// Whether the next batch must wait until those in flight are answered.
    private var isDraining: Bool = false
    /// In the pipeline's `multipartTurns`.
    private var turn = Turn.none
    /// The rest of a large batch.
    private var parts: BatchParts?
    private var isCutting: Bool = false

    init(_ validator: BatchValidator, term: RaftTerm) {
        (self.validator, stream) = (validator, validator.stream)
        proposer = Proposer(validator.stream.pipeline, term: term)
    }

    private var isBlocked: Bool { isDraining || parts != nil || turn == .awaited || failure != nil }

    var load: SinkLoad {
        SinkLoad(byteCount: inFlight.byteCount, count: inFlight.count, isBlocked: isBlocked)
    }

    func advance() -> SinkOutcome? {
        if !isBlocked, !validated.isEmpty || validator.canStep { proposeBatches() }
        guard inFlight.count == 0, parts == nil else { return nil }
        guard let failure else { return validated.isEmpty ? validator.outcome : nil }
        if (failure.error as? RaftError)?.isOutdatedDefinition == true { return .outdated }
        let error = EngineError(answering: failure.error)
        guard error.reason == .noLeader else { return .failed(error) }
        return .leaderLost(
            error.inBatch(stream.buffer.nextBatch, of: stream.request.table),
            tableID: stream.request.tableID)
    }

    /// A large batch that has begun is completed, because the replicas keep its parts until then.
    func stop() {
        validator.stop()
        validated.removeAll()
        if parts == nil, !isDraining { endTurn() }
    }

    // MARK: Proposing

    private func proposeBatches() {
        if inFlight.count == 0, let term = stream.node.raft.leadingTerm, term != proposer.term {
            proposer = Proposer(stream.pipeline, term: term)
        }
        // A member of an earlier release can't read which stream a batch belongs to.
        let streamID: UInt64? =
            stream.node.database.membersHave(.writeStreams) ? validator.streamID : nil
        var commands: [ByteBuffer] = []
        commands.reserveCapacity(stream.buffer.waitingCount)
        var byteCount: Int = inFlight.byteCount
        do throws(DatabaseError) {
            while !isDraining, !validated.isEmpty || stream.mayTake(inFlight: byteCount),
                let command = try validated.isEmpty
                    ? encodeWaiting(streamID) : encodeValidated(streamID)
            {
                commands.append(command)
                byteCount += command.readableBytes
                isDraining = streamID == nil && (turn == .held || Database.mayRefuseAlone(command))
            }
        } catch {
            reject(error)
        }
        if !commands.isEmpty { propose(commands, endBatches: true) }
        if parts != nil { cut() }
    }

    /// The path of small batches. Any other message goes through the validator, and nil is returned.
    private func encodeWaiting(_ streamID: UInt64?) throws(DatabaseError) -> ByteBuffer? {
        while validator.canStep {
            let message: StreamMessage = stream.buffer[waiting: 0]
            var needsTurn: Bool = !validator.needsDuckDB
            if !validator.needsDuckDB,
                streamID == nil || message.body.readableBytes <= WriteStream.largeByteCountMin
            {
                do throws(DatabaseError) {
                    let (command, awaitsLookup) = try validator.writer.encodeWithoutBlocking(
                        message, streamID: streamID)
                    if awaitsLookup {
                        needsTurn = false
                    } else {
                        stream.buffer.take(message)
                        if let command { return command } else { continue }
                    }
                } catch {
                    // Decompressed, or with its dictionaries' values, a batch can be larger than its message.
                    guard streamID != nil, error.code == .resourceExhausted,
                        error.reason != .overloaded
                    else { throw error }
                }
            }
            // The turn comes first, so that the node decodes only one large batch at a time.
            guard !needsTurn || takeTurn() else { break }
            validator.step(isLarge: !validator.needsDuckDB) {
                $0
            } accept: { [self] in
                validated.append(contentsOf: $0)
                if validated.isEmpty { endTurn() }
            }
        }
        return nil
    }

    private func encodeValidated(_ streamID: UInt64?) throws(DatabaseError) -> ByteBuffer? {
        let writer: TableWriter = validator.writer
        let byteCountMax: Int = min(WriteStream.largeByteCountMin, writer.entryByteCountMax)
        guard let streamID, turn == .held || validated[offset: 0].byteCount > byteCountMax else {
            return try writer.command(of: validated.removeFirst(), streamID: streamID)
        }
        if takeTurn() { parts = writer.parts(of: validated.removeFirst(), streamID: streamID) }
        return nil
    }

    private func propose(_ commands: [ByteBuffer], endBatches: Bool) {
        precondition(failure == nil, "nothing is proposed after a failure")
        var proposal = Proposal(commands, firstToken: firstToken + UInt64(proposed.count))
        proposal.preparedAt = validator.preparedAt
        for command in commands {
            proposed.append((command.readableBytes, endBatches))
            inFlight.byteCount += command.readableBytes
        }
        inFlight.count += commands.count
        proposer.submit(proposal, owner: self)
    }

    private func reject(_ error: any Error) {
        validator.failure = EngineError(answering: error)
        validated.removeAll()
        (parts, isDraining) = (nil, true)
        continueAfterResults()
    }

    // MARK: Large batches

    /// Whether the stream has the turn. If not, it proceeds once it has.
    private func takeTurn() -> Bool {
        guard turn == .none else { return turn == .held }
        turn = .awaited
        stream.pipeline.multipartTurns.take { [self] in
            stream.enqueue { [self] in
                precondition(turn == .awaited, "a stream requests one turn at a time")
                turn = .held
                if validated.isEmpty, !validator.canStep { endTurn() }
            }
        }
        return false
    }

    private func endTurn() {
        guard turn == .held else { return }
        precondition(parts == nil, "the turn lasts until a batch's last part")
        turn = .none
        stream.pipeline.multipartTurns.end()
    }

    private func cut() {
        guard !isCutting, let parts, inFlight.byteCount < stream.window.partsByteCountMax else {
            return
        }
        precondition(turn == .held, "the parts of two batches never interleave")
        isCutting = true
        stream.node.runtime.offload { [self] in
            var rest: BatchParts = parts
            let command = Result<ByteBuffer, any Error> { try rest.next() }
            stream.enqueue { [self, rest] in
                isCutting = false
                guard failure == nil else { return }
                (self.parts, isDraining) = (rest.isComplete ? nil : rest, rest.isComplete)
                do { propose([try command.get()], endBatches: rest.isComplete) } catch {
                    reject(error)
                }
                cut()
            }
        }
    }

    // MARK: Results

    func proposalsApplied(_ results: [RaftProposalResult]) {
        // This doesn't reenter Raft's driver, because proposals are queued.
        if stream.queue.isCurrent {
            applied(results)
        } else {
            stream.queue.execute { self.applied(results) }
        }
    }

    func proposalsFailed(_ tokens: [UInt64], _ error: RaftError) {
        stream.enqueue { [self] in
            inFlight.count -= tokens.count
            let token: UInt64 = tokens.min() ?? firstToken
            // Without its last part, nothing of a batch is written, whatever becomes of the others.
            let isIncomplete: Bool = !proposed.dropFirst(Int(token - firstToken)).contains {
                $0.endsBatch
            }
            fail(token, error.code == .outcomeUnknown && isIncomplete ? Self.incomplete : error)
            continueAfterResults()
        }
    }

    private static let incomplete = EngineError(
        .unavailable,
        "this node lost leadership before it received the whole batch; the batch was not written, so write it again",
        reason: .noLeader)

    private func applied(_ results: [RaftProposalResult]) {
        var byteCount: Int = 0
        // The token of a failure stays the first one, so no later batch is answered.
        for result in results where result.token == firstToken {
            do throws(DatabaseError) {
                switch try WriteOutcome(decoding: result.outcome) {
                case .failed(let error): throw error
                case .done(let receipt):
                    let proposal: (byteCount: Int, endsBatch: Bool) = proposed.removeFirst()
                    firstToken += 1
                    byteCount += proposal.byteCount
                    if proposal.endsBatch { stream.answer(receipt) }
                }
            } catch {
                fail(result.token, error)
            }
        }
        inFlight.count -= results.count
        inFlight.byteCount -= byteCount
        stream.window.committed(byteCount, on: stream.node)
        continueAfterResults()
        stream.proceed()
    }

    private func fail(_ token: UInt64, _ error: any Error) {
        if token < failure?.token ?? .max { failure = (token, error) }
        (parts, isDraining) = (nil, true)
    }

    private func continueAfterResults() {
        precondition(inFlight.count >= 0, "each proposal has one result")
        guard isDraining, inFlight.count == 0 else { return cut() }
        isDraining = false
        endTurn()
    }
}
