extension ArrowRecordBatch {
    /// Copies the rows at the given indices into a new batch, in order. Indices may repeat. Traps
    /// if an index is out of bounds; throws `limitExceeded` if a column with 32-bit offsets would
    /// exceed 2 GiB.
    @inlinable
    public func take<Rows: Sequence>(
        rows: Rows
    ) throws(ArrowError) -> ArrowRecordBatch where Rows.Element: BinaryInteger {
        try take(rows.map { Int($0) })
    }

    @usableFromInline
    func take(_ rows: [Int]) throws(ArrowError) -> ArrowRecordBatch {
        guard rows.count <= ArrowLimits.rowCountMax else {
            throw ArrowError(.limitExceeded, "\(rows.count) rows don't fit into one batch")
        }
        var runs = ArrowRunList()
        for row in rows {
            precondition(row >= 0 && row < rowCount, "no such row in the batch")
            runs.append(source: 0, row..<row + 1)
        }
        return try gathering(runs)
    }

    /// Concatenates batches into newly allocated memory. Throws `invalidArgument` if `batches` is
    /// empty or the types differ, and `limitExceeded` as `take(rows:)` does.
    public static func concatenate(
        _ batches: [ArrowRecordBatch]
    ) throws(ArrowError) -> ArrowRecordBatch {
        guard let first = batches.first else {
            throw ArrowError(.invalidArgument, "there is no batch to concatenate")
        }
        var gather = ArrowGather(schema: first.schema)
        for batch in batches {
            let source = try gather.addSource(batch)
            gather.append(source: source, rows: 0..<batch.rowCount)
        }
        return try gather.finish()
    }

    /// The encoded size in bytes of the values, offsets and validity bitmaps, without padding. A
    /// slice counts only its own rows.
    public var byteCount: Int {
        columns.reduce(0) { $0 + $1.byteCount }
    }

    /// The rows as batches of at most about so many bytes, dictionaries aside, or of one row.
    package func parts(byteCountMax: Int) -> [ArrowRecordBatch] {
        let byteCount = columns.reduce(0) { $0 + $1.byteCount(in: 0..<$1.length) }
        guard rowCount > 1, byteCount > byteCountMax else { return [self] }
        let half = rowCount / 2
        return slice(offset: 0, length: half).parts(byteCountMax: byteCountMax)
            + slice(offset: half, length: rowCount - half).parts(byteCountMax: byteCountMax)
    }
}
