internal import MarbleCluster
internal import MarbleDB
internal import MarbleFlight
internal import NIOConcurrencyHelpers

/// Waits until this node's replica is recent enough for a request.
final class ReadBarrier: Sendable {
    private static let pinnedIndexPollInterval = Duration.milliseconds(5)

    private let router: LeaderRouter
    /// When the newest linearizable read of this node began.
    private let lastBarrier = NIOLockedValueBox<ContinuousClock.Instant?>(nil)
    /// The term in which this node, as its leader, is known to have applied all earlier entries.
    private let barrierTerm = NIOLockedValueBox<UInt64>(0)

    init(_ router: LeaderRouter) { self.router = router }

    /// Waits until this node's state is as new as a linearizable read needs it.
    func linearize() async throws(FlightError) {
        let raft = try router.raft()
        let deadline = router.leaderDeadline
        while true {
            let start = ContinuousClock.now
            do {
                try await raft.readIndex()
                lastBarrier.withLockedValue { $0 = max($0 ?? start, start) }
                return
            } catch let error as RaftError {
                // Nothing was changed, so asking again while an election goes on is safe.
                guard error.code == .notLeader || error.code == .unavailable,
                    ContinuousClock.now < deadline
                else { throw FlightError(error) }
                try await router.pauseForLeader(until: deadline)
            } catch {
                throw FlightError(answering: error)
            }
        }
    }

    /// Waits until this node's state is no older than the limit. Where a read has waited for the leader
    /// within that time already, this one needn't.
    func linearize(atMost limit: Duration) async throws(FlightError) {
        let newest = ContinuousClock.now - limit
        if let last = lastBarrier.withLockedValue({ $0 }), last >= newest { return }
        try await linearize()
    }

    /// Waits until this node has applied the entry that a ticket is pinned to.
    func waitUntilApplied(_ index: UInt64) async throws(FlightError) {
        let raft = try router.raft()
        let deadline = router.leaderDeadline
        while raft.appliedIndex < index {
            guard ContinuousClock.now < deadline else {
                // On a slow link the entry may still be arriving. A barrier waits for as long as that makes progress.
                if raft.leader != nil, let reached = try? await raft.readIndex(), reached >= index {
                    return
                }
                if raft.appliedIndex >= index { return }
                throw FlightError(
                    .unavailable,
                    "node \(router.nodeID) has applied index \(raft.appliedIndex), but the ticket requires"
                        + " index \(index); use another node, or request a new ticket")
            }
            do {
                try await Task.sleep(for: Self.pinnedIndexPollInterval)
            } catch {
                throw FlightError(.cancelled, "the call was cancelled", cause: error)
            }
        }
    }

    /// Waits, without polling, until this node has applied an entry that is known to be committed.
    func reach(committed index: UInt64, in database: Database) async throws(FlightError) {
        guard try max(database.lastApplied, router.raft().appliedIndex) < index else { return }
        try await linearize()
    }

    /// A leader that has just been elected may not have applied its predecessors' entries yet: waits
    /// for that once a term, so that the catalog is the one that clients have seen.
    func catchUp(_ raft: RaftServer, in term: UInt64) async throws {
        guard barrierTerm.withLockedValue({ $0 }) != term else { return }
        _ = try await raft.readIndex()
        barrierTerm.withLockedValue { $0 = max($0, term) }
    }
}
