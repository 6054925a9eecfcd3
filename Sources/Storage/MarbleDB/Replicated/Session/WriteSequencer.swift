import MarbleRaft
import MarbleReplication
import Synchronization

/// Decides whether a write is applied: once for each sequence number of a session, and never after a refused batch of its stream.
final class WriteSequencer: Sendable {
    private let rows: RowStateMachine
    private let catalog: SharedCatalog
    private let features: MemberFeatures
    private let sessions: Mutex<SessionTable>
    private let refusedStreams = Mutex(RefusedStreams())
    /// Whether an operator has asked for snapshots that an earlier release can read.
    private let omitsImports: Atomic<Bool> = Atomic(false)
    private let hasForgotten: Atomic<Bool> = Atomic(false)

    init(
        _ configuration: DatabaseConfiguration, rows: RowStateMachine, catalog: SharedCatalog,
        features: MemberFeatures
    ) {
        self.rows = rows
        self.catalog = catalog
        self.features = features
        sessions = Mutex(SessionTable(configuration))
    }

    /// The replicated state.
    var state: (sessions: SessionTable, refusedStreams: RefusedStreams) {
        var stored: SessionTable = sessions.withLock { $0 }
        if !stored.imports.isEmpty, !storesImports { stored.imports = ImportLedger() }
        return (stored, refusedStreams.withLock { $0 })
    }

    /// Whether snapshots include the `ImportLedger`, which earlier releases can't read.
    private var storesImports: Bool {
        !omitsImports.load(ordering: .relaxed) && features.contains(.importLedger)
    }

    /// The same for the `SessionTargets` and the `ExpiryHorizons`.
    var storesTargets: Bool {
        !omitsImports.load(ordering: .relaxed) && features.contains(.sessionTargets)
    }

    func omitImportsFromSnapshots() { omitsImports.store(true, ordering: .relaxed) }

    /// Whether an operator has asked for data that the previous release can read.
    var preparesDowngrade: Bool { omitsImports.load(ordering: .relaxed) }

    func retainsImport(session name: String) -> Bool? {
        let hasRoom: Bool? = sessions.withLock { $0.hasRoom(forImport: name) }
        return hasRoom.map { $0 && storesImports }
    }

    func restore(sessions restored: SessionTable, refusedStreams refused: RefusedStreams) {
        sessions.withLock { $0 = restored }
        refusedStreams.withLock { $0 = refused }
    }

    func lastWrite(ofSession name: String) -> (sequence: UInt64, index: RaftIndex)? {
        sessions.withLock { $0.last(of: name) }
    }

    func takeHasForgotten() -> Bool { hasForgotten.exchange(false, ordering: .relaxed) }

    func hasRefused(session: String, sequence: UInt64) -> Bool {
        sessions.withLock { $0.hasRefused(session: session, sequence: sequence) }
    }

    func hasApplied(session: String, sequence: UInt64) -> Bool {
        sessions.withLock { sessions in
            (try? sessions.outcome(session: session, sequence: sequence)).map { $0.failure == nil }
                ?? false
        }
    }

    /// The refusal of a write whose sequence number was used for another table, or before its session's eviction; nil for any other.
    ///
    /// Replicas may differ in what they know of either, so the result must not affect the replicated state.
    func reuse(session: String, sequence: UInt64, tableID: UInt64) -> DatabaseError? {
        guard mayRepeat(session: session, sequence: sequence) else {
            return misdirection(session: session, sequence: sequence, tableID: tableID)
        }
        return DatabaseError(
            .failedPrecondition,
            "the session was evicted after it had reached sequence \(sequence), so an earlier attempt has probably written this batch; check the table, and use a new session name for new rows",
            reason: .sequenceTooOld)
    }

    /// The same before a table is created or altered for the write.
    func reuse(session: String, sequence: UInt64, table name: String) -> DatabaseError? {
        let id = catalog.withLock { $0.byName[name]?.writeID }
        if let refusal = reuse(session: session, sequence: sequence, tableID: id ?? 0) {
            return refusal
        }
        let isUsed = sessions.withLock {
            $0.target(session: session, sequence: sequence) != nil
                && $0.hasRoom(forImport: session) == nil
        }
        guard id == nil, isUsed else { return nil }
        return DatabaseError(
            .failedPrecondition,
            "table \"\(name)\" was not created, because sequence \(sequence) of the batch's session was used for another table, or one that has since been renamed or dropped; use a new session name or sequence number"
        )
    }

    private func mayRepeat(session: String, sequence: UInt64) -> Bool {
        sessions.withLock { $0.mayRepeat(session: session, sequence: sequence) }
    }

    private func misdirection(session: String, sequence: UInt64, tableID: UInt64) -> DatabaseError?
    {
        guard let number = sessions.withLock({ $0.target(session: session, sequence: sequence) }),
            let name = tableName(tableID)
        else { return nil }
        let (targets, isImport) = sessions.withLock {
            ($0.targets, $0.hasRoom(forImport: session) != nil)
        }
        // An import identifies its table in the names of its sessions.
        if targets[name] == number || isImport { return nil }
        let first = targets.name(of: number)
        // A rename or a drop may be in progress, which changes the catalog before the targets.
        let isOther = catalog.withLock { catalog in
            guard let table = catalog.byID[tableID] else { return false }
            return first.map { (catalog.byName[$0] ?? table) !== table } ?? true
        }
        guard isOther else { return nil }
        let other =
            first == nil
            ? "a table that has since been dropped, emptied or replaced" : "another table"
        return DatabaseError(
            .failedPrecondition,
            "the batch was not written to table \"\(name)\", because sequence \(sequence) of its session was used for \(other); use a new session name or sequence number"
        )
    }

    func hasWritten(session name: String, outside table: String) -> Bool {
        sessions.withLock { $0.hasWritten(session: name, outside: table) }
    }

    private func tableName(_ id: UInt64) -> String? { catalog.withLock { $0.byID[id]?.name } }

    /// Keeps the batches that reload an emptied table from being taken for retries.
    func forgetEmptiedTable(named name: String) { sessions.withLock { $0.targets.remove(name) } }

    /// Keeps a new table from being taken for a dropped one with its name.
    func forgetDroppedTables() {
        let tables = catalog.current.byName
        sessions.withLock { $0.targets.removeAll { tables[$0] == nil } }
    }

    /// What decides whether a write is carried out.
    struct Origin {
        var streamID: UInt64?
        var session: String?
        var sequence: UInt64
    }

    /// Whether `apply` would carry out a whole batch: its stream hasn't been refused, and its session doesn't know it.
    func isNew(_ origin: Origin, term: RaftTerm) -> Bool {
        guard refusedStreams.withLock({ $0.refusedIndex(of: origin.streamID, term: term) }) == nil
        else { return false }
        guard let session = origin.session else { return true }
        return sessions.withLock { sessions in
            do throws(DatabaseError) {
                return try sessions.outcome(session: session, sequence: origin.sequence) == nil
                    && !sessions.mayRepeat(session: session, sequence: origin.sequence)
            } catch {
                return false
            }
        }
    }

    /// Records the outcome of a session's write that was carried out without `apply`.
    func remember(_ outcome: AppliedOutcome, of origin: Origin, table: String) {
        guard let session = origin.session else { return }
        remember(outcome, session: session, sequence: origin.sequence, table: table)
    }

    private func remember(
        _ outcome: AppliedOutcome, session: String, sequence: UInt64, table: String?
    ) {
        let isPruningDue: Bool = sessions.withLock { sessions in
            let evictedCount = sessions.evictedCount
            let isDue = sessions.remember(
                outcome, session: session, sequence: sequence, at: outcome.index, table: table)
            if sessions.evictedCount < evictedCount { hasForgotten.store(true, ordering: .relaxed) }
            return isDue
        }
        if isPruningDue { pruneImports() }
    }

    /// Keeps the record of a table's imports and writes, after the catalog has got its new name.
    func followRename(ofTable old: String, to new: String) {
        if sessions.withLock({ $0.followRename(ofTable: old, to: new) }) { pruneImports() }
    }

    private func pruneImports() {
        let tables: [(id: UInt64, name: String)] = catalog.current.byName.values.map {
            (id: $0.id, name: $0.name)
        }
        sessions.withLock { $0.pruneImports(for: tables) }
    }

    /// What comes behind a refused batch in a client's stream has no effect, nor is it remembered for its
    /// session: the client will send it again.
    func apply(_ command: WriteCommand, _ entry: RaftEntry) -> AppliedOutcome {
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
        var isRepeated = false
        do throws(DatabaseError) {
            // A session's write is known by the whole batch.
            if let session = command.session, command.part?.role != .goesOn {
                isRepeated = mayRepeat(session: session, sequence: command.sequence)
                outcome = try apply(command, entry, session: session)
            } else {
                outcome = write(command, entry)
            }
        } catch {
            outcome = AppliedOutcome(index: entry.index, term: entry.term, error: error)
        }
        // Damage is local, so other nodes may have accepted the batch.
        if let failure = outcome.failure, failure.reason != .tableDamaged,
            let streamID = command.streamID
        {
            refusedStreams.withLock {
                $0.refuse(streamID, at: entry.index, term: entry.term)
            }
        }
        // Also if the session's outcome was known.
        if let part = command.part, part.role == .last || outcome.failure != nil {
            rows.dropStagedBatch { $0.streamID == command.streamID }
        }
        // Both kinds of reuse are refused before the log, unless the cause was still in flight. The stream can't be stopped here,
        // because other replicas may not know the cause.
        if isRepeated, outcome.failure == nil {
            return Self.race(
                at: entry,
                "the batch was written, probably for the second time, because its session was evicted at the same moment; check the table for duplicates"
            )
        }
        if outcome.index != entry.index, let session = command.session,
            misdirection(session: session, sequence: command.sequence, tableID: command.tableID)
                != nil
        {
            return Self.race(
                at: entry,
                "the batch was not written, because a concurrent write has used sequence \(command.sequence) of its session for another table; check the table's rows, and use a new session name for each table"
            )
        }
        return outcome
    }

    private static func race(at entry: RaftEntry, _ message: String) -> AppliedOutcome {
        let error = DatabaseError(.failedPrecondition, message, reason: .sessionRace)
        return AppliedOutcome(index: entry.index, term: entry.term, error: error)
    }

    /// A session's write takes effect once: a repeated one has the first one's outcome.
    private func apply(
        _ command: WriteCommand, _ entry: RaftEntry, session: String
    ) throws(DatabaseError) -> AppliedOutcome {
        let known: AppliedOutcome? = try sessions.withLock { (sessions) throws(DatabaseError) in
            try sessions.outcome(session: session, sequence: command.sequence)
        }
        // A write that has met damage is never retried, because other nodes may have applied it.
        if let first = known,
            first.failure == nil || !command.retriesRefused
                || first.failure?.reason == .tableDamaged
        {
            return first
        }
        let outcome = write(command, entry)
        remember(
            outcome, session: session, sequence: command.sequence, table: tableName(command.tableID)
        )
        return outcome
    }

    private func write(_ command: WriteCommand, _ entry: RaftEntry) -> AppliedOutcome {
        do throws(DatabaseError) {
            let rowCount = try rows.write(command, entry.term, version: entry.index)
            return AppliedOutcome(index: entry.index, term: entry.term, rowCount: rowCount)
        } catch {
            rows.storage.failIfDamaged(error)
            return AppliedOutcome(index: entry.index, term: entry.term, error: error)
        }
    }
}
