import MarbleArrow

/// Puts rows of several batches into one, in the order of their keys; those with equal keys in the order in which they came.
///
/// Scans and merges read chunks that lie so one row after the other; else each row would be somewhere else in memory.
struct KeySort {
    /// Where a row lay: the number of its batch, in the order in which they were added.
    struct Row {
        var source: UInt32
        var row: UInt32
    }

    private var gather: ArrowGather
    private var keys = ChunkKeysBuilder()
    /// The rows that were added; from `finish` on in the order of their keys.
    private(set) var rows: [Row] = []

    init(schema: ArrowSchema) {
        gather = ArrowGather(schema: schema)
    }

    /// Adds a chunk's live rows. Throws if its columns are of other types.
    mutating func add(_ chunk: RowChunk, _ chunkKeys: ChunkKeys) throws(ArrowError) {
        let source = UInt32(try gather.addSource(chunk.rows.batch))
        rows.reserveCapacity(rows.count + chunk.liveCount)
        chunk.forEachLiveRun { run in
            for row in run {
                keys.append(chunkKeys, row: row)
                rows.append(Row(source: source, row: UInt32(row)))
            }
        }
    }

    /// The rows in one batch, with their keys. Throws if they don't fit into one.
    mutating func finish() throws(ArrowError) -> (batch: ArrowRecordBatch, keys: ChunkKeys) {
        var sortedKeys = keys.finish()
        if case .permutation(let order) = KeyOrder(sorting: sortedKeys) {
            sortedKeys = sortedKeys.inOrder(order)
            rows = order.map { rows[Int($0)] }
        }
        for row in rows { gather.append(source: Int(row.source), row: Int(row.row)) }
        return (try gather.finish(), sortedKeys)
    }

    /// A batch in the order of its keys; nil if it is in that order already, or can't be.
    static func sorted(
        _ batch: ArrowRecordBatch, _ keys: ChunkKeys
    ) -> (batch: ArrowRecordBatch, keys: ChunkKeys)? {
        guard case .permutation(let order) = KeyOrder(sorting: keys) else { return nil }
        var gather = ArrowGather(schema: batch.schema)
        guard let source = try? gather.addSource(batch) else { return nil }
        for row in order { gather.append(source: source, row: Int(row)) }
        guard let sorted = try? gather.finish() else { return nil }
        return (sorted, keys.inOrder(order))
    }
}
