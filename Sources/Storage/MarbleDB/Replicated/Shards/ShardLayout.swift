import MarbleRaft
package import MarbleReplication
package import MarbleStore
import Synchronization

/// How many shards the partitioned tables of a distributed database have.
package struct ShardLayout: Sendable, Equatable {
    package var shardCount: Int
    /// How often they have been doubled.
    package var splitCount: Int

    package init(shardCount: Int, splitCount: Int = 0) {
        self.shardCount = shardCount
        self.splitCount = splitCount
    }

    /// Nil for numbers that no layout has.
    init?(shardCount: UInt64, splitCount: UInt64) {
        guard (1...UInt64(ShardPool.countMax)).contains(shardCount),
            splitCount <= shardCount.trailingZeroBitCount
        else { return nil }
        self.init(shardCount: Int(shardCount), splitCount: Int(splitCount))
    }

    func partitioning(keyMask: UInt16) -> Partitioning {
        Partitioning(
            keyMask: keyMask, shardCount: shardCount, splitCount: splitCount)
    }
}

/// A database's layout, and which shards this node takes the writes of. Any thread may read it.
final class Distribution: Sendable {
    struct State {
        /// Replicated. Nil while every node has every shard.
        var layout: ShardLayout?
        /// The entry that has set the layout, or a later one.
        var layoutIndex: UInt64 = 0
        /// 0 outside of a node.
        var nodeID: RaftNodeID = 0
        /// The shards that no table has, or is about to get.
        var skipped: ShardSet = []
        /// The shards that are being fetched.
        var fetched: ShardSet = []
        /// The shards that were gained since the last snapshot, which a restart would lose.
        var unsecured: ShardSet = []
        /// Those that the snapshot in progress will have.
        var securing: ShardSet = []
        /// The shards that the next restore skips, because their files are damaged.
        var abandoned: ShardSet = []
    }

    private let state = Mutex(State())

    var current: State { state.withLock { $0 } }
    var layout: ShardLayout? { state.withLock { $0.layout } }

    func update(_ change: (inout State) -> Void) { state.withLock { change(&$0) } }

    /// Recomputes `skipped`. Only while no entries are being applied by another thread.
    func noteCopies(in catalog: Catalog) {
        guard let layout else { return }
        let tables = catalog.all.compactMap(\.partitioned)
        let skipped = ShardSet(
            shards: (0..<layout.shardCount).filter { shard in
                !tables.isEmpty && !tables.contains { $0.isFollowing(shard) }
            })
        update { state in
            // Without tables, this node has every shard, but a replay from the last snapshot would still skip some.
            if tables.isEmpty { state.unsecured.formUnion(state.skipped) }
            state.skipped = skipped.subtracting(state.fetched)
        }
    }

    /// The configuration of a new table, which has the shards that this node follows.
    func configuration(_ base: StoreConfiguration) -> StoreConfiguration {
        let state = current
        var configuration = base
        configuration.heldShards = state.layout.map {
            Set(ShardSet.all($0.shardCount).subtracting(state.skipped).shards)
        }
        return configuration
    }
}

extension TableCapture {
    /// The shards whose rows the capture lacks, because they are on other nodes.
    package var missingShards: ShardSet {
        guard let shards, shards.ledger != nil else { return [] }
        return ShardSet(shards: shards.held.indices.lazy.filter { !shards.held[$0] })
    }
}
