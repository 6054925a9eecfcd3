package import MarbleArrow
internal import Synchronization

/// Finds the rows of a shard that staged rows remove by value, and remembers the result.
///
/// A node searches in the background first, so that applying the commit searches again only if the shard has changed since.
package final class StagedRemovals: Sendable {
    private typealias Survivors = [(place: Int, chunk: RowChunk)]

    /// Each batch takes one pass over the shard, unless an index finds its rows.
    private static let limit: ScanBatchLimit = ScanBatchLimit(
        rowCount: 1 << 20, byteCount: 32 << 20)

    private let schema: ArrowSchema
    /// By shard.
    private let searched: Mutex<[Int: (target: TableCapture, stamp: [UInt64], result: Survivors)]> =
        Mutex([:])

    package init(schema: ArrowSchema) { self.schema = schema }

    /// The chunks of the target that lose rows, as they are afterward.
    func survivors(in target: TableCapture, without staged: TableCapture, shard: Int)
        throws(StoreError) -> [(place: Int, chunk: RowChunk)]
    {
        try searched.withLock { (searched) throws(StoreError) in
            let stamp = [staged.version, UInt64(staged.rowCount)]
            // Rows never come back to life, so equal counts mean equal rows.
            if let known = searched[shard], known.stamp == stamp,
                known.target.chunks.elementsEqual(
                    target.chunks, by: { $0?.rows === $1?.rows && $0?.liveCount == $1?.liveCount })
            {
                return known.result
            }
            var left = target
            var scan = try StoreScan(
                staged, schema: schema, columns: nil, order: .stored, offset: 0, rowCountMax: nil,
                limit: Self.limit)
            while let batch = try Self.nextBatch(of: &scan) {
                var rows = RowMultiset(batch)
                for (place, chunk) in try rows.survivors(in: left, at: left.chunks.indices) {
                    left.chunks[place] = chunk
                }
            }
            var result: Survivors = []
            for case (let place, let chunk?) in left.chunks.enumerated()
            where chunk.liveCount != target.chunks[place]?.liveCount {
                result.append((place, chunk))
            }
            searched[shard] = (target, stamp, result)
            return result
        }
    }

    /// Joins the batches of a scan, which follow those of the files, up to the limit.
    private static func nextBatch(of scan: inout StoreScan) throws(StoreError) -> ArrowRecordBatch?
    {
        var (parts, byteCount): ([ArrowRecordBatch], Int) = ([], 0)
        while byteCount < limit.byteCount, let part = try scan.next() {
            parts.append(part)
            byteCount += part.byteCount
        }
        return parts.isEmpty ? nil : try gathering { try .concatenate(parts) }
    }
}
