import MarbleArrow
import MarbleArrowNIO
import MarbleRaft
import MarbleReplication
import MarbleStore
import NIOCore
import Synchronization

/// Applies the commands that change a table's rows. It knows nothing of sessions, streams or changes of the catalog.
final class RowStateMachine: Sendable {
    let journal: JournalWriter
    let watermarks: WatermarkStateMachine
    private let catalog: SharedCatalog
    let storage: TableStorage
    private let changeFeed: ChangeFeed
    private let stagedBatch = Mutex<StagedBatch?>(nil)

    init(_ catalog: SharedCatalog, storage: TableStorage, changeFeed: ChangeFeed) {
        self.catalog = catalog
        self.storage = storage
        self.changeFeed = changeFeed
        journal = JournalWriter(catalog, storage: storage)
        watermarks = WatermarkStateMachine(catalog, journal: journal)
    }

    /// The batch whose last part hasn't been applied yet.
    var staged: StagedBatch? {
        get { stagedBatch.withLock { $0 } }
        set { stagedBatch.withLock { $0 = newValue } }
    }

    /// Applies a write, and returns how many rows it changed.
    ///
    /// - Throws: `tableDamaged` if the table has failed, unless every node rejects the write for another reason.
    func write(
        _ command: WriteCommand, _ term: RaftTerm, version: RaftIndex
    ) throws(DatabaseError) -> Int {
        let failed: FailedTables = storage.failedTables
        if let condition = command.condition,
            let failure = failed.failure(ofAny: condition.tableIDs)
        {
            storage.unknownOutcomes.assume(version, despite: failure, writing: [command.tableID])
        }
        defer { if !failed.isEmpty { storage.unknownOutcomes.note(command, at: version) } }
        let table: Table
        do throws(DatabaseError) { table = try admit(command) } catch {
            // A rejection that every node finds must have the same effect on the session and the stream everywhere.
            if storage.unknownOutcomes.isUnknown(command) {
                try failed.checkOutcome(ofTable: command.tableID)
            }
            throw error
        }
        let rowCount: Int
        do throws(DatabaseError) {
            if command.pieces == nil {
                rowCount = try write(
                    table.batch(command), of: command, to: table, term, version: version)
            } else {
                rowCount = try write(
                    pieces(of: command, for: table), of: command, to: table, version: version)
            }
        } catch {
            storage.failIfDamaged(error)
            try failed.checkOutcome(ofTable: command.tableID)
            throw error
        }
        if command.part?.role != .goesOn { try failed.checkOutcome(ofTable: command.tableID) }
        return rowCount
    }

    /// Makes the checks that read no rows, and returns the write's table.
    private func admit(_ command: WriteCommand) throws(DatabaseError) -> Table {
        let table = try table(for: command)
        try catalog.views.checkWritable(table.name)
        guard !table.isRemoval(command.operation) else {
            throw DatabaseError(
                .failedPrecondition,
                "table \"\(table.name)\" has no primary key, so only SQL can delete its rows",
                reason: .noPrimaryKey)
        }
        if let condition = command.condition { try check(condition) }
        let earlier: [ArrowRecordBatch] = command.part?.number ?? 0 > 0 ? staged?.parts ?? [] : []
        try journal.admit(
            command, to: table, earlierRowCount: earlier.reduce(0) { $0 + $1.rowCount })

        if command.needsVerdict(in: table) { _ = try rowCount(by: command.verdict, for: table) }
        return table
    }

    /// What a verdict says about a command that needs all rows of a table; nil if this node can tell by itself.
    ///
    /// - Throws: the verdict's refusal, or a refusal if there is no verdict.
    func rowCount(by verdict: Verdict?, for table: Table) throws(DatabaseError) -> Int? {
        guard table.isDistributed else { return nil }
        guard let verdict else { throw Verdict.missing(table) }
        return try verdict.rowCount()
    }

    /// How many rows a write has changed in all shards.
    ///
    /// - Parameters:
    ///   - local: how many it has changed on this node.
    ///   - batchRowCount: how many its batch has.
    private func rowCount(of command: WriteCommand, in table: Table, local: Int, batchRowCount: Int)
        throws(DatabaseError) -> Int
    {
        // The rows of a delete without a key were there when its commit was validated.
        guard command.operation == .delete, table.isKeyed, !command.isParked else {
            return batchRowCount
        }
        return try rowCount(by: command.verdict, for: table) ?? local
    }

    /// Validates the pieces of a command. It changes nothing.
    func pieces(of command: WriteCommand, for table: Table) throws(DatabaseError) -> ShardedWrite {
        guard let store = table.partitioned else {
            throw DatabaseError(
                .dataLoss, "a batch has pieces, but table \"\(table.name)\" is not partitioned")
        }
        let partitioning = store.copies.partitioning
        let shardCount =
            BatchPieces.Summary(command.header)?.shardCount
            ?? partitioning.shardCount >> partitioning.splitCount
        // The leader doesn't propose such a record, but has the gateway divide the batch again.
        guard shardCount == partitioning.shardCount else {
            throw .tableAltered(
                "the shards of table \"\(table.name)\" were split before the batch was applied; write again"
            )
        }
        return try BatchPieces.decode(command, for: table)
    }

    /// Applies a write that is divided among the shards of a partitioned table.
    func write(
        _ received: ShardedWrite, of command: WriteCommand, to table: Table, version: RaftIndex
    ) throws(DatabaseError) -> Int {
        guard let store = table.partitioned else {
            preconditionFailure("only a partitioned table has shards")
        }
        let given = received
        var received: ShardedWrite = received
        // A stand-in needs only the size of the write, and lacks the rows for a merge.
        if table.failure != nil, table.isDistributed { received.pieces = [] }
        var write: ShardedWrite = received
        if command.needsResolver(in: table) {
            let merge = try MergeResolver(command, to: table)
            write = try resolving(in: table) { () throws(StoreError) in
                try merge.write(
                    for: received, in: store, isJournaled: catalog.hasJournal(table.name))
            }
            if command.mergesWholeRows(into: table) {
                changeFeed.noteMerge(
                    at: version, isVerbatim: merge.isVerbatim(write, of: received, in: store))
            }
        }
        try storage.checkUnique(in: table) { (checker) throws(DatabaseError) in
            for (shard, pieces) in write.pieces.groups(by: \.shard) {
                try checker.check(
                    pieces.map { RowWrite(command.operation, $0.rows, to: table) },
                    in: store.copies[shard]?.capture() ?? .empty)
            }
        }
        let shardCount: Int = store.shardCount
        let effect: StagedChange = table.change(command.operation, command.layout)
        let pending: JournalWriter.Pending? = journal.prepare(write, effect, of: table)
        var confirmed: JournalWriter.Pending?
        defer { journal.append(confirmed, at: version) }
        let losesCopy = write.missingShards.contains(where: store.copies.isFollowing)
        let unsealedByteCount = store.changes.memoryByteCount
        defer { storage.changed(table, unsealedByteCount: unsealedByteCount) }
        let local: Int
        do throws(StoreError) {
            local = try store.write(write, as: effect, version: version)
        } catch {
            throw DatabaseError(error, table: table.name)
        }
        if losesCopy { storage.distribution.noteCopies(in: catalog.current) }
        let rowCount = try rowCount(
            of: command, in: table, local: local, batchRowCount: write.rowCount)
        if rowCount > 0 { confirmed = pending }
        if table.options.watermark != nil, command.operation != .delete, rowCount > 0 {
            if command.pieces == nil {
                watermarks.note(given.pieces.map(\.rows), in: table)
            } else {
                watermarks.note(
                    BatchPieces.Summary(command.header)?.eventTimes ?? EventTimes(), in: table)
            }
        }
        if write.deferredMerge != nil {
            // This node doesn't know the whole rows of a shard that it doesn't hold.
            write.missingShards += write.pieces.map(\.shard).filter { !store.holds($0) }
            write.pieces.removeAll { !store.holds($0.shard) }
        }
        var change = TableChange(
            write.pieces.map(\.rows), command.operation, of: table, at: version)
        if table.isDistributed {
            change.batchShards = write.pieces.map(\.shard)
            (change.missingShards, change.shardCount) = (
                ShardSet(shards: write.missingShards), shardCount
            )
            // The size of a merge only estimates the values that it preserves.
            change.byteCount =
                max(write.byteCount, write.pieces.reduce(0) { $0 + ($1.countedByteCount ?? 0) })
                + TableChange.overhead(batchCount: command.pieces?.count ?? 0, of: table)
        }
        changeFeed.add(change, to: table.writeID, isVoid: rowCount == 0)
        return rowCount
    }

    /// The table that a write is for. Throws if it can't take the batch's columns.
    func table(for command: WriteCommand) throws(DatabaseError) -> Table {
        guard let table = catalog.withLock({ $0.byID[command.tableID] }) else {
            throw .tableAltered(
                """
                the table was dropped, or got other columns, before the batch was applied; \
                check its columns, then write again
                """)
        }
        guard table.accepts(command.operation, command.layout) else {
            throw DatabaseError(
                .failedPrecondition,
                "table \"\(table.name)\": the batch's columns don't match its operation")
        }
        if command.verdict != nil { table.hashDemand.noteVerdict() }
        try table.checkGrowth(of: command)
        if table.isRemoval(command.operation) { try RowRemoval.check(command, from: table) }
        return table
    }

    func write(
        _ batch: ArrowRecordBatch, of command: WriteCommand, to table: Table, _ term: RaftTerm,
        version: RaftIndex
    ) throws(DatabaseError) -> Int {
        if command.needsResolver(in: table) {
            return try merge(batch, of: command, into: table, term, version: version)
        }
        var batches: [ArrowRecordBatch] = [batch]
        if command.part == nil { try checkUnique(batches, of: command, in: table) }
        journal.closeTail(of: table, before: command.operation)
        var confirmed: JournalWriter.Pending?
        defer { journal.append(confirmed, at: version) }
        let unsealedByteCount = table.store.changes.memoryByteCount
        defer { storage.changed(table, unsealedByteCount: unsealedByteCount) }
        var batchRowCount: Int = batch.rowCount
        if let part = command.part {
            guard let staged = try stage(part, of: command, batch, for: table, term) else {
                return batchRowCount
            }
            (batches, batchRowCount) = (staged.parts, staged.parts.reduce(0) { $0 + $1.rowCount })
            do throws(DatabaseError) { try checkUnique(batches, of: command, in: table) } catch {
                staged.discard()
                throw error
            }
        }
        let pending: JournalWriter.Pending? = journal.prepare(
            batches, of: command, to: table, at: version)
        let local: Int
        do throws(StoreError) {
            local =
                command.part != nil
                ? try table.store.finishStaged(version: version)
                : try RowWrite(command.operation, batch, layout: command.layout, to: table)
                    .apply(to: table, version: version, byteCount: command.countedByteCount)
        } catch {
            throw DatabaseError(error, table: table.name)
        }
        let rowCount: Int = try rowCount(
            of: command, in: table, local: local, batchRowCount: batchRowCount)
        if rowCount > 0 { confirmed = pending }
        if command.operation != .delete, rowCount > 0 { watermarks.note(batches, in: table) }
        changeFeed.add(
            TableChange(batches, command.operation, of: table, at: version), to: table.writeID,
            isVoid: rowCount == 0)
        return rowCount
    }

    /// Throws if the batches of a write would leave duplicates in their table.
    private func checkUnique(
        _ batches: [ArrowRecordBatch], of command: WriteCommand, in table: Table
    ) throws(DatabaseError) {
        guard !command.isKnownUnique else { return }
        try storage.checkUnique(in: table) { (checker) throws(DatabaseError) in
            try checker.check(
                batches.map { RowWrite(command.operation, $0, to: table) },
                in: table.store.capture())
        }
    }

    /// Throws if one of the tables has changed, or is another one.
    func check(_ condition: WriteCondition) throws(DatabaseError) {
        for id in condition.tableIDs {
            let table = catalog.withLock { $0.byID[id] }
            let changedIndex = table?.description.changedIndex ?? .max
            guard changedIndex <= condition.index else {
                let name = table.map { "\"\($0.name)\"" } ?? "\(id), which has been dropped,"
                throw .conflict(
                    "\(name) has changed since index \(condition.index); read it again and retry the write"
                )
            }
        }
    }

    // MARK: Merges

    /// Completes the rows of a batch, or of all its parts, and upserts them.
    private func merge(
        _ batch: ArrowRecordBatch, of command: WriteCommand, into table: Table, _ term: RaftTerm,
        version: RaftIndex
    ) throws(DatabaseError) -> Int {
        var partial: ArrowRecordBatch = batch
        if let part = command.part {
            guard let staged = try stage(part, of: command, batch, for: table, term) else {
                return batch.rowCount
            }
            discard(staged)
            partial = try withTableErrors(table.name) { try .concatenate(staged.parts) }
        }
        let merge = try MergeResolver(command, to: table)
        if let store = table.partitioned {
            let divided: ShardedWrite = try withTableErrors(table.name) {
                try merge.divide(partial, by: store.partitioning)
            }
            return try write(divided, of: command, to: table, version: version)
        }
        guard let store = table.ordinary else { return 0 }
        let merged: RowMerge.Merged = try resolving(in: table) { () throws(StoreError) in
            try merge.rows(for: partial, in: store)
        }
        if command.mergesWholeRows(into: table) {
            changeFeed.noteMerge(
                at: version, isVerbatim: merge.isVerbatim(merged.rows, of: partial))
        }
        var upsert: WriteCommand = command
        (upsert.operation, upsert.layout, upsert.part) = (.upsert, .allColumns, nil)
        upsert.countedByteCount = merged.byteCount
        upsert.isExact = true
        _ = try write(merged.rows, of: upsert, to: table, term, version: version)
        return partial.rowCount
    }

    /// Reads the rows that a merge updates. An error that other nodes may not get fails this node instead of the write.
    private func resolving<Value>(in table: Table, _ read: () throws(StoreError) -> Value)
        throws(DatabaseError) -> Value
    {
        do throws(StoreError) { return try read() } catch {
            if let failure = table.store.failure ?? (table.isDistributed ? error : nil) {
                storage.fail(failure)
            }
            throw DatabaseError(error, table: table.name)
        }
    }

    // MARK: Batches in parts

    /// Adds a part to the staged batch, and returns that batch if it is complete.
    private func stage(
        _ part: BatchPart, of command: WriteCommand, _ batch: ArrowRecordBatch, for table: Table,
        _ term: RaftTerm
    ) throws(DatabaseError) -> StagedBatch? {
        var staged = stagedBatch.withLock { $0.take() }
        if part.number == 0, let streamID = command.streamID {
            if let staged { discard(staged) }
            staged = StagedBatch(
                streamID: streamID, term: term, table: table, writeID: command.tableID,
                operation: command.operation, layout: command.layout)
        }
        guard staged?.isContinued(by: command, part) == true else {
            if let staged { discard(staged) }
            throw DatabaseError(
                .failedPrecondition,
                """
                table "\(table.name)": part \(part.number) of a batch arrived without the \
                preceding parts, so nothing of the batch was written; send it again
                """)
        }
        staged?.append(batch)
        guard part.role == .last else {
            stagedBatch.withLock { $0 = staged }
            return nil
        }
        return staged
    }

    /// Forgets the staged batch if the condition holds.
    func dropStagedBatch(where isOver: (StagedBatch) -> Bool) {
        let dropped = stagedBatch.withLock { staged -> StagedBatch? in
            guard let batch = staged, isOver(batch) else { return nil }
            staged = nil
            return batch
        }
        if let dropped { discard(dropped) }
    }

    /// A table releases no dead rows while it has a staged batch.
    private func discard(_ batch: StagedBatch) {
        batch.discard()
        catalog.changes.note(batch.table)
    }

    /// - Parameter mergesUnkeyed: whether to merge also the files of a table without a key, as all members do.
    func compact(_ id: UInt64, mergesUnkeyed: Bool) throws(DatabaseError) {
        guard let table = catalog.withLock({ $0.byID[id] }) else {
            throw DatabaseError(
                .notFound, "the table was dropped before it was compacted", reason: .tableNotFound)
        }
        storage.changing(table) {
            if table.isKeyed || mergesUnkeyed { table.store.compact() } else { table.store.seal() }
        }
    }

    /// Does nothing if the table is gone or not distributed, or if another node's request has just sealed it.
    func seal(_ id: UInt64) {
        guard let table = catalog.withLock({ $0.byID[id] }), table.isDistributed,
            table.store.changes.rowCount > 0
        else { return }
        storage.changing(table) { table.store.seal() }
    }

    private static let promptByteCountMax: Int = 128 << 10
    private static let promptWriteCountMax: Int = 16

    /// A few small batches for tables that needn't merge for them.
    func isPrompt(_ entries: [RaftEntry]) -> Bool {
        // To give up a large batch takes a while.
        if let term = stagedBatch.withLock({ $0?.term }),
            entries.contains(where: { $0.term != term })
        {
            return false
        }
        guard storage.files?.jobs.backlog ?? 0 <= 1 else { return false }
        var byteCount = 0
        var (batchCount, rowCount) = (0, 0)
        // Most rounds write one table, and then need no array.
        var firstTableID: UInt64?
        var otherTableIDs: [UInt64] = []
        // Upserts that are applied together cost little more than one. Other writes take microseconds each.
        var separateCount: Int = 0
        var joinedTableID: UInt64?
        func count(_ batchRowCount: Int, for tableID: UInt64) {
            batchCount += 1
            rowCount += batchRowCount
            if firstTableID == nil { firstTableID = tableID }
            if tableID != firstTableID, !otherTableIDs.contains(tableID) {
                otherTableIDs.append(tableID)
            }
        }
        for entry in entries {
            byteCount += entry.appliedByteCount
            let upsert: (tableID: UInt64, rowCount: Int)? = SmallUpsert.peek(entry)
            if upsert == nil || upsert?.tableID != joinedTableID { separateCount += 1 }
            joinedTableID = upsert?.tableID
            guard byteCount <= Self.promptByteCountMax, separateCount <= Self.promptWriteCountMax
            else { return false }
            if let upsert {
                count(upsert.rowCount, for: upsert.tableID)
                continue
            }
            guard
                let prefix = try? CommandDecoder.prefix(
                    of: ArrowBuffer(Verdict.command(in: entry.payload)))
            else { return false }
            // A merge may read rows of any size from the disk.
            if prefix.operation.isWrite, prefix.operation != .merge, prefix.part == nil {
                count(prefix.rowCount, for: prefix.tableID)
                continue
            }
            guard prefix.operation == .transaction,
                case .transaction(let transaction)? = try? CommandDecoder.decode(entry.payload),
                transaction.truncations.isEmpty
            else { return false }
            for write in transaction.writes {
                // A delete without a key scans its table.
                let table: Table? = catalog.withLock { $0.byID[write.tableID] }
                guard table?.isRemoval(write.operation) != true else { return false }
                count(write.rowCount, for: write.tableID)
            }
        }
        func takesPromptly(_ id: UInt64) -> Bool {
            guard let table = catalog.withLock({ $0.byID[id] }) else { return true }
            // Checking for duplicates may have to build an index.
            return table.indexes.unique.isEmpty && table.options.versionColumn == nil
                && table.store.takesPromptly(
                    batchCount: batchCount, rowCount: rowCount, byteCount: byteCount)
        }
        guard let first = firstTableID else { return true }
        return takesPromptly(first) && otherTableIDs.allSatisfy { takesPromptly($0) }
    }
}
