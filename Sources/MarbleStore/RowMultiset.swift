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
        let candidates: [[Int]?] = capture.candidates(for: index.rows)
        for place in places where openCount > 0 && candidates[place]?.isEmpty != true {
            guard let chunk = capture.chunks[place], chunk.liveCount > 0 else { continue }
            if let rows = candidates[place], rows.count <= chunk.rowCount / 16 {
                try copied.append(rows, of: chunk.rows)
                if chunk.rows.stored != nil {
                    lookups?.note(values: Array(index.rows.columns.indices), of: chunk.rows)
                }
                for row in rows { origins.append((place, row)) }
                // If they all match, no further chunk has to be read.
                if copied.rowCount >= openCount || copied.isFull { try removeCopied() }
            } else {
                try removeCopied()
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
    /// By place, the only live rows that can be identical to one of a batch, ascending; nil unless an index of the file determines
    /// them. Replicas have different indexes, and find the same rows with or without them.
    fileprivate func candidates(for rows: ArrowRecordBatch) -> [[Int]?] {
        var found: [[Int]?] = Array(repeating: nil, count: chunks.count)
        var probes: [[Int]: IndexProbes] = [:]
        for (file, places) in placedFiles where rows.rowCount <= file.rowCount / 16 {
            let usable: [HashIndex] = file.indexes.all.filter { index in
                index.subject.columns.allSatisfy {
                    $0 < rows.columns.count && rows.columns[$0].nullCount == 0
                }
                    && storedPositions(of: index.subject.columns, at: places)
                        == index.subject.columns
            }
            guard
                let index = usable.max(by: { $0.subject.columns.count < $1.subject.columns.count })
            else { continue }
            let columns: [Int] = index.subject.columns
            let own: IndexProbes = probes[columns] ?? IndexProbes(rows, columns: columns)
            probes[columns] = own
            guard let indexed: [Int] = try? index.rows(with: own.hashes(for: index)) else {
                continue
            }
            distribute(indexed, of: index, over: places, in: &found)
        }
        return found
    }

    /// Removes the rows that the chunks at some places have in common with a multiset's remainder.
    package mutating func remove(_ rows: inout RowMultiset, at places: some Sequence<Int>)
        throws(StoreError)
    {
        let survivors: [(place: Int, chunk: RowChunk)] = try rows.survivors(in: self, at: places)
        shards = nil
        _ = expire(to: survivors)
    }
}
