package import MarbleArrow
package import MarbleQuery

/// Summarizes the values of one column of a capture. It reads as few chunks as their statistics allow.
package struct CapturedColumn {
    /// A chunk with values, and the key bytes that none of them precedes in the direction of a search; nil if those are unknown.
    private typealias Candidate = (chunk: RowChunk, bound: [UInt8]?)

    private let chunks: [RowChunk]
    private let position: Int

    /// A search for a threshold reads at most so many chunks.
    private static let searchedChunkCountMax: Int = 64

    package init(_ position: Int, of capture: TableCapture) {
        self.position = position
        chunks = capture.chunks.compactMap { $0 }.filter { $0.liveCount > 0 }
    }

    private func statistics(of chunk: RowChunk) -> ColumnStatistics? {
        let all: [ColumnStatistics?] = chunk.rows.statistics(of: [position])
        return position < all.count ? all[position] : nil
    }

    /// The key bytes of the least or greatest live value of an integer, decimal or temporal column; nil if all are null.
    package func extreme(isDescending: Bool) throws(StoreError) -> [UInt8]? {
        var best: [UInt8]?
        for (chunk, bound) in candidates(isDescending: isDescending) {
            if let bound, !Self.precedes(bound, best, isDescending) { break }
            // The statistics of a column whose type was changed can be wider than its values.
            let isExact: Bool = chunk.liveCount == chunk.rowCount && chunk.rows.columnMap == nil
            var own: [UInt8]? = bound
            if !isExact || bound == nil {
                let found = ColumnStatistics(of: try values(of: chunk).columns[0])
                own = isDescending ? found.maximum : found.minimum
            }
            if let own, Self.precedes(own, best, isDescending) { best = own }
        }
        return best
    }

    /// A value that at least `rank` matching rows reach in a direction, and usually not many more; nil if the search finds fewer rows.
    package func threshold(rank: Int, isDescending: Bool, condition: RowCondition?)
        throws(StoreError) -> ArrowRecordBatch?
    {
        var (found, rowCount, chunkCount): ([ArrowRecordBatch], Int, Int) = ([], 0, 0)
        for (chunk, _) in candidates(isDescending: isDescending) where rowCount < rank {
            if let condition, !condition.mayMatch(chunk.rows.statistics(of: condition.columns)) {
                continue
            }
            chunkCount += 1
            guard chunkCount <= Self.searchedChunkCountMax else { return nil }
            let matching: RowChunk = try chunk.selecting(condition)
            guard matching.liveCount > 0 else { continue }
            found.append(try values(of: matching))
            rowCount += found[found.count - 1].rowCount
        }
        guard rank > 0, rowCount >= rank else { return nil }
        let all: ArrowRecordBatch = try gathering {
            found.count == 1 ? found[0] : try .concatenate(found)
        }
        let order = KeyOrder(sorting: ChunkKeys(of: all, columns: [0]))
        let row: Int = order.row(at: isDescending ? rowCount - rank : rank - 1)
        return try gathering { try all.take(rows: [row]) }
    }

    /// The most promising chunk first.
    private func candidates(isDescending: Bool) -> [Candidate] {
        let all: [Candidate] = chunks.compactMap { chunk in
            guard let known = statistics(of: chunk) else { return (chunk, nil) }
            guard known.nullCount < known.rowCount else { return nil }
            return (chunk, isDescending ? known.maximum : known.minimum)
        }
        return all.sorted { left, right in
            guard let other = right.bound else { return false }
            return left.bound.map { Self.precedes($0, other, isDescending) } ?? true
        }
    }

    /// Whether some key bytes come before others in a direction; true if there are no others.
    private static func precedes(_ bytes: [UInt8], _ other: [UInt8]?, _ isDescending: Bool) -> Bool
    {
        guard let other else { return true }
        return isDescending
            ? other.lexicographicallyPrecedes(bytes) : bytes.lexicographicallyPrecedes(other)
    }

    /// The live values that aren't null.
    private func values(of chunk: RowChunk) throws(StoreError) -> ArrowRecordBatch {
        let all: ArrowRecordBatch = try chunk.rows.checked(columns: [position])
            .select([position], rows: 0..<chunk.rowCount)
        let array: ArrowArray = all.columns[0]
        guard chunk.liveCount < chunk.rowCount || array.nullCount > 0 else { return all }
        var rows: [Int] = []
        chunk.forEachLiveRun { rows += $0 }
        if array.nullCount > 0 { rows.removeAll(where: array.isNull) }
        return try gathering { try all.take(rows: rows) }
    }
}
