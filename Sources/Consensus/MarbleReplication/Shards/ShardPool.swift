package import MarbleRaft

/// The shards of a cluster: Raft groups that only store entries, for the root's entries to link to (`docs/internals/shards.md`).
///
/// The pool is part of the root's membership, so witnesses and joining nodes learn of it without a state machine.
package struct ShardPool: Sendable, Equatable, Codable {
    package static let countMax = 64
    private static let firstGroupID: RaftGroupID = 2

    package private(set) var count: Int
    /// By shard; nil while every shard is on every node, with the root's members.
    package var placements: [ShardPlacement]?
    /// The members that are to be emptied, because they are being removed.
    package var draining: [RaftNodeID] {
        get { drainingNodes ?? [] }
        set { drainingNodes = newValue.isEmpty ? nil : Set(newValue).sorted() }
    }
    /// Whether an operator has stopped new moves.
    package var isPaused: Bool {
        get { paused ?? false }
        set { paused = newValue ? true : nil }
    }
    private var drainingNodes: [RaftNodeID]?
    private var paused: Bool?
    /// The initial membership of every shard.
    private let voters: [RaftNodeID]
    private let learners: [RaftNodeID]
    private let witnesses: [RaftNodeID]

    private enum CodingKeys: String, CodingKey {
        case count, voters, learners, witnesses, placements, paused
        case drainingNodes = "draining"
    }

    /// - Parameter founders: the root's membership, which is not joint.
    package init(count: Int, founders: RaftMembership) {
        self.count = count
        (voters, learners, witnesses) = (founders.voters, founders.learners, founders.witnesses)
    }

    /// A pool whose shards begin on the given nodes.
    package init(_ placements: [ShardPlacement], root: RaftMembership) {
        self.init(count: placements.count, founders: root)
        self.placements = placements.map { placement in
            var placement = placement
            placement.founders = placement.replicas
            return placement
        }
    }

    /// The same number of shards for each node that stores tables, and at least 10 in all. A batch has a piece for every shard,
    /// so more shards would make writes more expensive.
    package static func defaultCount(for membership: RaftMembership) -> Int {
        let nodeCount = max(membership.members.count { !membership.witnesses.contains($0) }, 3)
        return min(nodeCount * ((max(nodeCount, 10) + nodeCount - 1) / nodeCount), countMax)
    }

    /// Whether `split` is possible: the shards are placed, none is being moved, and there is room for twice as many.
    package var canSplit: Bool {
        2 * count <= Self.countMax && placements?.allSatisfy(\.isSettled) == true
    }

    /// Doubles the shards. Shard `s + count` begins on the replicas of shard `s`. Requires `canSplit`.
    package mutating func split() {
        precondition(canSplit, "the pool can't be split")
        for parent in placements ?? [] {
            var child = ShardPlacement(replicas: parent.replicas, leader: parent.leader)
            child.founders = parent.replicas
            placements?.append(child)
        }
        count *= 2
    }

    /// Founds the log of a shard anew, with one node as its only replica.
    package mutating func refound(_ shard: Int, on survivor: RaftNodeID) {
        var placement = ShardPlacement(replicas: [survivor], leader: survivor)
        placement.generation = (placements?[shard].generation ?? 0) + 1
        placement.founders = [survivor]
        placements?[shard] = placement
    }

    /// The shards that a node takes part in.
    package func shards(of node: RaftNodeID) -> ShardSet {
        guard let placements else { return .all(count) }
        return ShardSet(shards: placements.indices.lazy.filter { placements[$0].includes(node) })
    }

    /// Orders the possible sources of a copy. Equally suitable nodes keep their order.
    ///
    /// The nodes with the most shards limit the cluster's writes, and a leader has more to do than a follower. Nodes that have
    /// left the shard come last, because they are about to delete their copies.
    package func leastBusyFirst(_ nodes: [RaftNodeID], holding shard: Int, leader: RaftNodeID?)
        -> [RaftNodeID]
    {
        func rank(_ node: RaftNodeID) -> (Int, Int) {
            let own = shards(of: node)
            return (own[shard] ? own.count : .max, node == leader ? 1 : 0)
        }
        return nodes.sorted { rank($0) < rank($1) }
    }

    /// The membership of a shard before its first entry.
    package func founders(ofShard shard: Int) -> RaftMembership {
        guard let voters = placements?[shard].founders else { return founders }
        return RaftMembership(voters: voters)
    }

    package var founders: RaftMembership {
        RaftMembership(voters: voters, learners: learners, witnesses: witnesses)
    }

    var isWellFormed: Bool {
        (1...Self.countMax).contains(count) && founders.isWellFormed
            && placements.map { $0.count == count && $0.allSatisfy(\.isWellFormed) } ?? true
    }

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
        configuration.members = RaftMembers(founders(ofShard: shard))
        configuration.core.seed = root.core.seed &+ 0x9E37_79B9_7F4A_7C15 &* UInt64(shard + 1)
        configuration.core.honorsLeases = false
        // Every replica needs a piece to apply its record.
        configuration.core.thrift = nil
        // Links name the term of their entry, so no replica waits for the commit index.
        configuration.core.commitNoticeDelay = root.core.heartbeatInterval
        configuration.core.inFlightByteCountMax = max(root.core.inFlightByteCountMax / 4, 1)
        let ownCount = max(shards(of: root.core.nodeID).count, min(count, 12))
        configuration.tailByteCountMax = root.tailByteCountMax / ownCount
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
