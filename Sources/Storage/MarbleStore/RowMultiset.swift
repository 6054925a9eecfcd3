package import MarbleArrow

/// Rows of a table without a key, each of which stands for one identical row of the table.
///
/// The batches and captures that it is compared with must have the same columns.
package struct RowMultiset: Sendable {
    private var index: RowIndex
    /// As `RowIndex.counts`, less the rows that have been found.
    private var counts: [Int]
    /// How many rows have not been found yet.
    private var openCount: Int
    /// How many rows of captures have been compared with them.
    package private(set) var comparedCount: Int = 0

    package init(_ rows: ArrowRecordBatch) {
        index = RowIndex(rows)
        counts = index.counts
        openCount = rows.rowCount
    }

    /// The size of the rows.
    var byteCount: Int { index.rows.byteCount }

    /// Whether a batch has one of the rows.
    package func intersects(_ batch: ArrowRecordBatch) -> Bool {
        !identicalRows(in: batch).isEmpty
    }

    func identicalRows(in batch: ArrowRecordBatch) -> [Int] {
        var index: RowIndex = index
        return index.matches(in: batch).map(\.row)
    }

    // MARK: Removing

    /// The rows that have not been found yet.
    package func remainder() throws(StoreError) -> ArrowRecordBatch {
        openCount == index.rows.rowCount ? index.rows : try rows(repeating: counts)
    }

    /// Returns a batch without the first rows that it has in common with the remainder.
    package mutating func remove(from batch: ArrowRecordBatch) throws(StoreError)
        -> ArrowRecordBatch
    {
        guard batch.rowCount > 0, openCount > 0 else { return batch }
        var left: RowChunk = RowChunk(ChunkRows(batch: batch, keys: nil), level: .small)
        for (row, first) in try index.matches(in: left) where claim(first) { left.kill(row) }
        return try left.liveRows() ?? batch.slice(offset: 0, length: 0)
    }

    /// The same for the chunks at some places of a capture. Returns those that change, as they are afterward.
    ///
    /// - Parameter lookups: is told which batches of files were read by lookups.
    mutating func survivors(
        in capture: TableCapture, at places: some Sequence<Int>, noting lookups: KeyLookups? = nil
    ) throws(StoreError) -> [(place: Int, chunk: RowChunk)] {
        guard openCount > 0 else { return [] }
        var survivors: [(place: Int, chunk: RowChunk)] = []
        func kill(_ row: Int, at place: Int) {
            if survivors.last?.place != place, let chunk = capture.chunks[place] {
                survivors.append((place, chunk))
            }
            survivors[survivors.count - 1].chunk.kill(row)
        }
        // The candidates of consecutive chunks are compared together.
        var copied: CopiedRows = CopiedRows(columns: nil, among: index.rows.columns.count)
        var origins: [(place: Int, row: Int)] = []
        func removeCopied() throws(StoreError) {
            guard copied.rowCount > 0 else { return }
            for (number, first) in index.matches(in: try copied.finish()) where claim(first) {
                kill(origins[number].row, at: origins[number].place)
            }
            origins.removeAll(keepingCapacity: true)
        }
        var candidates = RowCandidates(for: index, in: capture)
        for place in places where openCount > 0 {
            guard let chunk = capture.chunks[place], case let rows = try candidates.rows(at: place),
                rows?.isEmpty != true
            else { continue }
            if let rows, rows.count <= chunk.rowCount / (chunk.rows.stored == nil ? 4 : 16) {
                comparedCount += rows.count
                try copied.append(rows, of: chunk.rows)
                if chunk.rows.stored != nil {
                    lookups?.note(values: Array(index.rows.columns.indices), of: chunk.rows)
                }
                for row in rows { origins.append((place, row)) }
                // If they all match, no further chunk has to be read.
                if copied.rowCount >= openCount || copied.isFull { try removeCopied() }
            } else {
                try removeCopied()
                guard index.mayIntersect(chunk) else { continue }
                comparedCount += chunk.liveCount
                for (row, first) in try index.matches(in: chunk) where claim(first) {
                    kill(row, at: place)
                }
            }
        }
        try removeCopied()
        return survivors
    }

    /// Counts one copy of an indexed row as found; false if all have been found already.
    private mutating func claim(_ first: Int) -> Bool {
        guard counts[first] > 0 else { return false }
        counts[first] -= 1
        openCount -= 1
        return true
    }

    // MARK: Counting

    /// Counts all identical rows of a batch as found.
    package mutating func count(in batch: ArrowRecordBatch) {
        for match in index.matches(in: batch) { counts[match.first] -= 1 }
    }

    /// Counts all identical rows of a capture as found.
    package mutating func count(in capture: TableCapture) throws(StoreError) {
        for case .some(let chunk) in capture.chunks {
            for match in try index.matches(in: chunk) { counts[match.first] -= 1 }
        }
    }

    /// The rows that were counted beyond the multiset's own.
    package func surplus() throws(StoreError) -> ArrowRecordBatch {
        try rows(repeating: counts.map { -$0 })
    }

    private func rows(repeating counts: [Int]) throws(StoreError) -> ArrowRecordBatch {
        let rows: [Int] = counts.indices.flatMap { repeatElement($0, count: max(counts[$0], 0)) }
        return try gathering { try index.rows.take(rows: rows) }
    }
}

extension TableCapture {
    /// Removes the rows that the chunks at some places have in common with a multiset's remainder.
    package mutating func remove(_ rows: inout RowMultiset, at places: some Sequence<Int>)
        throws(StoreError)
    {
        let survivors: [(place: Int, chunk: RowChunk)] = try rows.survivors(in: self, at: places)
        shards = nil
        _ = expire(to: survivors)
    }

    /// Removes one identical row for each row of a batch, from the chunks that it shares with an earlier state of its table.
    ///
    /// - Returns: the rows that have none, and how many rows were compared.
    package mutating func remove(_ batch: ArrowRecordBatch, fromChunksOf earlier: TableCapture)
        throws(StoreError) -> (unmatched: ArrowRecordBatch, comparedCount: Int)
    {
        guard let divided = earlier.shards, divided.partitioning.rowHash != nil, batch.rowCount > 0
        else {
            var rows = RowMultiset(batch)
            try remove(&rows, at: 0..<earlier.chunkCount)
            return (try rows.remainder(), rows.comparedCount)
        }
        var (unmatched, comparedCount) = ([batch.slice(offset: 0, length: 0)], 0)
        for piece in try divided.partitioning.split(batch, keyColumns: []) {
            var shard = divided.captures[piece.shard]
            guard shard.rowCount > 0 else {
                unmatched.append(piece.rows)
                continue
            }
            let first = divided.captures[..<piece.shard].reduce(0) { $0 + $1.chunkCount }
            shard.chunks = Array(chunks[first..<first + shard.chunkCount])
            var rows = RowMultiset(piece.rows)
            let survivors = try rows.survivors(in: shard, at: shard.chunks.indices)
            shards = nil
            _ = expire(to: survivors.map { (first + $0.place, $0.chunk) })
            unmatched.append(try rows.remainder())
            comparedCount += rows.comparedCount
        }
        return (try gathering { try .concatenate(unmatched) }, comparedCount)
    }
}
