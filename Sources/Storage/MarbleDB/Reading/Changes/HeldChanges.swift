package import MarbleArrow
package import MarbleRaft
import MarbleStore

/// Finds the changes that a hold retains for its sink, up to the next change of the table's columns.
///
/// The entry that changes the columns can also change rows. Those have the new columns, so they begin the next subscription.
package struct HeldChanges: Sendable {
    /// It provides the columns and the signals, but no changes.
    package let subscription: ChangeSubscription
    /// The table's primary key while it had the subscribed columns.
    let primaryKey: [String]
    /// Whether the table was rebuilt, replaced or altered between the sink's position and the start of the subscription.
    let isRedefined: Bool
    /// The last entry up to the sink's position that is known to have changed the table, or else the one that created the hold.
    let priorChangeIndex: RaftIndex
    private let name: String
    private let holdID: String
    /// The entry as of which the subscription has its columns.
    private let columnsIndex: RaftIndex
    private let tables: TableChanges

    /// - Parameter index: nil if a snapshot precedes the changes.
    package init(
        of table: String, sink name: String, after index: RaftIndex?, options: ChangeOptions,
        in tables: TableChanges
    ) throws {
        self = try tables.progress.betweenEntries {
            try HeldChanges(betweenEntries: tables, table, name, index, options)
        }
    }

    private init(
        betweenEntries tables: TableChanges, _ tableName: String, _ name: String,
        _ index: RaftIndex?, _ options: ChangeOptions
    ) throws {
        let (catalog, applied) = (tables.catalog.current, tables.progress.lastApplied)
        if let index, index > applied { throw SinkFeedError.unknownIndex(end: applied) }
        let (hold, journal) = try Self.find(name, of: tableName, after: index ?? applied, catalog)
        let table = try tables.catalog.find(hold.table)
        try table.checkIntact()
        let first = min((index ?? applied) + 1, applied)
        let isOutdated = journal.segments.contains { $0.begin > first && $0.changesColumns }
        isRedefined = isOutdated || table.writeID > index ?? applied
        // A truncation's table ID can precede its entry, so the ID of a later build doesn't show that the sink has received it.
        let firstIndex = min(table.id, hold.begin)
        let changes = journal.spans.map(\.lastIndex) + [journal.expiredIndex, firstIndex]
        let position = index ?? applied
        priorChangeIndex = changes.filter { $0 > 0 && $0 <= position }.max() ?? hold.begin
        let segment = catalog.byID[journal.segment(after: first).segment.tableID]
        let columns =
            (isOutdated ? segment : nil).map { JournalColumns(ofSegment: $0.schema) }
            ?? JournalColumns(table.schema, primaryKey: table.primaryKey)
        let selection = try ChangeSelection(
            of: columns, named: table.name, positions: nil, options: options,
            conditions: tables.conditions, tableOptions: table.options)
        subscription = ChangeSubscription(
            to: table.name, id: table.writeID, selection, after: index, feed: tables.changeFeed,
            catalog: tables.catalog,
            limit: tables.configuration.scanLimit(columnCount: 2 * selection.schema.fields.count))
        tables.changeFeed.markAsSink(subscription.id)
        primaryKey = columns.keyPositions.map { columns.table.fields[$0].name }
        (self.name, holdID, columnsIndex, self.tables) = (name, hold.id, first, tables)
    }

    private static func find(
        _ name: String, of table: String, after index: RaftIndex, _ catalog: Catalog
    ) throws(SinkFeedError) -> (hold: ChangeHold, journal: ChangeJournal) {
        guard let hold = catalog.holds[name] else { throw .noHold }
        if let loss = hold.loss { throw .lost(loss.explanation) }
        guard hold.table == table else { throw .otherTable }
        guard let journal = catalog.journal(heldBy: hold, after: index) else {
            throw .lost("they are no longer retained")
        }
        return (hold, journal)
    }

    /// The last entry that this node has applied. It waits for the current ones, because a replacement signals before it is published.
    package var lastIndex: RaftIndex {
        tables.progress.betweenEntries { tables.changeFeed.publishedIndex }
    }

    /// The entry after which changes continue a read, which this node has applied. Throws unless it has the subscribed columns.
    package func start(afterSnapshotAt index: RaftIndex) throws -> RaftIndex {
        let start = min(index, lastIndex)
        guard try state(after: start).columnChange ?? .max > start else {
            throw ChangeFeedError.interrupted("the table was altered while the snapshot began")
        }
        return start
    }

    /// The next changes after an entry and at most up to `limit`; nil if there are none.
    package func changes(after index: RaftIndex, through limit: RaftIndex) throws -> JournalMerge? {
        let (journal, segment, columnChange) = try state(after: index)
        if let columnChange, columnChange <= index + 1 { throw SinkFeedError.columnsChanged }
        return merge(
            subscription.selection.journalColumns, of: segment, journal, after: index, limit)
    }

    /// The same for the columns of a key, whichever other columns the table has.
    package func changes(ofKey key: [String], after index: RaftIndex, through limit: RaftIndex)
        throws -> JournalMerge?
    {
        let (journal, segment, _) = try state(after: index)
        let columns = JournalColumns(ofSegment: segment.schema)
        let positions = try columns.positions(
            of: Self.positions(of: key, in: columns.table), withPrevious: columns.isKeyed)
        return merge(positions, of: segment, journal, after: index, limit)
    }

    /// Throws if a table lacks a column of a key.
    package static func positions(of key: [String], in columns: ArrowSchema) throws -> [Int] {
        try key.map {
            guard let position = columns.index(of: $0) else { throw SinkFeedError.noKeyColumn($0) }
            return position
        }
    }

    /// Throws if the changes after an entry can't be read any more.
    package func check(after index: RaftIndex) throws { _ = try state(after: index) }

    private func merge(
        _ columns: [Int], of segment: Table, _ journal: ChangeJournal, after index: RaftIndex,
        _ limit: RaftIndex
    ) -> JournalMerge? {
        let end = min(limit, (journal.segment(after: index + 1).next?.begin ?? .max) - 1)
        guard index < end else { return nil }
        // Without changes, no shard has to be asked.
        return JournalMerge(
            JournalRange(segmentID: segment.id, end: end, columns: columns), after: index,
            schema: segment.schema.select(columns),
            shardCount: index < journal.lastIndex ? segment.partitioning?.shardCount ?? 1 : 0)
    }

    private func state(after index: RaftIndex) throws -> (
        journal: ChangeJournal, segment: Table, columnChange: RaftIndex?
    ) {
        try tables.progress.betweenEntries {
            let catalog = tables.catalog.current
            let (hold, journal) = try Self.find(name, of: subscription.table, after: index, catalog)
            guard hold.id == holdID,
                let segment = catalog.byID[journal.segment(after: index + 1).segment.tableID]
            else { throw SinkFeedError.noHold }
            let change = journal.segments.first { $0.begin > columnsIndex && $0.changesColumns }
            do throws(ChangeFeedError) {
                try tables.changeFeed.skip(subscription.id, through: .max)
            } catch {
                if case .interrupted = error { throw error }
                // No further signal arrives, but none is needed to reach a change of the columns.
                guard change != nil else {
                    throw ChangeFeedError.interrupted("the table's definition has changed")
                }
            }
            return (journal, segment, change?.begin)
        }
    }
}

/// Why the stream of a sink can't continue.
package enum SinkFeedError: Error, Equatable {
    case noHold
    /// The hold's table has another name.
    case otherTable
    /// The log ends before the sink's position.
    case unknownIndex(end: RaftIndex)
    /// Changes are missing, for this reason.
    case lost(String)
    /// The next entry changes the columns.
    case columnsChanged
    case noKeyColumn(String)
}
