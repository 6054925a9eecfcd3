import MarbleArrow
import MarbleStore

/// A transaction's latest writes of one table. Each is a batch with memory for every column, so small ones are joined.
struct RecentWrites: Sendable {
    /// Where a write's rows are in the table's capture.
    typealias Chunk = (place: Int, operation: RowOperation)

    /// The table before these writes, and how many chunks and batches of deleted keys the transaction had by then.
    private let base: TableCapture
    private let chunkCount: Int
    private let deleteCount: Int
    private var count: Int = 0
    private var byteCount: Int = 0
    private var overheadByteCount: Int = 0

    private static let countMax: Int = 64
    private static let overheadByteCountMax: Int = 16 << 20

    init(after base: TableCapture, chunkCount: Int, deleteCount: Int) {
        (self.base, self.chunkCount, self.deleteCount) = (base, chunkCount, deleteCount)
    }

    /// An estimate of the memory that a batch takes besides its values.
    static func overheadByteCount(of batch: ArrowRecordBatch) -> Int {
        256 * (1 + batch.columns.count)
    }

    var isComplete: Bool { count >= Self.countMax || overheadByteCount > Self.overheadByteCountMax }

    mutating func add(_ batch: ArrowRecordBatch) {
        count += 1
        byteCount += batch.byteCount
        overheadByteCount += Self.overheadByteCount(of: batch)
    }

    /// Replaces small writes by at most three with the same effect, and returns the overhead that this saves.
    ///
    /// For a table without a key, the writes must not include a delete.
    func join(
        in capture: inout TableCapture, chunks: inout [Chunk],
        deletedKeys: inout [ArrowRecordBatch], keyColumns: [Int]
    ) throws(StoreError) -> Int {
        guard overheadByteCount > byteCount else { return 0 }
        var (joined, remaining): (TableCapture, Int) = (base, 0)
        var joinedKeys: [ArrowRecordBatch] = []
        // The live rows are those that no later write has replaced or deleted, so the deletes can go first.
        if deletedKeys.count > deleteCount {
            let keys: ArrowRecordBatch = try .joining(Array(deletedKeys[deleteCount...]))
            _ = try joined.delete(keys, keyColumns: Array(keyColumns.indices))
            joinedKeys = [keys]
            remaining += Self.overheadByteCount(of: keys)
        }
        var joinedChunks: [Chunk] = []
        for operation in [RowOperation.insert, .upsert] {
            var batches: [ArrowRecordBatch] = []
            for chunk in chunks[chunkCount...] where chunk.operation == operation {
                if let batch = try capture.rows(ofChunk: chunk.place) { batches.append(batch) }
            }
            guard !batches.isEmpty else { continue }
            let rows: ArrowRecordBatch = try .joining(batches)
            joinedChunks.append((joined.chunkCount, operation))
            try joined.upsert(rows, keyColumns: keyColumns)
            remaining += Self.overheadByteCount(of: rows)
        }
        assert(joined.rowCount == capture.rowCount, "joining writes changes no row")
        capture = joined
        chunks.replaceSubrange(chunkCount..., with: joinedChunks)
        deletedKeys.replaceSubrange(deleteCount..., with: joinedKeys)
        return overheadByteCount - remaining
    }
}
