import MarbleRaft
import MarbleStore

/// Handles the logged entries that a failed table could have rejected (`docs/internals/repair.md`).
///
/// A peer with an intact file may know their outcomes. With peers, a guess must therefore affect only failed tables, and
/// the node stops if it would affect more. Without peers, the entry may have been acknowledged before a restart, so it
/// takes effect, and the node reports that.
///
/// Only for whoever applies entries, and only while a table has failed.
struct UnknownOutcomes: Sendable {
    let catalog: SharedCatalog
    let storage: TableStorage

    private var failed: FailedTables { storage.failedTables }

    /// The failure of a write's table, if that table could have rejected the write.
    func cause(for write: WriteCommand, in table: Table) -> TableFailure? {
        guard let failure = table.failure else { return nil }
        let doubts: TableFailure.Doubts = failure.doubts
        let readsRows: Bool =
            !table.isDistributed && write.operation != .delete
            && (write.needsVerdict(in: table) || !table.indexes.unique.isEmpty)
        let followsDoubt: Bool =
            doubts.isDefinitionUnknown || write.streamID.map(doubts.streamIDs.contains) == true
        return readsRows || followsDoubt || mayExceedJournalLimit(write) ? failure : nil
    }

    /// Whether `JournalWriter.admit` may decide differently for a failed table, whose mean row size is only an estimate.
    func mayExceedJournalLimit(_ write: WriteCommand) -> Bool {
        guard write.operation == .delete || write.operation == .merge,
            let table = catalog.withLock({ $0.byID[write.tableID] }),
            table.options.keepChanges != nil, let failure = table.failure
        else { return false }
        // The limit applies to all parts of a batch together.
        guard write.part == nil else { return true }
        let rowByteCount: Int = failure.doubts.rowByteCountMax ?? .max
        return write.rowCount > JournalWriter.previousByteCountMax / max(rowByteCount, 1) + 1
    }

    /// Whether a write outside a transaction may have another outcome on a node where its table hasn't failed.
    func isUnknown(_ write: WriteCommand) -> Bool {
        guard let failure = failed.failure(ofAny: [write.tableID]) else { return false }
        guard let table = catalog.withLock({ $0.byID[write.tableID] }) else {
            // The table has this ID only on nodes where an `ALTER` had another outcome.
            return failure.doubts.isDefinitionUnknown
        }
        return failed.failure(ofAny: write.condition?.tableIDs ?? []) != nil
            || cause(for: write, in: table) != nil
    }

    /// Lets an entry change some tables and positions, although a failed table could have rejected it.
    ///
    /// - Returns: whether tables or positions that remain readable depend on the guess.
    @discardableResult
    func assume(
        _ index: RaftIndex, despite failure: TableFailure, writing ids: [UInt64],
        positions: [PositionChange] = []
    ) -> Bool {
        let current: Catalog = catalog.current
        let intact: [Table] = ids.compactMap { current.byID[$0] }.filter { $0.failure == nil }
        guard storage.hasPeers else {
            let names: [String] =
                intact.map { "table \"\($0.name)\"" } + positions.map { "position \"\($0.name)\"" }
            if !names.isEmpty { failure.change { $0.assume(index, changing: names) } }
            return !names.isEmpty
        }
        for table in intact {
            failed.fail(table, with: TableFailure(file: failure.file, isIndirect: true))
        }
        if !positions.isEmpty { storage.stop("whether entry \(index) has set a position", failure) }
        return false
    }

    /// Notes a write outside a transaction, after it was applied or rejected.
    func note(_ write: WriteCommand, at index: RaftIndex) {
        guard let failure = failed.failure(ofAny: [write.tableID]) else { return }
        let isUnknown: Bool = isUnknown(write)
        if let table = catalog.withLock({ $0.byID[write.tableID] }) {
            storage.uncertainty.note(write, to: table, isUnknown: isUnknown)
        }
        guard isUnknown else { return }
        // A rejection also decides the stream's later batches, and what a retry in the session does.
        if let id = write.streamID { failure.change { $0.streamIDs.insert(id) } }
        if write.session != nil, storage.hasPeers {
            storage.stop("whether the session's write in entry \(index) was rejected", failure)
        }
    }

    /// Stops a node with peers before a command changes names, if its table may have another ID or other columns there.
    func checkNames(changedBy command: Command, at index: RaftIndex) {
        let (_, tableID, name) = command.head
        guard let tableID, let failure = failed.failure(ofAny: [tableID]),
            failure.doubts.isDefinitionUnknown, storage.hasPeers
        else { return }
        var changesNames = name.map { catalog.current.byName[$0]?.failure !== failure } ?? false
        if case .setOptions(_, let change) = command { changesNames = change.index != nil }
        if changesNames || command.isFollowed { stop(atNamesOf: index, failure) }
    }

    private func stop(atNamesOf index: RaftIndex, _ failure: TableFailure) {
        storage.stop("whether entry \(index) has named a table or an index", failure)
    }

    /// Notes an expiry or a change of a table's definition, after it was applied or rejected.
    ///
    /// - Parameter table: the table before the command.
    func note(_ command: Command, of table: Table, at index: RaftIndex) {
        guard let failure = table.failure else { return }
        // Unlike the rest of a definition, the names of a table and its indexes concern other tables.
        var changesNames: Bool = false
        switch command {
        case .redefineTable(let redefinition) where !redefinition.sources.isEmpty:
            changesNames = redefinition.name != table.name || redefinition.isFollowed
        case .setOptions(_, let change) where change.mayAddUnique:
            changesNames = change.index?.kind == .addUniqueIndex
        case .alterTable, .partitionTable:
            return storage.uncertainty.noteUnknownSize(failure)
        case .expireRows: return failure.change { $0.isSizeExact = false }
        default: return
        }
        storage.uncertainty.noteUnknownSize(failure)
        // A verdict has decided the outcome for a distributed table.
        guard !table.isDistributed else { return }
        failure.change { $0.isDefinitionUnknown = true }
        if changesNames, storage.hasPeers { stop(atNamesOf: index, failure) }
    }
}
