internal import MarbleCluster
internal import MarbleDB
internal import NIOConcurrencyHelpers

/// Keeps the layout of the shards constant on the root's leader, from when a write is looked at until it is applied. Whether the
/// write needs a verdict, and whether its batch is divided correctly, depends on the layout.
final class LayoutLatch: Sendable {
    private struct State {
        /// The term in which this node has applied all entries of earlier terms.
        var term: UInt64?
        var writeCount = 0
        var isChanging = false
    }

    private let barrier: ReadBarrier
    private let state = NIOLockedValueBox(State())

    private static let pollInterval = Duration.milliseconds(2)

    init(_ barrier: ReadBarrier) { self.barrier = barrier }

    /// Admits a write if that needs no waiting. It must then `leave`.
    func tryEnter(in term: UInt64) -> Bool {
        state.withLockedValue { state in
            guard state.term == term, !state.isChanging else { return false }
            state.writeCount += 1
            return true
        }
    }

    /// Admits a write, which must then `leave`, and returns the term. Throws a `RaftError` if this node doesn't lead.
    func enter(_ raft: RaftServer) async throws -> UInt64 {
        while true {
            let term = try await catchUp(raft)
            if tryEnter(in: term) { return term }
            try await Task.sleep(for: Self.pollInterval)
        }
    }

    func leave() { state.withLockedValue { $0.writeCount -= 1 } }

    /// Runs `change` while no write is in flight. Throws `superseded` if those in flight take longer than `patience`.
    func changing(
        _ raft: RaftServer, patience: Duration, _ change: (_ term: UInt64) async throws -> Void
    ) async throws {
        let term = try await catchUp(raft)
        let busy = RaftError(.superseded, "the shards are being changed; try again")
        let wasChanging = state.withLockedValue { state in
            defer { state.isChanging = true }
            return state.isChanging
        }
        guard !wasChanging else { throw busy }
        defer { state.withLockedValue { $0.isChanging = false } }
        let deadline = ContinuousClock.now + patience
        while state.withLockedValue({ $0.writeCount > 0 }) {
            guard ContinuousClock.now < deadline else { throw busy }
            try await Task.sleep(for: Self.pollInterval)
        }
        try await change(term)
    }

    private func catchUp(_ raft: RaftServer) async throws -> UInt64 {
        guard let term = raft.leadingTerm else {
            throw RaftError(.notLeader, "this node is not the leader")
        }
        try await barrier.catchUp(raft, in: term)
        state.withLockedValue { $0.term = max($0.term ?? 0, term) }
        return term
    }
}
