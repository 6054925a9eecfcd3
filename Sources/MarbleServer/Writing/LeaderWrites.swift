internal import MarbleArrow
internal import MarbleArrowNIO
internal import MarbleCluster
internal import MarbleDB
internal import MarbleFlight
internal import NIOCore
internal import NIOPosix

/// Proposes commands and commits on the leader. All of them pass through the write gate.
struct LeaderWrites: Sendable {
    let database: Database
    let gate: WriteGate
    let shards: ShardRouter
    let largePutTurns: TurnQueue
    let raft: RaftServer

    /// How long the leader reserves a read set for a commit that it has already received.
    private static let commitReservationDuration = Duration.seconds(60)
    /// About `LeaderPut.inFlightByteCountMax`.
    private static let partsInFlightMax: Int = 8

    /// Proposes a command that depends on no read, and waits for its outcome. Throws the error of a refused command.
    @discardableResult
    func propose(
        _ command: ByteBuffer, in sequence: RaftProposalSequence = RaftProposalSequence()
    ) async throws -> WriteReceipt {
        var reservation: WriteGate.ReservationID?
        return try await propose(command, reading: nil, &reservation, in: sequence)
    }

    /// Validates a commit's reads, and applies its writes.
    ///
    /// - Parameters:
    ///   - reservation: the caller's reservation, which ends with the call.
    ///   - term: a term in which this node leads and has applied all entries of earlier terms. The commit is refused in any other.
    /// - Throws: a conflict, if a write since the commit's snapshot overlaps its reads. The commit is then not in the log.
    func commit(
        _ commit: Commit, reservation: WriteGate.ReservationID?, term: UInt64
    ) async throws -> WriteReceipt {
        var reservation = reservation
        defer { if let reservation { gate.release(reservation) } }
        let sequence = RaftProposalSequence(term: term)
        switch try await commands(for: commit) {
        case .one(let command):
            return try await propose(command, reading: commit.reads, &reservation, in: sequence)
        case .parts(var parts):
            await withCheckedContinuation { (turn: CheckedContinuation<Void, Never>) in
                largePutTurns.take { turn.resume() }
            }
            defer { largePutTurns.end() }
            // The earlier parts reach the log before the last one is validated, so nothing may overtake them.
            if reservation == nil, !commit.reads.tablesWithRows.isEmpty {
                reservation = try await reserve(commit.reads, for: Self.commitReservationDuration)
            }
            try database.checkApplied(against: commit.reads)
            var earlier: [ByteBuffer] = []
            while true {
                let part = try parts.next()
                if !parts.isComplete { earlier.append(part) }
                if parts.isComplete || earlier.count == Self.partsInFlightMax {
                    try await propose(parts: earlier, in: sequence)
                    earlier = []
                }
                if parts.isComplete {
                    return try await propose(
                        part, reading: commit.reads, &reservation, in: sequence)
                }
            }
        }
    }

    /// Proposes parts of a commit together, so that they share a round trip, and waits for all of them.
    private func propose(parts: [ByteBuffer], in sequence: RaftProposalSequence) async throws {
        let hasShards = hasShards
        if hasShards { _ = try await shards.latch.enter(raft) }
        defer { if hasShards { shards.latch.leave() } }
        var unanswered: [GatedProposal] = []
        var failure: (any Error)?
        for (position, part) in parts.enumerated() where failure == nil {
            let proposal = GatedProposal(part, gate: gate, raft: raft, sequence: sequence)
            let request = CheckedWrites.Request(
                payloads: [part], reads: nil, owner: proposal, sequence: sequence)
            let awaitsVerdict: Bool = shards.checks.submit(request, to: raft)
            if !awaitsVerdict { gate.submit(proposal.entry) }
            unanswered.append(proposal)
            // The next part could overtake one that waits for a verdict.
            guard awaitsVerdict || position == parts.count - 1 else { continue }
            for proposal in unanswered {
                do { _ = try await proposal.receipt } catch { failure = failure ?? error }
            }
            unanswered = []
        }
        if let failure { throw failure }
    }

    private var hasShards: Bool { database.isDistributed || raft.shards?.pool != nil }

    private func commands(for commit: Commit) async throws -> CommitCommands {
        var spareIndexes: [UInt64] = []
        for _ in commit.emptiedTables.dropFirst() {
            try database.checkApplied(against: commit.reads)
            // There is no pin at index 0, so this entry changes nothing.
            spareIndexes.append(try await propose(database.commands.unpinCommand(index: 0)).index)
        }
        do {
            return try database.commands.entries(
                for: commit, streamID: .random(in: .min ... .max), spareIndexes: spareIndexes)
        } catch {
            // Rows that were made for a table's former columns are a conflict, not the client's mistake.
            try database.checkApplied(against: commit.reads)
            guard commit.writes.count == 1, let write = commit.writes.first,
                let command = typingCommand(for: write)
            else { throw error }
            try await propose(command)
            throw FlightError(
                .notFound,
                "the null columns of table \"\(write.table)\" have been assigned types; write again",
                reason: .tableAltered)
        }
    }

    /// The command that gives a table's columns of the type null the types of a write's; nil if it needs none.
    private func typingCommand(for write: TableWrite) -> ByteBuffer? {
        let writer = try? database.commands.openWriter(
            table: write.table, schemaMessage: ByteBuffer(encapsulating: write.rows.schema),
            canAlter: raft.memberFeatures.contains(.writeStreams), canAddColumns: false)
        guard let preparation = writer?.preparation, !preparation.createsTable else { return nil }
        return preparation.command
    }

    private func propose(
        _ command: ByteBuffer, reading reads: ReadSet?,
        _ reservation: inout WriteGate.ReservationID?,
        in sequence: RaftProposalSequence
    ) async throws -> WriteReceipt {
        if let flaw = CommandValidator.flaw(of: command) {
            throw DatabaseError(.invalidArgument, "nothing was changed, because \(flaw)")
        }
        let hasShards = hasShards
        if hasShards { _ = try await shards.latch.enter(raft) }
        defer { if hasShards { shards.latch.leave() } }
        let proposal = GatedProposal(command, gate: gate, raft: raft, sequence: sequence)
        let request = CheckedWrites.Request(
            payloads: [command], reads: reads, owner: proposal, sequence: sequence)
        if shards.checks.submit(request, reservation: reservation, to: raft) {
            return try await proposal.receipt
        }
        guard let reads, !reads.tablesWithRows.isEmpty else {
            if let reads { try database.checkApplied(against: reads) }
            // It must not wait for its own reservation.
            if let ended = reservation.take() { gate.release(ended) }
            gate.submit(proposal.entry)
            return try await proposal.receipt
        }
        while try !gate.commit(proposal.entry, reads: reads, reservation: reservation) {
            // Once this is granted, the writes in the way are settled, and no new ones get in the way.
            if let ended = reservation.take() { gate.release(ended) }
            try Task.checkCancellation()
            reservation = try await reserve(reads, for: Self.commitReservationDuration)
        }
        return try await proposal.receipt
    }

    /// Waits until a read set is reserved. The reservation ends by itself `duration` later.
    func reserve(_ reads: ReadSet, for duration: Duration) async throws -> WriteGate.ReservationID {
        let id = WriteGate.ReservationID.random(in: 1 ... .max)
        let granted = MultiThreadedEventLoopGroup.singleton.any().makePromise(of: Void.self)
        do { try gate.reserve(reads, as: id) { granted.succeed() } } catch { granted.fail(error) }
        try await granted.futureResult.get()
        guard !Task.isCancelled else {
            gate.release(id)
            throw CancellationError()
        }
        granted.futureResult.eventLoop.scheduleTask(in: TimeAmount(duration)) { [weak gate] in
            gate?.release(id)
        }
        return id
    }
}

/// One command on its way through the gate and the log.
private final class GatedProposal: RaftProposalOwner {
    private let command: ByteBuffer
    private let gate: WriteGate
    private let raft: RaftServer
    private let sequence: RaftProposalSequence
    private let outcomes = AsyncStream.makeStream(of: Result<RaftProposalResult, RaftError>.self)

    init(_ command: ByteBuffer, gate: WriteGate, raft: RaftServer, sequence: RaftProposalSequence) {
        self.command = command
        self.gate = gate
        self.raft = raft
        self.sequence = sequence
    }

    var entry: WriteGate.Proposal {
        WriteGate.Proposal([command], of: self, firstToken: 0, in: sequence, to: raft)
    }

    /// Waits for the outcome.
    var receipt: WriteReceipt {
        get async throws {
            guard let outcome = await outcomes.stream.first(where: { _ in true }) else {
                throw CancellationError()
            }
            if case .failure(let error) = outcome, let refusal = error.cause as? DatabaseError {
                throw refusal
            }
            switch try WriteOutcome(decoding: outcome.get().outcome) {
            case .done(let receipt): return receipt
            case .failed(let error): throw error
            }
        }
    }

    func proposalsApplied(_ results: [RaftProposalResult]) {
        gate.settle(results.lazy.map(\.token), of: self)
        for result in results { outcomes.continuation.yield(.success(result)) }
    }

    func proposalsFailed(_ tokens: [UInt64], _ error: RaftError) {
        gate.settle(tokens, of: self)
        outcomes.continuation.yield(.failure(error.ofProposal))
    }
}

extension WriteGate.Proposal {
    /// Commands that the gate hands to Raft. Their owner must call `settle` with every token that Raft answers.
    init(
        _ payloads: [ByteBuffer], of owner: some RaftProposalOwner, firstToken: UInt64,
        in sequence: RaftProposalSequence, to raft: RaftServer
    ) {
        self.init(
            payloads, owner: ObjectIdentifier(owner), firstToken: firstToken,
            stream: ObjectIdentifier(sequence)
        ) { raft.propose($0, owner: owner, firstToken: firstToken, in: sequence) }
    }
}

extension WriteGate {
    /// - Parameter tokens: those of one answer of Raft's, which are consecutive.
    func settle(_ tokens: some BidirectionalCollection<UInt64>, of owner: some RaftProposalOwner) {
        guard let first = tokens.first, let last = tokens.last else { return }
        settle(min(first, last)...max(first, last), of: ObjectIdentifier(owner))
    }
}

extension RaftError {
    /// The failure of a proposal. One that Raft refuses during a leadership transfer is `superseded`: it had no effect, and the
    /// next leader will accept it.
    var ofProposal: RaftError {
        var error = self
        if code == .unavailable { error.code = .superseded }
        return error
    }

    /// Whether the request had no effect because the leadership is changing, so that it can be sent to the next leader.
    var isLeaderChange: Bool { code == .notLeader || code == .superseded }
}
