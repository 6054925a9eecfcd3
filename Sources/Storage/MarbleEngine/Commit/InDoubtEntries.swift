internal import MarbleRaft
internal import MarbleReplication
internal import Synchronization

/// Tracks whether the leader's log has entries in doubt.
///
/// A leader whose quorum can't write gives up on its proposals, but they stay in its log and may still commit. The stages of the
/// pipeline forget them, so no later write can be checked until they are applied.
struct InDoubtEntries: ~Copyable, Sendable {
    /// Not private, because Swift 6.3 then crashes in a debug build of the owner.
    struct Doubt {
        var term: RaftTerm = 0
        /// Increases whenever entries are left in doubt.
        var number: Int = 0
        var error: RaftError = .notLeading
    }

    private let node: NodeContext
    private let latest = Mutex(Doubt())
    /// The term that has entries in doubt, or 0. It changes only under the lock.
    private let unresolvedTerm = Atomic<RaftTerm>(0)

    /// Followers release their reserves and retry their writes on timers that don't depend on the election timeout.
    private static let spaceRecoveryDuration = Duration.seconds(5)

    init(_ node: NodeContext) { self.node = node }

    /// While this is true, writes that were already admitted must not be proposed either.
    func exist(in term: RaftTerm) -> Bool { unresolvedTerm.load(ordering: .acquiring) == term }

    /// Call it before any stage forgets the proposals.
    func noteUnknownOutcome(_ error: RaftError, in term: RaftTerm) {
        latest.withLock { latest in
            guard term >= latest.term else { return }
            latest = Doubt(term: term, number: latest.number + 1, error: error)
            unresolvedTerm.store(term, ordering: .releasing)
        }
    }

    /// Waits until the entries are applied. Gives up as late as Raft would on another proposal, and with the same error.
    ///
    /// - Parameters:
    ///   - isDrained: whether no write is admitted. One that is may have been checked without the entries.
    ///   - requestSpace: called before the first pause. If it returns true, the followers get time to release their disk reserves.
    func resolve(in term: RaftTerm, isDrained: () -> Bool, requestSpace: () -> Bool) async throws {
        var deadline: Instant?
        var end: (index: RaftIndex, number: Int)?
        while exist(in: term) {
            let doubt: Doubt = latest.withLock { $0 }
            guard node.raft.leadingTerm == term else { throw RaftError.notLeading }
            if end?.number != doubt.number, isDrained() {
                end = (try await node.raft.lastIndex(), doubt.number)
            }
            if let reached = end, node.raft.appliedIndex >= reached.index {
                latest.withLock { latest in
                    guard latest.number == reached.number else { return }
                    unresolvedTerm.store(0, ordering: .releasing)
                }
                end = nil
                continue
            }
            if let deadline {
                guard node.runtime.now < deadline else { throw doubt.error }
            } else {
                let extra: Duration = requestSpace() ? Self.spaceRecoveryDuration : .zero
                deadline = node.runtime.now + (node.electionTimeout * 8 + extra)
            }
            try await node.runtime.sleep(for: node.electionTimeout / 20)
        }
    }
}
