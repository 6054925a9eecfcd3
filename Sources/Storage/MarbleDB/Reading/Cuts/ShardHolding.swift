import MarbleReplication
import MarbleStore

/// What one node holds of a partitioned table at one index.
package struct ShardHolding: Sendable, Equatable, Codable {
    package struct Size: Sendable, Equatable, Codable {
        package var rowCount: Int
        package var byteCount: Int
        /// Its share of `StoredSize.rowByteCount`; nil unless it was requested, and before release 0.6.0.
        package var storedByteCount: Int?
    }

    /// The table's write ID, which is the same on all nodes.
    package var tableID: UInt64
    /// By shard; nil for a shard that the node doesn't hold.
    package var sizes: [Size?]

    package var shardCount: Int { sizes.count }
    package var coverage: ShardCoverage {
        ShardCoverage(shardCount: shardCount) { sizes[$0] != nil }
    }

    /// Whether values from another node are in range, so that their sums can't overflow.
    package var isWellFormed: Bool {
        let range = 0..<1 << 56
        return (1...ShardPool.countMax).contains(shardCount)
            && sizes.compactMap(\.self).allSatisfy {
                range.contains($0.rowCount) && range.contains($0.byteCount)
                    && range.contains($0.storedByteCount ?? 0)
            }
    }

    /// Whether both describe the same table with the same shard map.
    package func isCompatible(with other: ShardHolding) -> Bool {
        tableID == other.tableID && shardCount == other.shardCount
    }
}

extension DatabaseState {
    /// What this node holds of the partitioned tables, by their own names. Failed tables are omitted, because their
    /// sizes are unknown.
    package var holdings: [String: ShardHolding] { holdings(of: nil) }

    /// The same for the tables with exactly these names; nil for all.
    package func holdings(of names: [String]?, includesStoredSizes: Bool = false) -> [String:
        ShardHolding]
    {
        var holdings: [String: ShardHolding] = [:]
        for (table, capture) in names?.compactMap({ tables[$0] }) ?? tables.values {
            guard let shards = capture.shards, table.failure == nil else { continue }
            // Shards share files, so their rows divide the total.
            let stored = includesStoredSizes ? capture.storedByteCount : nil
            holdings[table.name] = ShardHolding(
                tableID: table.writeID,
                sizes: zip(shards.captures, shards.held).map { rows, isHeld in
                    guard isHeld else { return nil }
                    var size = ShardHolding.Size(rowCount: rows.rowCount, byteCount: rows.byteCount)
                    size.storedByteCount = stored.map {
                        StoredSize.scale($0, by: rows.rowCount, over: capture.rowCount)
                    }
                    return size
                })
        }
        return holdings
    }
}

extension TableDescription {
    /// The same table with the totals of shards on several nodes.
    package func with(rowCount: Int, byteCount: Int) -> TableDescription {
        TableDescription(
            id: id, name: name, schema: schema, schemaMessage: schemaMessage,
            primaryKey: primaryKey, partitionBy: partitionBy, rowCount: rowCount,
            byteCount: byteCount, changedIndex: changedIndex, options: options)
    }
}
