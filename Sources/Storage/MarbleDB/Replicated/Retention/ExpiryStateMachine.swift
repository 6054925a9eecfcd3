import MarbleArrow
import MarbleRaft
import MarbleStore

/// Applies the commands that remove expired rows and rewrite runs of mostly dead rows.
///
/// Both do nothing if their table is gone. Nobody waits for them, and the leader proposes them again when they are due.
struct ExpiryStateMachine: Sendable {
    let catalog: SharedCatalog
    let storage: TableStorage
    let changeFeed: ChangeFeed
    let journal: JournalWriter

    /// The period is subtracted here, so that a command that was overtaken by a longer period removes nothing too early.
    func expire(_ id: UInt64, at time: CommitTime, version index: RaftIndex) throws(DatabaseError)
        -> Int
    {
        guard let table = catalog.withLock({ $0.byID[id] }),
            let expiry = table.options.retention?.expiry(at: time, in: table.schema)
        else { return 0 }
        defer { catalog.changes.note(table) }
        journal.closeTail(of: table)
        let isHeld = journal.isHeld(table)
        let expired: JournalWriter.Pending? = isHeld ? nil : journal.prepare(expiry, of: table)
        let held: CapturedChange?
        let rowCount: Int
        do throws(StoreError) {
            held = isHeld ? try CapturedChange(expiry, of: table) : nil
            rowCount = try table.store.expire(expiry, version: index)
        } catch {
            // The other replicas have removed the rows.
            storage.fail(error)
            throw DatabaseError(error, table: table.name)
        }
        if table.store.holdsDeadRows { table.store.releaseDeadRows() }
        if rowCount > 0 || table.isDistributed {
            let change: TableChange = try change(expiry, of: table, at: index)
            changeFeed.note(expiry, of: table.writeID, at: index)
            changeFeed.add(change, to: table.writeID)
            journal.append(.expire, values: change.batches.first, to: table, at: index)
            journal.append(expired, at: index)
            if let held { journal.append(held, to: table, at: index) }
        }
        // No node knows the count of a distributed table.
        return table.isDistributed ? 0 : min(rowCount, Int(UInt32.max))
    }

    /// Subscribers get one row, which has the cut-off in the retention column.
    private func change(_ expiry: RowExpiry, of table: Table, at index: RaftIndex)
        throws(DatabaseError) -> TableChange
    {
        let bytes: [UInt8] = withUnsafeBytes(of: expiry.cutoff.littleEndian) {
            Array($0.prefix(expiry.type.byteWidth ?? 8))
        }
        return try withTableErrors(table.name) {
            let cutoff = try ArrowArray(
                type: expiry.type, length: 1, validity: nil, values: ArrowBuffer(bytes))
            let row = try ArrowRecordBatch(
                schema: table.schema.select([expiry.column]), columns: [cutoff])
            return TableChange(index: index, operation: .expire, batches: [row], byteCount: 512)
        }
    }

    func rewrite(_ runs: [RunAddress], of id: UInt64) {
        if let table = catalog.withLock({ $0.byID[id] }) {
            storage.changing(table) { table.store.rewrite(runs) }
        }
    }
}
