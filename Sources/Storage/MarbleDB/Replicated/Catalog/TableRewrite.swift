import MarbleArrow
import MarbleReplication
import MarbleStore

/// Copies a table's rows into its successor with other columns.
enum TableRewrite {
    /// Converts a batch, and subtracts what that adds from a budget of bytes.
    typealias Conversion = (ArrowRecordBatch, inout Int) throws -> ArrowRecordBatch

    /// The configuration of a successor, which can have only the shards that the table has on this node.
    static func configuration(_ base: StoreConfiguration, after capture: TableCapture)
        -> StoreConfiguration
    {
        var configuration = base
        configuration.heldShards?.subtract(capture.missingShards.shards)
        return configuration
    }

    /// Rows of a partitioned table without a key stay in their shards, which keeps the order of each stream. So do all rows of a
    /// distributed table, each shard with its own budget, so that its verdict holds on every node.
    static func copy(
        _ capture: TableCapture, of table: Table, to successor: Table, limit: ScanBatchLimit,
        version: UInt64, budget: (TableCapture) -> Int, converting convert: Conversion
    ) throws {
        let isDistributed = capture.shards?.ledger != nil
        let shards = table.isKeyed && !isDistributed ? nil : capture.shards?.captures
        var byteCountMax = budget(capture)
        for (shard, source) in (shards ?? [capture]).enumerated() {
            let store = isDistributed ? successor.partitioned?.copies[shard] : nil
            if isDistributed {
                guard store != nil else { continue }
                byteCountMax = budget(source)
            }
            var scan = try StoreScan(
                source, schema: table.schema, columns: nil, order: .stored, offset: 0,
                rowCountMax: nil, limit: limit)
            scan.fillsMemtable = true
            while let batch = try scan.next() {
                let rows = try convert(batch, &byteCountMax)
                if store == nil, shards != nil, let partitioned = successor.partitioned {
                    let write = ShardedWrite([ShardRows(shard: shard, rows: rows)], of: [rows])
                    _ = try partitioned.write(write, as: .insert, version: version)
                } else {
                    try (store ?? successor.store).insert(rows, version: version)
                }
            }
        }
        if isDistributed { successor.store.seal() }
    }
}
