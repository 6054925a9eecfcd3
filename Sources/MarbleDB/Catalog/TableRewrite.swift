import MarbleArrow
import MarbleStore

/// Copies a table's rows into its successor with other columns.
enum TableRewrite {
    /// Rows of a partitioned table without a key stay in their shards, which keeps the order of each stream.
    static func copy(
        _ capture: TableCapture, of table: Table, to successor: Table, limit: ScanBatchLimit,
        version: UInt64, converting convert: (ArrowRecordBatch) throws -> ArrowRecordBatch
    ) throws {
        let shards = table.isKeyed ? nil : capture.shards?.captures
        for (shard, source) in (shards ?? [capture]).enumerated() {
            var scan = try StoreScan(
                source, schema: table.schema, columns: nil, order: .stored, offset: 0,
                rowCountMax: nil, limit: limit)
            while let batch = try scan.next() {
                let rows = try convert(batch)
                if shards != nil, let partitioned = successor.partitioned {
                    _ = try partitioned.write(
                        [ShardRows(shard: shard, rows: rows)], as: .insert, version: version)
                } else {
                    try successor.store.insert(rows, version: version)
                }
            }
        }
    }
}
