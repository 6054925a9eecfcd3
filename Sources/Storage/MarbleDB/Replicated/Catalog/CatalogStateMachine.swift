import MarbleArrow
import MarbleRaft
import MarbleStore

/// Applies the commands that create, alter, empty, replace and drop tables. A result is the row count of the outcome.
struct CatalogStateMachine: Sendable {
    let configuration: DatabaseConfiguration
    let catalog: SharedCatalog
    let storage: TableStorage
    let rows: RowStateMachine
    let changeFeed: ChangeFeed

    func create(_ command: CreateTableCommand, at index: RaftIndex) throws(DatabaseError) {
        let options =
            command.hasOptions
            ? try TableOptions(
                inMetadataOf: command.schemaMessage, table: command.name,
                hasConstraints: command.hasConstraints, hasVersions: command.hasVersions,
                hasWatermark: command.hasWatermark, isNew: true)
            : TableOptions()
        var partitioning: Partitioning? = command.partitioning
        if let layout = storage.distribution.layout {
            partitioning?.shardCount = layout.shardCount
            partitioning?.splitCount = layout.splitCount
        }
        let definition = try TableDefinition(
            name: command.name, schemaMessage: command.schemaMessage,
            primaryKey: command.primaryKey,
            partitioning: partitioning, options: options)
        try catalog.current.checkNoView(named: command.name)
        let (existing, count) = catalog.withLock { ($0.byName[command.name], $0.count) }
        if let existing {
            let isSame =
                existing.primaryKey == definition.primaryKey
                && existing.schema.hasSameFields(as: definition.schema)
                && (definition.partitioning == nil
                    || definition.partitioning?.keyMask == existing.partitioning?.keyMask)
            if command.ifNotExists && isSame { return }
            throw DatabaseError(
                .alreadyExists,
                "table \"\(command.name)\" exists already"
                    + (isSame
                        ? ""
                        : definition.partitioning == nil
                            ? ", with different columns or a different primary key"
                            : ", with a different definition")
                    + "; drop it first, or choose another name", reason: .tableExists)
        }
        guard count < configuration.tableCountMax else {
            throw DatabaseError(
                .resourceExhausted,
                """
                table "\(command.name)" would exceed the limit of \
                \(configuration.tableCountMax) tables; drop a table that isn't needed
                """)
        }
        let table = Table(
            id: index, definition: definition, store: storage.storeConfiguration)
        catalog.withLock { $0.add(table) }
        changeFeed.begin(table.writeID, at: index, isNew: true)
    }

    func alter(_ command: AlterTableCommand, at index: RaftIndex, verdict: Verdict?)
        throws(DatabaseError)
    {
        guard let table = catalog.withLock({ $0.byID[command.tableID] }) else {
            throw .tableAltered(
                "the table was dropped before its columns were assigned types; write again")
        }
        // Where another stream was faster, the leader looks again what is missing.
        if table.writeID == command.tableID {
            _ = try rows.rowCount(by: verdict, for: table)
            let altered = try table.altered(
                command.schemaMessage, at: index,
                limit: configuration.scanLimit(columnCount: 0),
                store: storage.storeConfiguration)
            if let staged = rows.staged, staged.table.id == table.id {
                rows.staged = try staged.moved(to: altered)
            }
            catalog.withLock { $0.add(altered) }
            changeFeed.redefine(table, to: altered.writeID, at: index)
            storage.release(table)
            storage.changed(altered, unsealedByteCount: 0)
        }
    }

    /// The table keeps its IDs and its store, so streams, transactions and subscriptions continue.
    func setOptions(_ change: OptionChange, ofTable id: UInt64, verdict: Verdict?)
        throws(DatabaseError)
    {
        guard let table = catalog.withLock({ $0.byID[id] }) else {
            throw .tableAltered(
                "the table was dropped or altered before its options could be changed; try again")
        }
        let changed = try table.changingOptions(by: change)
        try catalog.current.checkIndexNames(of: changed, since: table)
        if change.mayAddUnique {
            _ = try rows.rowCount(by: verdict, for: table)
            try storage.checkUnique(in: changed) { (checker) throws(DatabaseError) in
                try checker.checkAdded(since: table, in: table.store.capture().byShard)
            }
        }
        catalog.withLock { $0.add(changed) }
        storage.rename(table, to: changed)
        if changed.indexes.columns != table.indexes.columns { storage.indexes?.indexesChanged() }
    }

    /// An empty table takes the place of the full one; whoever reads that isn't disturbed.
    func truncate(_ id: UInt64, at index: RaftIndex, verdict: Verdict?) throws(DatabaseError) -> Int
    {
        guard let table = catalog.withLock({ $0.byID[id] }) else {
            throw .tableAltered("the table was dropped before it was emptied")
        }
        let rowCount = try rowCount(of: table, verdict)
        _ = try empty(table, as: index, at: index)
        return rowCount
    }

    /// How many rows a table has on all nodes together. Throws the refusal of a verdict.
    func rowCount(of table: Table, _ verdict: Verdict?) throws(DatabaseError) -> Int {
        try rows.rowCount(by: verdict, for: table) ?? table.store.capture().rowCount
    }

    /// Replaces a table by an empty one with the same definition and another ID, and returns that.
    func empty(_ table: Table, as id: UInt64, at index: RaftIndex) throws(DatabaseError) -> Table {
        let definition = try TableDefinition(
            name: table.name, schemaMessage: table.schemaMessage, primaryKey: table.primaryKey,
            partitioning: table.partitioning, options: table.options)
        catalog.withLock { $0.noteTruncation(of: table, newID: id) }
        changeFeed.truncate(table.writeID, to: id, at: index, rows: viewRows(in: table))
        let empty = Table(id: id, definition: definition, store: storage.storeConfiguration)
        if id < index { empty.markChanged(at: index) }
        replace(table, with: empty)
        if id < index { storage.changed(empty, unsealedByteCount: 0) }
        changeFeed.end(table.writeID, .dropped)
        return empty
    }

    /// The rows of a table, if it is a materialized view and this node has all of them.
    private func viewRows(in table: Table) -> TableCapture? {
        guard catalog.views.owner(of: table.name)?.name == table.name, table.failure == nil else {
            return nil
        }
        let rows = table.store.capture()
        return rows.shards?.held.contains(false) == true ? nil : rows
    }

    func drop(_ name: String) throws(DatabaseError) {
        let table = try catalog.find(name)
        replace(table, with: nil)
        changeFeed.end(table.writeID, .dropped)
    }

    /// Takes a table out of the catalog. Its successor appears in the same step, because scans look tables up while entries are
    /// applied.
    private func replace(_ table: Table, with successor: Table?) {
        catalog.withLock { catalog in
            catalog.remove(table)
            if let successor { catalog.add(successor) }
        }
        release(table)
    }

    func publish(
        _ command: PublishTableCommand, at index: RaftIndex,
        counting count: (Table) throws(DatabaseError) -> Int
    )
        throws(DatabaseError) -> Int
    {
        guard let staged = catalog.withLock({ $0.byID[command.tableID] }),
            staged.name != command.name
        else { throw StagingTable.gone(command.name) }
        try catalog.current.checkNoView(named: command.name)
        let published = try staged.renamed(command.name)
        let old = catalog.withLock { $0.byName[command.name] }
        guard old == nil || command.isReplacing else {
            throw DatabaseError(
                .alreadyExists,
                "table \"\(command.name)\" exists already; drop it first, or choose another name",
                reason: .tableExists)
        }
        let rowCount: Int = try count(staged)
        if let old, rows.journal.isHeld(old) { rows.journal.closeTail(of: old) }
        storage.changing(staged) { published.markChanged(at: index) }
        // One step, because scans look tables up while entries are applied.
        catalog.withLock { catalog in
            catalog.remove(staged)
            if let old { catalog.supersede(old, with: published) } else { catalog.add(published) }
        }
        if let old {
            release(old)
            changeFeed.end(old.writeID, .replaced(index))
            // A subscriber of the replaced table must not continue with the writes to the staging table.
            changeFeed.end(staged.writeID, .replaced(index))
            changeFeed.begin(staged.writeID, at: index, isNew: false)
        }
        storage.rename(staged, to: published)
        return rowCount
    }

    func redefine(_ command: RedefineTableCommand, at index: RaftIndex, verdict: Verdict?)
        throws(DatabaseError) -> Int
    {
        guard let table = catalog.withLock({ $0.byID[command.tableID] }),
            table.writeID == command.tableID
        else {
            throw .tableAltered(
                "the table was dropped or altered before its columns could be changed; try again")
        }
        try catalog.current.checkRename(of: table, to: command.name)
        let rowCount = try rowCount(of: table, verdict)
        if command.sources.isEmpty {
            let renamed = try table.renamed(command.name)
            catalog.withLock {
                $0.remove(table)
                $0.add(renamed)
            }
            // Whoever goes on by the name may mean another table.
            changeFeed.end(table.writeID, .renamed(index))
            changeFeed.begin(table.writeID, at: index, isNew: false)
            storage.rename(table, to: renamed)
        } else {
            let redefined = try table.redefined(
                by: command, at: index, limit: configuration.scanLimit(columnCount: 0),
                store: storage.storeConfiguration)
            catalog.withLock { $0.supersede(table, with: redefined) }
            release(table)
            changeFeed.redefine(table, to: redefined.writeID, at: index)
            if command.name != table.name {
                changeFeed.end(redefined.writeID, .renamed(index))
                changeFeed.begin(redefined.writeID, at: index, isNew: false)
            }
            storage.changed(redefined, unsealedByteCount: 0)
        }
        return rowCount
    }

    /// The tables that a transaction empties, with the IDs of their successors.
    func tables(truncatedBy command: TransactionCommand, at index: RaftIndex) throws(DatabaseError)
        -> [(table: Table, newID: UInt64)]
    {
        var tables: [(table: Table, newID: UInt64)] = []
        for truncation in command.truncations {
            let newID = truncation.newID ?? index
            let catalog = catalog.current
            guard let table = catalog.byID[truncation.tableID] else {
                throw .tableAltered("the table was dropped before it was emptied")
            }
            guard !table.isKeyed || command.header != nil, newID <= index,
                catalog.byID[newID] == nil,
                !tables.contains(where: { $0.table === table || $0.newID == newID })
            else {
                throw DatabaseError(
                    .invalidArgument, "table \"\(table.name)\" can't be emptied by this transaction"
                )
            }
            tables.append((table, newID))
        }
        return tables
    }

    /// Stops accounting for a table that has left the catalog.
    private func release(_ table: Table) {
        rows.dropStagedBatch { $0.table.id == table.id }
        storage.release(table)
    }
}
