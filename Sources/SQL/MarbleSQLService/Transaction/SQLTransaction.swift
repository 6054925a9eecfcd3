internal import MarbleDB
internal import MarbleFlight
internal import MarbleSQLProcess
internal import MarbleSQLSyntax
internal import NIOConcurrencyHelpers

/// A transaction that a client has begun. Its snapshot is taken by its first statement.
///
/// A statement works on a copy, and installs the copy when it has succeeded. A statement that fails therefore changes nothing.
package final class SQLTransaction: Sendable {
    /// A statement's private copy of the transaction.
    struct Copy: Sendable {
        var transaction: DatabaseTransaction
        fileprivate var version: Int
    }

    /// The state of its `EffectMarker`.
    package enum Marker: Sendable {
        case missing, committed
        /// The client can't name the transaction after its connection has ended.
        case unneeded
    }

    private struct State {
        var transaction: DatabaseTransaction?
        /// The catalog's version just before the snapshot was taken.
        var catalogVersion = 0
        var awaitedViews: Set<String> = []
        var failedViews: FailedViews?
        /// Counts the changes of `transaction`.
        var version = 0
        /// What statements have read. Only `SERIALIZABLE` records it.
        var reads: ReadSet?
        /// Whether statements are refused. A statement may have found the transaction just before it ended.
        var isClosed = false
        var commitCount: Int = 0
        var hasChangingStatement: Bool = false
        var hasPreparedChange: Bool = false
        /// Whether a changing statement has had a permanent table as its target.
        var hasPermanentTarget: Bool = false
        var hasRowsOfStatements: Bool = false
        var irreversibleTables: Set<String> = []
        var committedTables: Set<String> = []
        var isOfDriver: Bool = false
        var savepoints: Savepoints = Savepoints()
        /// Counts the changing statements that no savepoint has undone.
        var changeCount: Int = 0
        var definitionCount: Int = 0
        var lastingEffect: String?
        var temporaryInputs: TemporaryInputs = TemporaryInputs()
        var marker: Marker = .missing
        var forbidsWrites: Bool = false
        var reservedByteCount: Int = 0

        var memoryByteCount: Int {
            (transaction?.memoryByteCount ?? 0) + (reads?.memoryByteCount ?? 0)
                + savepoints.byteCount
        }
    }

    package let name: String
    let mode: SQLTransactionMode
    private let database: Database
    /// It lasts as long as this object, and so also covers the commit.
    private let reservation: MemoryReservation
    private let state = NIOLockedValueBox(State())

    init(name: String, mode: SQLTransactionMode, _ database: Database, _ memory: CallerMemory) {
        self.name = name
        self.mode = mode
        self.database = database
        reservation = memory.reservation(for: .transaction)
    }

    /// What it has reserved for its changes, reads and savepoints.
    var memoryByteCount: Int { state.withLockedValue { $0.reservedByteCount } }

    /// Adjusts the reservation in steps, so that most small statements don't use the account.
    ///
    /// - Parameter transferred: how much a statement is about to release. Growth up to that size needs no free memory.
    private func reserve(adding byteCount: Int = 0, transferred: Int = 0, _ state: inout State)
        throws(FlightError)
    {
        let step = 16 << 10
        let wanted = (state.memoryByteCount + byteCount) / step * step
        guard wanted != state.reservedByteCount else { return }
        if wanted - state.reservedByteCount <= transferred,
            wanted <= reservation.memory.account.requestByteCountMax
        {
            reservation.force(to: wanted)
        } else {
            try reservation.resize(to: wanted)
        }
        state.reservedByteCount = wanted
    }

    /// Whether the commit validates reads. A read-only transaction is serializable at its snapshot without that.
    var validatesReads: Bool { mode.isolation == .serializable && !mode.isReadOnly }

    var hasSnapshot: Bool { state.withLockedValue { $0.transaction != nil } }

    var snapshot: DatabaseState? { state.withLockedValue { $0.transaction?.state } }

    /// The materialized views that are known to have caught up just before the snapshot was taken.
    var awaitedViews: Set<String> { state.withLockedValue { $0.awaitedViews } }

    /// The materialized views that had failed when the snapshot was taken. A later repair doesn't reach its rows.
    var failedViews: FailedViews? {
        state.withLockedValue { $0.transaction == nil ? nil : $0.failedViews }
    }

    package var hasChanges: Bool { state.withLockedValue { $0.transaction?.isEmpty == false } }

    /// Whether a statement that changes rows has succeeded since the last commit, even if it found no rows.
    var hasChangingStatement: Bool { state.withLockedValue { $0.hasChangingStatement } }

    /// Whether it has such a statement, or one was prepared in it.
    var mayChangeRows: Bool {
        state.withLockedValue { $0.hasChangingStatement || $0.hasPreparedChange }
    }

    /// Notes a changing statement that had no parameters to run with.
    package func noteChangingStatement(on table: String?) {
        let isPermanent: Bool = table.map(QualifiedName.isTemporary) != true
        state.withLockedValue { state in
            state.hasChangingStatement = true
            if isPermanent { state.hasPermanentTarget = true }
        }
    }

    package func notePreparedChange() { state.withLockedValue { $0.hasPreparedChange = true } }

    /// Notes that a driver has begun it by Flight SQL's action, and so perhaps without the program's knowledge.
    package func noteBeginByDriver() { state.withLockedValue { $0.isOfDriver = true } }

    /// Whether DDL on a temporary object leaves it open. Until a driver's transaction has a changing statement on a permanent
    /// table, programs rely on such DDL to renew the snapshot, and to let later ingestions commit on their own.
    var outlastsTemporaryDefinition: Bool {
        state.withLockedValue { !$0.isOfDriver || $0.hasPermanentTarget }
    }

    /// Whether anything but an ingestion has changed at least one row.
    var hasRowsOfStatements: Bool { state.withLockedValue { $0.hasRowsOfStatements } }

    /// The tables into which an ingestion was committed although it belonged to the transaction. A rollback can't undo that.
    var irreversibleTables: Set<String> { state.withLockedValue { $0.irreversibleTables } }

    func noteIrreversibleIngestion(into table: String) {
        state.withLockedValue { state in
            state.irreversibleTables.insert(table)
            state.savepoints.noteCommit(changeCount: .max)
        }
    }

    /// The size of the rows that it has changed.
    var byteCount: Int { state.withLockedValue { $0.transaction?.byteCount ?? 0 } }

    /// Whether it has updated or deleted rows of a table, so that another write to the table can conflict with it.
    func depends(on table: String) -> Bool {
        state.withLockedValue { $0.transaction?.reads.tablesWithRows.contains(table) ?? false }
    }

    /// Whether the snapshot may have other tables or columns than the catalog has now.
    var hasOlderCatalog: Bool {
        state.withLockedValue {
            $0.transaction != nil && $0.catalogVersion != database.catalog.version
        }
    }

    /// Makes the rest of it read-only.
    package func forbidWrites() { state.withLockedValue { $0.forbidsWrites = true } }

    /// Throws unless the transaction may write.
    func checkWritable() throws(FlightError) {
        guard mode.isReadOnly || state.withLockedValue({ $0.forbidsWrites }) else { return }
        throw FlightError(
            .failedPrecondition,
            "the transaction is READ ONLY, and the statement writes; end the transaction first",
            reason: .readOnlyTransaction)
    }

    /// A copy for a statement. Takes the snapshot if there is none yet.
    func copy(from host: any SQLHost, awaitedViews: Set<String> = []) async throws -> Copy {
        while true {
            let (transaction, version) = try state.withLockedValue { state in
                guard !state.isClosed else { throw SQLTransactions.notOpen }
                return (state.transaction, state.version)
            }
            if let transaction { return Copy(transaction: transaction, version: version) }
            let catalogVersion = database.catalog.version
            let failedViews = database.catalog.failedViews
            let snapshot = try await host.state(of: nil)
            state.withLockedValue { state in
                // A concurrent statement may have taken a snapshot meanwhile, or even committed it.
                guard state.transaction == nil, state.version == version else { return }
                (state.catalogVersion, state.awaitedViews) = (catalogVersion, awaitedViews)
                state.failedViews = failedViews
                let begun = DatabaseTransaction(database, snapshot: snapshot)
                state.transaction = begun
                state.savepoints.update { $0 = begun }
            }
        }
    }

    /// Makes a statement's changes the transaction's. False if a concurrent statement has changed the transaction since the copy
    /// was made; the statement must then run again.
    ///
    /// - Parameter reservedByteCount: what the statement has reserved for its rows.
    func install(
        _ copy: Copy, reservedByteCount: Int, hasPermanentTarget: Bool, hasRowsOfStatement: Bool
    ) throws -> Bool {
        try state.withLockedValue { state in
            guard state.version == copy.version, !state.isClosed else { return false }
            let growth =
                copy.transaction.memoryByteCount - (state.transaction?.memoryByteCount ?? 0)
            let hasFreedRows =
                growth < copy.transaction.byteCount - (state.transaction?.byteCount ?? 0)
            try reserve(
                adding: growth + (hasFreedRows ? state.savepoints.retainableByteCount : 0),
                transferred: reservedByteCount, &state)
            if hasFreedRows { state.savepoints.noteFreedRows() }
            state.transaction = copy.transaction
            state.version += 1
            state.changeCount += 1
            state.hasChangingStatement = true
            if hasPermanentTarget { state.hasPermanentTarget = true }
            if hasRowsOfStatement { state.hasRowsOfStatements = true }
            return true
        }
    }

    /// Lets `body` change which tables the snapshot has, if there is a snapshot. Concurrent statements run again.
    ///
    /// It is called for the copy of each savepoint, and last for the transaction itself.
    func adopt(_ body: (inout DatabaseTransaction) -> Void) {
        state.withLockedValue { state in
            guard var transaction = state.transaction.take() else { return }
            // The reads of a table that is replaced must go with it.
            if let reads = state.reads.take() { transaction.reads.formUnion(reads) }
            state.savepoints.update { saved in
                guard var copy = saved.take() else { return }
                body(&copy)
                saved = copy
            }
            body(&transaction)
            state.transaction = transaction
            state.version += 1
        }
    }

    /// Returns whether a rollback has passed DDL, which it can't undo.
    func perform(_ change: SQLSavepointChange) throws -> Bool {
        try state.withLockedValue { state in
            guard !state.isClosed else { throw SQLTransactions.notOpen }
            // Removed savepoints and undone changes return their memory.
            defer { try? reserve(&state) }
            switch change.action {
            case .define:
                let savepoint = Savepoints.Savepoint(
                    name: change.name, transaction: state.transaction,
                    forbidsWrites: state.forbidsWrites, changeCount: state.changeCount,
                    definitionCount: state.definitionCount)
                try reserve(adding: savepoint.byteCount, &state)
                try state.savepoints.add(savepoint)
            case .release: try state.savepoints.release(change.name)
            case .rollBack:
                var saved = try state.savepoints.rollBack(to: change.name)
                assert(
                    (saved.transaction == nil) == (state.transaction == nil),
                    "savepoints share the snapshot")
                // The client has seen the results of the undone statements, and may act on them.
                if validatesReads, let reads = state.transaction?.reads {
                    saved.transaction?.reads = reads
                }
                (state.transaction, state.changeCount) = (saved.transaction, saved.changeCount)
                state.forbidsWrites = saved.forbidsWrites
                state.version += 1
                return saved.definitionCount != state.definitionCount
            }
            return false
        }
    }

    /// Whether it has run DDL, which no rollback undoes.
    package var hasDefinitions: Bool { state.withLockedValue { $0.definitionCount > 0 } }

    var definitionCount: Int { state.withLockedValue { $0.definitionCount } }

    /// Describes one of its `LastingEffects`; nil if it can be repeated safely.
    package var lastingEffect: String? {
        state.withLockedValue { state in
            state.committedTables.min().map(SQLService.implicitCommit)
                ?? state.irreversibleTables.min().map(LastingEffects.ingestion)
                ?? (state.temporaryInputs.areOverwritten
                    ? LastingEffects.definition : state.lastingEffect)
        }
    }

    /// Whether other nodes know that it may have a lasting effect.
    package var marker: Marker {
        get { state.withLockedValue { $0.marker } }
        set { state.withLockedValue { $0.marker = newValue } }
    }

    func noteReads(of names: [String]) {
        state.withLockedValue { $0.temporaryInputs.noteReads(of: names) }
    }

    func note(_ step: TemporaryInputs.Step, of name: String, isApplied: Bool) {
        state.withLockedValue { $0.temporaryInputs.note(step, of: name, isApplied: isApplied) }
    }

    func noteLastingEffect(_ effect: String) { state.withLockedValue { $0.lastingEffect = effect } }

    func noteDefinition() { state.withLockedValue { $0.definitionCount += 1 } }

    /// Refuses all statements that haven't installed their changes yet.
    func close() { state.withLockedValue { $0.isClosed = true } }

    /// How often its changes were committed. It continues after the implicit commit of DDL.
    var commitCount: Int { state.withLockedValue { $0.commitCount } }

    /// The permanent tables whose changes were committed. A rollback can't undo those.
    package var committedTables: Set<String> { state.withLockedValue { $0.committedTables } }

    func recordCommit(_ commit: Commit, rowCount: Int64) {
        // A delete by key is a write even if the key doesn't exist.
        let written = rowCount == 0 ? [] : commit.writes.map(\.table)
        let tables = written + commit.emptiedTables + commit.drafts.map(\.name)
        state.withLockedValue { state in
            state.commitCount += 1
            state.committedTables.formUnion(tables.filter { !QualifiedName.isTemporary($0) })
        }
    }

    func record(_ reads: ReadSet) {
        state.withLockedValue { state in
            if state.reads == nil { state.reads = reads } else { state.reads?.formUnion(reads) }
            // Without memory, whole tables count as read. That can cause more conflicts, but no wrong commit.
            do { try reserve(&state) } catch {
                state.reads = state.reads?.widened
                try? reserve(&state)
            }
        }
    }

    /// Takes what the transaction has changed; nil if that is nothing. It then continues as if it had just begun.
    func takeCommit() async throws -> Commit? {
        let (taken, reads) = state.withLockedValue { state in
            state.version += 1
            (state.hasChangingStatement, state.hasPreparedChange) = (false, false)
            (state.hasPermanentTarget, state.hasRowsOfStatements) = (false, false)
            state.committedTables.formUnion(state.irreversibleTables)
            state.irreversibleTables = []
            if state.transaction?.isEmpty == false {
                state.savepoints.noteCommit(changeCount: state.changeCount)
            }
            state.savepoints.update { $0 = nil }
            return (state.transaction.take(), state.reads.take())
        }
        guard var transaction = taken, !transaction.isEmpty else { return nil }
        if let reads { transaction.reads.formUnion(reads) }
        let commit = try await transaction.commit()
        return commit.isEmpty ? nil : commit
    }

    /// Takes what the transaction has changed in some tables; nil if that is nothing. It must then adopt those tables again.
    func takeCommit(of tables: [String]) async throws -> Commit? {
        var part: DatabaseTransaction?
        adopt { part = $0.splitOff(tables) }
        if part != nil {
            state.withLockedValue { $0.savepoints.noteCommit(changeCount: $0.changeCount) }
        }
        guard let commit = try await part?.commit(), !commit.isEmpty else { return nil }
        return commit
    }
}
