package import MarbleArrow
import MarbleQuery
package import MarbleRaft
import MarbleStore

/// Nets the changes of a materialized view by its key, one commit at a time.
package struct KeyedChanges {
    private typealias Build = (rows: SpillingRows, space: SubscriberScratch.Space)

    private struct Commit {
        let index: RaftIndex
        /// In microseconds, if the subscriber receives it.
        let time: Int64?
        var truncation: ArrowRecordBatch?
        /// The cutoff of a rollup's own retention. Such an entry has no other changes.
        var expiry: ArrowRecordBatch?
        /// The rows that follow the truncation.
        var built: Build?
    }

    /// What the subscriber receives.
    package let schema: ArrowSchema
    private let subscription: ChangeSubscription
    private let storage: SubscriberScratch
    private var netting: ChangeNetting
    private var pending: Commit?
    /// All rows of the view, if the previous commit was a build.
    private var built: Build?
    /// Whether the subscriber has applied the next commit's truncation, and so needs all of its rows.
    private var isTruncated: Bool

    private static let keyMetadataKey: String = "marble.view_key"

    /// - Parameter keyOfView: returns the names of the key's columns; nil if there is no key.
    package init(
        _ subscription: ChangeSubscription, in database: Database, storage: SubscriberScratch,
        isTruncated: Bool,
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
        self.storage = storage
        netting = ChangeNetting(
            of: columns.fields, key: key.compactMap(columns.index(of:)), isOrdered: true,
            storage: storage)
        subscription.retainReplacedRows(after: subscription.startIndex)
    }

    /// The commit whose rows have been added.
    package var pendingIndex: RaftIndex? { pending?.index }

    /// Forgets an incomplete commit, and expects the commits after an entry.
    package mutating func restart(after index: RaftIndex) {
        pending = nil
        netting.removeAll()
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
                index: indexes.uint64(at: 0), time: subscription.selection.commitTime(of: rows))
        let count = indexes.count(below: commit.index + 1)
        var first = 0
        while first < count {
            let operation = operations.string(at: first)
            let end = (first..<count).first { operations.string(at: $0) != operation } ?? count
            let run = rows.slice(offset: first, length: end - first)
            switch TableChange.Operation(rawValue: operation) {
            case .truncate:
                commit.truncation = run
                commit.built = (SpillingRows(schema: subscription.schema), storage.makeSpace())
            case .expire: commit.expiry = run
            case .delete: try store(run, as: .delete, in: &commit)
            default: try store(run, as: .insert, in: &commit)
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
        if let truncation = commit.truncation, try await !removeReplacedRows(in: &commit) {
            try await send(truncation)
        }
        (built, isTruncated) = (commit.built, false)
        subscription.retainReplacedRows(after: commit.index)
        let subscription = subscription
        do {
            try await netting.drain(through: commit.index) { changes in
                let marked = try subscription.selection.rows(ofNet: changes)
                for batch in try subscription.cut([marked], from: 0, through: 0) {
                    try await send(batch.rows)
                }
            }
        } catch let error as StoreError {
            throw DatabaseError(error, table: subscription.table)
        } catch is DuplicateKey {
            throw DatabaseError(
                .internalError,
                "materialized view \"\(subscription.table)\" has two rows with the same key; subscribe without \"keyed\""
            )
        }
    }

    /// Adds the subscribed rows that a build has replaced as deletes; false if this node or the subscriber doesn't have them.
    private mutating func removeReplacedRows(in commit: inout Commit) async throws -> Bool {
        guard !isTruncated,
            var scan = try built?.rows.scan(batchByteCountMax: ChangeNetting.batchByteCount)
                ?? subscription.replacedRows(before: commit.index)
        else { return false }
        while let batch = try scan.next() {
            let change = TableChange(
                index: commit.index, operation: .delete, batches: [batch], byteCount: 0)
            for rows in try built == nil ? subscription.selection.rows(of: change) : [batch] {
                try store(rows, as: .delete, in: &commit)
            }
            try await ChangeNetting.pause()
        }
        return true
    }

    private mutating func store(
        _ rows: ArrowRecordBatch, as operation: RowChanges.Operation, in commit: inout Commit
    ) throws {
        try withTableErrors(subscription.table) {
            let values = Array(rows.columns.prefix(subscription.selection.selected.fields.count))
            try netting.add(
                RowChanges(
                    operation, values, count: rows.rowCount, at: commit.index,
                    time: commit.time ?? 0, schema: netting.schema))
            try netting.spillIfFull()
            guard operation == .insert, var built = commit.built.take() else { return }
            try built.rows.add(rows)
            try built.space.spillIfDue(&built.rows)
            commit.built = built
        }
    }
}
