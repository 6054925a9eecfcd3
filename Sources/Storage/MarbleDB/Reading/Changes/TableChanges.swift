import MarbleArrow
package import MarbleRaft
import MarbleStore

/// Reads the changes of a database's tables, from memory and from journals, for the subscribers of this and other nodes.
package struct TableChanges: Sendable {
    let configuration: DatabaseConfiguration
    let catalog: SharedCatalog
    let changeFeed: ChangeFeed
    let conditions: ConditionCache
    let progress: ApplyProgress
    let storage: TableStorage

    /// About how much one read takes from all shards together, and from one.
    private static let journalByteCountMax: Int = 4 << 20
    private static let shardByteCountMax: Int = 1 << 20

    /// Subscribes to what is written to a table, up to where it gets other columns than it has after `index`.
    ///
    /// - Parameters:
    ///   - columns: those wanted, in this order; nil for all.
    ///   - index: the entry of the log after which the changes begin; 0 for the table's beginning, nil for now.
    /// - Throws: `notFound` if there is no such table, `invalidArgument` for columns that it doesn't have.
    package func subscribe(
        to name: String, columns: [String]?, after index: RaftIndex?,
        options: ChangeOptions = ChangeOptions()
    ) throws(DatabaseError) -> ChangeSubscription {
        // Nothing is applied meanwhile: a table that went before the feed knows of the subscription would never end it.
        try progress.betweenEntries { () throws(DatabaseError) in
            let table = try catalog.find(name)
            try table.checkIntact()
            let (id, inMemory) = history(of: table, after: index)
            let stored: JournalColumns = formerJournalColumns(of: table, after: index) ?? inMemory
            let selection = try ChangeSelection(
                of: stored, named: table.name,
                positions: table.positions(of: columns, in: stored.table),
                options: options, conditions: conditions, tableOptions: table.options)
            if let option = selection.journalOption, table.options.keepChanges == nil {
                throw DatabaseError(
                    .failedPrecondition,
                    "\(option) requires the option keep_changes, which table \"\(table.name)\" doesn't have; set it, for example with ALTER TABLE … SET (keep_changes = '1 hour')"
                )
            }
            return ChangeSubscription(
                to: table.name, id: id, selection, after: index, feed: changeFeed,
                catalog: catalog,
                limit: configuration.scanLimit(columnCount: stored.table.fields.count + 2))
        }
    }

    /// The columns of the changes after an entry, if the table's journal has them and the columns have changed since.
    private func formerJournalColumns(of table: Table, after index: RaftIndex?) -> JournalColumns? {
        let catalog: Catalog = catalog.current
        guard let index, let journal = catalog.subscribedJournal(of: table.name),
            journal.reachesBack(to: index),
            journal.segments.dropFirst().contains(where: { $0.begin > index && $0.changesColumns })
        else { return nil }
        return catalog.byID[journal.segment(after: index).segment.tableID]
            .map { JournalColumns(ofSegment: $0.schema) }
    }

    /// The ID under which a table's changes after an entry are retained, and their columns.
    private func history(
        of table: Table, after index: RaftIndex?
    ) -> (id: UInt64, columns: JournalColumns) {
        index.flatMap { changeFeed.former(of: table.writeID, after: $0) }
            ?? (table.writeID, JournalColumns(table.schema, primaryKey: table.primaryKey))
    }

    /// What derives from the log the upserts in a gap that have kept identities; nil if it has none, or memory has them all.
    package func loggedChanges(of name: String, filling gap: ChangeGap) -> LoggedChanges? {
        let start = max(gap.entries.lowerBound, 1) - 1
        guard let table = try? catalog.find(name), table.failure == nil,
            table.schema.fields.contains(where: UpsertRule.identifiesRows),
            !changeFeed.reachesBack(to: start, of: table.writeID)
        else { return nil }
        return LoggedChanges(
            ofTable: table.writeID, after: start, through: gap.entries.upperBound,
            changeFeed.effectiveEntries,
            catalog: catalog)
    }

    /// What this node retains of the rows that another node's subscriber lacks.
    ///
    /// - Parameter columns: the subscribed columns, in order; nil for all.
    package func shardChanges(
        of name: String, filling gap: ChangeGap, columns: [String]?
    ) throws -> [ShardChange] {
        func find() -> (table: Table, columns: ArrowSchema, changes: [TableChange])? {
            guard let table = try? catalog.find(name), table.failure == nil else { return nil }
            let (id, columns) = history(of: table, after: max(gap.entries.lowerBound, 1) - 1)
            return changeFeed.retainedChanges(of: id, in: gap.entries).map {
                (table, columns.table, $0)
            }
        }
        // The catalog and the feed disagree while an entry gives the table another ID.
        var found = find()
        if found?.changes.isEmpty != false { found = progress.betweenEntries { find() } }
        guard let (table, schema, changes) = found, !changes.isEmpty else { return [] }
        let positions = try table.positions(of: columns, in: schema)
        let selected = positions.map { schema.select($0) } ?? schema
        return try zip(ChangeID.of(changes), changes).compactMap { id, change in
            try ShardChange(change, id: id, shards: gap.shards, columns: selected)
        }
    }

    /// Reads the next rows of those shards of a journal that this node has. It must have applied the range's entries.
    ///
    /// - Returns: nothing for a shard whose rows at the position have expired, or whose journal is gone. A shard whose
    ///   next rows are still being written has no batches, and isn't complete.
    package func journalRows(
        in range: JournalRange, at positions: [JournalPosition]
    ) throws(DatabaseError) -> [JournalRows] {
        guard let segment = catalog.withLock({ $0.byID[range.segmentID] }),
            segment.isJournalSegment
        else { return [] }
        guard range.columns.first == JournalColumns.index, range.end < .max,
            range.columns.allSatisfy(segment.schema.fields.indices.contains)
        else { throw DatabaseError(.invalidArgument, "a read of a change journal is malformed") }
        guard let (storedIndex, tail) = try tail(of: segment, through: range.end) else {
            return try storedRows(of: segment, in: range, at: positions)
        }
        guard let position = positions.first(where: { $0.shard == 0 }) else { return [] }
        var stored: JournalRange = range
        stored.end = storedIndex
        // This also finds out whether the position has expired.
        let earlier: [JournalRows] = try storedRows(of: segment, in: stored, at: [position])
        guard var rows = earlier.first, rows.isAll else { return earlier }
        var rest: TailRows = tail
        rest.appends = tail.appends.drop { $0.index < position.index }
        let (batches, isAll) = try withTableErrors(segment.name) {
            try rest.read(
                offset: position.index > storedIndex ? position.offset : 0, columns: range.columns)
        }
        (rows.batches, rows.isAll) = (rows.batches + batches, isAll)
        return [rows]
    }

    /// The tail's changes up to an applied entry, and the last entry of the segment that precedes them; nil if there are none.
    private func tail(of segment: Table, through end: RaftIndex) throws(DatabaseError)
        -> (storedIndex: RaftIndex, rows: TailRows)?
    {
        let owner: Table? = catalog.withLock { catalog in
            catalog.journals.first { $1.tail.isOpen && $1.openSegment.tableID == segment.id }
                .flatMap { catalog.byName[$0.key] }
        }
        guard let owner else { return nil }
        // In this order: if the tail still has such a change, the capture has its rows at their positions.
        let capture: TableCapture = owner.store.capture()
        try owner.checkIntact()
        guard let tail = catalog.withLock({ $0.journals[owner.name]?.tail }),
            case let appends = tail.appends(after: 0, through: end), !appends.isEmpty
        else { return nil }
        let rows = TailRows(
            appends: appends, capture: capture, tableSchema: owner.schema,
            segmentSchema: segment.schema)
        return (tail.storedIndex, rows)
    }

    private func storedRows(
        of segment: Table, in range: JournalRange, at positions: [JournalPosition]
    )
        throws(DatabaseError) -> [JournalRows]
    {
        var capture: TableCapture = segment.store.capture()
        capture.resolvePlaceholders()
        try segment.checkIntact()
        // Expiry changes the journal before it removes rows, so the capture has all that this leaves.
        let expiredIndex: RaftIndex? = catalog.withLock { catalog in
            catalog.journals.values.first { $0.segments.contains { $0.tableID == segment.id } }?
                .expiredIndex
        }
        guard let expiredIndex else { return [] }
        let shards: [TableCapture?] =
            capture.shards.map { zip($0.captures, $0.held).map { $1 ? $0 : nil } } ?? [capture]
        let byteCountMax: Int = min(Self.journalByteCountMax / shards.count, Self.shardByteCountMax)
        var found: [JournalRows] = []
        for position in positions where position.index > expiredIndex {
            guard shards.indices.contains(position.shard), let shard = shards[position.shard]
            else { continue }
            let (rows, unwrittenIndex) = shard.prefix(beforePlaceholderFrom: position.index)
            let (batches, isAll) = try withTableErrors(segment.name) {
                try rows.rows(
                    from: position.index, offset: position.offset, schema: segment.schema,
                    columns: range.columns, byteCountMax: byteCountMax)
            }
            var part = JournalRows(
                shard: position.shard, batches: [],
                isAll: isAll && unwrittenIndex ?? .max > range.end)
            for batch in batches {
                let count: Int = batch.columns[0].count(below: range.end + 1)
                if count > 0 { part.batches.append(batch.slice(offset: 0, length: count)) }
                if count < batch.rowCount { part.isAll = true }
            }
            found.append(part)
        }
        return found
    }

    /// Whether this node is still writing a commit in parts to a table's journal, even one that has expired.
    package func isWritingJournal(of table: String) -> Bool {
        let segments: [Table] = catalog.withLock { catalog in
            (catalog.journals[table]?.segments ?? []).compactMap { catalog.byID[$0.tableID] }
        }
        let queued = storage.files?.jobs.journalingTableIDs ?? []
        // A placeholder is visible shortly before its job is queued.
        return segments.contains { queued.contains($0.id) || $0.store.capture().awaitsDeferredRows }
    }

    /// Retains changes for the subscribers of another node, in place of that node's previous hold.
    ///
    /// - Parameter positions: the entries after which changes are needed.
    package func holdChanges(
        _ positions: [(table: String, index: RaftIndex)], for node: RaftNodeID, duration: Duration
    ) {
        var indexes: [UInt64: RaftIndex] = [:]
        for (name, index) in positions {
            guard let table = try? catalog.find(name) else { continue }
            let id = history(of: table, after: index).id
            indexes[id] = min(indexes[id] ?? .max, index)
        }
        changeFeed.hold(indexes, for: node, until: configuration.now() + duration)
    }

    /// Changes about how much memory the newest changes may take that subscribers can go back to.
    package func setChangesLimit(byteCount: Int) {
        changeFeed.setLimit(byteCount: byteCount)
    }

    /// Sets what grants the memory by which lagging subscribers enlarge the history.
    package func setLease(_ lease: @escaping MemoryLease) { changeFeed.setLease(lease) }

    /// Returns the memory that subscribers no longer need. Call it regularly.
    package func trimHistory() { changeFeed.trim() }

    /// How many subscriptions there are.
    package var subscriptionCount: Int { changeFeed.subscriberCount }

    /// Ends all subscriptions, as the node stops.
    package func endSubscriptions(_ reason: String) {
        changeFeed.endAll(.interrupted(reason))
    }
}
