package import MarbleRaft

/// The nodes that a shard should be on. The root records it, and the shard's leader changes its own membership to match.
package struct ShardPlacement: Sendable, Equatable, Codable {
    /// The voters, in ascending order.
    package var replicas: [RaftNodeID]
    /// The replica that leads while it is available.
    package var leader: RaftNodeID
    /// A learner that is copying the shard, to become a replica.
    package var incoming: RaftNodeID?
    /// The replica that `incoming` will replace; nil if it is an additional one.
    package var replaced: RaftNodeID?
    /// Former replicas. They stay learners, and keep their copies, until `replicas` are the shard's voters and have secured its rows.
    package var outgoing: [RaftNodeID] = []
    /// How often the shard's log was founded anew, after it had lost a majority of its replicas.
    package var generation: UInt64 = 0
    /// The voters with which the log of this generation began; nil for the pool's founders.
    package var founders: [RaftNodeID]?

    package init(replicas: [RaftNodeID], leader: RaftNodeID) {
        self.replicas = replicas.sorted()
        self.leader = leader
    }

    package var learners: [RaftNodeID] { (outgoing + [incoming].compactMap(\.self)).sorted() }

    /// Whether a node takes part in the shard, as a replica or a learner.
    package func includes(_ node: RaftNodeID) -> Bool {
        replicas.contains(node) || incoming == node || outgoing.contains(node)
    }

    /// Whether no move is in progress.
    package var isSettled: Bool { incoming == nil && outgoing.isEmpty }

    /// The shard's membership once it matches the placement.
    ///
    /// - Parameter witnesses: those of the root.
    package func membership(witnesses: [RaftNodeID]) -> RaftMembership {
        RaftMembership(voters: replicas, learners: learners, witnesses: witnesses.filter(includes))
    }

    /// The index and term before the first entry of this generation. They exceed those of all earlier generations.
    package var base: SnapshotStore.Name {
        SnapshotStore.Name(index: generation << 44, term: generation << 32)
    }

    var isWellFormed: Bool {
        replicas.contains(leader) && membership(witnesses: []).isWellFormed
            && founders?.isEmpty != true && generation < 1 << 16
    }
}
