import MarbleArrow
import MarbleRaft
import MarbleReplication
import MarbleStore

/// Applies the commands that distribute the database, split its shards, scale its memtables, partition a table, and recover lost shards.
struct ShardStateMachine: Sendable {
    let catalog: SharedCatalog
    let storage: TableStorage
    let rows: RowStateMachine

    private var distribution: Distribution { storage.distribution }

    /// Distributes the database, or doubles its shards. The current layout changes nothing.
    func setLayout(_ layout: ShardLayout, at index: UInt64) throws(DatabaseError) {
        if layout != distribution.layout { distribution.update { $0.layoutIndex = index } }
        let tables = catalog.current.sortedByID.filter { $0.partitioned != nil }
        guard let current = distribution.layout else { return try distribute(tables, layout) }
        guard layout != current else { return }
        guard layout.shardCount == 2 * current.shardCount,
            layout.splitCount == current.splitCount + 1
        else {
            throw DatabaseError(
                .failedPrecondition,
                "\(current.shardCount) shards can't be split into \(layout.shardCount)")
        }
        // The command is repeated after a table has failed, and the earlier tables are split by then.
        for table in tables where table.partitioning?.shardCount != layout.shardCount {
            // Other nodes carry the command out, so this one can't continue without it.
            do throws(StoreError) {
                try storage.changing(table) { () throws(StoreError) in
                    try storage.waitingForFiles { () throws(StoreError) in
                        try table.partitioned?.split()
                    }
                }
            } catch {
                storage.fail(error)
                throw DatabaseError(error, table: table.name)
            }
        }
        distribution.update { state in
            state.layout = layout
            state.unsecured = state.unsecured.union(state.securing).union(state.fetched).converted(
                from: current.shardCount, to: layout.shardCount)
            state.fetched = []
        }
    }

    private func distribute(_ tables: [Table], _ layout: ShardLayout) throws(DatabaseError) {
        if let other = tables.first(where: { $0.partitioning?.shardCount != layout.shardCount }) {
            throw DatabaseError(
                .failedPrecondition,
                "table \"\(other.name)\" has another number of shards than the cluster's \(layout.shardCount); copy it into a new table, and drop it"
            )
        }
        for table in tables { storage.changing(table) { table.partitioned?.distribute() } }
        // Nodes that lag need a snapshot from after this entry, so it counts as a gain.
        distribution.update { ($0.layout, $0.unsecured) = (layout, .all(layout.shardCount)) }
    }

    func setMemtableScale(_ scale: MemtableScale) throws(DatabaseError) {
        guard distribution.layout != nil else {
            throw DatabaseError(
                .failedPrecondition, "memtables can be scaled only in a distributed database")
        }
        storage.setMemtableScale(scale)
    }

    /// Makes one node's copies of some shards the only ones.
    func adopt(_ shards: ShardSet, on nodeID: RaftNodeID, at index: RaftIndex) {
        let state = distribution.current
        let shards = shards.intersection(.all(state.layout?.shardCount ?? 0))
        // A replay of the archive has all rows, and keeps them.
        guard state.nodeID != 0 else { return }
        // A copy that is already current stays as durable as it was, so that the survivor may still restart.
        var changed: ShardSet = state.nodeID == nodeID ? [] : shards
        for table in catalog.current.sortedByID {
            storage.changeCopies(of: table) { copies in
                for shard in shards.shards {
                    if state.nodeID == nodeID {
                        if copies[shard] == nil { changed[shard] = true }
                        copies.adopt(shard, at: index)
                    } else {
                        copies.set(nil, for: shard)
                    }
                }
            }
        }
        distribution.update { $0.unsecured.formUnion(changed) }
    }

    /// Replaces an ordinary table's store by shards. The table keeps its IDs, so streams and subscriptions continue.
    func partition(_ command: PartitionTableCommand, verdict: Verdict?)
        throws(DatabaseError)
    {
        guard let table = catalog.withLock({ $0.byID[command.tableID] }),
            table.writeID == command.tableID
        else {
            throw .tableAltered(
                "the table was dropped or altered before it was partitioned; try again")
        }
        guard table.partitioning?.keyMask != command.partitioning.keyMask else { return }
        guard table.partitioned == nil else { throw PartitionKey.alreadyPartitioned(table) }
        let layout = distribution.layout
        if layout != nil {
            guard let verdict else { throw Verdict.missing(table) }
            _ = try verdict.rowCount()
        }
        let definition = try TableDefinition(
            name: table.name, schemaMessage: command.schemaMessage, primaryKey: table.primaryKey,
            partitioning: layout?.partitioning(keyMask: command.partitioning.keyMask)
                ?? command.partitioning, options: table.options)
        guard definition.schema.fields == table.schema.fields else {
            throw DatabaseError(.dataLoss, "a command's columns don't match its table")
        }
        let successor = Table(
            id: table.id, definition: definition, store: storage.storeConfiguration,
            writeID: table.writeID, formerColumns: table.formerColumns, evolution: table.evolution)
        do throws(StoreError) {
            try successor.partitioned?.changeCopies { copies throws(StoreError) in
                try storage.waitingForFiles { () throws(StoreError) in
                    try copies.fill(from: table.store)
                }
            }
        } catch {
            storage.fail(error)
            throw DatabaseError(error, table: table.name)
        }
        successor.markChanged(at: table.store.capture().version)
        if let staged = rows.staged, staged.table.id == table.id {
            rows.staged = try staged.moved(to: successor)
        }
        catalog.withLock { $0.add(successor) }
        storage.release(table)
        storage.changed(successor, unsealedByteCount: 0)
    }
}
