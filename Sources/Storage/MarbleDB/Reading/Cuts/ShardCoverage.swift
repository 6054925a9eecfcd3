package import MarbleReplication
import MarbleStore

/// Which shards of a partitioned table one node holds.
package struct ShardCoverage: Sendable, Hashable {
    package let shardCount: Int
    package private(set) var held: ShardSet = []

    package init(shardCount: Int, holds: (Int) -> Bool) {
        self.shardCount = shardCount
        for shard in 0..<shardCount where holds(shard) { held[shard] = true }
    }

    /// Nil for an ordinary table.
    init?(_ capture: TableCapture) {
        guard let held = capture.shards?.held else { return nil }
        self.init(shardCount: held.count) { held[$0] }
    }

    package var missing: ShardSet { ShardSet.all(shardCount).subtracting(held) }
}

extension DatabaseState {
    /// How many partitioned tables have each coverage on this node.
    package var coverages: [ShardCoverage: Int] { tables.coverages }

    /// Nil unless a partitioned table has exactly this name.
    package func coverage(of name: String) -> (tableID: UInt64, shards: ShardCoverage)? {
        guard let (table, capture) = tables[name] else { return nil }
        return ShardCoverage(capture).map { (table.writeID, $0) }
    }

    /// The own names of the partitioned tables with another coverage, in any order.
    package func tables(differingFrom usual: ShardCoverage) -> [String] {
        guard coverages.keys.contains(where: { $0 != usual }) else { return [] }
        return tables.values.filter { ShardCoverage($0.capture) ?? usual != usual }.map(
            \.table.name)
    }

    /// Whether this node lacks a shard of one of the tables.
    package var hasMissingShards: Bool { tables.hasMissingShards }
}
