package import MarbleRaft

/// A node's settings `zone` and `leader_zone`. Each is empty if it is not set.
package struct ZoneSettings: Sendable, Equatable {
    package var zone: String
    package var leaderZone: String

    package init(zone: String, leaderZone: String) {
        self.zone = zone
        self.leaderZone = leaderZone
    }
}

/// Decides which node should lead a shard. Every leader computes it from the membership, so the nodes need no coordination.
package enum LeaderPlacement {
    /// The node that leads a shard while all nodes are available.
    package static func home(ofShard shard: Int, in membership: RaftMembership) -> RaftNodeID {
        let voters = candidates(in: membership)
        return voters[shard % voters.count]
    }

    /// The home node if it is available. Otherwise its shards are dealt out to the available nodes; nil if there are none.
    /// While a node of the leader zone is available, nodes outside that zone count as unavailable.
    package static func leader(
        ofShard shard: Int, in membership: RaftMembership, available: Set<RaftNodeID>,
        zones: [RaftNodeID: ZoneSettings] = [:]
    ) -> RaftNodeID? {
        let voters = candidates(in: membership)
        let available = preferred(among: available.intersection(voters), zones: zones) ?? available
        if available.contains(voters[shard % voters.count]) { return voters[shard % voters.count] }
        let others = voters.filter(available.contains)
        guard !others.isEmpty else { return nil }
        let displacedBefore = (0..<shard).count { !available.contains(voters[$0 % voters.count]) }
        // From the end, because the last nodes have one shard less if the shards don't divide evenly.
        return others[others.count - 1 - displacedBefore % others.count]
    }

    /// The available nodes that are in the leader zone; nil if there are none, or if the available nodes disagree on that zone.
    ///
    /// The result depends only on nodes that are available, whose greetings every leader has. So all leaders reach the same result,
    /// and no two of them transfer a group back and forth while the setting is being changed or some nodes predate it.
    package static func preferred(
        among available: Set<RaftNodeID>, zones: [RaftNodeID: ZoneSettings]
    ) -> Set<RaftNodeID>? {
        let wanted: Set<String> = Set(available.map { zones[$0]?.leaderZone ?? "" })
        guard wanted.count == 1, let zone = wanted.first, !zone.isEmpty else { return nil }
        let preferred: Set<RaftNodeID> = available.filter { zones[$0]?.zone == zone }
        return preferred.isEmpty ? nil : preferred
    }

    /// Never empty for a well-formed membership.
    private static func candidates(in membership: RaftMembership) -> [RaftNodeID] {
        membership.voters.filter { !membership.witnesses.contains($0) }.sorted()
    }
}
