internal import MarbleDB
internal import MarbleRaft
internal import MarbleReplication

/// The shards that a process would lack after a restart from its newest durable snapshot.
struct DurableCopies {
    let snapshotIndex: RaftIndex
    private var lacking = ShardSelection([], of: 1)

    /// - Parameters:
    ///   - inventory: of the state that the snapshot was captured from, or restored to.
    ///   - isOwn: false for a peer's snapshot, which has none of this node's shards.
    init(snapshotIndex: RaftIndex, inventory: LocalShards.Inventory?, isOwn: Bool = true) {
        self.snapshotIndex = snapshotIndex
        guard var inventory else { return }
        if !isOwn, inventory.hasTables { inventory.held = [] }
        noteLosses(in: inventory)
    }

    /// A copy that was stale or dropped needs a new snapshot, because the log doesn't bring the old one up to date.
    mutating func noteLosses(in inventory: LocalShards.Inventory) {
        guard let count: Int = inventory.layout?.shardCount else { return }
        let lost: ShardSet = ShardSet.all(count).subtracting(inventory.held)
        lacking = ShardSelection(lacking(of: count).union(lost), of: count)
    }

    func lacking(of shardCount: Int) -> ShardSet {
        lacking.shards.converted(from: lacking.shardCount, to: shardCount)
    }
}
