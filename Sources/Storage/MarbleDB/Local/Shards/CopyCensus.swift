import MarbleRaft
import MarbleReplication
import MarbleStore

/// Which copies the partitioned tables have, updated one changed table at a time.
struct CopyCensus: Sendable {
    private struct Copies: Hashable {
        var held: [Int] = []
        /// By shard.
        var staleIndexes: [Int: RaftIndex] = [:]
    }

    /// By write ID.
    private var tables: [UInt64: (copies: Copies, creationIndex: RaftIndex)] = [:]
    /// Nearly all tables have the same copies.
    private var tableCounts: [Copies: Int] = [:]

    /// Only between entries.
    ///
    /// - Parameter table: nil if it has left the catalog.
    mutating func update(_ id: UInt64, to table: Table?) {
        if let old = tables.removeValue(forKey: id)?.copies, let count = tableCounts[old] {
            tableCounts[old] = count > 1 ? count - 1 : nil
        }
        guard let table, let copies = table.partitioned?.copies else { return }
        var new = Copies()
        for shard in 0..<copies.partitioning.shardCount {
            if copies[shard] != nil { new.held.append(shard) }
            if let stale = copies.staleIndex(of: shard) { new.staleIndexes[shard] = stale }
        }
        tables[id] = (new, table.id & ~ChangeJournal.Segment.idFlag)
        tableCounts[new, default: 0] += 1
    }

    /// Sets the fields that depend on the tables.
    func complete(_ inventory: inout LocalShards.Inventory) {
        inventory.hasTables = !tables.isEmpty
        guard let layout = inventory.layout else { return }
        inventory.held = .all(layout.shardCount)
        for copies in tableCounts.keys {
            inventory.held = inventory.held.intersection(ShardSet(shards: copies.held))
            inventory.present.formUnion(ShardSet(shards: copies.held + copies.staleIndexes.keys))
            inventory.staleIndexes.merge(copies.staleIndexes, uniquingKeysWith: min)
        }
        for shard in inventory.present.subtracting(inventory.held).shards {
            inventory.lackedIndexes[shard] = tables.values.lazy.filter {
                !$0.copies.held.contains(shard) && $0.copies.staleIndexes[shard] == nil
            }.map(\.creationIndex).reduce(inventory.staleIndexes[shard] ?? .max, min)
        }
    }
}
