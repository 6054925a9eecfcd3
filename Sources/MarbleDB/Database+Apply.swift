import MarbleArrow
import MarbleRaft
public import MarbleReplication
import MarbleStore
public import NIOCore
import Synchronization

extension Database {
    /// Applies committed commands and returns their outcomes, which `WriteOutcome` decodes.
    public func apply(_ entries: [RaftEntry]) -> [ByteBuffer] {
        applying.withLock { _ in applyAlone(entries) }
    }

    private func applyAlone(_ entries: [RaftEntry]) -> [ByteBuffer] {
        placeFiles()
        // All outcomes lie in one buffer: slices cost no allocation.
        var buffer = ByteBufferAllocator().buffer(
            capacity: entries.count * AppliedOutcome.fixedByteCount)
        var ends: [Int] = []
        ends.reserveCapacity(entries.count)
        for entry in entries {
            precondition(
                entry.index > lastApplied,
                "entry \(entry.index) was applied before; the last one was \(lastApplied)")
            if entry.kind == .command { apply(entry).write(to: &buffer) }
            ends.append(buffer.writerIndex)
            setLastApplied(entry.index)
        }
        if failure == nil { changeFeed.publish(through: lastApplied) }
        releasePins()
        files?.slowDown(
            afterApplying: entries.reduce(0) { $0 + $1.payload.readableBytes })
        var outcomes: [ByteBuffer] = []
        outcomes.reserveCapacity(entries.count)
        for end in ends {
            outcomes.append(buffer.readSlice(length: end - buffer.readerIndex) ?? ByteBuffer())
        }
        return outcomes
    }

    private func apply(_ entry: RaftEntry) -> AppliedOutcome {
        dropStagedBatch { $0.term != entry.term }
        do throws(DatabaseError) {
            switch try CommandDecoder.decode(entry.payload) {
            case .write(let command): return apply(command, entry)
            case .createTable(let command): return try create(command, entry)
            case .dropTable(let name): return try drop(name, entry)
            case .alterTable(let command): return try alter(command, entry)
            case .pin(let command): return pin(command, entry)
            case .unpin(let index): return unpin(index, entry)
            case .compactTable(let id): return try compact(id, entry, mergesUnkeyed: false)
            case .compactUnkeyedTable(let id): return try compact(id, entry, mergesUnkeyed: true)
            case .truncateTable(let id): return try truncate(id, entry)
            case .transaction(let command): return try apply(command, entry)
            case .redefineTable(let command): return try redefine(command, entry)
            case .publishTable(let command): return try publish(command, entry)
            }
        } catch {
            // That is no outcome: the other nodes, whose files are good, carry the command out.
            if let cause = error.cause as? StoreError, cause.code == .damaged {
                storageFailure.withLock { $0 = cause }
            }
            return AppliedOutcome(index: entry.index, term: entry.term, error: error)
        }
    }

    // MARK: Writes

    /// What comes behind a refused batch in a client's stream has no effect, nor is it remembered for its
    /// session: the client will send it again.
    private func apply(_ command: WriteCommand, _ entry: RaftEntry) -> AppliedOutcome {
        let refused = refusedStreams.withLock {
            $0.refusedIndex(of: command.streamID, term: entry.term)
        }
        if let refused {
            return AppliedOutcome(
                index: entry.index, term: entry.term,
                error: DatabaseError(
                    .failedPrecondition,
                    """
                    not written, because an earlier batch in the same stream was refused (entry \
                    \(refused) of the log); send it again
                    """))
        }
        let outcome: AppliedOutcome
        do throws(DatabaseError) {
            // A session's write is known by the whole batch.
            if let session = command.session, command.part?.role != .goesOn {
                outcome = try apply(command, entry, session: session)
            } else {
                outcome = write(command, entry)
            }
        } catch {
            outcome = AppliedOutcome(index: entry.index, term: entry.term, error: error)
        }
        if outcome.failure != nil, let streamID = command.streamID {
            refusedStreams.withLock {
                $0.refuse(streamID, at: entry.index, term: entry.term)
            }
        }
        // Also if the session's outcome was known.
        if let part = command.part, part.role == .last || outcome.failure != nil {
            dropStagedBatch { $0.streamID == command.streamID }
        }
        return outcome
    }

    /// A session's write takes effect once: a repeated one has the first one's outcome.
    private func apply(
        _ command: WriteCommand, _ entry: RaftEntry, session: String
    ) throws(DatabaseError) -> AppliedOutcome {
        let known: Result<AppliedOutcome?, DatabaseError> = sessions.withLock { sessions in
            do throws(DatabaseError) {
                return .success(
                    try sessions.outcome(session: session, sequence: command.sequence))
            } catch {
                return .failure(error)
            }
        }
        if let first = try known.get(), first.failure == nil || !command.retriesRefused {
            return first
        }
        let outcome = write(command, entry)
        sessions.withLock {
            $0.remember(outcome, session: session, sequence: command.sequence, at: entry.index)
        }
        return outcome
    }

    private func write(_ command: WriteCommand, _ entry: RaftEntry) -> AppliedOutcome {
        do throws(DatabaseError) {
            let rowCount = try write(command, entry.term, version: entry.index)
            return AppliedOutcome(index: entry.index, term: entry.term, rowCount: rowCount)
        } catch {
            return AppliedOutcome(index: entry.index, term: entry.term, error: error)
        }
    }

    private func write(
        _ command: WriteCommand, _ term: RaftTerm, version: RaftIndex
    ) throws(DatabaseError) -> Int {
        let table = try table(for: command)
        if let condition = command.condition { try check(condition) }
        return try write(
            table.batch(command), of: command, to: table, term, version: version)
    }

    /// The table that a write is for. Throws if it can't take the batch's columns.
    func table(for command: WriteCommand) throws(DatabaseError) -> Table {
        guard let table = catalog.withLock({ $0.byID[command.tableID] }) else {
            throw DatabaseError(
                .notFound,
                """
                the table was dropped, or got other columns, before the batch was applied; \
                check its columns, then write again
                """,
                reason: .tableAltered
            )
        }
        let isDelete = command.operation == .delete
        guard isDelete ? table.isKeyed : command.layout == .allColumns else {
            throw DatabaseError(
                .failedPrecondition,
                "table \"\(table.name)\": the batch's columns don't match its operation")
        }
        return table
    }

    func write(
        _ batch: ArrowRecordBatch, of command: WriteCommand, to table: Table, _ term: RaftTerm,
        version: RaftIndex
    ) throws(DatabaseError) -> Int {
        let unsealedByteCount = table.store.changes.memoryByteCount
        defer { changed(table, unsealedByteCount: unsealedByteCount) }
        if let part = command.part {
            return try write(part, of: command, batch, to: table, term, version: version)
        }
        var rowCount = batch.rowCount
        do throws(StoreError) {
            switch command.operation {
            case .delete:
                rowCount = try table.store.delete(
                    batch, keyColumns: table.keyPositions(in: command.layout), version: version)
            case .insert: try table.store.insert(batch, version: version)
            default: table.store.upsert(batch, version: version)
            }
        } catch {
            throw DatabaseError(error, table: table.name)
        }
        if rowCount > 0 { noteChange([batch], command.operation, table, at: version) }
        return rowCount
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

    // MARK: Batches in parts

    /// Adds a part to the staged batch; with the last one all of it is written.
    private func write(
        _ part: BatchPart, of command: WriteCommand, _ batch: ArrowRecordBatch, to table: Table,
        _ term: RaftTerm, version: RaftIndex
    ) throws(DatabaseError) -> Int {
        var staged = stagedBatch.withLock { $0.take() }
        if part.number == 0, let streamID = command.streamID {
            staged?.discard()
            staged = StagedBatch(
                streamID: streamID, term: term, table: table, writeID: command.tableID,
                operation: command.operation, layout: command.layout)
        }
        guard staged?.isContinued(by: command, part) == true else {
            staged?.discard()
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
            return batch.rowCount
        }
        guard let staged else { return 0 }
        do throws(StoreError) {
            let rowCount = try staged.finish(version: version)
            if rowCount > 0 { noteChange(staged.parts, command.operation, table, at: version) }
            return rowCount
        } catch {
            throw DatabaseError(error, table: table.name)
        }
    }

    /// Forgets the staged batch if the condition holds.
    private func dropStagedBatch(where isOver: (StagedBatch) -> Bool) {
        let dropped = stagedBatch.withLock { staged -> StagedBatch? in
            guard let batch = staged, isOver(batch) else { return nil }
            staged = nil
            return batch
        }
        dropped?.discard()
    }

    // MARK: Tables

    private func create(
        _ command: CreateTableCommand, _ entry: RaftEntry
    ) throws(DatabaseError) -> AppliedOutcome {
        let definition = try TableDefinition(
            name: command.name, schemaMessage: command.schemaMessage,
            primaryKey: command.primaryKey)
        let (existing, count) = catalog.withLock { ($0.byName[command.name], $0.count) }
        if let existing {
            let isSame =
                existing.primaryKey == definition.primaryKey
                && existing.schema.hasSameFields(as: definition.schema)
            if command.ifNotExists && isSame {
                return AppliedOutcome(index: entry.index, term: entry.term, rowCount: 0)
            }
            throw DatabaseError(
                .alreadyExists,
                "table \"\(command.name)\" exists already"
                    + (isSame ? "" : ", with different columns or a different primary key")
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
        let table = Table(id: entry.index, definition: definition, store: storeConfiguration)
        catalog.withLock { $0.add(table) }
        changeFeed.begin(table.writeID, at: entry.index, isNew: true)
        return AppliedOutcome(index: entry.index, term: entry.term, rowCount: 0)
    }

    private func alter(
        _ command: AlterTableCommand, _ entry: RaftEntry
    ) throws(DatabaseError) -> AppliedOutcome {
        guard let table = catalog.withLock({ $0.byID[command.tableID] }) else {
            throw DatabaseError(
                .notFound,
                "the table was dropped before its columns were assigned types; write again",
                reason: .tableAltered)
        }
        // Where another stream was faster, the leader looks again what is missing.
        if table.writeID == command.tableID {
            let altered = try table.altered(
                command.schemaMessage, at: entry.index, limit: scanLimit(columnCount: 0),
                store: storeConfiguration)
            if let staged = stagedBatch.withLock({ $0 }), staged.table.id == table.id {
                let moved = try staged.moved(to: altered)
                stagedBatch.withLock { $0 = moved }
            }
            catalog.withLock { $0.add(altered) }
            changeFeed.redefine(
                table.writeID, table.schema, to: altered.writeID, at: entry.index)
            tablesWithJobs.withLock { $0[table.writeID] = nil }
            changed(altered, unsealedByteCount: table.store.changes.memoryByteCount)
        }
        return AppliedOutcome(index: entry.index, term: entry.term, rowCount: 0)
    }

    /// - Parameter mergesUnkeyed: whether to merge also the files of a table without a key, as all members do.
    private func compact(
        _ id: UInt64, _ entry: RaftEntry, mergesUnkeyed: Bool
    ) throws(DatabaseError) -> AppliedOutcome {
        guard let table = catalog.withLock({ $0.byID[id] }) else {
            throw DatabaseError(
                .notFound, "the table was dropped before it was compacted", reason: .tableNotFound)
        }
        let unsealedByteCount = table.store.changes.memoryByteCount
        if table.isKeyed || mergesUnkeyed { table.store.compact() } else { table.store.seal() }
        changed(table, unsealedByteCount: unsealedByteCount)
        return AppliedOutcome(index: entry.index, term: entry.term, rowCount: 0)
    }

    /// An empty table takes the place of the full one; whoever reads that isn't disturbed.
    private func truncate(
        _ id: UInt64, _ entry: RaftEntry
    ) throws(DatabaseError) -> AppliedOutcome {
        guard let table = catalog.withLock({ $0.byID[id] }) else {
            throw DatabaseError(
                .notFound, "the table was dropped before it was emptied", reason: .tableAltered)
        }
        _ = try empty(table, as: entry.index, at: entry.index)
        return AppliedOutcome(
            index: entry.index, term: entry.term, rowCount: table.store.capture().rowCount)
    }

    /// Replaces a table by an empty one with the same definition and another ID, and returns that.
    func empty(_ table: Table, as id: UInt64, at index: RaftIndex) throws(DatabaseError) -> Table {
        let definition = try TableDefinition(
            name: table.name, schemaMessage: table.schemaMessage, primaryKey: table.primaryKey)
        catalog.withLock { $0.noteTruncation(of: table, newID: id) }
        changeFeed.truncate(table.writeID, to: id, at: index)
        let empty = Table(id: id, definition: definition, store: storeConfiguration)
        if id < index { empty.markChanged(at: index) }
        replace(table, with: empty)
        changeFeed.end(table.writeID, .dropped)
        return empty
    }

    func drop(
        _ name: String, _ entry: RaftEntry
    ) throws(DatabaseError) -> AppliedOutcome {
        let table = try find(name)
        replace(table, with: nil)
        changeFeed.end(table.writeID, .dropped)
        return AppliedOutcome(index: entry.index, term: entry.term, rowCount: 0)
    }

    /// Takes a table out of the catalog. Its successor appears in the same step, because scans look tables up while entries are
    /// applied.
    func replace(_ table: Table, with successor: Table?) {
        catalog.withLock { catalog in
            catalog.remove(table)
            if let successor { catalog.add(successor) }
        }
        release(table)
    }

    /// Stops accounting for a table that has left the catalog.
    func release(_ table: Table) {
        dropStagedBatch { $0.table.id == table.id }
        unsealedByteCount.withLock { $0 -= table.store.changes.memoryByteCount }
        tablesWithJobs.withLock { $0[table.writeID] = nil }
    }
}
