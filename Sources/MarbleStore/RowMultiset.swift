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
        guard batch.rowCount > 0,
            let left = try remove(from: RowChunk(ChunkRows(batch: batch, keys: nil), level: .small))
        else { return batch }
        return try left.liveRows() ?? batch.slice(offset: 0, length: 0)
    }

    /// The same for a chunk; nil if it is unchanged.
    ///
    /// - Parameter candidates: the only rows that can match, ascending; nil for all.
    private mutating func remove(from chunk: RowChunk, among candidates: [Int]? = nil)
        throws(StoreError) -> RowChunk?
    {
        guard openCount > 0, chunk.liveCount > 0 else { return nil }
        let matches: [RowIndex.Match]
        if let rows = candidates?.filter(chunk.isLive), rows.count <= chunk.rowCount / 16 {
            guard !rows.isEmpty else { return nil }
            matches = index.matches(in: try chunk.rows.take(rows, columns: nil)).map {
                (rows[$0.row], $0.first)
            }
        } else {
            matches = try index.matches(in: chunk)
        }
        var left: RowChunk = chunk
        for (row, first) in matches where counts[first] > 0 {
            left.kill(row)
            counts[first] -= 1
            openCount -= 1
        }
        return left.liveCount < chunk.liveCount ? left : nil
    }

    /// The same for the chunks at some places of a capture. Returns those that change, as they are afterward.
    mutating func survivors(in capture: TableCapture, at places: some Sequence<Int>)
        throws(StoreError) -> [(place: Int, chunk: RowChunk)]
    {
        var survivors: [(place: Int, chunk: RowChunk)] = []
        let candidates: [Int: [Int]] = openCount == 0 ? [:] : capture.candidates(for: index.rows)
        for place in places {
            guard let chunk = capture.chunks[place],
                let left = try remove(from: chunk, among: candidates[place])
            else {
                continue
            }
            survivors.append((place, left))
        }
        return survivors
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
    /// By place, the only rows that can be identical to one of a batch. A place is missing unless an index of its file determines
    /// them. Replicas have different indexes, and find the same rows with or without them.
    fileprivate func candidates(for rows: ArrowRecordBatch) -> [Int: [Int]] {
        var (found, probes): ([Int: [Int]], [[Int]: IndexProbes]) = ([:], [:])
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
            let hashes: [UInt32] = own.hashes(for: places.compactMap { chunks[Int($0)]?.rows })
            guard let indexed: [Int] = try? index.rows(with: hashes) else { continue }
            for place in places { found[Int(place)] = [] }
            for (batch, row) in indexed.map(index.locate) {
                found[Int(places[places.startIndex + batch])]?.append(row)
            }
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
