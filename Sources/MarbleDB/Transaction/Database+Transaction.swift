import MarbleArrow
import MarbleArrowNIO
package import MarbleRaft
import MarbleReplication
import MarbleStore
package import NIOCore
import Synchronization

/// The log entries of a commit.
package enum CommitCommands: Sendable {
    case one(ByteBuffer)
    /// A large write. Its last part makes all rows visible.
    case parts(BatchParts)
}

extension Database {
    /// A proposal of writes that take effect together, or not at all.
    ///
    /// - Parameters:
    ///   - index: refuses them if one of `tables` has changed since this entry of the log; nil for no such condition.
    /// - Throws: as `TableWriter` for rows that a table can't take; `resourceExhausted` if they don't fit into one entry.
    package func transactionCommand(
        _ writes: [TableWrite], unchangedSince index: RaftIndex?, tables: [String]
    ) throws(DatabaseError) -> ByteBuffer {
        var condition: WriteCondition?
        if let index {
            condition = WriteCondition(index: index, tableIDs: try writeIDs(of: tables))
        }
        return try transactionCommand(writes, condition: condition, truncations: [])
    }

    private func transactionCommand(
        _ writes: [TableWrite], condition: WriteCondition?,
        truncations: [TransactionCommand.Truncation]
    ) throws(DatabaseError) -> ByteBuffer {
        try requireTransactions()
        var payloads: [ByteBuffer] = []
        var insertedTables: Set<String> = []
        var (rowCount, byteCount) = (0, 0)
        for write in writes {
            guard write.operation != .insert || insertedTables.insert(write.table).inserted else {
                throw DatabaseError(
                    .invalidArgument,
                    "table \"\(write.table)\": combine all inserts into this table in one write"
                )
            }
            let writer = try writer(for: write)
            guard write.rows.rowCount > 0, let payload = try writer.encode(write) else { continue }
            payloads.append(payload)
            rowCount += write.rows.rowCount
            byteCount += payload.readableBytes
        }
        let byteCountMax = configuration.entryByteCountMax ?? .max
        guard byteCount <= byteCountMax else {
            throw DatabaseError(
                .resourceExhausted,
                "the writes have \(byteCount) bytes together, the limit is \(byteCountMax); write fewer rows at once"
            )
        }
        return CommandEncoder.transaction(
            payloads, rowCount: rowCount, condition: condition, truncations: truncations)
    }

    /// The log entries that apply a commit. They have no condition: the leader validates the commit's reads with `WriteGate`.
    ///
    /// - Parameters:
    ///   - streamID: unique in the term; identifies the parts of a large write.
    ///   - spareIndexes: indexes of entries that created no table, one for each emptied table after the first. A table's ID is
    ///     a log index, and the commit's own entry provides only one.
    package func commands(
        for commit: Commit, streamID: UInt64, spareIndexes: [RaftIndex] = []
    ) throws(DatabaseError) -> CommitCommands {
        if let publication = commit.publication {
            return .one(try publishTableCommand(publication))
        }
        if commit.emptiedTables.isEmpty, commit.writes.count == 1, let write = commit.writes.first {
            let partsThreshold = min((configuration.entryByteCountMax ?? .max) / 2, 16 << 20)
            if write.rows.byteCount > partsThreshold, membersHave(.writeStreams),
                let parts = try writer(for: write).parts(write, streamID: streamID)
            {
                return .parts(parts)
            }
            // Every release can read a plain write, so an INSERT doesn't prevent a downgrade.
            if commit.reads.tablesWithRows.isEmpty,
                let payload = try writer(for: write).encode(write)
            {
                return .one(payload)
            }
        }
        var truncations: [TransactionCommand.Truncation] = []
        for (name, newID) in zip(commit.emptiedTables, [nil] + spareIndexes.map { Optional($0) }) {
            try require(.tableReplacement, for: "emptying a table in a transaction")
            truncations.append(.init(tableID: try find(name).writeID, newID: newID))
        }
        precondition(truncations.count == commit.emptiedTables.count, "too few spare indexes")
        return .one(try transactionCommand(commit.writes, condition: nil, truncations: truncations))
    }

    private func writer(for write: TableWrite) throws(DatabaseError) -> TableWriter {
        try writer(
            table: write.table,
            schemaMessage: ByteBuffer(bytes: ArrowIPC.encodeSchema(write.rows.schema)))
    }

    /// Throws `failedPrecondition` unless all members have a feature.
    func require(_ feature: RaftFeatures, for operation: String) throws(DatabaseError) {
        guard membersHave(feature) else {
            throw DatabaseError(
                .failedPrecondition,
                "\(operation) requires all nodes to run this version; upgrade the others",
                reason: .upgradeRequired)
        }
    }

    private func writeIDs(of tables: [String]) throws(DatabaseError) -> [UInt64] {
        var ids: [UInt64] = []
        for name in tables { ids.append(try find(name).writeID) }
        return ids
    }

    func requireTransactions() throws(DatabaseError) {
        guard membersHave(.transactions) else {
            throw DatabaseError(
                .failedPrecondition, "this needs all nodes to run this version; upgrade the others",
                reason: .upgradeRequired)
        }
    }

    /// Nothing is changed before it is known that nothing will be refused.
    func apply(
        _ command: TransactionCommand, _ entry: RaftEntry
    ) throws(DatabaseError) -> AppliedOutcome {
        if let condition = command.condition { try check(condition) }
        var checked: [(command: WriteCommand, table: Table, batch: ArrowRecordBatch)] = []
        for write in command.writes {
            let table = try table(for: write)
            let batch = try table.batch(write)
            if write.operation == .insert {
                do throws(StoreError) { try table.store.checkInsert(batch) } catch {
                    throw DatabaseError(error, table: table.name)
                }
            }
            checked.append((write, table, batch))
        }
        let truncated = try tables(truncatedBy: command, at: entry.index)
        let hasSteps = truncated.count + checked.count > 1
        if hasSteps { transactionEpoch.add(1, ordering: .sequentiallyConsistent) }
        defer { if hasSteps { transactionEpoch.add(1, ordering: .sequentiallyConsistent) } }
        var rowCount = 0
        for (table, newID) in truncated {
            rowCount += table.store.capture().rowCount
            let empty = try empty(table, as: newID, at: entry.index)
            for position in checked.indices where checked[position].table === table {
                checked[position].table = empty
            }
        }
        // Inserts come first, as they were checked against the tables as they are.
        let (inserts, others) = (
            checked.filter { $0.command.operation == .insert },
            checked.filter { $0.command.operation != .insert }
        )
        for (write, table, batch) in inserts + others {
            rowCount += try self.write(
                batch, of: write, to: table, entry.term, version: entry.index)
        }
        return AppliedOutcome(index: entry.index, term: entry.term, rowCount: rowCount)
    }

    /// The tables that a transaction empties, with the IDs of their successors.
    private func tables(
        truncatedBy command: TransactionCommand, at index: RaftIndex
    ) throws(DatabaseError) -> [(table: Table, newID: UInt64)] {
        var tables: [(table: Table, newID: UInt64)] = []
        for truncation in command.truncations {
            let newID = truncation.newID ?? index
            let catalog = catalog.withLock { $0 }
            guard let table = catalog.byID[truncation.tableID] else {
                throw DatabaseError(
                    .notFound, "the table was dropped before it was emptied", reason: .tableAltered)
            }
            guard !table.isKeyed, newID <= index, catalog.byID[newID] == nil,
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
}
