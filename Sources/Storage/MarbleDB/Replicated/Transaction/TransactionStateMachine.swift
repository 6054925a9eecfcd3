import MarbleReplication
import MarbleStore

/// Applies the commands `transaction` and `commit`. Nothing is changed before it is known that nothing will be refused.
///
/// A failed table doesn't stop a transaction, which may have been acknowledged before a restart, or by a node with an
/// intact file.
struct TransactionStateMachine: Sendable {
    let definitions: CatalogStateMachine
    let rows: RowStateMachine
    let progress: ApplyProgress

    private var failed: FailedTables { definitions.storage.failedTables }

    /// Returns how many rows it changed.
    ///
    /// - Parameter verdict: counts the rows that are deleted from distributed tables, or that go when those are emptied.
    func apply(_ command: TransactionCommand, _ entry: RaftEntry, _ verdict: Verdict?)
        throws(DatabaseError) -> Int
    {
        var assumed: TableFailure?
        defer { if !failed.isEmpty { noteSizes(of: command) } }
        let known: TransactionCommand =
            failed.isEmpty ? command : prepareForFailedTables(command, entry, assumed: &assumed)
        let rowCount: Int = try commit(known, entry, verdict, assumed: &assumed)
        if let assumed { throw assumed.assumedOutcome }
        // Any other error must mean that nothing else has changed.
        guard !failed.isEmpty, command.header?.positions.isEmpty != false else { return rowCount }
        let ids: [UInt64] = command.changedTableIDs
        if let first = ids.first, ids.allSatisfy({ failed.failure(ofAny: [$0]) != nil }) {
            try failed.checkOutcome(ofTable: first)
        }
        return rowCount
    }

    /// Removes the changes that name a failed table by an ID which it has only on other nodes, because an `ALTER` had
    /// another outcome there. Whether those changes are accepted is unknown, and so are a condition on a failed table
    /// and the limit of its journal.
    private func prepareForFailedTables(
        _ command: TransactionCommand, _ entry: RaftEntry, assumed: inout TableFailure?
    ) -> TransactionCommand {
        let catalog: Catalog = definitions.catalog.current
        let ids: [UInt64] = command.changedTableIDs
        let foreign: [UInt64] = ids.filter {
            catalog.byID[$0] == nil && catalog.failures[$0] != nil
        }
        let altered: [UInt64] = ids.filter {
            catalog.failures[$0]?.doubts.isDefinitionUnknown == true
        }
        let large: [UInt64] = command.writes
            .filter(definitions.storage.unknownOutcomes.mayExceedJournalLimit).map(\.tableID)
        if let failure = failed.failure(
            ofAny: foreign + altered + large + (command.condition?.tableIDs ?? []))
        {
            assumed = assume(command, entry, despite: failure)
        }
        var known: TransactionCommand = command
        known.writes.removeAll { foreign.contains($0.tableID) }
        known.truncations.removeAll { foreign.contains($0.tableID) }
        return known
    }

    /// Returns the failure if tables or positions that remain readable depend on the assumption.
    private func assume(
        _ command: TransactionCommand, _ entry: RaftEntry, despite failure: TableFailure
    ) -> TableFailure? {
        let isVisible: Bool = definitions.storage.unknownOutcomes.assume(
            entry.index, despite: failure, writing: command.changedTableIDs,
            positions: command.header?.positions ?? [])
        // A truncation gives its table another ID, possibly only on other nodes.
        for truncation in command.truncations {
            failed.noteRedefinition(
                ofTable: truncation.tableID, at: truncation.newID ?? entry.index)
            failed.failure(ofAny: [truncation.tableID])?.change { $0.isDefinitionUnknown = true }
        }
        return isVisible ? failure : nil
    }

    private func noteSizes(of command: TransactionCommand) {
        let catalog: Catalog = definitions.catalog.current
        let uncertainty: MemtableUncertainty = definitions.storage.uncertainty
        for write in command.writes {
            guard let table = catalog.byID[write.tableID] else { continue }
            uncertainty.note(write, to: table, isUnknown: true)
        }
        for id in command.truncations.map(\.tableID) + command.staged.map(\.tableID) {
            if let failure = catalog.failures[id] { uncertainty.noteUnknownSize(failure) }
        }
    }

    /// Damage rejects nothing, because other nodes don't meet it. It fails the table or the node.
    private func checkInsert(_ batch: RowWrite, into table: Table) throws(DatabaseError) {
        var rejection: DatabaseError?
        do throws(DatabaseError) {
            try withTableErrors(table.name) { try table.store.checkInsert(batch.rows) }
        } catch {
            definitions.storage.failIfDamaged(error)
            rejection = error
        }
        if let damage = table.store.failure { definitions.storage.fail(damage) }
        if let rejection, table.failure == nil { throw rejection }
    }

    private func parkedRows(of write: WriteCommand, for table: Table) throws(DatabaseError)
        -> ShardedWrite
    {
        guard write.pieces?.isEmpty == false, table.partitioning?.isHashed == true,
            table.indexes.unique.isEmpty, definitions.catalog.views.owner(of: table.name) != nil
        else {
            throw DatabaseError(
                .failedPrecondition,
                "table \"\(table.name)\" can't take the parked rows of a commit")
        }
        return try rows.pieces(of: write, for: table)
    }

    private func commit(
        _ command: TransactionCommand, _ entry: RaftEntry, _ verdict: Verdict?,
        assumed: inout TableFailure?
    ) throws(DatabaseError) -> Int {
        let positions: [PositionChange] = command.header?.positions ?? []
        if !positions.isEmpty {
            try definitions.catalog.positions.check(positions, within: command.positionLimits)
        }
        if let condition = command.condition { try rows.check(condition) }
        var checked: [(command: WriteCommand, table: Table, batch: RowWrite)] = []
        var parked: [(command: WriteCommand, table: Table, rows: ShardedWrite)] = []
        var countedRows: Int?
        for var write in command.writes {
            (write.verdict, write.isKnownUnique) = (verdict, true)
            write.detach(from: entry.payload)
            let table = try rows.table(for: write)
            if write.needsVerdict(in: table) {
                countedRows = try rows.rowCount(by: verdict, for: table) ?? countedRows
            }
            try rows.journal.admit(write, to: table)
            guard !write.isParked else {
                parked.append((write, table, try parkedRows(of: write, for: table)))
                continue
            }
            let batch = try RowWrite(write, to: table)
            if write.operation == .insert, command.empties(table) || table.failure != nil {
                var empty: TableCapture = .empty
                _ = try withTableErrors(table.name) { try batch.apply(to: &empty) }
            } else if write.operation == .insert {
                try checkInsert(batch, into: table)
            }
            checked.append((write, table, batch))
        }
        let truncated = try definitions.tables(truncatedBy: command, at: entry.index)
        for (table, _) in truncated {
            countedRows = try rows.rowCount(by: verdict, for: table) ?? countedRows
        }
        let staging: StagingStateMachine = StagingStateMachine(definitions: definitions)
        var staged: [StagedTableChange] = try staging.resolve(command.staged)
        for change in staged { _ = try rows.rowCount(by: verdict, for: change.table) }
        var ordered = RowWrite.ordered(checked, by: \.command.operation)
        var checkedIDs: Set<UInt64> = []
        for (_, table, _) in checked {
            do throws(DatabaseError) {
                try definitions.storage.checkUnique(in: table) { (checker) throws(DatabaseError) in
                    guard checkedIDs.insert(table.id).inserted else { return }
                    let isEmpty: Bool =
                        table.failure != nil || truncated.contains { $0.table === table }
                    try checker.check(
                        ordered.filter { $0.table === table }.map(\.batch),
                        in: isEmpty ? .empty : table.store.capture())
                }
            } catch {
                guard table.failure != nil, error.cause is StoreError else { throw error }
            }
        }
        for (write, table) in checked.map({ ($0.command, $0.table) })
            + parked.map({ ($0.command, $0.table) })
        where table.failure != nil && !command.empties(table) {
            guard let failure = definitions.storage.unknownOutcomes.cause(for: write, in: table)
            else { continue }
            assumed = assume(command, entry, despite: failure)
            break
        }
        let hasSteps = truncated.count + checked.count > 1 || command.header != nil
        if hasSteps { progress.toggleSteps() }
        defer { if hasSteps { progress.toggleSteps() } }
        var rowCount = countedRows ?? 0
        for (table, newID) in truncated {
            if !table.isDistributed { rowCount += table.store.capture().rowCount }
            rows.journal.closeTail(of: table)
            let empty = try definitions.empty(table, as: newID, at: entry.index)
            rows.journal.appendTruncation(of: table, to: empty, at: entry.index)
            for position in ordered.indices where ordered[position].table === table {
                ordered[position].table = empty
            }
            for position in parked.indices where parked[position].table === table {
                parked[position].table = empty
            }
            for position in staged.indices where staged[position].table === table {
                staged[position].table = empty
            }
        }
        for (write, table, batch) in ordered {
            let changed: Int
            do throws(DatabaseError) {
                changed = try rows.write(
                    batch.rows, of: write, to: table, entry.term, version: entry.index)
            } catch {
                definitions.storage.failIfDamaged(error)
                guard table.failure != nil else { throw error }
                continue
            }
            let isCounted: Bool = write.operation == .delete && table.isKeyed && table.isDistributed
            if !isCounted { rowCount += changed }
        }
        for (write, table, pieces) in parked {
            do throws(DatabaseError) {
                rowCount += try rows.write(pieces, of: write, to: table, version: entry.index)
            } catch {
                definitions.storage.failIfDamaged(error)
                guard table.failure != nil else { throw error }
            }
        }
        for change in staged {
            try staging.apply(change, at: entry.index)
            rowCount += change.reference.changedRowCount
        }
        if !positions.isEmpty {
            definitions.catalog.withLock { $0.positions.apply(positions, at: entry.index) }
            rows.watermarks.note(positions)
        }
        return rowCount
    }
}
