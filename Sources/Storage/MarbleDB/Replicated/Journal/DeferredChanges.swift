import MarbleArrow
import MarbleRaft
import MarbleStore

/// What a commit in parts has done to one shard. The captures don't change, so the journal's rows can be derived from
/// them at any later time.
struct DeferredChanges: Sendable {
    /// The rows of one operation. Those of a delete from a table with a primary key have only the key's columns.
    struct Step: Sendable {
        var operation: TableChange.Operation
        var schema: ArrowSchema
        var rows: TableCapture
    }

    /// No key is in several steps.
    var steps: [Step]
    /// The shard before the commit; empty if no previous values are needed.
    var before: TableCapture
    /// The positions of the key's columns in the table.
    var keyColumns: [Int]

    func journalRows(
        by encoder: JournalEncoder, at index: RaftIndex, time: CommitTime,
        noting lookups: KeyLookups?
    ) throws -> DeferredRows {
        let blank: ArrowRecordBatch = encoder.blank
        let placeholder: ArrowRecordBatch = try encoder.placeholder(at: index, time: time)
        return DeferredRows(
            placeholder: placeholder, sources: steps.map(\.rows) + [before],
            byteCount: steps.reduce(0) { $0 + $1.rows.byteCount }
        ) { sink in
            for step in steps {
                let heading: [ArrowArray] = try JournalEncoder.heading(
                    step.operation, at: index, time: time,
                    rowCount: min(blank.rowCount, step.rows.rowCount))
                try forEachPart(of: step, blank: blank, noting: lookups) {
                    try sink(encoder.rows(of: $0, step.operation, heading: heading))
                }
            }
        }
    }

    private func forEachPart(
        of step: Step, blank: ArrowRecordBatch, noting lookups: KeyLookups?,
        _ body: (ReplacedRows) throws -> Void
    ) throws {
        let isDelete: Bool = step.operation == .delete
        var scan = try step.rows.scanInOrder(schema: step.schema, isKeyed: !keyColumns.isEmpty)
        while let batch = try scan.next() {
            if keyColumns.isEmpty || step.operation == .insert {
                for part in ReplacedRows.none(of: batch, blank: blank) { try body(part) }
            } else {
                try before.forEachReplaced(
                    by: batch, keyColumns: isDelete ? Array(keyColumns.indices) : keyColumns,
                    isDelete: isDelete, blank: blank, noting: lookups, body)
            }
        }
    }
}
