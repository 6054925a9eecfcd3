import MarbleStore

/// Replaces each failed table with a *stand-in*: the same definition with an empty store, which nobody may read.
///
/// Later entries are applied to the stand-in as usual, without reading the lost file. The catalog and the accounting of
/// memtables thus continue as on a node whose table hasn't failed.
struct StandInTables: Sendable {
    private let state: ReplicatedState
    private let failed: FailedTables

    init(_ state: ReplicatedState) {
        self.state = state
        failed = state.storage.failedTables
    }

    /// Returns whether a table has failed since the last call. Only while no command is being applied.
    @discardableResult
    func install() -> Bool {
        if failed.isEmpty { return false }
        if !state.storage.hasPeers {
            // The entry that has just been applied doesn't count as applied yet.
            failed.assumedEntries.note(through: state.progress.lastApplied + 1)
        }
        state.storage.uncertainty.check(hasReachedLimit: failed.takeLimitReached())
        let tables: [Table] = failed.takeNew()
        for table in tables { replace(table) }
        return !tables.isEmpty
    }

    /// Has the node restart once a lost file is back, or once it has peers that may contradict its assumptions. Only
    /// between entries.
    func maintain() {
        guard !failed.isEmpty, let directory = state.storage.files?.directory else { return }
        install()
        if let failure = failed.assuming, state.storage.hasPeers {
            state.storage.stop("the outcomes that it assumed before it had peers", failure)
        }
        guard let file = failed.causes.subtracting(directory.damaged.names).min() else { return }
        state.storage.fail(
            StoreError(.damaged, "the table file \(file) was lost, and has been repaired since"))
    }

    private func replace(_ table: Table) {
        if let failure = table.failure {
            state.changeFeed.end(table.writeID, .interrupted(failure.error(for: table).message))
        }
        // The table was created from the same definition, so this doesn't throw.
        guard let standIn = try? makeStandIn(for: table) else { return }
        if let staged = state.rows.staged, staged.table.id == table.id {
            state.rows.staged = try? staged.moved(to: standIn)
        }
        state.catalog.withLock { $0.install(standIn: standIn) }
        state.storage.replace(table, with: standIn)
    }

    private func makeStandIn(for table: Table) throws(DatabaseError) -> Table {
        let rows: TableCapture = table.store.capture()
        var configuration: StoreConfiguration = state.storage.storeConfiguration
        configuration.heldShards = nil
        // A shard that one table lacks would count as missing in all.
        if let shards = rows.shards, shards.ledger != nil {
            configuration.heldShards = Set(shards.held.indices.filter { shards.held[$0] })
        }
        let definition = try TableDefinition(
            name: table.name, schemaMessage: table.schemaMessage, primaryKey: table.primaryKey,
            partitioning: table.partitioning, options: table.options)
        let standIn = Table(
            id: table.id, definition: definition, store: configuration, writeID: table.writeID,
            formerColumns: table.formerColumns, evolution: table.evolution)
        if let store = standIn.partitioned, let shards = rows.shards {
            for (shard, changes) in shards.changes.enumerated() {
                store.copies[shard]?.restore(changes)
            }
            store.restored(version: rows.version, ledger: shards.ledger)
        } else {
            standIn.markChanged(at: rows.version)
            standIn.ordinary?.restore(table.store.changes)
        }
        return standIn
    }
}
