internal import MarbleRaft
internal import MarbleReplication
internal import Synchronization

/// Keeps the layout of the shards constant on the root's leader, from when a write is looked at until it is applied. Whether the
/// write needs a verdict, and whether its batch is divided correctly, depends on the layout.
///
/// A leader whose quorum can't write gives up on its proposals, but they stay in its log. No stage knows of these in-doubt entries,
/// so the latch also stays closed until they are applied.
final class LayoutLatch: Sendable {
    private struct State {
        /// The term in which this node has applied all entries of earlier terms.
        var term: RaftTerm = 0
        var writeCount: Int = 0
        var isChanging: Bool = false
        /// Why entries were last left in doubt, and how often that has happened.
        var doubt: RaftError?
        var doubtCount: Int = 0
    }

    private let node: NodeContext
    private let state = Mutex(State())
    /// The term that has entries in doubt, or 0. It changes only under the lock.
    private let doubtTerm = Atomic<RaftTerm>(0)

    private static let pollInterval = Duration.milliseconds(2)

    init(_ node: NodeContext) { self.node = node }

    /// Admits writes if that needs no waiting. They must then `leave`.
    func tryEnter(_ count: Int, in term: RaftTerm, despiteDoubt: @autoclosure () -> Bool = false)
        -> Bool
    {
        state.withLock { state in
            guard state.term == term, !state.isChanging, !isInDoubt(term) || despiteDoubt() else {
                return false
            }
            state.writeCount += count
            return true
        }
    }

    /// Admits writes, which must then `leave`. Throws a `RaftError` unless this node leads in that term.
    func enter(_ count: Int, in term: RaftTerm) async throws {
        while try await establishedTerm() == term {
            try await resolveDoubt(in: term)
            if tryEnter(count, in: term) { return }
            try await node.runtime.sleep(for: Self.pollInterval)
        }
        throw RaftError.notLeading
    }

    func leave(_ count: Int) { state.withLock { $0.writeCount -= count } }

    /// Runs `change` while no write is in flight. Throws `superseded` if those in flight take too long.
    func changing(_ change: @escaping @Sendable (RaftTerm) async throws -> Void) async throws {
        let term: RaftTerm = try await establishedTerm()
        try await resolveDoubt(in: term)
        let busy = RaftError(.superseded, "the shards are being changed; try again")
        guard !state.withLock({ exchange(&$0.isChanging, with: true) }) else { throw busy }
        defer { state.withLock { $0.isChanging = false } }
        let deadline: Instant = node.runtime.now + max(node.electionTimeout * 4, .seconds(4))
        while state.withLock({ $0.writeCount > 0 }) {
            guard node.runtime.now < deadline else { throw busy }
            try await node.runtime.sleep(for: Self.pollInterval)
        }
        // In a task of its own: if the caller is cancelled, the latch must stay closed until the outcome is known.
        try await withCheckedThrowingContinuation { (end: CheckedContinuation<Void, any Error>) in
            node.runtime.spawn {
                do { end.resume(returning: try await change(term)) } catch {
                    end.resume(throwing: error)
                }
            }
        }
    }

    /// While this is true, writes that were already admitted must not be proposed either.
    func isInDoubt(_ term: RaftTerm) -> Bool { doubtTerm.load(ordering: .acquiring) == term }

    /// Call it before any stage forgets the proposals.
    func noteUnknownOutcome(_ error: RaftError, in term: RaftTerm) {
        state.withLock { state in
            guard state.term == term else { return }
            state.doubt = error
            state.doubtCount += 1
            doubtTerm.store(term, ordering: .releasing)
        }
    }

    /// Waits until the entries in doubt are applied. Gives up as late as Raft would on another proposal, and with the same error.
    private func resolveDoubt(in term: RaftTerm) async throws {
        let deadline: Instant = node.runtime.now + node.electionTimeout * 8
        var end: (index: RaftIndex, doubtCount: Int)?
        while isInDoubt(term) {
            guard node.raft.leadingTerm == term else { throw RaftError.notLeading }
            let seen: State = state.withLock { $0 }
            // Writes that are still admitted may have been checked without those entries.
            if seen.writeCount == 0, !seen.isChanging, end?.doubtCount != seen.doubtCount {
                end = (try await node.raft.lastIndex(), seen.doubtCount)
            }
            if let reached = end, node.raft.appliedIndex >= reached.index {
                state.withLock { state in
                    guard state.doubtCount == reached.doubtCount else { return }
                    doubtTerm.store(0, ordering: .releasing)
                }
                end = nil
            } else if node.runtime.now >= deadline, let error = seen.doubt {
                throw error
            } else {
                try await node.runtime.sleep(for: node.electionTimeout / 20)
            }
        }
    }

    /// A leader that has just been elected may not have applied its predecessors' entries yet. This waits for that once a term.
    func establishedTerm() async throws -> RaftTerm {
        guard let term = node.raft.leadingTerm, !node.raft.isWitness else {
            throw RaftError.notLeading
        }
        guard state.withLock({ $0.term != term }) else { return term }
        do { try await node.raft.readIndex() } catch let error as RaftError
            where error.code == .unavailable
        {
            throw RaftError(.superseded, error.message, cause: error)
        }
        state.withLock { $0.term = max($0.term, term) }
        return term
    }
}
