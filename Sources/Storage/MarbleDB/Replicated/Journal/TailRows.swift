import MarbleArrow
import MarbleRaft
import MarbleStore

/// Derives the rows of a segment from consecutive appends of a journal's tail.
struct TailRows: Sendable {
    var appends: ArraySlice<JournalTail.Append>
    /// The table at any time between the last of the appends and the closing of the tail.
    let capture: TableCapture
    let tableSchema: ArrowSchema
    let segmentSchema: ArrowSchema

    private static let batchByteCountMax: Int = 4 << 20

    /// The next few megabytes, and whether they are the last rows.
    ///
    /// - Parameters:
    ///   - offset: how many rows are skipped.
    ///   - columns: positions in the segment's schema.
    func read(offset: Int, columns: [Int]) throws -> (batches: [ArrowRecordBatch], isAll: Bool) {
        var (batches, byteCount): ([ArrowRecordBatch], Int) = ([], 0)
        let isAll = try forEachBatch(offset: offset, columns: columns) { batch in
            batches.append(batch)
            byteCount += batch.byteCount
            return byteCount < Self.batchByteCountMax
        }
        return (batches, isAll)
    }

    /// All rows, for the job that writes them to the segment.
    func deferred(placeholder: ArrowRecordBatch) -> DeferredRows {
        DeferredRows(
            placeholder: placeholder, sources: [capture],
            byteCount: appends.reduce(0) { $0 + $1.byteCount }, firstVersion: appends.first?.index
        ) { sink in
            _ = try forEachBatch(offset: 0, columns: Array(segmentSchema.fields.indices)) {
                try sink($0)
                return true
            }
        }
    }

    /// Stops once `body` returns false, and returns whether it has reached the last row.
    private func forEachBatch(
        offset: Int, columns: [Int], _ body: (ArrowRecordBatch) throws -> Bool
    ) throws -> Bool {
        guard let first = appends.first, let end = appends.last?.rows.upperBound,
            case var position = first.rows.lowerBound + offset, position < end
        else { return true }
        let fixedCount = JournalColumns.fixedFields.count
        let wanted = columns.filter { $0 >= fixedCount }.map { $0 - fixedCount }
        let schema = segmentSchema.select(columns)
        var scan = try capture.slice(position..<end).scanInOrder(
            schema: tableSchema, isKeyed: false, columns: wanted.isEmpty ? [0] : wanted,
            batchByteCountMax: Self.batchByteCountMax)
        var rest = appends
        while let batch = try scan.next() {
            let scanned = position..<position + batch.rowCount
            rest = rest.drop { $0.rows.upperBound <= position }
            for append in rest.prefix(while: { $0.rows.overlaps(scanned) }) {
                let count = append.rows.clamped(to: scanned).count
                let heading = try JournalEncoder.heading(
                    append.operation, at: append.index, time: append.time, rowCount: count)
                var values = batch.slice(offset: position - scanned.lowerBound, length: count)
                    .columns[...]
                let arrays = columns.map { $0 < fixedCount ? heading[$0] : values.removeFirst() }
                position += count
                guard try body(ArrowRecordBatch(schema: schema, columns: arrays)) else {
                    return position == end
                }
            }
        }
        precondition(position == end, "a table lacks rows of its journal's tail")
        return true
    }
}
