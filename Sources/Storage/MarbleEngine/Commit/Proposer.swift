internal import MarbleDB
internal import MarbleRaft
internal import MarbleReplication
internal import NIOCore
internal import Synchronization

/// Consecutive commands of one writer, and what they depend on.
struct Proposal: Sendable {
    var payloads: [ByteBuffer]
    /// The token of the first payload's result. A proposer's tokens increase.
    var firstToken: UInt64 = 0
    /// Whether the payloads link to pieces in the shards' logs.
    var haveLinks: Bool = false
    /// Of the rows in those pieces, if the gateway has sent them.
    var keyHashes: [UInt64]?
    /// The node's `appliedIndex` before it read the definitions that the payloads were made for; 0 if they suit any.
    var preparedAt: RaftIndex
    /// What a commit has read. It has one payload.
    var reads: ReadSet?
    /// The commit's own reservation, which keeps its turn.
    var reservation: WriteGate.ReservationID?
    /// What that reservation keeps reserved after a prompt verdict, until the caller releases it.
    var keptReads: ReadSet?

    init(_ payloads: [ByteBuffer], firstToken: UInt64 = 0, preparedAt: RaftIndex = 0) {
        (self.payloads, self.firstToken, self.preparedAt) = (payloads, firstToken, preparedAt)
    }

    var tokens: Range<UInt64> { firstToken..<firstToken + UInt64(payloads.count) }
}

/// Takes the proposals of one writer through the stages of the `CommitPipeline`:
///
/// 1. The `LayoutLatch` admits a proposal while the shards are not being changed.
/// 2. `VerdictRounds` asks the shards about a proposal whose outcome depends on rows on other nodes.
/// 3. The `WriteGate` validates the definitions and rows that the proposal depends on, and hands it to Raft.
///
/// The proposals reach the log in order and in one term. Once one of them has failed to reach it, all later ones fail.
final class Proposer: RaftProposalOwner {
    private struct State {
        /// Only while results are outstanding, because the owner usually holds the proposer.
        var owner: (any RaftProposalOwner)?
        var unansweredCount: Int = 0
        /// The proposals after one that waits in a stage, which they must not overtake; nil if none waits.
        var queued: CircularBuffer<Proposal>?
        /// The queue continues once this token is answered.
        var awaitedToken: UInt64?
    }

    let term: RaftTerm
    private let pipeline: CommitPipeline
    /// Nil for the change of the layout, which holds the latch exclusively.
    private let latch: LayoutLatch?
    private let sequence: RaftProposalSequence
    private let state = Mutex(State())
    /// The first token that has failed. All later ones must fail too.
    private let failedToken = Atomic<UInt64>(.max)

    private static let earlierFailure = RaftError(
        .superseded, "an earlier write of the same stream has failed, so this one had no effect")
    private static let earlierDoubt = RaftError(
        .superseded,
        "earlier writes are not committed yet; this one had no effect, so it is safe to retry")
    private static let outdatedLayout = RaftError(
        .superseded,
        "the shards were split before the write was committed; it had no effect, so it is safe to retry"
    )

    init(_ pipeline: CommitPipeline, term: RaftTerm, changesLayout: Bool = false) {
        (self.pipeline, self.term) = (pipeline, term)
        latch = changesLayout ? nil : pipeline.latch
        sequence = RaftProposalSequence(term: term)
    }

    private var node: NodeContext { pipeline.node }

    private func followsFailure(_ token: UInt64) -> Bool {
        token >= failedToken.load(ordering: .acquiring)
    }

    private func fail(from token: UInt64) { failedToken.min(token, ordering: .releasing) }

    /// The owner receives each token's result once, on any thread but never within this call. Calls must not overlap, and must
    /// have the same owner while results are outstanding.
    func submit(_ proposal: Proposal, owner: any RaftProposalOwner) {
        let isQueued: Bool = state.withLock { state in
            state.owner = owner
            state.unansweredCount += proposal.payloads.count
            return state.queued?.append(proposal) != nil
        }
        if !isQueued { _ = admit(proposal) }
    }

    /// Submits a proposal while no other is outstanding, and returns the receipt of its last command. Throws the first error.
    @discardableResult
    func commit(_ proposal: Proposal) async throws -> WriteReceipt {
        if let flaw = proposal.payloads.lazy.compactMap({ CommandValidator.flaw(of: $0) }).first {
            throw DatabaseError(.invalidArgument, "nothing was changed, because \(flaw)")
        }
        let definitions: DefinitionMemory = node.database.definitionMemory
        let admission: DefinitionMemory.Admission? = try proposal.payloads.last.flatMap {
            try definitions.admit($0)
        }
        defer { if let admission { definitions.release(admission) } }
        let (answers, continuation) = AsyncStream.makeStream(of: ProposalResults.Results.self)
        submit(
            proposal,
            owner: ProposalResults(count: proposal.payloads.count) { continuation.yield($0) })
        let results: ProposalResults.Results? = await answers.first { _ in true }
        if let receipt = try results?.map({ try $0.receipt() }).last { return receipt }
        fail(from: 0)
        throw CancellationError()
    }

    /// Commits commands that may create a table or change its columns. Every later write would fail on a default or check that can't
    /// be evaluated, so those are refused.
    @discardableResult
    func define(_ commands: [ByteBuffer], preparedAt index: RaftIndex) async throws -> (
        WriteReceipt, ProposedDefinition?
    ) {
        let definition: ProposedDefinition? = commands.last.flatMap {
            ProposedDefinition(command: $0, in: node.database)
        }
        if let definition { try await node.expressions.validate(definition) }
        return (try await commit(Proposal(commands, preparedAt: index)), definition)
    }

    // MARK: Stages

    /// Like `check`, returns false if later proposals must wait.
    private func admit(_ proposal: Proposal) -> Bool {
        let count: Int = proposal.payloads.count
        // A gateway can apply a definition before the leader does, which could not tell yet whether the write needs a verdict.
        let isAhead: Bool = proposal.haveLinks && proposal.preparedAt > node.raft.appliedIndex
        guard let latch,
            isAhead
                || !latch.tryEnter(
                    count, in: term, despiteDoubt: Self.onlyDropsTables(proposal.payloads))
        else { return check(proposal) }
        suspend(until: nil)
        node.runtime.spawn { [self] in
            do {
                if isAhead { _ = try await node.raft.readIndex() }
                try await latch.enter(count, in: term) { requestSpace(for: proposal) }
                if check(proposal) { resume() }
            } catch {
                report(error as? RaftError ?? .notLeading, of: Array(proposal.tokens))
                resume()
            }
        }
        return false
    }

    /// Entries can be in doubt because the followers' disks are full, and only a command that frees space ends that. Dropping a
    /// table depends on no rows and no layout, so it need not wait for them.
    private static func onlyDropsTables(_ payloads: [ByteBuffer]) -> Bool {
        payloads.allSatisfy { CommandOperation.all(in: $0) == [.dropTable] }
    }

    /// Any other command that frees space must be checked against the entries in doubt, which followers with full disks can store
    /// only after they receive such a command. One without effect breaks that cycle, and needs no stage.
    ///
    /// - Returns: whether it was proposed.
    private func requestSpace(for proposal: Proposal) -> Bool {
        guard !followsFailure(proposal.firstToken),
            proposal.payloads.contains(where: { Database.spaceEffect(of: $0) == .frees }),
            let command = try? node.database.commands.releaseReserveCommand()
        else { return false }
        node.raft.propose(
            [command], owner: ProposalResults(count: 1) { _ in }, firstToken: 0,
            in: RaftProposalSequence(term: term), haveLinks: false)
        return true
    }

    private func check(_ proposal: Proposal) -> Bool {
        if followsFailure(proposal.firstToken) {
            refuse(proposal.tokens, Self.earlierFailure)
        } else if proposal.haveLinks,
            proposal.payloads.contains(where: WriteChecker(node.database).isOutdated)
        {
            refuse(proposal.tokens, Self.outdatedLayout)
        } else if let damage = DamageGuard(node.database).refusal(
            of: proposal.payloads, reads: proposal.reads)
        {
            refuse(proposal.tokens, RaftError(refusal: damage))
        } else if let scopes = pipeline.verdicts.scopes(of: proposal) {
            suspend(until: proposal.tokens.last)
            pipeline.verdicts.submit(proposal, scopes: scopes, of: self)
            return false
        } else if !passGate(proposal), let reads = proposal.reads {
            suspend(until: proposal.tokens.last)
            node.runtime.spawn { await self.passGate(proposal, reserving: reads) }
            return false
        }
        return true
    }

    /// Returns false if the proposal was neither proposed nor refused, because other writes are in the way of its reads.
    private func passGate(_ proposal: Proposal) -> Bool {
        do throws(DatabaseError) {
            if let reads = proposal.reads {
                guard reads.tablesWithRows.isEmpty else {
                    return try pipeline.gate.commit(
                        entry(proposal), reads: reads, reservation: proposal.reservation)
                }
                try node.database.checkApplied(against: reads)
            }
            // It must not wait for its own reservation.
            if let reservation = proposal.reservation { pipeline.gate.release(reservation) }
            pipeline.gate.submit(entry(proposal))
        } catch {
            refuse(proposal.tokens, RaftError(refusal: error))
        }
        return true
    }

    /// Once a reservation is granted, the writes in the way are settled, and no new ones get in the way.
    private func passGate(_ proposal: Proposal, reserving reads: ReadSet) async {
        var proposal: Proposal = proposal
        if let reservation = proposal.reservation { pipeline.gate.release(reservation) }
        while true {
            let reservation: WriteGate.ReservationID = node.runtime.newReservationID()
            defer { pipeline.gate.release(reservation) }
            proposal.reservation = reservation
            // Reads that can't be reserved fail in the gate with the same error.
            try? await pipeline.gate.reserve(reads, as: reservation)
            if passGate(proposal) { return }
        }
    }

    /// An admitted proposal, as the gate hands it to Raft.
    func entry(_ proposal: Proposal) -> WriteGate.Proposal {
        let (tokens, haveLinks): (Range<UInt64>, Bool) = (proposal.tokens, proposal.haveLinks)
        return WriteGate.Proposal(
            proposal.payloads, owner: ObjectIdentifier(self), firstToken: tokens.lowerBound,
            preparedAt: proposal.preparedAt, keyHashes: proposal.keyHashes
        ) { [self] payloads in
            guard let payloads else {
                return refuse(tokens, RaftError(refusal: .outdatedDefinition))
            }
            guard !pipeline.latch.inDoubt.exist(in: term) || Self.onlyDropsTables(payloads) else {
                fail(from: tokens.lowerBound)
                node.runtime.spawn { self.proposalsFailed(Array(tokens), Self.earlierDoubt) }
                return
            }
            guard followsFailure(tokens.lowerBound) else {
                return node.raft.propose(
                    payloads, owner: self, firstToken: tokens.lowerBound, in: sequence,
                    haveLinks: haveLinks)
            }
            node.runtime.spawn { self.proposalsFailed(Array(tokens), Self.earlierFailure) }
        }
    }

    // MARK: Order

    private func suspend(until token: UInt64?) {
        state.withLock { state in
            precondition(state.awaitedToken == nil, "only one proposal waits in a stage")
            (state.queued, state.awaitedToken) = (state.queued ?? [], token)
        }
    }

    private func resume() {
        func next() -> Proposal? {
            state.withLock { state in
                precondition(state.awaitedToken == nil, "no proposal overtakes one that waits")
                if state.queued?.isEmpty == true { state.queued = nil }
                return state.queued?.removeFirst()
            }
        }
        while let proposal = next(), admit(proposal) {}
    }

    // MARK: Results

    /// Fails an admitted proposal that has not reached Raft. The caller may hold the gate's lock.
    func refuse(_ tokens: Range<UInt64>, _ error: RaftError) {
        fail(from: tokens.lowerBound)
        node.runtime.spawn { [self] in
            latch?.leave(tokens.count)
            report(error, of: Array(tokens))
        }
    }

    func proposalsApplied(_ results: [RaftProposalResult]) {
        guard let first = results.first?.token, let last = results.last?.token else { return }
        settle(first...last, count: results.count)
        answered(results.count, through: last)?.proposalsApplied(results)
    }

    func proposalsFailed(_ tokens: [UInt64], _ error: RaftError) {
        guard let first = tokens.min(), let last = tokens.max() else { return }
        if error.code == .outcomeUnknown {
            pipeline.latch.inDoubt.noteUnknownOutcome(error, in: term)
        }
        settle(first...last, count: tokens.count)
        report(error, of: tokens)
    }

    private func settle(_ tokens: ClosedRange<UInt64>, count: Int) {
        pipeline.gate.settle(tokens, of: ObjectIdentifier(self))
        latch?.leave(count)
    }

    private func report(_ error: RaftError, of tokens: [UInt64]) {
        fail(from: tokens.min() ?? 0)
        // Raft refuses proposals during a leadership transfer. They had no effect, and the next leader will accept them.
        var error: RaftError = error
        if error.code == .unavailable { error.code = .superseded }
        answered(tokens.count, through: tokens.max())?.proposalsFailed(tokens, error)
    }

    private func answered(_ count: Int, through token: UInt64?) -> (any RaftProposalOwner)? {
        let (owner, resumes): ((any RaftProposalOwner)?, Bool) = state.withLock { state in
            precondition(count <= state.unansweredCount, "each token is answered once")
            state.unansweredCount -= count
            let isAwaited: Bool = state.awaitedToken == token && state.awaitedToken.take() != nil
            if isAwaited, state.queued?.isEmpty == true { state.queued = nil }
            let owner: (any RaftProposalOwner)? =
                state.unansweredCount == 0 ? state.owner.take() : state.owner
            return (owner, isAwaited && state.queued != nil)
        }
        if resumes { node.runtime.spawn { self.resume() } }
        return owner
    }
}
