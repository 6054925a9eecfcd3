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

    /// Where the next changes are.
    package enum Source: Sendable {
        case memory(ChangeWindow)
        /// It has at least one entry.
        case journal(JournalMerge)
    }

    /// So much is made into batches at a time.
    package static let byteCountMax: Int = 4 << 20

    /// The entry after which the changes begin.
    package let startIndex: RaftIndex
    /// Has an element whenever `source(after:)` may have something new.
    package let signals: AsyncStream<Void>

    package let table: String
    let selection: ChangeSelection
    private let feed: ChangeFeed
    private let catalog: SharedCatalog
    let id: UInt64
    private let signal: AsyncStream<Void>.Continuation
    private let limit: ScanBatchLimit

    /// - Parameter tableID: by which the changes in memory are known.
    init(
        to table: String, id tableID: UInt64, _ selection: ChangeSelection, after index: RaftIndex?,
        feed: ChangeFeed, catalog: SharedCatalog, limit: ScanBatchLimit
    ) {
        self.table = table
        self.selection = selection
        self.feed = feed
        self.catalog = catalog
        self.limit = limit
        (signals, signal) = AsyncStream.makeStream(bufferingPolicy: .bufferingNewest(1))
        (id, startIndex) = feed.subscribe(to: tableID, after: index, signal: signal)
    }

    deinit { feed.unsubscribe(id) }

    package var schema: ArrowSchema { selection.schema }

    /// The table's columns that a window needs.
    package var columns: ArrowSchema { selection.columns }

    /// The names of `columns`; nil if they are all.
    package var columnNames: [String]? { selection.isWhole ? nil : columns.fields.map(\.name) }

    /// Makes `signals` have an element.
    package func wake() { signal.yield() }

    /// The next changes after an entry. Nothing more is there for now if they are a window that ends at that entry.
    ///
    /// A journal takes precedence over memory, so that all nodes return the same rows.
    package func source(after index: RaftIndex, byteCountMax: Int = ChangeSubscription.byteCountMax)
        throws(ChangeFeedError) -> Source
    {
        // In this order: the journal then has all published entries, and is still this table's if the subscription hasn't ended.
        let published: RaftIndex = feed.publishedIndex
        try checkNoRecovery(after: index)
        let found: (journal: ChangeJournal, segment: Table?)? = catalog.withLock { catalog in
            catalog.subscribedJournal(of: table).map {
                ($0, catalog.byID[$0.segment(after: index).segment.tableID])
            }
        }
        guard case (let journal, let segment?)? = found else {
            let window: ChangeWindow = try window(
                after: index, through: published, byteCountMax: byteCountMax)
            guard selection.journalOption == nil else { throw .journalRemoved }
            return .memory(window)
        }
        guard journal.reachesBack(to: index) else {
            return .memory(try window(after: index, before: journal, published: published))
        }
        try feed.skip(id, through: published)
        guard index <= published else { throw .unknown(after: index, end: published) }
        var end: RaftIndex = published
        if let next = journal.segment(after: index).next, next.begin <= published {
            end = next.changesColumns ? next.begin - 1 : next.begin
            if index >= end { throw .columnsChanged(next.begin) }
        }
        guard index < min(end, journal.lastIndex) else {
            return .memory(ChangeWindow([], after: index, through: end))
        }
        let columns: [Int] = selection.journalColumns
        return .journal(
            JournalMerge(
                JournalRange(segmentID: segment.id, end: end, columns: columns), after: index,
                schema: segment.schema.select(columns),
                shardCount: segment.partitioning?.shardCount ?? 1))
    }

    /// Throws if the table may have lost rows after an entry, which no change would report.
    private func checkNoRecovery(after index: RaftIndex) throws(ChangeFeedError) {
        let recovery = feed.lastRecovery
        guard index < recovery, let current = catalog.withLock({ $0.byName[table] }),
            current.partitioned != nil, current.id < recovery
        else { return }
        throw .shardsRecovered(recovery)
    }

    /// The changes from before a journal began to serve subscribers, if memory still has them.
    private func window(
        after index: RaftIndex, before journal: ChangeJournal, published: RaftIndex
    ) throws(ChangeFeedError) -> ChangeWindow {
        let start = journal.resumeIndexMin
        let expired = ChangeFeedError.expired(begin: start)
        guard journal.isComplete(forSubscribersOf: table), selection.journalOption == nil else {
            try feed.skip(id, through: published)
            throw expired
        }
        do { return try window(after: index, through: min(start, published)) } catch {
            if case .forgotten = error { throw expired }
            throw error
        }
    }

    /// The next changes in memory after an entry, at most up to `end`.
    package func window(
        after index: RaftIndex, through end: RaftIndex = .max,
        byteCountMax: Int = ChangeSubscription.byteCountMax
    )
        throws(ChangeFeedError) -> ChangeWindow
    {
        let (changes, through) = try feed.changes(
            for: id, after: index, through: end, byteCountMax: byteCountMax)
        return ChangeWindow(changes, after: index, through: through)
    }

    /// What derives the changes in a range from the log; nil if the log can't provide them.
    package func loggedChanges(after index: RaftIndex, through end: RaftIndex) -> LoggedChanges? {
        let effective: EffectiveEntries = feed.effectiveEntries
        return feed.tableID(of: id).flatMap {
            LoggedChanges(ofTable: $0, after: index, through: end, effective, catalog: catalog)
        }
    }

    /// The entry after which changes continue a read that began after the subscription. Throws unless the read is of the same
    /// table and columns.
    ///
    /// - Parameter index: the read's index, which this node has applied.
    package func start(afterSnapshotAt index: RaftIndex) throws(ChangeFeedError) -> RaftIndex {
        if let changed = try feed.columnChange(for: id), changed <= index {
            throw .interrupted("the table's columns changed while the subscription began")
        }
        // A read's index may be that of an entry without a command.
        return min(index, feed.publishedIndex)
    }

    /// Has the node keep the rows that the view's next build after an entry replaces.
    func retainReplacedRows(after index: RaftIndex) {
        feed.retainReplacedRows(for: id, after: index)
    }

    /// The rows that a view had before the build at an entry; nil if this node doesn't have them.
    func replacedRows(before index: RaftIndex) throws -> StoreScan? {
        // A view's columns never change, and a subscription that has ended gets no rows.
        guard let schema = try? catalog.find(table).schema else { return nil }
        return try feed.replacedRows(for: id, before: index)?.scanInOrder(
            schema: schema, isKeyed: false)
    }

    /// The batches for rows of a read.
    package func batches(ofSnapshot rows: ArrowRecordBatch, at index: RaftIndex) throws -> [Batch] {
        let marked = try selection.marked(rows, as: ChangeSelection.snapshotOperation, at: index)
        return try cut([marked], from: index, through: index)
    }

    /// The batches for rows of a `JournalMerge`; none if no row meets the condition.
    package func batches(
        ofJournal stored: ArrowRecordBatch, from start: RaftIndex, through end: RaftIndex
    ) throws -> [Batch] {
        let rows: ArrowRecordBatch = try selection.rows(ofJournal: stored)
        return rows.rowCount == 0 ? [] : try cut([rows], from: start, through: end)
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
            for rows in try selection.rows(of: change) {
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

    /// Joins batches, and halves what is beyond the limits.
    ///
    /// - Parameters:
    ///   - start: the entry that is complete before these rows.
    ///   - end: the entry that is complete only after the last of them.
    func cut(_ parts: [ArrowRecordBatch], from start: RaftIndex, through end: RaftIndex)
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
