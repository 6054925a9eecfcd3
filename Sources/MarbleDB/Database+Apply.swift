import MarbleArrow
import MarbleRaft
public import MarbleReplication
import MarbleStore
public import NIOCore
import Synchronization

extension Database {
    /// Applies committed commands and returns their outcomes, which `WriteOutcome` decodes.
    ///
    /// The database stops at a command that this version doesn't understand, and so does its `RaftServer`. That entry and all
    /// later ones fail with `dataLoss`, and `lastApplied` stays before them.
    public func apply(_ entries: [RaftEntry]) -> [ByteBuffer] {
        applying.withLock { _ in applyAlone(entries) }
    }

    private func applyAlone(_ entries: [RaftEntry]) -> [ByteBuffer] {
        storage.placeFiles()
        // All outcomes lie in one buffer: slices cost no allocation.
        var buffer = ByteBufferAllocator().buffer(
            capacity: entries.count * AppliedOutcome.fixedByteCount)
        var ends: [Int] = []
        ends.reserveCapacity(entries.count)
        let joiner = UpsertJoiner(
            catalog: catalog, storage: storage, rows: rows, sequencer: sequencer,
            changeFeed: changeFeed)
        var unknown: RaftError? = unknownEntry.withLock { $0 }
        while unknown == nil, ends.count < entries.count {
            let entry: RaftEntry = entries[ends.count]
            precondition(
                entry.index > lastApplied,
                "entry \(entry.index) was applied before; the last one was \(lastApplied)")
            // A watch needs the state before each entry.
            let joined: [JoinedChanges.Entry] =
                watches.isEmpty ? joiner.apply(entries[ends.count...]) : []
            for change in joined {
                AppliedOutcome(index: change.index, term: entry.term, rowCount: change.rows.count)
                    .write(to: &buffer)
                ends.append(buffer.writerIndex)
            }
            if joined.isEmpty {
                watches.willApply(entry, after: lastApplied, catalog: catalog)
                if entry.kind == .command {
                    let outcome: AppliedOutcome = apply(entry)
                    // Whatever can't be decoded is rejected, so successful writes need no validation.
                    if outcome.failure != nil, let error = stopIfUnknown(entry) {
                        unknown = error
                        break
                    }
                    outcome.write(to: &buffer)
                }
                ends.append(buffer.writerIndex)
            }
            setLastApplied(joined.last?.index ?? entry.index)
        }
        if let unknown {
            let error = DatabaseError(.dataLoss, unknown.message)
            for entry in entries[ends.count...] {
                AppliedOutcome(index: entry.index, term: entry.term, error: error).write(
                    to: &buffer)
                ends.append(buffer.writerIndex)
            }
        }
        if failure == nil { changeFeed.publish(through: lastApplied) }
        pins.releaseExpired()
        files?.slowDown(
            afterApplying: entries.reduce(0) { $0 + $1.byteCount })
        var outcomes: [ByteBuffer] = []
        outcomes.reserveCapacity(entries.count)
        for end in ends {
            outcomes.append(buffer.readSlice(length: end - buffer.readerIndex) ?? ByteBuffer())
        }
        return outcomes
    }

    /// Returns why the database has stopped; nil if the entry's rejection is one that all replicas share.
    private func stopIfUnknown(_ entry: RaftEntry) -> RaftError? {
        guard let flaw = CommandValidator.flaw(of: entry.payload, attachments: entry.attachments)
        else { return nil }
        let error = RaftError(
            .storage,
            "log entry \(entry.index) has a command that this version doesn't know, and skipping it could make this node's tables differ from the others'; upgrade this node to the version that wrote the entry, and keep its data directory (\(flaw))"
        )
        unknownEntry.withLock { $0 = error }
        return error
    }

    private func apply(_ entry: RaftEntry) -> AppliedOutcome {
        rows.dropStagedBatch { $0.term != entry.term }
        do throws(DatabaseError) {
            let time: CommitTime? = try CommitTime.split(entry.payload).time
            rows.journal.entryTime = time ?? CommitTime(microseconds: 0)
            let (verdict, payload) = try Verdict.split(entry.payload)
            switch try CommandDecoder.decode(unwrapped: payload, attachments: entry.attachments) {
            case .write(var command):
                command.verdict = verdict
                return sequencer.apply(command, entry)
            case .pin(let command):
                return pins.pin(
                    command, entry, catalog: catalog.current, layout: shardLayout,
                    writes: sequencer.state, stagedBatch: rows.staged)
            case .unpin(let index): return pins.unpin(index, entry)
            case .compactTable(let id): return try rows.compact(id, entry, mergesUnkeyed: false)
            case .compactUnkeyedTable(let id):
                return try rows.compact(id, entry, mergesUnkeyed: true)
            case .expireRows(let id, let time): return try expiry.expire(id, at: time, entry)
            case .rewriteRuns(let id, let runs): return expiry.rewrite(runs, of: id, entry)
            case .transaction(let command): return try apply(command, entry, verdict: verdict)
            case .expireChanges(let command):
                journals.expire(command, at: entry.index)
                return AppliedOutcome(index: entry.index, term: entry.term, rowCount: 0)
            case .changeObject(let change):
                try ObjectStateMachine(
                    catalog: catalog, definitions: definitions, journals: journals, storage: storage
                ).apply(change, entry)
                return AppliedOutcome(index: entry.index, term: entry.term, rowCount: 0)
            case let command:
                let earlier: Catalog = catalog.current
                defer {
                    journals.follow(command, at: entry.index, since: earlier)
                    storage.distribution.noteCopies(in: catalog.current)
                }
                return try changeCatalog(command, entry, verdict: verdict)
            }
        } catch {
            // That is no outcome: the other nodes, whose files are good, carry the command out.
            if let cause = error.cause as? StoreError, cause.code == .damaged {
                storage.fail(cause)
            }
            return AppliedOutcome(index: entry.index, term: entry.term, error: error)
        }
    }

    private var journals: JournalStateMachine {
        JournalStateMachine(catalog: catalog, storage: storage, writer: rows.journal)
    }

    private var expiry: ExpiryStateMachine {
        ExpiryStateMachine(
            catalog: catalog, storage: storage, changeFeed: changeFeed, journal: rows.journal)
    }

    private func changeCatalog(_ command: Command, _ entry: RaftEntry, verdict: Verdict?)
        throws(DatabaseError) -> AppliedOutcome
    {
        let shards = ShardStateMachine(catalog: catalog, storage: storage, rows: rows)
        let columns = ColumnStateMachine(
            catalog: catalog, storage: storage, rows: rows, changeFeed: changeFeed)
        switch command {
        case .createTable(let command): return try definitions.create(command, entry)
        case .dropTable(let name): return try definitions.drop(name, entry)
        case .alterTable(let command):
            return try definitions.alter(command, entry, verdict: verdict)
        case .truncateTable(let id): return try definitions.truncate(id, entry, verdict: verdict)
        case .redefineTable(let command):
            return try definitions.redefine(command, entry, verdict: verdict)
        case .changeColumns(let command): try columns.change(command, at: entry.index)
        case .addColumns(let command): try columns.add(command, at: entry.index)
        case .publishTable(let command):
            return try definitions.publish(command, entry, verdict: verdict)
        case .setOptions(let id, let change):
            try definitions.setOptions(change, ofTable: id, verdict: verdict)
        case .setLayout(let layout): try shards.setLayout(layout)
        case .adoptShards(let adopted, let nodeID):
            shards.adopt(adopted, on: nodeID, at: entry.index)
        case .partitionTable(let command): try shards.partition(command, verdict: verdict)
        case .write, .expireRows, .rewriteRuns, .expireChanges, .pin, .unpin, .compactTable,
            .compactUnkeyedTable, .changeObject,
            .transaction:
            preconditionFailure("\(command.operation.name) doesn't change the catalog")
        }
        return AppliedOutcome(index: entry.index, term: entry.term, rowCount: 0)
    }

    /// Throws if a transaction's writes would leave duplicates in a table.
    private func checkUnique(
        _ writes:
            @autoclosure () -> [(command: WriteCommand, table: Table, batch: ArrowRecordBatch)],
        in tables: some Sequence<Table>, after truncated: [Table]
    ) throws(DatabaseError) {
        var checkedIDs: Set<UInt64> = []
        for table in tables
        where !table.indexes.unique.isEmpty && checkedIDs.insert(table.id).inserted {
            try storage.checkUnique(in: table) { (checker) throws(DatabaseError) in
                try checker.check(
                    writes().filter { $0.table === table }.map {
                        checker.step($0.batch, of: $0.command)
                    },
                    in: truncated.contains { $0 === table } ? .empty : table.store.capture())
            }
        }
    }

    /// Nothing is changed before it is known that nothing will be refused.
    ///
    /// - Parameter verdict: counts the rows that are deleted from distributed tables, or that go when those are emptied.
    private func apply(
        _ command: TransactionCommand, _ entry: RaftEntry, verdict: Verdict?
    ) throws(DatabaseError) -> AppliedOutcome {
        if let condition = command.condition { try rows.check(condition) }
        var checked: [(command: WriteCommand, table: Table, batch: ArrowRecordBatch)] = []
        var countedRows: Int?
        for var write in command.writes {
            let table = try rows.table(for: write)
            (write.verdict, write.isKnownUnique) = (verdict, true)
            if write.needsVerdict(in: table) {
                countedRows = try rows.rowCount(by: verdict, for: table) ?? countedRows
            }
            try rows.journal.admit(write, to: table)
            let batch = try table.batch(write)
            if write.operation == .insert {
                do throws(StoreError) { try table.store.checkInsert(batch) } catch {
                    throw DatabaseError(error, table: table.name)
                }
            }
            checked.append((write, table, batch))
        }
        let truncated = try definitions.tables(truncatedBy: command, at: entry.index)
        for (table, _) in truncated {
            countedRows = try rows.rowCount(by: verdict, for: table) ?? countedRows
        }
        // Inserts come first, as they were checked against the tables as they are.
        let ordered =
            checked.indices.filter { checked[$0].command.operation == .insert }
            + checked.indices.filter { checked[$0].command.operation != .insert }
        try checkUnique(
            ordered.map { checked[$0] }, in: checked.lazy.map(\.table),
            after: truncated.map(\.table))
        let hasSteps = truncated.count + checked.count > 1
        if hasSteps { transactionEpoch.add(1, ordering: .sequentiallyConsistent) }
        defer { if hasSteps { transactionEpoch.add(1, ordering: .sequentiallyConsistent) } }
        var rowCount = countedRows ?? 0
        for (table, newID) in truncated {
            if !table.isDistributed { rowCount += table.store.capture().rowCount }
            let empty = try definitions.empty(table, as: newID, at: entry.index)
            rows.journal.append(.truncate, to: empty, at: entry.index)
            for position in checked.indices where checked[position].table === table {
                checked[position].table = empty
            }
        }
        for (write, table, batch) in ordered.lazy.map({ [checked] in checked[$0] }) {
            let changed = try rows.write(
                batch, of: write, to: table, entry.term, version: entry.index)
            let isCounted: Bool = write.operation == .delete && table.isKeyed && table.isDistributed
            if !isCounted { rowCount += changed }
        }
        return AppliedOutcome(index: entry.index, term: entry.term, rowCount: rowCount)
    }
}

extension Database: RaftEvolvingStateMachine {
    package static var features: RaftFeatures { .database }

    package static func flaw(of command: ByteBuffer) -> String? {
        CommandValidator.flaw(of: command)
    }

    package static func isIncompatible(_ command: ByteBuffer) -> Bool {
        CommandFormat.isIncompatible(command)
    }

    package static func isExtended(_ command: ByteBuffer) -> Bool {
        CommandFormat.isExtended(command)
    }
}

extension Database: RaftPromptStateMachine {
    package func isPrompt(_ entries: [RaftEntry]) -> Bool { rows.isPrompt(entries) }
}
