internal import MarbleRaft

/// Decides whether a lagging replica may let its copy become stale, when no node has the entries that would bring it up to date.
struct CopySurrender {
    let nodeID: RaftNodeID
    /// The last entry that the replica may have applied.
    let ownIndex: RaftIndex
    /// Of the snapshot that the leader offers.
    let snapshotIndex: RaftIndex
    /// The root's.
    let membership: RaftMembership
    let view: ClusterView

    /// It requires a newer, durable copy to fetch from. Lagging replicas take turns, because a node that is down may still have
    /// their entries. A voter doesn't wait for its turn if the root needs it, because no fetch starts without a quorum.
    func isAllowed(of shard: Int, _ placement: ShardPlacement) -> Bool {
        let working: [NodeReport] = view.liveReports.filter {
            $0.nodeID != nodeID && view.nodes[$0.nodeID]?.isWorking == true
        }
        // A node that replays the creation of a table has every shard, but loses those whose logs it lacks with the next write.
        // It reports a term only for the others. This node's own placement may be too old to tell which those are.
        guard
            working.contains(where: {
                $0.secured[shard] && $0.appliedIndex > ownIndex && $0[shard: shard]?.term ?? 0 > 0
            })
        else { return false }
        let currentVoterCount: Int = working.count {
            membership.voters.contains($0.nodeID) && $0.isEligible
                && $0.appliedIndex >= snapshotIndex
        }
        if membership.voters.contains(nodeID), 2 * currentVoterCount <= membership.voters.count {
            return true
        }
        return !working.contains { other in
            guard placement.replicas.contains(other.nodeID),
                !membership.witnesses.contains(other.nodeID)
            else { return false }
            return other.appliedIndex >= snapshotIndex
                ? !other.secured[shard] : other.nodeID < nodeID
        }
    }
}
