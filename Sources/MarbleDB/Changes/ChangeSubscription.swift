package import MarbleArrow
package import MarbleRaft
import MarbleStore

/// The changes of a table as record batches, from an entry of the log on.
///
/// Each row stands for one that was written or deleted, in the order in which that took effect. Besides the table's
/// columns a batch says by what operation, and at which entry.
package final class ChangeSubscription: Sendable {
    /// Some changes, and the entry up to which nothing is missing once they have been seen.
    package struct Batch: Sendable {
        package var rows: ArrowRecordBatch
        package var index: RaftIndex
    }

    package static let operationColumn = "_operation"
    package static let indexColumn = "_index"
    /// So much is made into batches at a time.
    private static let byteCountMax = 4 << 20

    package let schema: ArrowSchema
    /// The entry after which the changes begin.
    package let startIndex: RaftIndex
    /// Has an element whenever `window(after:)` may have something new.
    package let signals: AsyncStream<Void>

    private let feed: ChangeFeed
    private let id: UInt64
    private let signal: AsyncStream<Void>.Continuation
    private let limit: ScanBatchLimit
    /// The table's part of the schema.
    package let columns: ArrowSchema

    /// - Parameters:
    ///   - id: by which the changes are known.
    ///   - selected: the columns that are wanted.
    init(
        to table: Table, id tableID: UInt64, columns selected: ArrowSchema,
        after index: RaftIndex?, feed: ChangeFeed, limit: ScanBatchLimit
    ) throws(DatabaseError) {
        for name in [Self.operationColumn, Self.indexColumn]
        where selected.index(of: name) != nil {
            throw DatabaseError(
                .invalidArgument,
                """
                table "\(table.name)" has a column "\(name)", a name that the change feed \
                reserves; list the other columns in "columns"
                """
            )
        }
        columns = selected.forChanges
        schema = ArrowSchema(
            columns.fields + [
                ArrowField(Self.operationColumn, .utf8, nullable: false),
                ArrowField(Self.indexColumn, .uint64, nullable: false),
            ], metadata: columns.metadata)
        self.feed = feed
        self.limit = limit
        (signals, signal) = AsyncStream.makeStream(bufferingPolicy: .bufferingNewest(1))
        (id, startIndex) = feed.subscribe(to: tableID, after: index, signal: signal)
    }

    deinit { feed.unsubscribe(id) }

    /// Makes `signals` have an element.
    package func wake() { signal.yield() }

    /// The next changes after an entry. Nothing more is there for now if the window ends at that entry.
    package func window(after index: RaftIndex) throws(ChangeFeedError) -> ChangeWindow {
        let (changes, through) = try feed.changes(
            for: id, after: index, byteCountMax: Self.byteCountMax)
        return ChangeWindow(changes, after: index, through: through)
    }

    /// The rows of a window, which must not lack any shard.
    package func batches(of window: ChangeWindow) throws -> [Batch] {
        precondition(window.gap == nil, "the changes lack rows of other nodes")
        let (changes, index, through) = (window.changes, window.start, window.end)
        var batches: [Batch] = []
        var pending: [ArrowRecordBatch] = []
        var (rowCount, byteCount) = (0, 0)
        var complete = index
        for (position, change) in changes.enumerated() {
            for rows in try rows(of: change) {
                pending.append(rows)
                rowCount += rows.rowCount
                byteCount += rows.byteCount
                guard rowCount >= limit.rowCount || byteCount >= limit.byteCount else { continue }
                batches += try cut(pending, from: batches.last?.index ?? index, through: complete)
                pending = []
                (rowCount, byteCount) = (0, 0)
            }
            let isLast = position + 1 == changes.count
            if isLast || changes[position + 1].index > change.index { complete = change.index }
        }
        if !pending.isEmpty {
            batches += try cut(pending, from: batches.last?.index ?? index, through: complete)
        }
        if !batches.isEmpty { batches[batches.count - 1].index = through }
        return batches
    }

    /// A change's rows with all columns, the two that say what happened included.
    private func rows(of change: TableChange) throws(ArrowError) -> [ArrowRecordBatch] {
        guard change.operation != .truncate else {
            return [try marked(ArrowRecordBatch(schema: ArrowSchema([]), columns: []), 1, change)]
        }
        return try change.batchesInShardOrder.map { (batch) throws(ArrowError) in
            try marked(batch, batch.rowCount, change)
        }
    }

    private func marked(
        _ batch: ArrowRecordBatch, _ rowCount: Int, _ change: TableChange
    ) throws(ArrowError) -> ArrowRecordBatch {
        var arrays = try batch.changeColumns(columns, rowCount: rowCount)
        arrays.append(
            try ArrowArray([String](repeating: change.operation.rawValue, count: rowCount)))
        arrays.append(try ArrowArray([UInt64](repeating: change.index, count: rowCount)))
        return try ArrowRecordBatch(schema: schema, columns: arrays)
    }

    /// Joins batches, and halves what is beyond the limits.
    ///
    /// - Parameters:
    ///   - start: the entry that is complete before these rows.
    ///   - end: the entry that is complete only after the last of them.
    private func cut(_ parts: [ArrowRecordBatch], from start: RaftIndex, through end: RaftIndex)
        throws -> [Batch]
    {
        var left = [parts.count == 1 ? parts[0] : try .concatenate(parts)]
        var batches: [Batch] = []
        while let rows = left.popLast() {
            let fits = rows.rowCount <= limit.rowCount && rows.byteCount <= limit.byteCount
            guard !fits, rows.rowCount > 1 else {
                batches.append(Batch(rows: rows, index: left.isEmpty ? end : start))
                continue
            }
            let half = rows.rowCount / 2
            left.append(rows.slice(offset: half, length: rows.rowCount - half))
            left.append(rows.slice(offset: 0, length: half))
        }
        return batches
    }
}

extension ArrowSchema {
    /// The same columns, all nullable, because a deleted row has only its key.
    var forChanges: ArrowSchema {
        ArrowSchema(
            fields.map { ArrowField($0.name, $0.type, nullable: true, metadata: $0.metadata) },
            metadata: metadata)
    }
}

extension ArrowRecordBatch {
    /// The values of a change for the subscribed columns, with nulls for those that it lacks.
    func changeColumns(_ schema: ArrowSchema, rowCount: Int) throws(ArrowError) -> [ArrowArray] {
        var byteCountMax = Table.batchByteCountMax
        var arrays: [ArrowArray] = []
        for field in schema.fields {
            if let values = column(field.name) {
                arrays.append(values)
            } else {
                arrays.append(
                    try ArrowConversion.nulls(
                        rowCount, of: field.type, name: field.name, byteCountMax: &byteCountMax))
            }
        }
        return arrays
    }
}
