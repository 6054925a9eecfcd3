/// Gathers rows from many batches into one batch, copying column by column.
///
/// Appending only records the selected rows, as contiguous ranges; `finish` copies them. A range
/// costs one copy per column, and a single row costs a few nanoseconds.
public struct ArrowGather {
    /// Neighbouring rows of one batch.
    package struct Run: Sendable {
        /// The number that stands for the batch.
        package var source: Int32
        package var start: Int32
        package var count: Int32

        @inlinable
        package init(source: Int32, start: Int32, count: Int32) {
            self.source = source
            self.start = start
            self.count = count
        }
    }

    /// The schema of the resulting batch.
    public let schema: ArrowSchema
    /// The number of appended rows.
    public private(set) var rowCount = 0
    /// The approximate size in bytes of the appended values, excluding bitmaps.
    public private(set) var byteCount = 0
    /// Whether the row or byte limit has been reached, so that you should call `finish`.
    public var isFull: Bool {
        rowCount >= rowCountMax || byteCount >= byteCountMax
    }

    /// The positions in the sources' schema of the columns that are made.
    private let positions: [Int]
    private let sourceSchema: ArrowSchema
    private let rowCountMax: Int
    private let byteCountMax: Int
    private let fixedByteCount: Int
    private let measuredPositions: [Int]
    /// Of each source the columns at these positions.
    private var measured: [MeasuredColumn] = []
    private var sources: [ArrowRecordBatch] = []
    private var runs: [Run] = []

    /// Creates a gatherer for batches of a schema.
    ///
    /// - Parameters:
    ///   - schema: The schema of the source batches.
    ///   - columns: The indices of the columns to keep, in output order; nil for all columns.
    ///   - rowCountMax: The number of rows at which `isFull` becomes true.
    ///   - byteCountMax: The size of the values, in bytes, at which `isFull` becomes true.
    public init(
        schema: ArrowSchema, columns: [Int]? = nil, rowCountMax: Int = ArrowLimits.rowCountMax,
        byteCountMax: Int = Int.max
    ) {
        sourceSchema = schema
        positions = columns ?? Array(schema.fields.indices)
        self.schema = columns.map { schema.select($0) } ?? schema
        self.rowCountMax = min(rowCountMax, ArrowLimits.rowCountMax)
        self.byteCountMax = byteCountMax
        var fixed = 0
        var measured: [Int] = []
        for position in positions {
            switch schema.columns[position].layout {
            case .bit: fixed += 1
            case .fixedWidth(let width): fixed += width
            default: measured.append(position)
            }
        }
        fixedByteCount = fixed
        measuredPositions = measured
    }

    /// Adds a source batch and returns its index, which identifies it until `removeSources` is
    /// called. Throws `invalidArgument` if its column types do not match.
    public mutating func addSource(_ batch: ArrowRecordBatch) throws(ArrowError) -> Int {
        guard batch.schema.hasSameTypes(as: sourceSchema) else {
            throw ArrowError(
                .invalidArgument,
                "rows of \(batch.schema) can't be gathered into a batch of \(sourceSchema)")
        }
        sources.append(batch)
        for position in measuredPositions {
            measured.append(MeasuredColumn(batch.columns[position]))
        }
        return sources.count - 1
    }

    /// Appends a row of a source. Traps if there is no such source or row.
    public mutating func append(source: Int, row: Int) {
        append(source: source, rows: row..<row + 1)
    }

    /// Appends a contiguous range of a source's rows, regardless of the limits. Traps if the source
    /// or a row does not exist.
    public mutating func append(source: Int, rows: Range<Int>) {
        precondition(
            rows.lowerBound >= 0 && rows.upperBound <= sources[source].rowCount,
            "no such rows in the batch")
        if rows.isEmpty { return }
        let first = source * measuredPositions.count
        for index in first..<first + measuredPositions.count {
            byteCount +=
                measured[index].byteCount(in: rows)
                ?? sources[source].columns[measuredPositions[index - first]].byteCount(in: rows)
        }
        appendRun(source: source, start: rows.lowerBound, count: rows.count)
    }

    /// So many runs are appended in one call.
    private static let appendedRunCountMax = 2048

    /// Appends runs one after the other, as many as one call takes: ends behind the one that makes it full, and before
    /// the first that has no source yet, is too long, or would be more rows than wanted. Traps if a source doesn't have
    /// the rows.
    ///
    /// - Parameters:
    ///   - wanted: the runs, whose batches have any numbers.
    ///   - numbers: for each of these the number that `addSource` has returned; negative if there is none.
    ///   - runRowCountMax: so many rows a run may have.
    ///   - rowCountMax: so many rows are appended at most.
    /// - Returns: how many runs, and how many rows, were appended.
    package mutating func append(
        _ wanted: ArraySlice<Run>, numbers: [Int32], runRowCountMax: Int, rowCountMax: Int
    ) -> (runCount: Int, rowCount: Int) {
        let (rowsBefore, columnCount) = (rowCount, measuredPositions.count)
        let room = min(wanted.count, Self.appendedRunCountMax)
        let appended = [Run](unsafeUninitializedCapacity: room) { target, count in
            var (rows, bytes) = (rowCount, byteCount)
            let rowsMax = rowsBefore + min(rowCountMax, ArrowLimits.rowCountMax)
            sources.withUnsafeBufferPointer { sources in
                measured.withUnsafeBufferPointer { measured in
                    for run in wanted {
                        let source = Int(numbers[Int(run.source)])
                        let (start, length) = (Int(run.start), Int(run.count))
                        guard count < room, source >= 0, length <= runRowCountMax,
                            rows + length <= rowsMax, rows < self.rowCountMax,
                            bytes < byteCountMax
                        else { return }
                        precondition(
                            start >= 0 && length > 0 && start + length <= sources[source].rowCount,
                            "no such rows in the batch")
                        for index in 0..<columnCount {
                            bytes +=
                                measured[source * columnCount + index]
                                .byteCount(in: start..<start + length)
                                ?? sources[source].columns[measuredPositions[index]]
                                .byteCount(in: start..<start + length)
                        }
                        bytes += length * fixedByteCount
                        rows += length
                        target.initializeElement(
                            at: count,
                            to: Run(source: Int32(source), start: run.start, count: run.count))
                        count += 1
                    }
                }
            }
            (rowCount, byteCount) = (rows, bytes)
        }
        runs += appended
        return (appended.count, rowCount - rowsBefore)
    }

    @inline(__always)
    private mutating func appendRun(source: Int, start: Int, count: Int) {
        rowCount += count
        byteCount += count * fixedByteCount
        if let last = runs.last, Int(last.source) == source,
            Int(last.start) + Int(last.count) == start
        {
            runs[runs.count - 1].count += Int32(count)
        } else {
            runs.append(
                Run(source: Int32(source), start: Int32(start), count: Int32(count)))
        }
    }

    /// Returns a batch of the rows appended since the last call. The sources are retained, so you
    /// can append more of their rows.
    ///
    /// Throws `limitExceeded` if there are more than `ArrowLimits.rowCountMax` rows, if a column
    /// with 32-bit offsets would exceed 2 GiB, or if the combined dictionaries overflow the index
    /// type. Throws `invalidArgument` if a source has nulls in a non-nullable field.
    public mutating func finish() throws(ArrowError) -> ArrowRecordBatch {
        defer {
            runs.removeAll(keepingCapacity: true)
            rowCount = 0
            byteCount = 0
        }
        guard rowCount <= ArrowLimits.rowCountMax else {
            throw ArrowError(
                .limitExceeded,
                "\(rowCount) rows don't fit into one batch; the limit is \(ArrowLimits.rowCountMax)"
            )
        }
        var columns: [ArrowArray] = []
        columns.reserveCapacity(positions.count)
        for (target, position) in positions.enumerated() {
            let field = schema.fields[target]
            let kernel = ArrowGatherKernel(
                type: field.type, sources: sources.map { $0.columns[position] }, runs: runs,
                rowCount: rowCount)
            let array = try kernel.run(name: field.name)
            guard field.nullable || array.markedNullCount == 0 else {
                throw ArrowError(
                    .invalidArgument,
                    "column \"\(field.name)\" may not hold nulls, but a source has nulls",
                    violation: .null)
            }
            columns.append(array)
        }
        return ArrowRecordBatch(checked: schema, rowCount: rowCount, columns: columns)
    }

    /// Removes the first appended row, and returns a copy of it; nil if there is none. It doesn't update `byteCount`.
    package mutating func finishFirstRow() throws(ArrowError) -> ArrowRecordBatch? {
        guard let first = runs.first else { return nil }
        var single = self
        single.sources = [sources[Int(first.source)]]
        (single.runs, single.rowCount) = ([Run(source: 0, start: first.start, count: 1)], 1)
        runs[0] = Run(source: first.source, start: first.start + 1, count: first.count - 1)
        if first.count == 1 { runs.removeFirst() }
        rowCount -= 1
        return try single.finish()
    }

    /// Removes all sources, so that their indices are reused. Traps if there are appended rows that
    /// `finish` has not copied yet.
    public mutating func removeSources() {
        precondition(runs.isEmpty, "sources removed before finish")
        sources.removeAll(keepingCapacity: true)
        measured.removeAll(keepingCapacity: true)
    }
}

/// A source's column of text or binary: what it takes to say how long values are, without its references.
private struct MeasuredColumn {
    private let column: ArrowGatherKernel.Column
    /// How many bytes an offset has; 0 for columns of other types.
    private let offsetByteCount: Int

    /// The array must outlive this.
    init(_ array: ArrowArray) {
        column = ArrowGatherKernel.Column(array)
        offsetByteCount =
            switch array.layout {
            case .variable32: 4
            case .variable64: 8
            default: 0
            }
    }

    /// Nil for a column of another type.
    @inline(__always)
    func byteCount(in rows: Range<Int>) -> Int? {
        let valueByteCount: Int
        switch offsetByteCount {
        case 4:
            valueByteCount =
                column.offset(Int32.self, rows.upperBound)
                - column.offset(Int32.self, rows.lowerBound)
        case 8:
            valueByteCount =
                column.offset(Int64.self, rows.upperBound)
                - column.offset(Int64.self, rows.lowerBound)
        default: return nil
        }
        let bitmapByteCount = column.validity == nil ? 0 : rows.count / 8 + 1
        return valueByteCount + rows.count * offsetByteCount + bitmapByteCount
    }
}
