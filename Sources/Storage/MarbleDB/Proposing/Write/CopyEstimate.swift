import MarbleArrow
import MarbleStore

/// Estimates the stored values that replicas copy when they apply one writer's batches: those that a merge preserves, and the
/// previous values for a journal. It looks the rows up only if the table's widest row could make the estimate far too low.
struct CopyEstimate: Sendable {
    /// A batch that copies stored values.
    struct Write {
        var rows: ArrowRecordBatch
        var layout: BatchLayout
        var isMerge: Bool
        /// Whether a journal records the rows that it replaces or deletes.
        var isJournaled: Bool
    }

    struct Amount {
        /// What the proposer reserves.
        var byteCount: Int
        /// How much more the replicas may copy.
        var errorByteCount: Int = 0
    }

    private struct Measurement {
        var meanRowByteCount: Int = 0
        var rowByteCountMax: Int = 0
        /// How many more rows it applies to, and the size of the batches that may use it.
        var rowCount: Int = 0
        var batchRowCountMax: Int = 0
    }

    /// A batch or a transaction may copy so much more than its estimate.
    static let toleratedByteCount: Int = 32 << 20

    /// Measuring visits each chunk of the table, so batches with few rows for so many chunks share a measurement.
    private static let sharedRowCountMax: Int = 256
    private static let chunkCountPerRow: Int = 64

    private var layout: BatchLayout = .allColumns
    /// The preserved columns of `layout`, the size of those with a fixed width, and whether there are others.
    private var preserved: [Int] = []
    private var fixedByteCount: Int = 0
    private var hasVariableWidth: Bool = false
    private var measurement: Measurement = Measurement()
    private var credit: Int = 0

    /// Nil if the rows have to be looked up, although `mayBlock` is false.
    ///
    /// - Parameters:
    ///   - target: the table as the writer has seen it.
    ///   - journaledColumns: returns those whose previous values are recorded; nil for all.
    ///   - current: returns the table with its rows.
    mutating func amount(
        for write: Write, to target: Table, tolerated: Int, mayBlock: Bool,
        journaledColumns: (Table) -> [Int]? = { _ in nil }, current: () -> Table?
    ) -> Amount? {
        let rowCount: Int = write.rows.rowCount
        notePreserved(by: write.isMerge ? write.layout : .allColumns, in: target.schema)
        let fixed: Int = Self.limited(rowCount, times: fixedByteCount)
        let copyCount: Int = (hasVariableWidth ? 1 : 0) + (write.isJournaled ? 1 : 0)
        guard copyCount > 0, rowCount > 0 else { return Amount(byteCount: fixed) }
        let wanted: Int = tolerated / copyCount / rowCount
        if rowCount > min(measurement.rowCount, measurement.batchRowCountMax)
            || measurement.rowByteCountMax > wanted
        {
            let table: Table? = current()
            // Without preserved values of variable width, only the journal's columns are copied.
            measure(
                table, columns: hasVariableWidth ? nil : table.flatMap(journaledColumns),
                wanted: wanted)
        }
        measurement.rowCount -= rowCount
        let mean: Int = hasVariableWidth ? measurement.meanRowByteCount : 0
        var usual: Amount = Amount(byteCount: Self.limited(rowCount, times: fixedByteCount + mean))
        guard measurement.rowByteCountMax > wanted else {
            usual.errorByteCount = copyCount * rowCount * measurement.rowByteCountMax
            return usual
        }
        guard mayBlock else { return nil }
        guard let table = current(), table.failure == nil else { return usual }
        let capture: TableCapture = table.store.capture()
        let all: [Int] = Array(table.schema.fields.indices)
        let variable: [Int] =
            table.writeID == target.writeID
            ? preserved.filter { table.schema.fields[$0].type.fixedValueByteCount == nil } : all
        let keyColumns: [Int] = target.keyPositions(in: write.layout)
        func lookUp(_ columns: [Int], credit: inout Int) -> Amount {
            Self.amount(
                ofRowsWith: write.rows, keyColumns: keyColumns, columns: columns,
                in: StoredRowSizes(capture, schema: table.schema, columns: columns),
                tolerated: tolerated / copyCount,
                credit: &credit)
        }
        let kept: Amount = lookUp(hasVariableWidth ? variable : [], credit: &credit)
        let previous: Amount = lookUp(
            write.isJournaled ? journaledColumns(table) ?? all : [], credit: &credit)
        var merged: Int = min(fixed + kept.byteCount, Table.batchByteCountMax)
        // The rows of other nodes' shards count as usual ones.
        if capture.shards?.held.contains(false) == true { merged = max(merged, usual.byteCount) }
        return Amount(
            byteCount: merged + previous.byteCount,
            errorByteCount: kept.errorByteCount + previous.errorByteCount)
    }

    /// Some columns of the stored rows with a batch's keys. It may block. Damaged rows count as empty, because other checks report them.
    static func amount(
        ofRowsWith batch: ArrowRecordBatch, keyColumns: [Int], columns: [Int],
        in sizes: StoredRowSizes, tolerated: Int, credit: inout Int
    ) -> Amount {
        let size: StoredRowSizes.Size? = try? sizes.size(
            ofRowsWith: batch, keyColumns: keyColumns, columns: columns, tolerated: tolerated,
            credit: &credit)
        return switch size {
        case .exactly(let byteCount)?: Amount(byteCount: byteCount)
        case .atMost(let byteCount)?: Amount(byteCount: 0, errorByteCount: byteCount)
        case nil: Amount(byteCount: 0)
        }
    }

    private mutating func notePreserved(by layout: BatchLayout, in schema: ArrowSchema) {
        guard layout != self.layout else { return }
        (self.layout, preserved, measurement) = (layout, [], Measurement())
        if case .someColumns(let given, let initial) = layout {
            let replaced: Set<Int> = Set(given).subtracting(initial)
            preserved = schema.fields.indices.filter { !replaced.contains($0) }
        }
        let widths: [Int?] = preserved.map { schema.fields[$0].type.fixedValueByteCount }
        fixedByteCount = widths.reduce(0) { $0 + ($1 ?? 0) }
        hasVariableWidth = widths.contains(nil)
    }

    private mutating func measure(_ table: Table?, columns: [Int]?, wanted: Int) {
        guard let table, table.failure == nil else { return measurement = Measurement() }
        let capture: TableCapture = table.store.capture()
        let sizes: StoredRowSizes = StoredRowSizes(capture, schema: table.schema, columns: columns)
        measurement = Measurement(
            meanRowByteCount: capture.meanRowByteCount,
            rowByteCountMax: sizes.rowByteCountMax(wanted: wanted),
            rowCount: Self.sharedRowCountMax,
            batchRowCountMax: max(sizes.chunkCount / Self.chunkCountPerRow, 1))
    }

    /// The result doesn't exceed the size above which replicas refuse a merge.
    private static func limited(_ rowCount: Int, times rowByteCount: Int) -> Int {
        let (byteCount, overflows) = rowCount.multipliedReportingOverflow(by: rowByteCount)
        return min(overflows ? .max : byteCount, Table.batchByteCountMax)
    }
}
