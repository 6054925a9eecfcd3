package import MarbleArrow

/// Reads of a table without a key whose first column is an ascending `uint64`, and from which only a prefix is ever removed.
extension TableCapture {
    private static let seekLimit = ScanBatchLimit(rowCount: 1 << 20, byteCount: 4 << 20)

    /// The rows from a position on: about `byteCountMax` bytes, but at least one row.
    ///
    /// - Parameters:
    ///   - value: the rows begin with the first one whose first column is at least this.
    ///   - offset: how many of those rows are skipped.
    /// - Returns: the rows, and whether they are the last ones.
    package func rows(
        from value: UInt64, offset: Int, schema: ArrowSchema, columns: [Int], byteCountMax: Int
    ) throws(StoreError) -> (batches: [ArrowRecordBatch], isAll: Bool) {
        var next: Int = try firstChunk(reaching: value, schema: schema)
        guard next < chunks.count else { return ([], true) }
        var skipCount: Int = offset
        for batch in try scan([chunks[next]], schema: schema, columns: [0]) {
            skipCount += batch.columns[0].count(below: value)
        }
        var selected: [RowChunk?] = []
        var (rowCount, byteCount, isCut): (Int, Int, Bool) = (0, 0, false)
        while next < chunks.count, byteCount < byteCountMax {
            defer { next += 1 }
            guard let chunk = chunks[next] else { continue }
            if selected.isEmpty, chunk.liveCount <= skipCount {
                skipCount -= chunk.liveCount
            } else {
                let leftCount: Int = chunk.liveCount - (selected.isEmpty ? skipCount : 0)
                let rowByteCount: Int = chunk.rows.byteCount / max(chunk.rowCount, 1) + 1
                let count: Int = min(leftCount, (byteCountMax - byteCount) / rowByteCount + 1)
                selected.append(chunk)
                rowCount += count
                byteCount += count * rowByteCount
                isCut = count < leftCount
            }
        }
        return (
            try scan(
                selected, schema: schema, columns: columns, offset: skipCount, rowCountMax: rowCount
            ),
            next == chunks.count && !isCut
        )
    }

    /// The first chunk with a value of at least `value`. The search starts at the end, where most readers are.
    private func firstChunk(reaching value: UInt64, schema: ArrowSchema) throws(StoreError) -> Int {
        var (low, high, step): (Int, Int, Int) = (0, chunks.count, 1)
        while low < high {
            let middle: Int = max(high - step, (low + high) / 2)
            let values: ArrowArray? = try scan([chunks[middle]], schema: schema, columns: [0])
                .last?.columns[0]
            if let values, values.uint64(at: values.length - 1) >= value {
                (high, step) = (middle, min(2 * step, chunks.count))
            } else {
                low = middle + 1
            }
        }
        return low
    }

    private func scan(
        _ chunks: [RowChunk?], schema: ArrowSchema, columns: [Int], offset: Int = 0,
        rowCountMax: Int? = nil
    ) throws(StoreError) -> [ArrowRecordBatch] {
        let rowCount: Int = chunks.reduce(0) { $0 + ($1?.liveCount ?? 0) }
        var scan = try StoreScan(
            TableCapture(chunks: chunks, rowCount: rowCount), schema: schema, columns: columns,
            order: .stored, offset: offset, rowCountMax: rowCountMax, limit: Self.seekLimit)
        var batches: [ArrowRecordBatch] = []
        while let batch = try scan.next() { batches.append(batch) }
        return batches
    }
}

extension ArrowArray {
    /// How many values of an ascending `uint64` column are less than a value.
    ///
    /// - Parameter start: the values before this row are known to be.
    package func count(below value: UInt64, from start: Int = 0) -> Int {
        var (low, high, step): (Int, Int, Int) = (start, length, 1)
        while low < high {
            let middle: Int = Swift.min(low + step - 1, (low + high) / 2)
            if uint64(at: middle) < value {
                (low, step) = (middle + 1, Swift.min(2 * step, length))
            } else {
                high = middle
            }
        }
        return low
    }
}
