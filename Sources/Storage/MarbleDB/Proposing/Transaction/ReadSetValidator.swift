import MarbleArrow
import MarbleQuery
import MarbleRaft
import MarbleReplication
import MarbleStore

/// A read set, bound to this node's tables so that writes can be tested against it.
struct ReadSetValidator: Sendable {
    /// The reads of one table.
    private struct TableTest: Sendable {
        let table: Table
        var isWhole: Bool
        var keys: KeySet?
        /// The keys of a commit in parts, as far as this node has their shards.
        var staged: [TableCapture] = []
        let usesRanks: Bool
        /// Whether views or sinks would lose a row twice if it both expired and was deleted. With a key, the delete finds no row.
        let countsRemovals: Bool
        /// The rows that are deleted from a table without a primary key.
        var removed: RowMultiset?
        /// Conditions on the key columns, which also apply to deleted keys.
        var keyConditions: [RowCondition] = []
        var rowConditions: [RowCondition] = []

        var hasRows: Bool {
            isWhole || keys != nil || removed != nil || !keyConditions.isEmpty
                || !rowConditions.isEmpty || !staged.isEmpty
        }

        init(_ reads: ReadSet.TableReads, of table: Table, in catalog: SharedCatalog)
            throws(DatabaseError)
        {
            self.table = table
            usesRanks = reads.usesRanks
            countsRemovals =
                !table.isKeyed && reads.hasRows
                && catalog.withLock {
                    $0.holds.isHeld(table.name) || !$0.views.consumers(of: table.name).isEmpty
                }
            isWhole = reads.isWhole || reads.id != table.writeID
            if let ids = reads.stagedKeys {
                staged = ids.compactMap { catalog.current.byID[$0] }.filter {
                    $0.keySchema.hasSameTypes(as: table.keySchema)
                }.map { $0.store.capture() }
                if ids.isEmpty || staged.count < ids.count { isWhole = true }
            }
            guard !isWhole else { return }
            for condition in reads.conditions {
                if table.isKeyed,
                    let test = condition.bound(to: table.options.typed(table.keySchema))
                {
                    keyConditions.append(test)
                } else if let test = condition.bound(to: table.typedSchema) {
                    rowConditions.append(test)
                } else {
                    isWhole = true
                }
            }
            guard !reads.keys.isEmpty else { return }
            let batch = try reads.joinedKeys()
            if !table.isKeyed, table.fits(rows: batch) {
                removed = RowMultiset(batch)
                return
            }
            guard table.fits(keys: batch) else {
                throw DatabaseError(
                    .invalidArgument,
                    "the keys of a read set don't match the primary key of table \"\(table.name)\"")
            }
            if batch.rowCount > 0 { keys = KeySet(batch) }
        }

        /// - Parameter batch: rows with the table's columns; for a delete or a merge, with at least the key columns.
        func overlaps(_ batch: ArrowRecordBatch, isDelete: Bool) -> Bool {
            guard batch.rowCount > 0 else { return false }
            if isWhole { return true }
            guard table.isKeyed else {
                guard batch.columns.count == table.schema.fields.count else { return true }
                // In a partitioned table, a delete would also remove the identical rows that were added.
                let concernsRemoved: Bool = isDelete || table.partitioned != nil
                return concernsRemoved && removed?.intersects(batch) == true
                    || rowConditions.contains { $0.select(in: batch).count > 0 }
            }
            let isPartial: Bool = batch.columns.count < table.schema.fields.count
            if keys != nil || !keyConditions.isEmpty || !staged.isEmpty {
                let written = batch.select(
                    isDelete || isPartial
                        ? table.primaryKey.compactMap { batch.schema.index(of: $0) }
                        : table.keyPositions)
                if keys?.intersects(written) == true { return true }
                for rows in staged
                where
                    (try? rows.firstPresent(of: written, keyColumns: Array(written.columns.indices))
                    == nil) != true
                { return true }
                if keyConditions.contains(where: { $0.select(in: written).count > 0 }) {
                    return true
                }
            }
            // The other values of a merged row are unknown until the merge is applied.
            return !isDelete
                && rowConditions.contains { isPartial || $0.select(in: batch).count > 0 }
        }
    }

    private let database: Database
    private let reads: ReadSet
    private var tests: [TableTest] = []

    /// Tables that no longer exist are skipped here, and reported by `checkApplied`.
    init(_ reads: ReadSet, _ database: Database) throws(DatabaseError) {
        self.database = database
        self.reads = reads
        for (name, tableReads) in reads.sortedTables {
            guard let table = database.catalog.withLock({ $0.byName[name] }) else { continue }
            tests.append(try TableTest(tableReads, of: table, in: database.catalog))
        }
    }

    /// Whether both read sets involve the same table.
    func sharesTable(with other: ReadSetValidator) -> Bool {
        reads.tables.keys.contains { other.reads.tables[$0] != nil }
    }

    /// Whether a write that isn't applied yet may overlap the read set.
    func overlaps(_ footprint: WriteFootprint) -> Bool {
        tests.contains { test in
            footprint.effects.contains { effect in
                switch effect {
                case .name, .names, .definition: effect.redefines(test.table)
                case .unknownRows(let id): id == test.table.id && test.hasRows
                case .removal(let id): id == test.table.id && test.usesRanks
                case .expiry(let id):
                    id == test.table.id
                        && (test.usesRanks || test.countsRemovals
                            || reads.tablesWithVerdicts.contains(test.table.name))
                case .rows(let rows):
                    rows.table.id == test.table.id && test.hasRows
                        && (rows.table.writeID != test.table.writeID
                            || rows.batch.map { test.overlaps($0, isDelete: rows.isDelete) } ?? true)
                }
            }
        }
    }

    /// Whether rows that are to be written to a table overlap the read set.
    func overlaps(_ batch: ArrowRecordBatch, of table: Table, isDelete: Bool) -> Bool {
        tests.contains { $0.table.id == table.id && $0.overlaps(batch, isDelete: isDelete) }
    }

    /// Throws a conflict if a write that was applied after `index` overlaps the read set.
    ///
    /// - Parameter shards: those for which the answer must be conclusive, of `shardCount`. Otherwise, rows that are on other
    ///   nodes count only if the whole table was read.
    /// - Parameter skipsGaps: whether a table whose history is too short passes, unless all its rows were read.
    func checkApplied(
        after index: RaftIndex, in shards: ShardSet = [], of shardCount: Int = 0,
        skipsGaps: Bool = false
    )
        throws(DatabaseError)
    {
        for (name, tableReads) in reads.sortedTables {
            guard database.catalog.withLock({ $0.byName[name]?.writeID }) == tableReads.id,
                let test = tests.first(where: { $0.table.writeID == tableReads.id })
            else { throw reads.conflict(in: name) }
            let index: RaftIndex = max(index, tableReads.validatedIndex)
            // A transaction continues after other changes, because the leader encodes its rows for the current definition.
            let hasVerdict: Bool = reads.tablesWithVerdicts.contains(name)
            if hasVerdict || reads.settings[name] != nil,
                database.catalog.isRedefined(table: name, after: reads.index)
            {
                throw reads.conflict(in: name, "its options, indexes or partitioning were changed")
            }
            if test.usesRanks,
                database.changeFeed.lastRemoval(from: tableReads.id) > index
                    || database.changeFeed.cutoffs(of: tableReads.id).lastIndex
                        > max(index, tableReads.rankIndex)
            {
                throw reads.conflict(
                    in: name,
                    "it has no primary key, and other rows may have been deleted or have expired while this change deleted rows"
                )
            }
            if test.countsRemovals { try checkUnexpired(deletesFrom: test.table, after: index) }
            guard test.hasRows else { continue }
            guard
                let changes = database.changeFeed.changes(
                    of: tableReads.id, after: index, readAt: reads.index)
            else {
                guard test.isWhole || !skipsGaps, test.table.store.capture().version > index else {
                    continue
                }
                throw reads.conflict(
                    in: name,
                    "the change history lacks some of those writes (they exceed changes_memory_bytes, a node has restarted, or a shard has moved), so row conflicts can't be ruled out"
                )
            }
            for change in changes where change.operation != .expire || hasVerdict {
                let isDelete = change.operation == .delete
                let unseen =
                    test.isWhole || change.missingShards.isEmpty
                    ? change.missingShards
                    : shards.converted(from: shardCount, to: change.shardCount).intersection(
                        change.missingShards)
                let overlaps =
                    test.isWhole && !unseen.isEmpty
                    || change.batches.contains { test.overlaps($0, isDelete: isDelete) }
                guard overlaps || !unseen.isEmpty else { continue }
                throw reads.conflict(
                    in: name,
                    overlaps
                        ? "the write at index \(change.index) changed rows that this one depends on"
                        : "a shard has moved since the write at index \(change.index), so row conflicts can't be ruled out"
                )
            }
        }
    }

    /// Throws a conflict if a row that the commit deletes may have expired after an entry.
    private func checkUnexpired(deletesFrom table: Table, after index: RaftIndex)
        throws(DatabaseError)
    {
        guard let deletes = reads.deletes[table.name] else { return }
        let cutoffs = database.changeFeed.cutoffs(of: table.writeID)
        if deletes.contains(where: {
            table.fits(rows: $0) && cutoffs.select(anyOf: $0, after: index)
        }) {
            throw reads.expiryConflict(in: table.name)
        }
        if table.options.retention != nil, index < cutoffs.begin {
            throw reads.conflict(
                in: table.name,
                "a node has restarted, and can't rule out that rows which this one changes have expired"
            )
        }
    }
}

extension ReadSet {
    /// The error that makes clients retry a transaction.
    package func conflict(
        in table: String, _ cause: String = "it was dropped, replaced, truncated or altered"
    ) -> DatabaseError {
        .conflict("\"\(table)\" has changed since index \(index): \(cause). Retry the transaction")
    }

    func expiryConflict(in table: String) -> DatabaseError {
        conflict(in: table, "it has no primary key, and rows that this one changes have expired")
    }
}

extension ReadSet.TableReads {
    /// All keys as one batch. There must be at least one batch.
    func joinedKeys() throws(DatabaseError) -> ArrowRecordBatch {
        guard keys.count > 1 else { return keys[0] }
        do throws(ArrowError) { return try .concatenate(keys) } catch {
            throw DatabaseError(error, in: "the keys of a read set")
        }
    }
}
