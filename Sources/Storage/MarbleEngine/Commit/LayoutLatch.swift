internal import MarbleRaft
internal import MarbleReplication
internal import Synchronization

/// Keeps the layout of the shards constant on the root's leader, from when a write is looked at until it is applied. Whether the
/// write needs a verdict, and whether its batch is divided correctly, depends on the layout.
///
/// The latch also stays closed while entries are in doubt.
final class LayoutLatch: Sendable {
    private struct State {
        /// The term in which this node has applied all entries of earlier terms.
        var term: RaftTerm = 0
        var writeCount: Int = 0
        var isChanging: Bool = false
    }

    /// Watches the writes in flight. A saturated cluster could miss a fixed deadline at every attempt, and would then never
    /// split its shards.
    struct Drain {
        let patience: Duration
        var progress: (writeCount: Int, time: Instant)?

        /// Whether no write has ended for too long.
        mutating func isStuck(at writeCount: Int, now: Instant) -> Bool {
            if let progress, progress.writeCount <= writeCount {
                return now >= progress.time + patience
            }
            progress = (writeCount, now)
            return false
        }
    }

    let inDoubt: InDoubtEntries
    private let node: NodeContext
    private let state = Mutex(State())

    private static let pollInterval = Duration.milliseconds(2)

    init(_ node: NodeContext) {
        self.node = node
        inDoubt = InDoubtEntries(node)
    }

    /// Admits writes if that needs no waiting. They must then `leave`.
    func tryEnter(_ count: Int, in term: RaftTerm, despiteDoubt: @autoclosure () -> Bool = false)
        -> Bool
    {
        state.withLock { state in
            guard state.term == term, !state.isChanging, !inDoubt.exist(in: term) || despiteDoubt()
            else {
                return false
            }
            state.writeCount += count
            return true
        }
    }

    /// Admits writes, which must then `leave`. Throws a `RaftError` unless this node leads in that term.
    ///
    /// - Parameter requestSpace: see `InDoubtEntries.resolve`.
    func enter(_ count: Int, in term: RaftTerm, requestSpace: () -> Bool) async throws {
        while try await establishedTerm() == term {
            try await inDoubt.resolve(in: term, isDrained: isDrained, requestSpace: requestSpace)
            if tryEnter(count, in: term) { return }
            try await node.runtime.sleep(for: Self.pollInterval)
        }
        throw RaftError.notLeading
    }

    func leave(_ count: Int) {
        state.withLock { state in
            precondition(count <= state.writeCount, "only admitted writes leave, and only once")
            state.writeCount -= count
        }
    }

    /// Runs `change` while no write is in flight. Throws `superseded` if those in flight make no progress.
    func changing(_ change: @escaping @Sendable (RaftTerm) async throws -> Void) async throws {
        let term: RaftTerm = try await establishedTerm()
        try await inDoubt.resolve(in: term, isDrained: isDrained) { false }
        let busy = RaftError(.superseded, "the shards are being changed; try again")
        guard !state.withLock({ exchange(&$0.isChanging, with: true) }) else { throw busy }
        defer { state.withLock { $0.isChanging = false } }
        var drain = Drain(patience: max(node.electionTimeout * 4, .seconds(4)))
        while case let count = state.withLock({ $0.writeCount }), count > 0 {
            guard !drain.isStuck(at: count, now: node.runtime.now) else { throw busy }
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
        precondition(
            state.withLock { $0.writeCount == 0 }, "no write is admitted while the layout changes")
    }

    private func isDrained() -> Bool { state.withLock { $0.writeCount == 0 && !$0.isChanging } }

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
