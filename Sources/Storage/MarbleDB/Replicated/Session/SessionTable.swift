import MarbleArrow
import NIOCore

/// The outcomes of numbered writes, so that one that is repeated has its first outcome.
///
/// It is part of the state: what it remembers and forgets depends on the log alone.
struct SessionTable: Sendable, Equatable {
    struct Remembered: Sendable, Equatable {
        var sequence: UInt64
        var outcome: AppliedOutcome
        /// The number of the table among the `SessionTargets`, if the write took effect.
        var target: UInt64 = SessionTargets.unknown
    }

    struct Session: Sendable, Equatable {
        /// The log index of its last write.
        var usedIndex: UInt64 = 0
        /// Outcomes of lower sequences are not remembered any more.
        var forgottenBelow: UInt64 = 0
        /// By ascending sequence.
        var outcomes: [Remembered] = []

        /// Nil if no remembered write took effect.
        var progress: ImportLedger.Progress? {
            outcomes.last { $0.outcome.failure == nil }
                .map { ImportLedger.Progress(sequence: $0.sequence, index: usedIndex) }
        }
    }

    /// What remains of the evicted sessions of imports.
    var imports: ImportLedger = ImportLedger()
    var targets: SessionTargets = SessionTargets()
    private var evicted: EvictedSessions = EvictedSessions()
    private var sessions: [ExactText: Session] = [:]
    private(set) var outcomeCount = 0
    private let sessionCountMax: Int
    private let sessionOutcomeCountMin: Int
    private let outcomeCountMax: Int

    init(_ configuration: DatabaseConfiguration) {
        sessionCountMax = max(configuration.sessionCountMax, 1)
        sessionOutcomeCountMin = max(configuration.sessionOutcomeCountMin, 1)
        outcomeCountMax = max(configuration.outcomeCountMax, 1)
    }

    var count: Int { sessions.count }
    /// The number of evicted sessions whose retries are still recognized. It falls only when some of them are forgotten.
    var evictedCount: Int { evicted.count }

    /// The sessions by the order of their names' bytes.
    var sortedByName: [(name: String, session: Session)] {
        sessions.map { (name: $0.key.text, session: $0.value) }
            .sorted { $0.name.utf8.lexicographicallyPrecedes($1.name.utf8) }
    }

    /// The first outcome of a write that was applied before; nil for one that wasn't.
    /// Throws `failedPrecondition` if it is too long ago to tell.
    func outcome(session name: String, sequence: UInt64) throws(DatabaseError) -> AppliedOutcome? {
        guard let session = sessions[name.exact] else { return nil }
        guard sequence >= session.forgottenBelow else {
            throw DatabaseError(
                .failedPrecondition,
                """
                sequence \(sequence) of session "\(name)" is too old: outcomes below \
                \(session.forgottenBelow) are no longer retained; use increasing sequence \
                numbers, and read the table to see whether the batch was written
                """,
                reason: .sequenceTooOld)
        }
        let position = Self.position(of: sequence, in: session.outcomes)
        guard position < session.outcomes.count,
            session.outcomes[position].sequence == sequence
        else { return nil }
        return session.outcomes[position].outcome
    }

    /// Whether a write may have taken effect before its session was evicted, so that it would take effect again.
    func mayRepeat(session name: String, sequence: UInt64) -> Bool {
        guard let last = evicted[name] ?? imports.sequence(ofFile: name), sequence <= last else {
            return false
        }
        return (try? outcome(session: name, sequence: sequence)) == nil
    }

    /// The number of the table in which a write took effect; nil if that isn't known.
    func target(session name: String, sequence: UInt64) -> UInt64? {
        guard let outcomes = sessions[name.exact]?.outcomes else { return nil }
        let position = Self.position(of: sequence, in: outcomes)
        guard position < outcomes.count, outcomes[position].sequence == sequence,
            outcomes[position].target != SessionTargets.unknown
        else { return nil }
        return outcomes[position].target
    }

    /// Whether a remembered write of a session is known to have taken effect in another table.
    func hasWritten(session name: String, outside table: String) -> Bool {
        let own = targets[table]
        let outcomes = sessions[name.exact]?.outcomes ?? []
        return outcomes.contains { $0.target != SessionTargets.unknown && $0.target != own }
    }

    /// The highest sequence that took effect in a session, and the index of the session's last write; nil for a session
    /// that isn't remembered.
    func last(of name: String) -> (sequence: UInt64, index: UInt64)? {
        let known: [ImportLedger.Progress?] = [sessions[name.exact]?.progress, imports[name]]
        guard let last = known.compactMap({ $0 }).max(by: { $0.sequence < $1.sequence }) else {
            return nil
        }
        return (last.sequence, last.index)
    }

    /// Whether `imports` has room for a session, even if all others are evicted first; nil unless it is an import's.
    func hasRoom(forImport name: String) -> Bool? {
        imports.room(for: name).map { $0 > sessionCountMax }
    }

    /// Whether a write was refused, as far as that is remembered.
    func hasRefused(session name: String, sequence: UInt64) -> Bool {
        (try? outcome(session: name, sequence: sequence))?.failure != nil
    }

    /// Remembers a write that `outcome(session:sequence:)` didn't know, or that was refused before.
    ///
    /// - Returns: whether `pruneImports(for:)` is due.
    mutating func remember(
        _ outcome: AppliedOutcome, session name: String, sequence: UInt64, at index: UInt64,
        table: String? = nil
    ) -> Bool {
        var remembered = Remembered(sequence: sequence, outcome: outcome)
        if let table, outcome.failure == nil {
            remembered.target = targets.number(of: table, writtenAt: index)
        }
        let limit = 2 * sessionOutcomeCountMin
        let dropCount = sessionOutcomeCountMin
        var forgotten = 0
        var isKnown = false
        Self.update(&sessions[name.exact, default: Session()]) { session in
            session.usedIndex = index
            if let last = session.outcomes.last, last.sequence >= sequence {
                let position = Self.position(of: sequence, in: session.outcomes)
                isKnown = session.outcomes[position].sequence == sequence
                if isKnown {
                    session.outcomes[position] = remembered
                } else {
                    session.outcomes.insert(remembered, at: position)
                }
            } else {
                session.outcomes.append(remembered)
            }
            if session.outcomes.count > limit {
                session.forgottenBelow = session.outcomes[dropCount].sequence
                session.outcomes.removeFirst(dropCount)
                forgotten = dropCount
            }
        }
        outcomeCount += (isKnown ? 0 : 1) - forgotten
        guard sessions.count > sessionCountMax || outcomeCount > outcomeCountMax else {
            return false
        }
        evict()
        return !imports.isEmpty
    }

    /// Lets imports find a table's earlier generations under its new name.
    ///
    /// - Returns: whether `pruneImports(for:)` is due.
    mutating func followRename(ofTable old: String, to new: String) -> Bool {
        targets.rename(old, to: new)
        let suffix = ImportSession.ofTable(named: old).name
        var found = imports.sessions(ofTable: old)
        for (name, session) in sessions where name.text.hasSuffix(suffix) {
            if let progress = session.progress { found.append((name.text, progress)) }
        }
        // The order decides which of them fit, so it must be the same on all nodes.
        found.sort { $0.name.utf8.lexicographicallyPrecedes($1.name.utf8) }
        for (name, progress) in found {
            let owner = String(name.dropLast(suffix.count))
            imports.add(progress, of: owner + ImportSession.ofTable(named: new).name)
        }
        return !found.isEmpty
    }

    /// Forgets the evicted sessions that no import into one of these tables would read.
    mutating func pruneImports(for tables: [(id: UInt64, name: String)]) {
        var live: [(name: String, sequence: UInt64)] = []
        for (name, session) in sessions {
            if let progress = session.progress { live.append((name.text, progress.sequence)) }
        }
        imports.prune(for: tables, live: live)
    }

    /// Adds a session as a snapshot has it. False if there is one of that name already.
    mutating func restore(_ session: Session, named name: String) -> Bool {
        guard sessions.updateValue(session, forKey: name.exact) == nil else { return false }
        outcomeCount += session.outcomes.count
        return true
    }

    /// The snapshot's record of `targets`, of the table of each outcome, and of the evicted sessions.
    var targetsRecord: ByteBuffer {
        var record = ByteBuffer()
        targets.write(to: &record)
        for (_, session) in sortedByName {
            for outcome in session.outcomes {
                record.writeInteger(outcome.target, endianness: .little)
            }
        }
        if !evicted.isEmpty { evicted.write(to: &record) }
        return record
    }

    /// Reads that record, after all sessions have been restored.
    mutating func restoreTargets(_ record: SnapshotRecord) throws(DatabaseError) {
        var record = record
        targets = try SessionTargets(reading: &record)
        for (name, var session) in sortedByName {
            for position in session.outcomes.indices {
                session.outcomes[position].target = try record.integer(UInt64.self)
            }
            sessions[name.exact] = session
        }
        if record.byteCount > 0 { evicted = try EvictedSessions(reading: &record) }
        try record.finish()
    }

    /// Forgets the sessions that have been unused for longest, an eighth more than is needed, so that
    /// it isn't due again at once.
    private mutating func evict() {
        let sessionGoal = sessionCountMax - sessionCountMax / 8
        let outcomeGoal = outcomeCountMax - outcomeCountMax / 8
        let oldestFirst = sessions.sorted { $0.value.usedIndex < $1.value.usedIndex }
        // The last one is the one that is being written to.
        for (name, session) in oldestFirst.dropLast() {
            guard sessions.count > sessionGoal || outcomeCount > outcomeGoal else { return }
            if let progress = session.progress {
                imports.add(progress, of: name.text)
                // A commit in parts detects repeated batches by counting its staged rows.
                if imports.room(for: name.text) == nil, !StagingTable.isName(name.text) {
                    evicted.add(progress.sequence, of: name.text)
                }
            }
            sessions[name] = nil
            outcomeCount -= session.outcomes.count
        }
    }

    private static func update(_ session: inout Session, _ body: (inout Session) -> Void) {
        body(&session)
    }

    /// Where a sequence is, or belongs.
    private static func position(of sequence: UInt64, in outcomes: [Remembered]) -> Int {
        var low = 0
        var high = outcomes.count
        while low < high {
            let middle = (low + high) / 2
            if outcomes[middle].sequence < sequence { low = middle + 1 } else { high = middle }
        }
        return low
    }
}
