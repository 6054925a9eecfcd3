import MarbleArrow
import MarbleStore

/// Collects the changes of a rollup's source whose origin is far before their commit, so that either time may be that of the write.
struct LooseChanges: Sendable {
    /// The source's time column, the origin, the commit time and the weight, which is 0 for a truncation. It can have other changes too.
    private(set) var rows: WeightedRows
    /// The position of the time column among the columns that the view uses.
    private let column: Int
    /// The commit time of the last truncation.
    private var truncated: Int64?

    init(of field: ArrowField, at column: Int, in database: Database) throws(DatabaseError) {
        self.column = column
        rows = try WeightedRows(
            schema: ArrowSchema([
                field, ArrowField(SourceChanges.timeColumn, JournalColumns.timeType),
                ArrowField("marble:committed", JournalColumns.timeType),
                ArrowField(WeightedRows.weightColumn, .int8),
            ]), in: database)
    }

    static func isLoose(origin: CommitTime, committed: CommitTime) -> Bool {
        origin < committed.rewound(by: RollupDoubts.grace)
    }

    /// Takes rows of `SourceChanges`, and their commit times. It may block.
    mutating func add(_ changes: ArrowRecordBatch, committed: ArrowArray) throws {
        // The new rows of a full refresh are many, and their truncation already covers all buckets.
        let kept: [Int] = (0..<changes.rowCount).filter { committed.int64(at: $0) != truncated }
        guard !kept.isEmpty else { return }
        let last: Int = changes.columns.count - 1
        let all = try ArrowRecordBatch(
            schema: rows.schema,
            columns: [
                changes.columns[column], changes.columns[last - 1], committed,
                changes.columns[last],
            ])
        try rows.append(kept.count < all.rowCount ? all.take(rows: kept) : all)
    }

    mutating func addTruncation(at origin: CommitTime, committed: CommitTime) throws {
        truncated = committed.microseconds
        guard Self.isLoose(origin: origin, committed: committed) else { return }
        let values = try ArrowRecordBatch.empty(ArrowSchema([])).changeColumns(
            rows.schema.select([0]), rowCount: 1)
        try rows.append(
            ArrowRecordBatch(
                schema: rows.schema,
                columns: values + [
                    .repeating(origin.microseconds, 1, as: JournalColumns.timeType),
                    .repeating(committed.microseconds, 1, as: JournalColumns.timeType),
                    .repeating(Int8(0), 1, as: .int8),
                ]))
    }

    /// Called after the last `add`. It may block.
    mutating func finish() throws {
        if rows.rowCount > 0 { try rows.finish() }
    }
}
