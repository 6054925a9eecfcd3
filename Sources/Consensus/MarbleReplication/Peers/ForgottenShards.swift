internal import MarbleRaft

/// The shards in which a node may have lost votes or entries, and has not passed a `RejoinBarrier` since.
///
/// These include the shards that are placed elsewhere: a replica that lags may still count the node as a voter.
package struct ForgottenShards: Sendable, Equatable, Codable {
    /// By shard: the last generation of its log that the loss can concern.
    private var generations: [Int: UInt64] = [:]

    /// - Parameter pool: as of the root's barrier or later. A node takes part only in shards that the root has committed.
    init(_ pool: ShardPool? = nil) {
        for shard in 0..<(pool?.count ?? 0) {
            generations[shard] = pool?.placements?[shard].generation ?? 0
        }
    }

    package var shards: ShardSet { ShardSet(shards: generations.keys) }

    mutating func remove(_ shard: Int) { generations[shard] = nil }

    /// The index at which a shard's log was founded anew after the loss; nil if it wasn't.
    func refoundingIndex(of shard: Int, in pool: ShardPool?) -> RaftIndex? {
        guard let placement = pool?.placements?.dropFirst(shard).first,
            placement.generation > generations[shard] ?? .max
        else { return nil }
        return placement.base.index
    }

    /// Whether a node should vote in one of the shards.
    func hasReplica(on node: RaftNodeID, in pool: ShardPool?) -> Bool {
        shards.shards.contains { shard in
            pool?.placements?.dropFirst(shard).first?.replicas.contains(node) != false
                && refoundingIndex(of: shard, in: pool) == nil
        }
    }
}
