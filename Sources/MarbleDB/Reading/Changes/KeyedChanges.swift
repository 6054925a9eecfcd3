package import MarbleArrow
import MarbleQuery
package import MarbleRaft
import MarbleStore

/// Nets the changes of a materialized view by its key, one commit at a time. The rows of a large commit spill to temporary files.
package struct KeyedChanges {
    private struct Commit {
        let index: RaftIndex
        /// In microseconds, if the subscriber receives it.
        let time: Int64?
        var truncation: ArrowRecordBatch?
        /// The cutoff of a rollup's own retention. Such an entry has no other changes.
        var expiry: ArrowRecordBatch?
        var removed: SpillingRows
        var written: SpillingRows
    }

    /// What the subscriber receives.
    package let schema: ArrowSchema
    private let subscription: ChangeSubscription
    private let storage: DraftStorage
    private let keyPositions: [Int]
    /// The subscribed columns, and then the encoded key.
    private let storedSchema: ArrowSchema
    private var pending: Commit?
    /// All rows of the view, if the previous commit was a build.
    private var built: SpillingRows?
    /// Whether the subscriber has applied the next commit's truncation, and so needs all of its rows.
    private var isTruncated: Bool

    private static let keyMetadataKey: String = "marble.view_key"
    private static let batchByteCountMax: Int = 1 << 20

    /// - Parameter keyOfView: returns the names of the key's columns; nil if there is no key.
    package init(
        _ subscription: ChangeSubscription, in database: Database, isTruncated: Bool,
        keyOfView: (MaterializedView) -> [String]?
    ) throws(DatabaseError) {
        let (name, columns) = (subscription.table, subscription.selection.selected)
        guard let view = database.catalog.views.owner(of: name) else {
            throw DatabaseError(
                .failedPrecondition,
                "\"keyed\" requires a materialized view, but \"\(name)\" is a table, whose changes already follow its primary key if it has one; omit \"keyed\""
            )
        }
        guard let key = keyOfView(view) else {
            throw DatabaseError(
                .failedPrecondition,
                "materialized view \"\(name)\" has no key, which keyed changes require; omit \"keyed\", or replace the view with one that returns all its grouping columns or the primary keys of its sources",
                reason: .noPrimaryKey)
        }
        if let missing = key.first(where: { columns.index(of: $0) == nil }) {
            throw DatabaseError(
                .invalidArgument,
                "keyed changes require the whole key of materialized view \"\(name)\"; add \"\(missing)\" to \"columns\""
            )
        }
        var metadata = subscription.schema.metadata
        metadata[Self.keyMetadataKey] = key.jsonText
        schema = ArrowSchema(subscription.schema.fields, metadata: metadata)
        (self.subscription, self.isTruncated) = (subscription, isTruncated)
        storage = database.drafting
        keyPositions = key.compactMap(columns.index(of:))
        storedSchema = ArrowSchema(columns.fields + [NullableKeys.field])
        subscription.retainReplacedRows(after: subscription.startIndex)
    }

    /// The commit whose rows have been added.
    package var pendingIndex: RaftIndex? { pending?.index }

    private var noRows: SpillingRows {
        SpillingRows(schema: storedSchema, keyColumns: [storedSchema.fields.count - 1])
    }

    /// Forgets an incomplete commit, and expects the commits after an entry.
    package mutating func restart(after index: RaftIndex) {
        pending = nil
        subscription.retainReplacedRows(after: index)
    }

    /// Adds the first rows of a subscription's batch, and returns those of later commits, if there are any.
    package mutating func add(_ rows: ArrowRecordBatch) throws -> ArrowRecordBatch? {
        guard rows.rowCount > 0 else { return nil }
        let (operations, indexes) = (
            rows.columns[rows.columns.count - 2], rows.columns[rows.columns.count - 1]
        )
        var commit =
            pending.take()
            ?? Commit(
                index: indexes.uint64(at: 0), time: subscription.selection.commitTime(of: rows),
                removed: noRows, written: noRows)
        let count = indexes.count(below: commit.index + 1)
        var first = 0
        while first < count {
            let operation = operations.string(at: first)
            let end = (first..<count).first { operations.string(at: $0) != operation } ?? count
            let run = rows.slice(offset: first, length: end - first)
            switch TableChange.Operation(rawValue: operation) {
            case .truncate: commit.truncation = run
            case .expire: commit.expiry = run
            case .delete: try store(run, in: &commit.removed)
            default: try store(run, in: &commit.written)
            }
            first = end
        }
        pending = commit
        return count < rows.rowCount
            ? rows.slice(offset: count, length: rows.rowCount - count) : nil
    }

    /// Ends the pending commit. Its deletes precede its upserts, and both are ordered by key, so all nodes agree on the order.
    package mutating func finish(_ send: (ArrowRecordBatch) async throws -> Void) async throws {
        guard var commit = pending.take() else { return }
        if let expiry = commit.expiry { try await send(expiry) }
        if let truncation = commit.truncation {
            let replaced = isTruncated ? nil : try await rows(before: commit.index)
            if replaced == nil { try await send(truncation) }
            commit.removed = replaced ?? noRows
        }
        (built, isTruncated) = (commit.truncation == nil ? nil : commit.written, false)
        subscription.retainReplacedRows(after: commit.index)
        let key = [storedSchema.fields.count - 1]
        for operation in [TableChange.Operation.delete, .upsert] {
            var scan = try (operation == .delete ? commit.removed : commit.written).scan(
                batchByteCountMax: Self.batchByteCountMax)
            while let rows = try scan.next() {
                let net =
                    try operation == .delete
                    ? commit.written.capture.missing(of: rows, keyColumns: key)
                    : changed(rows, since: commit.removed, key: key)
                guard let net, net.rowCount > 0 else {
                    try await Self.pause()
                    continue
                }
                let marked = try subscription.selection.marked(
                    net, as: operation.rawValue, at: commit.index, time: commit.time)
                for batch in try subscription.cut([marked], from: 0, through: 0) {
                    try await send(batch.rows)
                }
            }
        }
    }

    private func changed(_ rows: ArrowRecordBatch, since old: SpillingRows, key: [Int]) throws
        -> ArrowRecordBatch
    {
        guard old.rowCount > 0 else { return rows }
        // The old rows can be much wider than the new ones.
        let step = max(1, 4 * Self.batchByteCountMax / max(old.capture.meanRowByteCount, 1))
        return try .joining(
            stride(from: 0, to: rows.rowCount, by: step).map { offset in
                let part = rows.slice(offset: offset, length: min(step, rows.rowCount - offset))
                let found = try old.capture.rows(withKeys: part.select(key), schema: storedSchema)
                guard found.rows.rowCount > 0 else { return part }
                var previous = RowMultiset(found.rows)
                return try previous.remove(from: part)
            })
    }

    /// The subscribed rows that a build has replaced; nil if this node doesn't have them.
    private func rows(before index: RaftIndex) async throws -> SpillingRows? {
        if let built { return built }
        guard var scan = try subscription.replacedRows(before: index) else { return nil }
        var replaced = noRows
        while let batch = try scan.next() {
            let change = TableChange(
                index: index, operation: .delete, batches: [batch], byteCount: 0)
            for rows in try subscription.selection.rows(of: change) {
                try store(rows, in: &replaced)
            }
            try await Self.pause()
        }
        return replaced
    }

    private func store(_ rows: ArrowRecordBatch, in stored: inout SpillingRows) throws {
        let keys = try NullableKeys.encode(keyPositions, of: rows)
        let expectedCount = stored.rowCount + rows.rowCount
        try withTableErrors(subscription.table) {
            let values = Array(rows.columns.prefix(storedSchema.fields.count - 1))
            try stored.add(ArrowRecordBatch(schema: storedSchema, columns: values + [keys]))
            try storage.spillIfDue(&stored)
        }
        guard stored.rowCount == expectedCount else {
            throw DatabaseError(
                .internalError,
                "materialized view \"\(subscription.table)\" has two rows with the same key; subscribe without \"keyed\""
            )
        }
    }

    /// A long comparison sends nothing, and must neither occupy its thread nor outlast its subscriber.
    private static func pause() async throws {
        try Task.checkCancellation()
        await Task.yield()
    }
}
