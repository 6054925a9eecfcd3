package import MarbleRaft

/// Decides which node should lead a shard. Every leader computes it from the membership, so the nodes need no coordination.
package enum LeaderPlacement {
    /// The node that leads a shard while all nodes are available.
    package static func home(ofShard shard: Int, in membership: RaftMembership) -> RaftNodeID {
        let voters = candidates(in: membership)
        return voters[shard % voters.count]
    }

    /// The home node if it is available. Otherwise its shards are dealt out to the available nodes; nil if there are none.
    package static func leader(
        ofShard shard: Int, in membership: RaftMembership, available: Set<RaftNodeID>
    ) -> RaftNodeID? {
        let voters = candidates(in: membership)
        if available.contains(voters[shard % voters.count]) { return voters[shard % voters.count] }
        let others = voters.filter(available.contains)
        guard !others.isEmpty else { return nil }
        let displacedBefore = (0..<shard).count { !available.contains(voters[$0 % voters.count]) }
        // From the end, because the last nodes have one shard less if the shards don't divide evenly.
        return others[others.count - 1 - displacedBefore % others.count]
    }

    /// Never empty for a well-formed membership.
    private static func candidates(in membership: RaftMembership) -> [RaftNodeID] {
        membership.voters.filter { !membership.witnesses.contains($0) }.sorted()
    }
}
