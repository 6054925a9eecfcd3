/// A table's rows at one moment: shares their memory with the table, and doesn't change.
package struct TableCapture: Sendable {
    /// In a table without a key: in log order. Places may be empty.
    var chunks: [RowChunk?] = []
    /// The sealed rows among them. Without a key: in log order, and before all others.
    var runs: [TableRun] = []
    package internal(set) var rowCount: Int = 0
    /// The log index of the last change.
    package internal(set) var version: UInt64 = 0
    /// The same rows by shard. Nil for a table that isn't partitioned, and once the capture has been changed.
    package internal(set) var shards: ShardCaptures?

    /// Whether rows are read from a file that releases without encodings cannot open.
    package var hasEncodedFiles: Bool {
        runs.lazy.flatMap(\.parts).contains {
            $0.files?.contains { $0.content.encoding != nil } == true
        }
    }

    /// About how large a live row is; 0 if there is none.
    package var meanRowByteCount: Int {
        var byteCount: Int = 0
        for case let chunk? in chunks where chunk.liveCount > 0 {
            byteCount += chunk.liveCount * chunk.rows.rowByteCount
        }
        return byteCount / max(rowCount, 1)
    }

    /// The live rows at some positions of a table without a key, for a scan. The search starts at the table's end.
    package func slice(_ positions: Range<Int>) -> TableCapture {
        precondition(positions.upperBound <= rowCount, "\(rowCount) rows lack \(positions)")
        var (kept, end): ([RowChunk?], Int) = ([], rowCount)
        for case var chunk? in chunks.reversed() {
            guard end > positions.lowerBound else { break }
            let own = end - chunk.liveCount..<end
            end = own.lowerBound
            guard own.overlaps(positions) else { continue }
            if own.clamped(to: positions) != own {
                var live: [Int] = []
                chunk.forEachLiveRun { live += $0 }
                let wanted = own.clamped(to: positions)
                chunk.keep(Array(live[wanted.lowerBound - end..<wanted.upperBound - end]))
            }
            kept.append(chunk)
        }
        return TableCapture(chunks: kept.reversed(), rowCount: positions.count, version: version)
    }

    /// How many bytes the chunks hold, dead rows included. A batch that shards share counts once.
    package var byteCount: Int {
        var counted: Set<ObjectIdentifier> = []
        return chunks.reduce(0) { sum, chunk in
            guard let rows = chunk?.rows else { return sum }
            // Each shard has only some rows of a shared batch.
            let shared: FileBatch? = shards != nil && chunk?.liveness != nil ? rows.stored : nil
            let isNew = shared.map { counted.insert(ObjectIdentifier($0)).inserted } ?? true
            return isNew ? sum + rows.byteCount : sum
        }
    }
}

/// What a scan hands out at most in one batch.
package struct ScanBatchLimit: Sendable {
    package var rowCount: Int
    /// Of values, offsets and validity; a single row may exceed it.
    package var byteCount: Int

    package init(rowCount: Int, byteCount: Int) {
        self.rowCount = rowCount
        self.byteCount = byteCount
    }
}

/// In which order a scan hands rows out.
package enum StoreScanOrder: Sendable {
    /// As they lie: log order in a table without a key, any order in one with a key.
    case stored
    case keyAscending
    case keyDescending
}
