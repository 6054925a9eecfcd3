import MarbleArrow
import Synchronization

/// The shard of each row of a table file. Files are immutable, so it can be computed before a split pauses the writes.
struct FileDivision: Sendable {
    private let partitioning: Partitioning
    /// By batch and shard: one bit per row. Shards without rows are omitted.
    private let bitmaps: [[Int: [UInt64]]]

    /// Reads the file's keys, unless `TableCapture.prepareSplit` has done that.
    init(of file: TableFile, by partitioning: Partitioning) throws(StoreError) {
        if let prepared = file.division.withLock({ $0 }), prepared.partitioning == partitioning {
            self = prepared
            return
        }
        self.partitioning = partitioning
        bitmaps = try file.chunks.map { rows throws(StoreError) in
            // The file may be from before a change of columns, so the positions of the key are its own.
            // The columns of a table with a row hash never change.
            let keys = try rows.read(columns: partitioning.rowHash?.columns ?? rows.keyColumns)
            let wordCount = (rows.rowCount + 63) / 64
            var words = [UInt64](repeating: 0, count: partitioning.shardCount * wordCount)
            let owners = partitioning.shards(of: keys, keyColumns: rows.keyColumns)
            for (row, shard) in owners.enumerated() {
                words[Int(shard) * wordCount + row / 64] |= 1 << UInt64(row % 64)
            }
            var byShard: [Int: [UInt64]] = [:]
            for shard in 0..<partitioning.shardCount {
                let own = words[shard * wordCount..<(shard + 1) * wordCount]
                if own.contains(where: { $0 != 0 }) { byShard[shard] = Array(own) }
            }
            return byShard
        }
    }

    /// For each batch, the rows of a shard, as `RowChunk.keep` takes them.
    func rows(of shard: Int) -> [[UInt64]] { bitmaps.map { $0[shard] ?? [] } }
}

extension TableCapture {
    /// Reads the keys that the next split would read, from any thread. It only saves time, and changes no result.
    ///
    /// - Parameters:
    ///   - partitioning: the current one.
    ///   - isWanted: is asked before each file whether to continue.
    package func prepareSplit(of partitioning: Partitioning, while isWanted: () -> Bool) {
        for file in (shards?.captures ?? []).flatMap(\.neededFiles) where partitioning.isHashed {
            guard isWanted() else { return }
            // The split itself reports a damaged file, unless that has been repaired by then.
            let division = try? FileDivision(of: file, by: partitioning.doubled)
            file.division.withLock { $0 = division }
        }
    }
}
