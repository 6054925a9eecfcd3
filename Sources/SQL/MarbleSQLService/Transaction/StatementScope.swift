internal import MarbleArrow
internal import MarbleDB
internal import MarbleFlight
internal import NIOConcurrencyHelpers

/// One attempt of a statement: the snapshot that it reads, and its read set and write set.
///
/// Every read of a statement goes through its scope, including the scans of the SQL process. No statement form can therefore
/// write without its reads being validated.
final class StatementScope: StatementAttempt, Sendable {
    private struct State {
        /// Nil until a statement outside a transaction reads its first table.
        var transaction: DatabaseTransaction?
        /// The tables that the statement was planned for, by name.
        var plannedIDs: [String: UInt64] = [:]
        var scannedTables: Set<String> = []
        /// What a statement outside a transaction has read. Scans add to it while `modify` runs.
        var reads: ReadSet = ReadSet(index: 0)
        /// Whether writes are collected in `transaction`, where later reads see them.
        var buffersWrites: Bool
        /// What the latest run of the statement has scanned, in which state of the SQL process.
        var numbered: (rows: NumberedRows, stateID: UInt64)?
        /// The only write of a statement that doesn't buffer.
        var write: (rows: TableWrite, table: DatabaseState.TableOutline)?
        /// Whether that write may become a draft because of the estimated size of its previous values.
        var draftsByEstimate: Bool = false
        var isDraftedByEstimate: Bool = false
        /// The `ChangeMemory.weight` of the rows that were written.
        var writtenWeight: Int = 0
        var appliedWriteCount: Int = 0
    }

    private let host: any SQLHost
    private var database: Database { host.database }
    private let parent: (transaction: SQLTransaction, copy: SQLTransaction.Copy)?
    private let state: NIOLockedValueBox<State>
    /// The index whose definitions the statement is planned for.
    private let plannedAt: UInt64

    /// The scope of a statement outside a transaction.
    init(_ host: any SQLHost, draftsByEstimate: Bool = true) {
        self.host = host
        (parent, plannedAt) = (nil, host.database.lastApplied)
        state = NIOLockedValueBox(State(buffersWrites: false, draftsByEstimate: draftsByEstimate))
    }

    /// The scope of a statement in a transaction.
    init(_ host: any SQLHost, in transaction: SQLTransaction) async throws {
        let copy = try await transaction.copy(from: host)
        self.host = host
        (parent, plannedAt) = ((transaction, copy), copy.transaction.state.index)
        state = NIOLockedValueBox(State(transaction: copy.transaction, buffersWrites: true))
    }

    var isInTransaction: Bool { parent != nil }

    /// The snapshot of the statement's transaction, if the catalog has changed since.
    var olderSnapshot: DatabaseState? {
        parent.flatMap { $0.transaction.hasOlderCatalog ? $0.copy.transaction.state : nil }
    }

    /// Whether reads are validated.
    var recordsReads: Bool { parent?.transaction.validatesReads ?? true }

    // MARK: Reading

    /// The table that a name stands for: in the snapshot if there is one, else in the catalog.
    func table(_ name: String) throws -> DatabaseState.TableOutline {
        try state.withLockedValue { state in
            let snapshot = state.transaction?.state
            let table = try StatementAccess(host).table(name) { () throws(DatabaseError) in
                if let snapshot {
                    try snapshot.outline(of: name)
                } else {
                    try database.catalog.outline(of: name)
                }
            }
            if state.plannedIDs[table.name] == nil { state.plannedIDs[table.name] = table.id }
            return table
        }
    }

    /// The tables that the statement was planned for, and may write. Throws in a read-only transaction.
    func writableTables() throws -> [DatabaseState.TableOutline] {
        try parent?.transaction.checkWritable()
        return try state.withLockedValue { $0.plannedIDs }.keys.filter {
            host.access.allows(.writer, table: $0)
        }.map(table)
    }

    /// A statement that was planned for an outdated definition can fail in many ways. This returns a conflict for all of them, and
    /// any other error as it is.
    func diagnose(_ error: any Error) async -> any Error {
        guard let status = error.knownStatus,
            [.notFound, .failedPrecondition, .invalidArgument].contains(status.code),
            (try? await host.linearize()) != nil
        else { return error }
        // A transaction continues after a change of options.
        let outdated: [String: UInt64] = state.withLockedValue { $0.plannedIDs }.filter {
            name, id in
            (try? database.catalog.outline(of: name))?.id != id
                || parent == nil && database.catalog.isRedefined(table: name, after: plannedAt)
        }
        return outdated.keys.min().map { ReadSet(index: plannedAt).conflict(in: $0).status }
            ?? error
    }

    /// The tables as the statement sees them. Outside a transaction, the first call takes the snapshot, of these tables only.
    ///
    /// - Parameter tables: nil for all.
    func snapshot(of tables: [String]?) async throws -> DatabaseState {
        if let known = state.withLockedValue({ $0.transaction?.state }) { return known }
        let captured = try await host.state(of: tables)
        return try state.withLockedValue { state in
            if let transaction = state.transaction { return transaction.state }
            let transaction = DatabaseTransaction(
                database, snapshot: tables == nil ? captured : captured.byOwnNames)
            state.transaction = transaction
            for table in transaction.state.outlines
            where state.plannedIDs[table.name, default: table.id] != table.id {
                throw Self.altered(table.name)
            }
            return transaction.state
        }
    }

    /// The rows with some keys, and the positions of those among the keys that exist.
    func rows(
        withKeys keys: ArrowRecordBatch, of table: DatabaseState.TableOutline
    ) async throws -> (rows: ArrowRecordBatch, found: [Int]) {
        let rows = try await rows(of: table)
        record { $0.add(keys: keys, of: table) }
        return try await rows.rows(withKeys: keys, of: table.name)
    }

    /// Scans the key columns of the snapshot. It isn't recorded as a read.
    func scanKeys(
        of table: DatabaseState.TableOutline, _ body: (ArrowRecordBatch) throws -> Void
    ) async throws {
        var request = ScanRequest(table: table.name)
        request.columns = table.primaryKey
        request.isUnordered = true
        try await rows(of: table).scan(request, body)
    }

    private func rows(of table: DatabaseState.TableOutline) async throws -> SnapshotRows {
        SnapshotRows(try await snapshot(of: [table.name]), of: database)
    }

    /// Records a scan of the snapshot, before it begins.
    func recordScan(
        of table: DatabaseState.TableOutline, condition: String?, parameters: [ScanParameter] = []
    ) {
        _ = state.withLockedValue { $0.scannedTables.insert(table.name) }
        record { $0.add(scanOf: table, condition: condition, parameters: parameters) }
    }

    /// Records a scan that needs only the rows with some keys.
    func recordScan(of table: DatabaseState.TableOutline, keys: ArrowRecordBatch) {
        _ = state.withLockedValue { $0.scannedTables.insert(table.name) }
        record { $0.add(keys: keys, of: table) }
    }

    /// Records that the statement depends on a table's options, constraints, indexes and partitioning.
    func recordSettings(of table: DatabaseState.TableOutline) {
        record { $0.add(settingsOf: table) }
    }

    /// Keeps the rows that the SQL process reads with their numbers. A late scan of an earlier run is ignored.
    func noteScan(of rows: NumberedRows, inState stateID: UInt64) {
        state.withLockedValue { state in
            if state.numbered?.stateID ?? 0 <= stateID { state.numbered = (rows, stateID) }
        }
    }

    var numberedRows: NumberedRows? { state.withLockedValue { $0.numbered?.rows } }

    func hasScanned(_ table: DatabaseState.TableOutline) -> Bool {
        state.withLockedValue { $0.scannedTables.contains(table.name) }
    }

    private func record(_ body: (inout ReadSet) -> Void) {
        guard recordsReads else { return }
        // A transaction depends on a read even if the statement then fails.
        var reads = ReadSet(index: parent?.copy.transaction.state.index ?? 0)
        body(&reads)
        if let parent { return parent.transaction.record(reads) }
        state.withLockedValue { if $0.transaction != nil { $0.reads.formUnion(reads) } }
    }

    /// The transaction of a statement that isn't part of another, with its reads.
    private var ownTransaction: DatabaseTransaction? {
        let state: State = state.withLockedValue { $0 }
        var transaction: DatabaseTransaction? = state.transaction
        transaction?.reads.formUnion(state.reads)
        return transaction
    }

    /// What a statement outside a transaction has read so far; nil before its first read.
    func reads() async throws -> ReadSet? {
        try await ownTransaction?.completedReads()
    }

    // MARK: Writing

    /// Lets the statement write several times, and read its own writes.
    ///
    /// - Parameter byteCountMax: the limit without commits in parts, for a statement outside a transaction that has taken its snapshot.
    func bufferWrites(byteCountMax: Int? = nil) {
        state.withLockedValue { state in
            state.buffersWrites = true
            if let byteCountMax, parent == nil { state.transaction?.byteCountMax = byteCountMax }
        }
    }

    /// Prepares for writes to a table that may not fit into memory. Its `UNIQUE` constraints are then checked only by the commit.
    func beginDraft(of table: DatabaseState.TableOutline) async throws {
        bufferWrites()
        _ = try await snapshot(of: [table.name])
        try state.withLockedValue { try $0.transaction?.beginDraft(of: table.name) }
    }

    /// The size above which a statement's rows become a draft; nil if they never do.
    ///
    /// - Parameter deletingKeys: a lone delete is logged directly while it can be, because staging needs free disk space.
    func draftThreshold(deletingKeys: Bool) -> Int? {
        database.drafting.thresholdByteCount.map {
            deletingKeys && !state.withLockedValue({ $0.buffersWrites })
                ? max(
                    $0,
                    min(
                        host.statementByteCountMax - (32 << 10),
                        host.database.storage.memoryLimit / 6)) : $0
        }
    }

    /// Whether the statement has a draft only because of the estimated size of its previous values.
    var isDraftedByEstimate: Bool { state.withLockedValue { $0.isDraftedByEstimate } }

    func isDrafted(_ table: DatabaseState.TableOutline) -> Bool {
        state.withLockedValue { $0.transaction?.isDrafted(table.name) == true }
    }

    /// Changes the transaction, which must have its snapshot, without holding the lock.
    func modify<Value>(_ body: (inout DatabaseTransaction) async throws -> Value) async throws
        -> Value
    {
        guard var transaction = state.withLockedValue({ $0.transaction }) else {
            throw FlightError(.internal, "the statement has no snapshot")
        }
        let value: Value = try await body(&transaction)
        state.withLockedValue { $0.transaction = transaction }
        return value
    }

    /// Counts the buffered writes. A large batch takes several, so a `write` that fails may have applied some.
    var appliedWriteCount: Int { state.withLockedValue { $0.appliedWriteCount } }

    /// Nil if rows of this `ChangeMemory.weight` need no reservation.
    func memory(forWeight weight: Int) -> ChangeMemory? {
        ChangeMemory.isFree(weight: weight) ? nil : ChangeMemory(host, in: parent?.transaction)
    }

    /// Adds rows to the write set.
    ///
    /// - Parameter dropsLateRows: whether an upsert obeys the table's version column, unlike an update.
    /// - Returns: how many rows were changed; nil if only the commit determines that.
    func write(
        _ rows: ArrowRecordBatch, _ operation: RowOperation, to table: DatabaseState.TableOutline,
        dropsLateRows: Bool = false
    ) async throws -> Int? {
        guard rows.rowCount > 0 else { return 0 }
        let weight = state.withLockedValue { state in
            state.writtenWeight += ChangeMemory.weight(of: rows)
            return state.writtenWeight
        }
        // Whatever has produced the batch has reserved its memory.
        try await memory(forWeight: weight)?.hold(batchOf: 0, weight: weight)
        if rows.rowCount > 1,
            let threshold = draftThreshold(
                deletingKeys: operation == .delete && rows.rowCount <= host.statementRowCountMax),
            rows.byteCount > threshold
        {
            try await beginDraft(of: table)
        } else if rows.rowCount > 1,
            state.withLockedValue({ $0.draftsByEstimate && !$0.buffersWrites }),
            database.drafting.previousByteCount(
                of: operation, rowCount: rows.rowCount, in: table.name)
                > database.drafting.thresholdByteCount ?? .max
        {
            // For buffered writes, such as those of a transaction, the commit decides this.
            state.withLockedValue { $0.isDraftedByEstimate = true }
            try await beginDraft(of: table)
        }
        guard isDrafted(table) else {
            return try await write(part: rows, operation, to: table, dropsLateRows)
        }
        return try await BlockingExecutor.run {
            if operation == .delete {
                _ = try await modify { try await $0.fetchShards(of: table.name) }
            }
            var rowCount: Int = 0
            for part in rows.parts(byteCountMax: 2 * database.drafting.partByteCount) {
                try Task.checkCancellation()
                rowCount += try await write(part: part, operation, to: table, dropsLateRows) ?? 0
            }
            return rowCount
        }
    }

    private func write(
        part rows: ArrowRecordBatch, _ operation: RowOperation,
        to table: DatabaseState.TableOutline, _ dropsLateRows: Bool
    ) async throws -> Int? {
        var write: TableWrite = try await TableWrite(
            table: table.name, operation: operation, rows: rows, memory: host.makeWriteMemory()
        ).enforcingConstraints(
            of: table, in: database,
            evaluator: host.expressions, sequences: host.sequences)
        if !write.drawnColumns.isEmpty {
            bufferWrites()
            _ = try await snapshot(of: [table.name])
            write = try await modify { [write] in
                try await $0.keepingIdentities(
                    write, evaluator: host.expressions, sequences: host.sequences)
            }
        }
        if dropsLateRows, table.options.versionColumn != nil {
            bufferWrites()
            _ = try await snapshot(of: [table.name])
            write = try await modify { [write] in try await $0.withoutLateRows(write) }
            guard write.rows.rowCount > 0 else { return 0 }
        }
        guard state.withLockedValue({ $0.buffersWrites }) else {
            try database.drafting.check(byteCount: write.rows.byteCount)
            state.withLockedValue { $0.write = (write, table) }
            return nil
        }
        _ = try await snapshot(of: [table.name])
        guard let prepared = try await state.withLockedValue({ $0.transaction })?.prepare(write)
        else { return nil }
        do {
            return try state.withLockedValue { state -> Int? in
                let rowCount = try state.transaction?.apply(prepared)
                state.appliedWriteCount += 1
                return rowCount
            }
        } catch let error as DatabaseError where error.reason == .duplicateKey {
            // The client has learned that one of these keys or unique values exists.
            if !table.options.unique.isEmpty {
                record { $0.add(scanOf: table, condition: nil) }
            } else if let keys = try? table.keys(of: rows) {
                record { $0.add(keys: keys, of: table) }
            }
            throw error
        }
    }

    /// Removes all rows of a table, in a transaction, and returns how many there were.
    func empty(_ table: DatabaseState.TableOutline) async throws -> Int {
        let rowCount = try await rows(of: table).rowCount(of: table.name)
        try state.withLockedValue { try $0.transaction?.empty(table.name) }
        return rowCount
    }

    /// Hands the statement's writes to its transaction. False if the statement must run again.
    ///
    /// - Parameter hasRowsOfStatement: whether it has changed at least one row, and isn't an ingestion.
    func install(hasRowsOfStatement: Bool) throws -> Bool {
        guard let parent, let transaction = state.withLockedValue({ $0.transaction }) else {
            return false
        }
        var copy = parent.copy
        copy.transaction = transaction
        let targets: [String] = state.withLockedValue { Array($0.plannedIDs.keys) }
        let memory = host.caller?.memory
        defer { memory?.releaseRows() }
        return try parent.transaction.install(
            copy, reservedByteCount: memory?.rowByteCount ?? 0,
            hasPermanentTarget: targets.isEmpty || !targets.allSatisfy(QualifiedName.isTemporary),
            hasRowsOfStatement: hasRowsOfStatement)
    }

    /// What a statement outside a transaction has to commit; nil if it changed nothing.
    func commit() async throws -> Commit? {
        let state = state.withLockedValue { $0 }
        if let (write, table) = state.write {
            var reads = try await reads() ?? ReadSet(index: database.lastApplied)
            reads.add(definitionOf: table)
            return Commit(reads: reads, writes: [write])
        }
        guard let transaction = ownTransaction, !transaction.isEmpty else { return nil }
        let commit = try await transaction.commit()
        return commit.isEmpty ? nil : commit
    }

    static func altered(_ table: String) -> FlightError {
        FlightError(
            .notFound, "table \"\(table)\" was altered while the statement ran; run it again",
            reason: .tableAltered)
    }
}
