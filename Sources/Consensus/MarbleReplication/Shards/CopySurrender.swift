internal import MarbleRaft

/// Decides whether a lagging replica may let its copy become stale, when no node has the entries that would bring it up to date.
struct CopySurrender {
    let nodeID: RaftNodeID
    /// The last entry that the replica may have applied.
    let ownIndex: RaftIndex
    /// Of the snapshot that the leader offers.
    let snapshotIndex: RaftIndex
    /// The root's, according to its leader. The replica may have been promoted since its own last entry.
    let membership: RaftMembership
    let view: ClusterView

    /// It requires a newer, durable copy to fetch from. Lagging replicas take turns, because a node that is down may still have
    /// their entries. A voter doesn't wait for its turn if the root needs it, because no fetch starts without a quorum.
    func isAllowed(of shard: Int, _ placement: ShardPlacement) -> Bool {
        let working: [NodeReport] = view.workingReports.filter { $0.nodeID != nodeID }
        // A node that replays the creation of a table has every shard, but loses those whose logs it lacks with the next write.
        // It reports a term only for the others. This node's own placement may be too old to tell which those are.
        guard
            working.contains(where: {
                $0.secured[shard] && $0.appliedIndex > ownIndex && $0[shard: shard]?.term ?? 0 > 0
            })
        else { return false }
        let current: [RaftNodeID] = working.filter {
            $0.isEligible && $0.appliedIndex >= snapshotIndex
        }.map(\.nodeID)
        let isNeeded: Bool = [membership.voters, membership.outgoingVoters].contains { voters in
            voters.contains(nodeID) && 2 * voters.count(where: current.contains) <= voters.count
        }
        if isNeeded { return true }
        return !working.contains { other in
            guard placement.replicas.contains(other.nodeID),
                !membership.witnesses.contains(other.nodeID)
            else { return false }
            return other.appliedIndex >= snapshotIndex
                ? !other.secured[shard] : other.nodeID < nodeID
        }
    }
}
