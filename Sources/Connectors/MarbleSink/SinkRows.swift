package import MarbleArrow

/// What happened to a row. Each commit has at most one operation for a key, and its removals come first.
package enum SinkOperation: String, Sendable {
    case snapshot, insert, update, delete, expire

    /// Whether the columns hold the old row.
    package var isRemoval: Bool { self == .delete || self == .expire }
}

/// Consecutive changes of a stream.
package struct SinkRows: Sendable {
    /// The columns of `SinkLayout.schema`.
    package let rows: ArrowRecordBatch
    package let operations: [SinkOperation]
    /// The log indexes, as `uint64`.
    package let indexes: ArrowArray
    /// Timestamps in microseconds, which can be null.
    package let commitTimes: ArrowArray
    /// A struct with the rows that updates replaced, if the destination requires it.
    package let previous: ArrowArray?
    /// The commits whose inserts may be existing rows with new values, because they replaced all rows of a table without a key.
    package internal(set) var rewrites: Set<UInt64> = []
    /// The commits that deleted unexpired rows while they replaced all rows.
    package internal(set) var removals: Set<UInt64> = []

    /// Separates the table's columns from those that the stream adds.
    package init(_ batch: ArrowRecordBatch, layout: SinkLayout) throws {
        let count = layout.schema.fields.count
        let added = batch.select(Array(batch.columns.indices.dropFirst(count)))
        guard let names = added.column("_operation"), names.type == .utf8,
            let indexes = added.column("_index"), indexes.type == .uint64,
            let times = added.column("_commit_time"), case .timestamp = times.type
        else { throw SinkLayout.malformed }
        rows = batch.select(Array(0..<count))
        (self.indexes, commitTimes, previous) = (indexes, times, added.column("_previous"))
        // The initials differ, which saves a string for each row.
        operations = try (0..<batch.rowCount).map { row in
            switch names.withBytes(at: row, { $0.first }) {
            case UInt8(ascii: "s"): .snapshot
            case UInt8(ascii: "i"): .insert
            case UInt8(ascii: "u"): .update
            case UInt8(ascii: "d"): .delete
            case UInt8(ascii: "e"): .expire
            default: throw SinkLayout.malformed
            }
        }
    }

    /// A part of other rows.
    package init(_ whole: SinkRows, _ range: Range<Int>) {
        let (offset, length) = (range.lowerBound, range.count)
        rows = whole.rows.slice(offset: offset, length: length)
        rewrites = whole.rewrites
        removals = whole.removals
        operations = Array(whole.operations[range])
        indexes = whole.indexes.slice(offset: offset, length: length)
        commitTimes = whole.commitTimes.slice(offset: offset, length: length)
        previous = whole.previous?.slice(offset: offset, length: length)
    }

    package var count: Int { operations.count }
}
