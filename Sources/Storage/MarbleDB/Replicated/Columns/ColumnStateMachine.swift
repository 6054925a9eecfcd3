import MarbleRaft
import MarbleStore

/// Applies the commands that change a table's columns without touching its rows.
struct ColumnStateMachine: Sendable {
    let catalog: SharedCatalog
    let storage: TableStorage
    let rows: RowStateMachine
    let changeFeed: ChangeFeed

    /// Rows in memory get the added values when their chunks are merged. They are sealed first if that would take more than this.
    private static let addedMemoryByteCountMax: Int = 64 << 20

    func change(_ command: RedefineTableCommand, at index: RaftIndex) throws(DatabaseError) {
        guard let table = catalog.withLock({ $0.byID[command.tableID] }),
            table.writeID == command.tableID, table.name == command.name
        else {
            throw .tableAltered(
                "the table was dropped or altered before its columns could be changed; try again")
        }
        install(
            try ColumnAlteration(
                of: table, schemaMessage: command.schemaMessage, primaryKey: command.primaryKey,
                sources: command.sources, defaults: command.defaults, at: index),
            in: table, at: index)
    }

    /// Adds those of the command's columns that are still missing, so that concurrent streams needn't take turns.
    func add(_ command: AlterTableCommand, at index: RaftIndex) throws(DatabaseError) {
        guard let table = catalog.withLock({ $0.byID[command.tableID] }) else {
            throw .tableAltered(
                "the table was dropped or altered before the stream's columns were added; write again"
            )
        }
        let (columns, _) = try TableDefinition.decodeSchema(
            command.schemaMessage, subject: "table \"\(table.name)\"")
        guard let alteration = try ColumnAlteration(of: table, adding: columns, at: index) else {
            return
        }
        install(alteration, in: table, at: index)
    }

    private func install(_ alteration: ColumnAlteration, in table: Table, at index: RaftIndex) {
        let history: ColumnHistory = alteration.evolution.history
        let staged: StagedBatch? = rows.staged.flatMap { $0.table.id == table.id ? $0 : nil }
        rows.dropStagedBatch { $0.table.id == table.id }
        let addedByteCount: Int = history[history.currentVersion - 1].addedByteCount
        if addedByteCount * table.store.changes.rowCount > Self.addedMemoryByteCountMax {
            storage.changing(table) { table.store.seal() }
        }
        let store: (any TableStore)? =
            table.partitioned?.successor(with: history) ?? table.ordinary?.successor(with: history)
        guard let store else { preconditionFailure("table \(table.id) has an unknown store") }
        let successor = Table(
            id: table.id, definition: alteration.definition, writeID: index,
            formerColumns: table.formerColumns, evolution: alteration.evolution, store: store)
        // A batch that becomes too large stays dropped, and its next part is refused.
        if let staged { rows.staged = try? staged.moved(to: successor) }
        catalog.withLock { $0.add(successor) }
        storage.replace(table, with: successor)
        changeFeed.redefine(table, to: index, at: index)
    }
}
