package import MarbleDB
internal import MarbleReplication
internal import NIOConcurrencyHelpers

/// Waits until this node's replica is recent enough for a request.
package final class ReadBarrier: Sendable {
    private static let pinnedIndexPollInterval = Duration.milliseconds(5)

    private let leader: LeaderLocator
    /// When the newest linearizable read of this node began.
    private let lastBarrier = NIOLockedValueBox<Instant?>(nil)

    private var raft: any RaftPort { leader.raft }
    private var runtime: any EngineRuntime { leader.runtime }

    init(_ leader: LeaderLocator) { self.leader = leader }

    /// Waits until this node's state is as new as a linearizable read needs it.
    package func linearize() async throws(EngineError) {
        let deadline = leader.deadline
        while true {
            let start = runtime.now
            do {
                try await raft.readIndex()
                lastBarrier.withLockedValue { $0 = max($0 ?? start, start) }
                return
            } catch let error as RaftError {
                // Nothing was changed, so asking again while an election goes on is safe.
                guard error.code == .notLeader || error.code == .unavailable,
                    runtime.now < deadline
                else {
                    var failure = EngineError(error)
                    // Without a specific reason, a client must assume that its statement may have taken effect.
                    if failure.reason == .temporary { failure.reason = .noLeader }
                    throw failure
                }
                try await leader.pause(until: deadline)
            } catch {
                throw EngineError(answering: error)
            }
        }
    }

    /// Waits until this node's state is no older than the limit. Where a read has waited for the leader
    /// within that time already, this one needn't.
    package func linearize(atMost limit: Duration) async throws(EngineError) {
        let newest = runtime.now - limit
        if let last = lastBarrier.withLockedValue({ $0 }), last >= newest { return }
        try await linearize()
    }

    /// Waits until this node has applied the entry that a ticket is pinned to.
    package func waitUntilApplied(_ index: UInt64) async throws(EngineError) {
        let deadline = leader.deadline
        // A busy leader defers this node's entries until it asks for them.
        if raft.appliedIndex < index, !raft.isLeader {
            runtime.spawn { [raft] in _ = try? await raft.readIndex() }
        }
        while raft.appliedIndex < index {
            guard runtime.now < deadline else {
                // On a slow link the entry may still be arriving. A barrier waits for as long as that makes progress.
                if raft.leaderID != nil, let reached = try? await raft.readIndex(), reached >= index
                {
                    return
                }
                if raft.appliedIndex >= index { return }
                throw EngineError(
                    .unavailable,
                    "node \(raft.nodeID) has applied index \(raft.appliedIndex), but the ticket requires"
                        + " index \(index); use another node, or request a new ticket")
            }
            do {
                try await runtime.sleep(for: Self.pinnedIndexPollInterval)
            } catch {
                throw EngineError(.cancelled, "the call was cancelled", cause: error)
            }
        }
    }

    /// Waits, without polling, until this node has applied an entry that is known to be committed.
    package func reach(committed index: UInt64, in database: Database) async throws(EngineError) {
        guard max(database.lastApplied, raft.appliedIndex) < index else { return }
        try await linearize()
    }
}
