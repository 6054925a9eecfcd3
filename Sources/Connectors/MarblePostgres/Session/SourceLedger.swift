internal import Foundation
internal import MarbleConnector

/// Commits the progress of an active source, on the condition that no other client has changed a followed table.
final class SourceLedger {
    let progress: ConnectorProgress
    var checkpoint: Checkpoint
    /// The tables for which `TargetUsage.hasExpiry` was true at the last survey.
    var tablesWithExpiry: Set<String> = []
    /// The targets that had a watermark at the last survey.
    var tablesWithWatermarks: Set<String> = []
    /// The source has all transactions that PostgreSQL committed before this time, in microseconds since 1970.
    private var completeTime: Int64?
    /// The end of PostgreSQL's log at a time. Once the source has reached it, it is complete up to that time.
    private var goal: (end: LSN, microseconds: Int64)?
    private let state: SourceState
    /// The retention columns, by table. A transaction doesn't read these tables, because an expiry could then abort it.
    private var expiring: [String: String] = [:]
    /// The targets that another client has changed since their last copy.
    private var disturbed: Set<String> = []
    /// This session's additions to `TableRecord.caveats`.
    private var caveats: [TableName: [String: Int64]] = [:]

    init(_ state: SourceState, checkpoint: Checkpoint, progress: ConnectorProgress) {
        (self.state, self.checkpoint, self.progress) = (state, checkpoint, progress)
    }

    var cluster: ConnectorClient { state.cluster }
    var records: [TableRecord] { state.records }

    func otherOwner(of table: TableName) async throws -> String? {
        try await state.otherOwner(of: table)
    }

    /// It ignores the open transaction.
    func hasRows(_ table: TableName) async throws -> Bool {
        try await !cluster.outsideTransaction.run("SELECT 1 FROM \(table.sql) LIMIT 1").isEmpty
    }

    /// Notes where PostgreSQL's log ends, unless the source has yet to reach an earlier end.
    func noteEnd(_ read: () async throws -> LSN) async throws {
        guard !tablesWithWatermarks.isEmpty, goal == nil else { return }
        let now = Int64(Date().timeIntervalSince1970 * 1e6)
        goal = (try await read(), now)
    }

    /// Adds the `ProducerBound` to a commit that reaches a position.
    ///
    /// - Parameter microseconds: when PostgreSQL committed the last transaction of the commit; nil if it has none.
    private func setBound(in commit: SourceCommit, at position: LSN?, microseconds: Int64?)
        async throws
    {
        guard !tablesWithWatermarks.isEmpty else { return }
        let waiting = records.first {
            !$0.isFollowed && $0.leftIndex == nil && tablesWithWatermarks.contains($0.name.stored)
        }
        var times = [completeTime, microseconds]
        if let own = goal, let position, position >= own.end {
            (times, goal) = (times + [own.microseconds], nil)
        }
        if waiting == nil { completeTime = times.compactMap(\.self).max() }
        var stored = try await cluster.outsideTransaction.position(
            ProducerBound.positionName(of: state.source))
        commit.set(
            &stored,
            to: ProducerBound.value(
                microseconds: completeTime,
                detail: waiting.map { "table \($0.name.stored) is not followed" }
                    ?? "PostgreSQL's log")
        )
    }

    func begin() -> SourceCommit { SourceCommit(cluster, isSerializable: true) }

    /// - Parameters:
    ///   - age: how long ago PostgreSQL wrote the position.
    ///   - altered: a target that the source itself has just changed.
    func finish(
        _ commit: SourceCommit, at position: LSN? = nil, age: Duration = .zero,
        records: [TableRecord]? = nil,
        altered: TableName? = nil
    ) async throws {
        var next = checkpoint
        next.lsn = position ?? next.lsn
        if next.lsn != checkpoint.lsn {
            next.microseconds = Int64(
                exactly: ((Date().timeIntervalSince1970 - age / .seconds(1)) * 1e6).rounded())
        }
        if position != nil, records != nil || !commit.writtenTables.isEmpty {
            next.lastChange = position
        }
        var guarded = self.records.filter {
            $0.isFollowed && $0.name != altered
        }.map(\.name)
        if let records {
            guarded = guarded.filter(Set(records.filter(\.isFollowed).map(\.name)).contains)
        }
        // The copy of a borrowed table must not replace rows that have arrived since it began.
        for record in self.records
        where record.isBorrowed == true && !record.isFollowed
            && commit.writtenTables.contains(record.name.stored)
        {
            guard try await !hasRows(record.name) else { throw OutdatedPlan() }
            if expiring[record.name.stored] == nil { guarded.append(record.name) }
        }
        try await setBound(
            in: commit, at: next.lsn, microseconds: age > .zero ? next.microseconds : nil)
        let (index, written) = (state.index, commit.writtenTables)
        let isTransaction = cluster.transaction != nil
        try await state.store(
            next, records: addingCaveats(to: owning(commit.filledTables, in: records)), in: commit
        ) {
            let condition = UnchangedTables(guarded.map(\.stored), since: index)
            guard isTransaction else { return try await commit.finish(if: condition) }
            try await finishTransaction(
                commit,
                writing: guarded.filter {
                    written.contains($0.stored) && expiring[$0.stored] == nil
                }, if: condition)
            return nil
        }
        checkpoint = next
        disturbed.subtract(written)
        progress.update { $0.position = next.lsn?.description }
        guard isTransaction else { return }
        let others = UnchangedTables(
            guarded.map(\.stored).filter { !written.contains($0) }, since: index)
        let audit = WriteAudit(cluster)
        var changed = try await audit.tables(violating: others)
        for name in guarded.map(\.stored) where written.contains(name) {
            if let column = expiring[name],
                try await audit.hasWrite(
                    to: name, column: column, after: index, before: state.index)
            {
                changed.append(name)
            }
        }
        if try await unfollow(changed: changed) { throw OutdatedPlan() }
    }

    /// Stores an event with the next commit. Its time is rounded, so that frequent events rarely change the records.
    func note(_ caveat: SinkCaveat, of table: TableName) {
        caveats[table, default: [:]][caveat.rawValue] =
            Int64(Date().timeIntervalSince1970 / 600) * 600
    }

    /// The problems that report the recent events.
    var caveatProblems: [ConnectorStatus.Problem] {
        let now = Int64(Date().timeIntervalSince1970)
        return records.flatMap { SinkCaveat.problems(of: $0, atSeconds: now) }
    }

    /// Nil stands for the stored records.
    private func addingCaveats(to records: [TableRecord]?) -> [TableRecord]? {
        guard !caveats.isEmpty else { return records }
        return (records ?? self.records).map { record in
            guard let added = caveats[record.name] else { return record }
            var record = record
            record.caveats = added.merging(record.caveats ?? [:], uniquingKeysWith: max)
            return record
        }
    }

    /// The source owns a borrowed table from its first row on. Nil stands for the stored records.
    private func owning(_ filled: Set<String>, in records: [TableRecord]?) -> [TableRecord]? {
        var all = records ?? self.records
        let places = all.indices.filter {
            all[$0].isBorrowed == true && filled.contains(all[$0].name.stored)
        }
        for place in places { all[place].isBorrowed = nil }
        return places.isEmpty ? records : all
    }

    /// A transaction can't have a condition. A separate test covers the time before its snapshot, and serializable reads the rest.
    private func finishTransaction(
        _ commit: SourceCommit, writing tables: [TableName], if condition: UnchangedTables
    ) async throws {
        try await commit.flush()
        let cluster = cluster
        async let changed = WriteAudit(cluster).tables(violating: condition)
        if !tables.isEmpty {
            try await cluster.run(
                tables.map { "(SELECT 1 FROM \($0.sql) LIMIT 1)" }.joined(separator: " UNION ALL "))
        }
        guard try await changed.isEmpty else { throw OutdatedPlan() }
        try await commit.finish()
    }

    func store(_ records: [TableRecord]) async throws {
        if records != self.records { try await finish(begin(), records: records) }
    }

    /// Adds or replaces one record.
    ///
    /// - Parameter altered: the earlier name of its target, if the source has just changed the target.
    func store(_ record: TableRecord, altered: TableName? = nil) async throws {
        guard altered != nil || !records.contains(record) else { return }
        var records = records
        let place = records.firstIndex { $0.name == altered ?? record.name }
        if let place { records[place] = record } else { records.append(record) }
        try await finish(begin(), records: records, altered: altered)
    }

    /// Records from when on the changes of some targets are no longer the source's.
    func noteLeaving(of departed: [TableRecord]) async throws {
        var records = records
        let names = Set(departed.map(\.name))
        for (place, record) in records.enumerated()
        where names.contains(record.name) && record.leftIndex == nil {
            records[place].leftIndex = state.index
            // Release 0.5.0 recorded no interruption, so the table may have left long ago.
            if record.interruption == nil || disturbed.contains(record.name.stored) {
                records[place].isBorrowed = true
            }
        }
        try await store(records)
    }

    func unfollow(where isMeant: (TableRecord) -> Bool) async throws {
        try await store(records.map { isMeant($0) ? $0.unfollowed : $0 })
    }

    /// Marks the targets that another client has changed since the last commit for a copy.
    func audit() async throws {
        let followed = records.filter(\.isFollowed).map(\.name.stored)
        let audit = WriteAudit(cluster)
        expiring = try await audit.retentionColumns()
        let changed = try await audit.tables(
            violating: UnchangedTables(followed, since: state.index))
        _ = try await unfollow(changed: changed)
    }

    private func unfollow(changed: [String]) async throws -> Bool {
        guard !changed.isEmpty else { return false }
        try await unfollow { changed.contains($0.name.stored) }
        disturbed.formUnion(changed)
        for name in changed {
            let doubt =
                expiring[name] == nil ? "" : ", or its expiries are no longer in the change stream"
            let message =
                "another client has written to table \(name.identifier), or altered or dropped it\(doubt), so it needs a new copy; only the source may change its tables"
            progress.log(message)
            progress.update { $0.error = message }
        }
        return true
    }
}
