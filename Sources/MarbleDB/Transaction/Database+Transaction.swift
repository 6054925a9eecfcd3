import MarbleArrow
import MarbleArrowNIO
package import MarbleRaft
import MarbleReplication
import MarbleStore
package import NIOCore

extension Database {
    /// A proposal of writes that take effect together, or not at all.
    ///
    /// - Parameters:
    ///   - index: refuses them if one of `tables` has changed since this entry of the log; nil for no such condition.
    /// - Throws: as `TableWriter` for rows that a table can't take; `resourceExhausted` if they don't fit into one entry.
    package func transactionCommand(
        _ writes: [TableWrite], unchangedSince index: RaftIndex?, tables: [String]
    ) throws(DatabaseError) -> ByteBuffer {
        try checkCommands5()
        var payloads: [ByteBuffer] = []
        var insertedTables: Set<String> = []
        var (rowCount, byteCount) = (0, 0)
        for write in writes {
            guard write.operation != .insert || insertedTables.insert(write.table).inserted else {
                throw DatabaseError(
                    .invalidArgument,
                    "table \"\(write.table)\": put all rows that are inserted into it into one write"
                )
            }
            let schemaMessage = ByteBuffer(bytes: ArrowIPC.encodeSchema(write.rows.schema))
            let writer = try writer(table: write.table, schemaMessage: schemaMessage)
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
        var condition: WriteCondition?
        if let index {
            condition = WriteCondition(index: index, tableIDs: try writeIDs(of: tables))
        }
        return CommandEncoder.transaction(payloads, rowCount: rowCount, condition: condition)
    }

    /// Throws the error of a write on a condition if one of the tables has changed after an entry of the log.
    package func checkUnchanged(
        _ tables: [String], since index: RaftIndex
    ) throws(DatabaseError) {
        try check(WriteCondition(index: index, tableIDs: writeIDs(of: tables)))
    }

    private func writeIDs(of tables: [String]) throws(DatabaseError) -> [UInt64] {
        var ids: [UInt64] = []
        for name in tables { ids.append(try find(name).writeID) }
        return ids
    }

    func checkCommands5() throws(DatabaseError) {
        guard membersHave(.commands5) else {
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
        var rowCount = 0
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
}
