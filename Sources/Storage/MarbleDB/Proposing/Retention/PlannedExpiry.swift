package import MarbleArrow
package import MarbleRaft
import MarbleStore
package import NIOCore

/// An expiry that the leader must check before it proposes it, because of remote shards or awaited views.
package struct PlannedExpiry: Sendable {
    /// The writes to the table that a view lacks.
    package struct Backlog: Sendable {
        /// The view has the writes up to this entry.
        package let start: RaftIndex
        /// Reads the retention column of the later writes; nil if there are none, or no journal has them.
        package var merge: JournalMerge?
    }

    private let database: Database
    private let table: Table
    private let expiry: RowExpiry
    private let time: CommitTime
    /// The cut-off holds for the table's definition at this entry.
    package let preparedAt: RaftIndex
    /// Whether this node has rows that are due. Otherwise only other nodes may have some.
    package let hasLocalRows: Bool

    /// Expiry stays so far behind the clock that archived views with the default interval need no extra refresh.
    static let viewDelay: Duration = .seconds(2)

    init(
        _ expiry: RowExpiry, of table: Table, at time: CommitTime, preparedAt: RaftIndex,
        hasLocalRows: Bool, in database: Database
    ) {
        (self.database, self.table, self.expiry, self.time) = (database, table, expiry, time)
        (self.preparedAt, self.hasLocalRows) = (preparedAt, hasLocalRows)
    }

    package var tableName: String { table.name }
    package var command: ByteBuffer { CommandEncoder.expireRows(id: table.writeID, at: time) }

    /// Whether the table still has the definition that the plan is for.
    package var isCurrent: Bool {
        !database.catalog.isRedefined(table: table.name, after: preparedAt)
    }

    /// Reads the rows that are due.
    package var scan: ScanRequest { ScanRequest(expiry, of: table) }

    /// Reads the rows that the previous expiry would have removed, and that were therefore written since; nil if that is unknown.
    package var scanOfOverdueRows: ScanRequest? {
        database.changeFeed.cutoffs(of: table.writeID).expiries(after: 0).last {
            $0.column == expiry.column && $0.type == expiry.type
        }.map { ScanRequest($0.cutoff < expiry.cutoff ? $0 : expiry, of: table) }
    }

    /// The rollups that may lack a write, and for which `checkedIndex` disregards remote shards and gaps of the history.
    package var laggingRollupsOfFullRefreshes: [AwaitedView] {
        let catalog = database.catalog.current
        return views.filter {
            $0.isRollup && !catalog.views.withUpstream([$0.view]).allSatisfy(\.isIncremental)
                && catalog.seenIndex(of: table.name, by: $0.view) != .max
        }
    }

    /// The views that must have seen the due rows, as the catalog has them now.
    package var views: [AwaitedView] { database.catalog.current.awaitedViews(of: table.name) }

    /// Conflicts with each write after an entry that has a row which is due.
    package func reads(after index: RaftIndex) -> ReadSet {
        var reads = ReadSet(index: index)
        reads.tables[table.name, default: ReadSet.TableReads(id: table.writeID)].add(
            ReadSet.Condition(text: scan.condition ?? "", parameters: scan.parameters))
        return reads
    }

    /// Conflicts with each write after an entry that can give a view the twin of an expiring row.
    package func reads(
        of twins: ExpiryExposure.Twins, in view: MaterializedView, after index: RaftIndex
    ) -> ReadSet {
        let catalog = database.catalog.current
        var reads = reads(after: index)
        guard twins == .ofAnyWrite else { return reads }
        for source in catalog.views.withUpstream([view]).flatMap(\.sources)
        where catalog.views.owner(of: source.table) == nil {
            reads.tables[source.table] = catalog.byName[source.table].map {
                ReadSet.TableReads(id: $0.writeID, isWhole: true)
            }
        }
        return reads
    }

    /// Whether no such write has been applied after an entry, as far as this node can tell.
    package func hasNoWrites(
        of twins: ExpiryExposure.Twins, in view: MaterializedView, after index: RaftIndex
    ) -> Bool {
        let reads = reads(of: twins, in: view, after: index)
        // A condition can't be tested against the rows on other nodes.
        return (try? database.checkApplied(against: table.isDistributed ? reads.widened : reads))
            != nil
    }

    /// Whether a view may need rows that are due although it has seen them: to combine them with writes that it lacks, or
    /// because they enter it as time passes.
    package func requiresRefresh(of awaited: AwaitedView, exposure: ExpiryExposure) -> Bool {
        let catalog = database.catalog.current
        let chain = catalog.views.withUpstream([awaited.view])
        if chain.contains(where: \.readsClock) { return true }
        // A sink shouldn't stop for the mere lag of a view that evaluates each row by itself.
        if awaited.yields, !exposure.combinesRows {
            return false
        }
        return catalog.watermark(of: [awaited.view]) ?? time < time
    }

    /// Nil if the view must first be rebuilt.
    package func backlog(of awaited: AwaitedView) -> Backlog? {
        database.progress.betweenEntries { () -> Backlog? in
            let (catalog, applied) = (database.catalog.current, database.progress.lastApplied)
            let start = min(catalog.seenIndex(of: table.name, by: awaited.view), applied)
            guard start > 0 else { return nil }
            guard let journal = catalog.journals[table.name], journal.reachesBack(toView: start),
                journal.lastIndex > start, journal.openSegment.begin <= start,
                catalog.byName[table.name]?.writeID == table.writeID,
                let segment = catalog.byID[journal.openSegment.tableID]
            else { return Backlog(start: start) }
            let columns = JournalColumns(ofSegment: segment.schema).positions(
                of: [expiry.column], withPrevious: false)
            let merge = JournalMerge(
                JournalRange(segmentID: segment.id, end: applied, columns: columns), after: start,
                schema: segment.schema.select(columns),
                shardCount: segment.partitioning?.shardCount ?? 1)
            return Backlog(start: start, merge: merge)
        }
    }

    /// Tests a rollup's backlog that no journal has against this node's change history.
    ///
    /// - Returns: an entry up to which the rollup has seen all rows that are due; nil if it may lack one.
    package func checkedIndex(ofRollup view: MaterializedView, backlog: Backlog) -> RaftIndex? {
        let applied = database.lastApplied
        let isIncremental = database.catalog.views.withUpstream([view]).allSatisfy(\.isIncremental)
        // A full refresh costs too much to run at each expiry only because the history is short.
        let begin = isIncremental ? 0 : database.changeFeed.historyBegin(of: table.writeID)
        let reads = reads(after: max(backlog.start, begin))
        guard (try? database.checkApplied(against: reads, skipsGaps: !isIncremental)) != nil else {
            return nil
        }
        // The holders of the other shards test their rows when the expiry is proposed.
        return table.isDistributed && isIncremental ? backlog.start : applied
    }

    /// Whether the journal still has all writes of a backlog.
    package func isRetained(_ backlog: Backlog) -> Bool {
        database.catalog.current.journals[table.name]?.reachesBack(toView: backlog.start) == true
    }

    /// Whether a batch from the merge of a backlog writes a row that is due.
    package func selects(writesIn stored: ArrowRecordBatch) throws -> Bool {
        let times = stored.columns[JournalColumns.fixedFields.count]
        return try JournalColumns.runs(in: stored).contains { operation, rows in
            (operation == .insert || operation == .upsert)
                && expiry.selects(anyOf: times.slice(offset: rows.lowerBound, length: rows.count))
        }
    }
}
