package import MarbleRaft

/// The shards of a cluster: Raft groups that only store entries, for the root's entries to link to (`docs/internals/shards.md`).
///
/// The pool is part of the root's membership, so witnesses and joining nodes learn of it without a state machine.
package struct ShardPool: Sendable, Equatable, Codable {
    package static let countMax = 64
    private static let firstGroupID: RaftGroupID = 2

    package let count: Int
    /// The initial membership of every shard.
    private let voters: [RaftNodeID]
    private let learners: [RaftNodeID]
    private let witnesses: [RaftNodeID]

    /// - Parameter founders: the root's membership, which is not joint.
    package init(count: Int, founders: RaftMembership) {
        self.count = count
        (voters, learners, witnesses) = (founders.voters, founders.learners, founders.witnesses)
    }

    /// Four shards for each voter that stores data, and at least as many as three nodes get.
    package static func defaultCount(for membership: RaftMembership) -> Int {
        min(4 * max(membership.voters.count { !membership.witnesses.contains($0) }, 3), countMax)
    }

    package var founders: RaftMembership {
        RaftMembership(voters: voters, learners: learners, witnesses: witnesses)
    }

    var isWellFormed: Bool { (1...Self.countMax).contains(count) && founders.isWellFormed }

    package static func groupID(ofShard shard: Int) -> RaftGroupID {
        firstGroupID + RaftGroupID(shard)
    }

    /// Nil for a group that can't be a shard.
    package static func shard(ofGroup group: RaftGroupID) -> Int? {
        guard group >= firstGroupID, group - firstGroupID < countMax else { return nil }
        return Int(group - firstGroupID)
    }

    /// The configuration of a shard's driver. The shards of a node share the limits that the root has for itself.
    package func configuration(
        ofShard shard: Int, root: RaftDriver.Configuration
    ) -> RaftDriver.Configuration {
        var configuration = root
        configuration.members = RaftMembers(founders)
        configuration.core.seed = root.core.seed &+ 0x9E37_79B9_7F4A_7C15 &* UInt64(shard + 1)
        configuration.core.honorsLeases = false
        // Links name the term of their entry, so no replica waits for the commit index.
        configuration.core.commitNoticeDelay = root.core.heartbeatInterval
        configuration.core.inFlightByteCountMax = max(root.core.inFlightByteCountMax / 4, 1)
        configuration.tailByteCountMax = root.tailByteCountMax / count
        configuration.offeredByteCountMax = root.offeredByteCountMax / UInt64(count)
        configuration.isStateDurable = false
        configuration.isIncompatible = { _ in false }
        if root.core.isWitness {
            configuration.witnessByteCountMax = root.witnessByteCountMax / UInt64(count)
            configuration.snapshotByteDistance = root.snapshotByteDistance / UInt64(count)
        } else {
            configuration.retainsUnreleasedEntries = true
            configuration.trailingEntryCount = 0
        }
        return configuration
    }
}
