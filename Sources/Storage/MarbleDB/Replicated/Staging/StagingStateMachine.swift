import MarbleArrow
import MarbleRaft
import MarbleReplication
import MarbleStore

/// Applies the staged rows of a commit in parts (`docs/internals/large-commits.md`).
struct StagingStateMachine: Sendable {
    let definitions: CatalogStateMachine

    private var storage: TableStorage { definitions.storage }
    private var journal: JournalWriter { definitions.rows.journal }

    /// The rows that a commit writes to a table, or those that it deletes.
    private struct Rows {
        var operation: CommandOperation
        var schema: ArrowSchema
        /// This node's.
        var shards: [(shard: Int, rows: TableCapture)]
        /// Of all shards.
        var rowCount: Int
        var byteCount: Int
    }

    /// A journal records about this much at a time.
    private static let stepByteCount: Int = 16 << 20
    private static let stepRowCount: Int = 1 << 18

    func resolve(_ references: [StagedRowsReference]) throws(DatabaseError) -> [StagedTableChange] {
        try references.map { (reference) throws(DatabaseError) in
            try StagedTableChange(reference, in: definitions.catalog.current, storage: storage)
        }
    }

    /// Applies `prepare_commit`.
    func prepare(_ references: [StagedRowsReference]) throws(DatabaseError) {
        let changes: [StagedTableChange] = try resolve(references)
        for change in changes { seal(change) }
        // Applying the commit repeats what has failed.
        storage.files?.prefetch { for change in changes { try? change.prepare() } }
    }

    private func seal(_ change: StagedTableChange) {
        for table in change.stagingTables where table.store.changes.rowCount > 0 {
            definitions.rows.dropStagedBatch { $0.table.id == table.id }
            storage.changing(table) { table.store.seal() }
        }
    }

    /// Moves the staged rows into their table, and drops the staging tables.
    func apply(_ change: StagedTableChange, at index: RaftIndex) throws(DatabaseError) {
        let table: Table = change.table
        seal(change)
        if table.failure == nil, change.stagingTables.allSatisfy({ $0.failure == nil }) {
            try moveRows(of: change, at: index)
        } else {
            // Moving the rows would seal the table too.
            storage.changing(table) { table.store.seal() }
        }
        if let failure = change.stagingTables.compactMap(\.failure).first {
            storage.failedTables.fail(table, with: failure)
        }
        if change.reference.rows.rowCount > 0, let staging = change.stagingTables.first {
            definitions.rows.watermarks.adopt(staging, into: table)
        }
        for staging in change.stagingTables {
            try definitions.drop(staging.name)
            definitions.catalog.withLock { $0.watermarks[staging.name] = nil }
        }
        storage.distribution.noteCopies(in: definitions.catalog.current)
    }

    /// Other nodes do the same, so an error fails this node, or the table of a lost file.
    private func moveRows(of change: StagedTableChange, at index: RaftIndex) throws(DatabaseError) {
        let table: Table = change.table
        journal.closeTail(of: table)
        // Another write's batch in parts has noted the rows that it will replace, so it is staged again afterward.
        let interrupted: StagedBatch? = definitions.rows.staged.flatMap {
            $0.table.id == table.id ? $0 : nil
        }
        definitions.rows.dropStagedBatch { $0.table.id == table.id }
        let shards: [(target: TableCapture, adoption: Adoption)] = change.shards()
        let adoptions: [Adoption] = shards.map(\.adoption)
        let missing: ShardSet = ShardSet.all(change.shardCount).subtracting(
            ShardSet(shards: adoptions.map(\.shard)))
        let changed: [Rows] = rows(of: change, in: shards)
        let isDeferred: Bool = change.reference.previousByteCount != nil
        do throws(StoreError) {
            for rows in changed where !isDeferred && definitions.catalog.hasJournal(table.name) {
                try record(rows, of: table, missing: missing, at: index)
            }
            try announce(changed, of: change, missing: missing, at: index)
            try storage.changing(table) { () throws(StoreError) in
                try storage.waitingForFiles(ofMerges: true) { () throws(StoreError) in
                    try table.partitioned?.apply(adoptions, schema: table.schema, version: index)
                    if let store = table.ordinary {
                        try adoptions.first?.apply(to: store, schema: table.schema, version: index)
                    }
                }
            }
            if isDeferred {
                journal.append(
                    deferred: deferredChanges(changed, of: change, in: shards),
                    missingShards: missing.shards, of: change.reference, to: table, at: index)
            }
        } catch {
            storage.fail(error)
        }
        if let interrupted { definitions.rows.staged = try interrupted.moved(to: table) }
    }

    private func rows(
        of change: StagedTableChange, in shards: [(target: TableCapture, adoption: Adoption)]
    ) -> [Rows] {
        let (table, reference): (Table, StagedRowsReference) = (change.table, change.reference)
        return [
            Rows(
                operation: .delete, schema: table.isKeyed ? table.keySchema : table.schema,
                shards: shards.map {
                    ($1.shard, $1.removed?.rows(of: $0) ?? $1.deletedKeys)
                },
                rowCount: reference.deletedCount, byteCount: reference.deletedKeys.byteCount),
            Rows(
                operation: reference.isInsert ? .insert : .upsert, schema: table.schema,
                shards: shards.map { ($1.shard, $1.rows) },
                rowCount: reference.rows.rowCount, byteCount: reference.rows.byteCount),
        ].filter { $0.rowCount > 0 }
    }

    /// What a commit that has taken effect has changed, by shard.
    private func deferredChanges(
        _ changed: [Rows], of change: StagedTableChange,
        in shards: [(target: TableCapture, adoption: Adoption)]
    ) -> [Int: DeferredChanges] {
        let (table, isInsert): (Table, Bool) = (change.table, change.reference.isInsert)
        let after: [TableCapture] = table.store.capture().byShard
        var deferred: [Int: DeferredChanges] = [:]
        for (position, (before, adoption)) in shards.enumerated() {
            // A placeholder must stand for at least one row, but none of the deleted keys may have had one.
            guard adoption.rows.rowCount > 0 || after[adoption.shard].rowCount < before.rowCount
            else { continue }
            let steps: [DeferredChanges.Step] = changed.map {
                DeferredChanges.Step(
                    operation: $0.operation == .delete ? .delete : isInsert ? .insert : .upsert,
                    schema: $0.schema, rows: $0.shards[position].rows)
            }
            deferred[adoption.shard] = DeferredChanges(
                steps: steps.filter { $0.rows.rowCount > 0 },
                before: table.isKeyed && !isInsert ? before : .empty, keyColumns: table.keyPositions
            )
        }
        return deferred
    }

    /// Adds the rows to the change history, if they fit.
    private func announce(
        _ changed: [Rows], of change: StagedTableChange, missing: ShardSet, at index: RaftIndex
    ) throws(StoreError) {
        let (feed, table): (ChangeFeed, Table) = (definitions.changeFeed, change.table)
        guard changed.reduce(0, { $0 + $1.byteCount }) <= feed.commitByteCountMax else {
            return feed.skip(
                index, of: table.writeID, removesRows: change.reference.deletedCount > 0)
        }
        for rows in changed {
            var pieces: [ShardRows] = []
            for (shard, capture) in rows.shards {
                var scan: StoreScan = try capture.scanInOrder(
                    schema: rows.schema, isKeyed: table.isKeyed)
                while let batch = try scan.next() {
                    pieces.append(ShardRows(shard: shard, rows: batch))
                }
            }
            var kept: TableChange = TableChange(
                pieces.map(\.rows), rows.operation, of: table, at: index)
            if table.isDistributed {
                (kept.batchShards, kept.missingShards) = (pieces.map(\.shard), missing)
                (kept.shardCount, kept.byteCount) = (change.shardCount, rows.byteCount)
            }
            feed.add(kept, to: table.writeID)
        }
    }

    /// Appends the rows to the table's journal, in steps that are the same on all nodes, whichever shards they have.
    /// All other entries wait meanwhile, so only the commits without `RaftFeatures.deferredJournals` do this.
    private func record(_ rows: Rows, of table: Table, missing: ShardSet, at index: RaftIndex)
        throws(StoreError)
    {
        let mean: Int = definitions.catalog.withLock { $0.journals[table.name]?.rowByteCount ?? 0 }
        let rowByteCount: Int = max(mean, rows.byteCount / rows.rowCount, 1)
        let stepCount: Int =
            (rows.rowCount - 1) / min(Self.stepByteCount / rowByteCount + 1, Self.stepRowCount) + 1
        var scans: [(scan: StoreScan, rest: ArrowRecordBatch?)] = try rows.shards.map {
            (_, capture) throws(StoreError) in
            (try capture.scanInOrder(schema: rows.schema, isKeyed: table.isKeyed), nil)
        }
        for step in 0..<stepCount {
            func share(of total: Int) -> Int {
                total / stepCount + (step < total % stepCount ? 1 : 0)
            }
            var pieces: [ShardRows] = []
            for (position, (shard, capture)) in rows.shards.enumerated() {
                var count: Int = share(of: capture.rowCount)
                while count > 0 {
                    if scans[position].rest?.rowCount ?? 0 == 0 {
                        scans[position].rest = try scans[position].scan.next()
                    }
                    guard let batch = scans[position].rest else { break }
                    let length: Int = min(count, batch.rowCount)
                    pieces.append(
                        ShardRows(shard: shard, rows: batch.slice(offset: 0, length: length)))
                    scans[position].rest = batch.slice(
                        offset: length, length: batch.rowCount - length)
                    count -= length
                }
            }
            let write: ShardedWrite = ShardedWrite(
                pieces: pieces, missingShards: missing.shards, rowCount: share(of: rows.rowCount),
                byteCount: share(of: rows.byteCount))
            journal.append(
                journal.prepare(write, table.change(rows.operation, .keyColumns), of: table),
                at: index)
            try flushJournal(of: table)
        }
    }

    /// Waits until the journal's sealed rows have left the memory.
    private func flushJournal(of table: Table) throws(StoreError) {
        let catalog: Catalog = definitions.catalog.current
        guard let id = catalog.journals[table.name]?.openSegment.tableID,
            let store = catalog.byID[id]?.store, store.hasOpenJobs
        else { return }
        let capture: TableCapture = store.capture()
        try storage.waitingForFiles { () throws(StoreError) in
            for rows in capture.byShard { _ = try rows.storedRuns() }
        }
        storage.placeFiles()
    }
}
