import MarbleRaft
import MarbleReplication
import MarbleStore

/// Decodes an entry, and passes its command to the state machine for it.
final class CommandApplier: Sendable {
    private let state: ReplicatedState
    private let pins: PinRegistry
    private let catalog: SharedCatalog
    private let storage: TableStorage
    private let rows: RowStateMachine
    private let definitions: CatalogStateMachine
    private let transactions: TransactionStateMachine
    private let columns: ColumnStateMachine
    private let shards: ShardStateMachine
    private let expiry: ExpiryStateMachine
    private let journals: JournalStateMachine
    private let objects: ObjectStateMachine
    private let holds: HoldStateMachine

    init(_ state: ReplicatedState, pins: PinRegistry) {
        (self.state, self.pins) = (state, pins)
        (catalog, storage, rows) = (state.catalog, state.storage, state.rows)
        let feed: ChangeFeed = state.changeFeed
        definitions = .init(
            configuration: state.configuration, catalog: catalog, storage: storage, rows: rows,
            changeFeed: feed)
        transactions = .init(definitions: definitions, rows: rows, progress: state.progress)
        columns = .init(catalog: catalog, storage: storage, rows: rows, changeFeed: feed)
        shards = .init(catalog: catalog, storage: storage, rows: rows)
        expiry = .init(catalog: catalog, storage: storage, changeFeed: feed, journal: rows.journal)
        journals = .init(
            catalog: catalog, storage: storage, writer: rows.journal, watermarks: rows.watermarks)
        objects = .init(definitions: definitions, journals: journals)
        holds = .init(journals: journals)
    }

    func apply(_ entry: RaftEntry) -> AppliedOutcome {
        rows.dropStagedBatch { $0.term != entry.term }
        do throws(DatabaseError) {
            let time: CommitTime? = try CommitTime.split(entry.payload).time
            rows.journal.entryTime = time ?? CommitTime(microseconds: 0)
            rows.journal.entryFlags = time == nil ? 0 : CommitTime.flags(of: entry.payload)
            defer {
                rows.journal.entryFlags = 0
                rows.watermarks.finishEntry(at: entry.index)
            }
            let (verdict, payload) = try Verdict.split(entry.payload)
            switch try CommandDecoder.decode(unwrapped: payload, attachments: entry.attachments) {
            case .write(var command):
                command.verdict = verdict
                command.detachIfSmall(from: payload)
                return state.sequencer.apply(command, entry)
            case let command:
                // Only single writes open a tail.
                rows.journal.entryFlags &= ~CommandFormat.opensTailFlag
                if command.transaction == nil { rows.journal.forgetSelections() }
                return try applyDespiteDamage(command, entry, verdict: verdict)
            }
        } catch {
            return AppliedOutcome(index: entry.index, term: entry.term, error: error)
        }
    }

    /// A change of definitions that has read a lost file is repeated on the stand-in, so that the catalog continues as
    /// on a node with an intact file.
    private func applyDespiteDamage(_ command: Command, _ entry: RaftEntry, verdict: Verdict?)
        throws(DatabaseError) -> AppliedOutcome
    {
        let (operation, tableID, name) = command.head
        let footprint: CommandTraits.Footprint = operation.traits.footprint
        let table: Table? =
            footprint == .definition || footprint == .expiry
            ? tableID.flatMap { id in catalog.withLock { $0.byID[id] } } : nil
        defer { if let table { storage.unknownOutcomes.note(command, of: table, at: entry.index) } }
        let emptied = emptiedTables(of: command)
        storage.unknownOutcomes.checkNames(changedBy: command, at: entry.index)
        while true {
            if footprint == .definition, let tableID {
                storage.failedTables.noteRedefinition(ofTable: tableID, at: entry.index)
            }
            let outcome: AppliedOutcome
            do throws(DatabaseError) {
                outcome = try apply(command, entry, verdict: verdict)
            } catch {
                storage.failIfDamaged(error)
                if footprint.changesTables, StandInTables(state).install() { continue }
                throw error
            }
            if operation == .redefineTable || operation == .changeColumns, let table, let name,
                !name.utf8.elementsEqual(table.name.utf8)
            {
                state.sequencer.followRename(ofTable: table.name, to: name)
            }
            for name in emptied { state.sequencer.forgetEmptiedTable(named: name) }
            // Releases up to 0.5.0 don't mark their replacements, but an empty table has none of the rows.
            if case .publishTable(let publication) = command, outcome.rowCount == 0 {
                state.sequencer.forgetEmptiedTable(named: publication.name)
            }
            if operation == .dropTable || operation == .dropObject {
                state.sequencer.forgetDroppedTables()
            }
            if let tableID { try storage.failedTables.checkOutcome(ofTable: tableID) }
            return outcome
        }
    }

    /// The tables whose rows a command discards.
    private func emptiedTables(of command: Command) -> [String] {
        if case .publishTable(let publication) = command,
            let staging = catalog.withLock({ $0.byID[publication.tableID]?.name }),
            StagingTable.isReplacement(staging)
        {
            return [publication.name]
        }
        let ids: [UInt64] =
            switch command {
            case .truncateTable(let id): [id]
            case .transaction(let transaction): transaction.truncations.map(\.tableID)
            default: []
            }
        return ids.compactMap { id in catalog.withLock { $0.byID[id]?.name } }
    }

    private func apply(_ command: Command, _ entry: RaftEntry, verdict: Verdict?)
        throws(DatabaseError) -> AppliedOutcome
    {
        let index: RaftIndex = entry.index
        try ViewGuard(catalog: catalog.current, isFollowed: command.isFollowed).check(command)
        let follower =
            command.isFollowed
            ? ViewFollower(before: catalog.current, index: index, time: rows.journal.entryTime)
            : nil
        catalog.withLock { $0.versions.entryIndex = index }
        if command.operation.traits.footprint == .definition, let id = command.head.tableID,
            let table = catalog.withLock({ $0.byID[id] })
        {
            rows.journal.closeTail(of: table)
        }
        let earlier: JournalStateMachine.Earlier? =
            command.operation.traits.footprint.changesTables ? journals.earlier(than: command) : nil
        defer {
            if let earlier {
                journals.follow(command, at: index, since: earlier)
                // A new table has exactly the shards that aren't skipped.
                if command.operation.traits.footprint != .creation {
                    storage.distribution.noteCopies(in: catalog.current)
                }
            }
        }
        let dependents: DependentObjects? = DependentObjects(before: command, in: catalog)
        var count: Int = 0
        switch command {
        case .write: preconditionFailure("the sequencer applies writes")
        case .transaction(let command): count = try transactions.apply(command, entry, verdict)
        case .prepareCommit(let staged):
            try StagingStateMachine(definitions: definitions).prepare(staged)
        case .createTable(let command): try definitions.create(command, at: index)
        case .dropTable(let name): try definitions.drop(name)
        case .alterTable(let command): try definitions.alter(command, at: index, verdict: verdict)
        case .truncateTable(let id):
            count = try definitions.truncate(id, at: index, verdict: verdict)
        case .redefineTable(let command):
            count = try definitions.redefine(command, at: index, verdict: verdict)
        case .publishTable(let command):
            count = try definitions.publish(command, at: index) { (table) throws(DatabaseError) in
                try definitions.rowCount(of: table, verdict)
            }
        case .setOptions(let id, let change):
            try definitions.setOptions(change, ofTable: id, verdict: verdict)
        case .prepareUnique(let id, let change):
            let preparation: UniquePreparation? = UniquePreparation(
                change, ofTable: id, in: catalog.current, storage: storage)
            storage.files?.prefetch { try? preparation?.run() }
        case .changeColumns(let command): try columns.change(command, at: index)
        case .addColumns(let command): try columns.add(command, at: index)
        case .changeObject(let change, let limits, let isFollowed):
            try objects.apply(change, positionLimits: limits, isFollowed: isFollowed, at: index)
        case .setLayout(let layout): try shards.setLayout(layout, at: entry.index)
        case .setMemtableScale(let scale): try shards.setMemtableScale(scale)
        case .adoptShards(let adopted, let nodeID):
            shards.adopt(adopted, on: nodeID, at: index)
            state.changeFeed.noteLoss(at: index)
            if !adopted.isEmpty { state.changeFeed.noteRecovery(at: index) }
            objects.invalidateViews(at: index)
            if !adopted.isEmpty { holds.noteLostShards() }
        case .partitionTable(let command):
            try shards.partition(command, verdict: verdict)
            state.changeFeed.noteReordering(of: command.tableID, at: index)
        case .compactTable(let id): try rows.compact(id, mergesUnkeyed: false)
        case .compactUnkeyedTable(let id): try rows.compact(id, mergesUnkeyed: true)
        case .sealTable(let id): rows.seal(id)
        case .advanceWatermark(let id, let time): rows.watermarks.raise(id, to: time)
        case .expireRows(let id, let time): count = try expiry.expire(id, at: time, version: index)
        case .rewriteRuns(let id, let runs): expiry.rewrite(runs, of: id)
        case .expireChanges(let command): journals.expire(command, at: index)
        case .holdChanges(let command): try holds.apply(command, at: index)
        case .pin(let command): pins.pin(command, entry, of: state)
        case .unpin(let pinned): pins.unpin(pinned)
        }
        if let dependents { catalog.withLock { dependents.follow(in: &$0, at: index) } }
        if let follower {
            endSubscriptions(of: catalog.withLock { follower.follow(command, in: &$0) }, at: index)
        }
        return AppliedOutcome(index: index, term: entry.term, rowCount: count)
    }

    /// A keyed subscriber relies on the key that its view had when it subscribed.
    private func endSubscriptions(of views: [MaterializedView], at index: RaftIndex) {
        for table in views.compactMap({ catalog.current.byName[$0.table] }) {
            state.changeFeed.endKeyedSubscriptions(of: table.writeID, .replaced(index))
        }
    }

}
