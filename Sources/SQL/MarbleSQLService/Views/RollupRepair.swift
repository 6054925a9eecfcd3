internal import MarbleArrow
internal import MarbleDB
internal import MarbleFlight
internal import MarbleSQLProcess
internal import MarbleViews

/// Repeats a rollup's failed refresh with the late changes that repair it (`docs/internals/view-rollups.md`).
struct RollupRepair {
    private let refresh: ViewRefresh
    private let sql: SQLService
    private let timeZone: String?
    /// The name of the rollup's source.
    private let table: String
    private let changes: StatementSource
    private let queries: RepairSQL
    private let bucketCount: Int

    /// Nil unless a late change or an expiry could repair the failure.
    init?(of refresh: ViewRefresh, after failure: FlightError, sql: SQLService) async throws {
        let name = "marble_changes"
        let expired = sql.host.database.catalog.expiredTime(of: refresh.view, at: refresh.times.new)
        guard failure.isCausedByValues, refresh.view.freeze != nil,
            let (table, rows) = refresh.changes?.first, rows.removedCount > 0 || expired != nil,
            case let program = try ViewProgram(refresh.view), let plan = program.plan,
            let queries = RepairSQL(
                plan, changes: (name, rows.schema.fields.map(\.name)),
                expiredMicroseconds: expired?.microseconds)
        else { return nil }
        let changes = StatementSource.refresh(try rows.state(named: name))
        let counts = try await sql.process.texts(
            of: queries.bucketCount, from: changes, timeZone: program.timeZone)
        guard let count = counts.joined().compactMap({ Int($0 ?? "") }).first,
            count > 0 || expired != nil
        else {
            return nil
        }
        self.refresh = refresh
        self.sql = sql
        self.table = table
        self.changes = changes
        self.queries = queries
        timeZone = program.timeZone
        bucketCount = count
    }

    /// Completes the refresh, or throws the error that remains after all repairs.
    ///
    /// - Parameter apply: applies the refresh's current changes.
    func run(_ apply: () async throws -> Void) async throws {
        func attempt(reopening reopened: [Range<Int>]) async throws {
            try await restart(with: queries.retimed(reopening: reopened), from: changes)
            try await apply()
        }
        var reopened: [Range<Int>] = []
        do { try await attempt(reopening: []) } catch let error as FlightError
            where error.isCausedByValues && bucketCount > 0
        {
            // No single row explains the failure, as with a sum that overflows. The search only pays once it has been repaired.
            try await attempt(reopening: [0..<bucketCount])
            reopened = try await failingBuckets(apply)
            try await attempt(reopening: reopened)
            sql.host.logWarning(
                "materialized view \"\(refresh.view.name)\" applies all late changes, including deletes, to \(reopened.joined().count) of its frozen buckets, because it can't compute those otherwise"
            )
        }
        let doubtful = try await sql.process.texts(
            of: queries.doubtfulTimes(reopening: reopened), from: changes, timeZone: timeZone)
        refresh.lateTimes = LateSQL.range(of: doubtful, and: refresh.lateTimes)
    }

    /// Bisects the unfinished buckets. Their changes are judged once, so that each step only selects its own.
    private func failingBuckets(_ apply: () async throws -> Void) async throws -> [Range<Int>] {
        let name = "marble_unfinished"
        let unfinished = try await rows(of: queries.unfinishedChanges, from: changes)
        defer { withExtendedLifetime(unfinished) {} }
        let source = StatementSource.refresh(try unfinished.state(named: name))
        var undecided = [0..<bucketCount]
        var failing = RangeSet<Int>()
        while let buckets = undecided.popLast() {
            try await restart(with: queries.changes(of: buckets, in: name), from: source)
            do { try await apply() } catch let error as FlightError where error.isCausedByValues {
                if buckets.count == 1 {
                    failing.insert(contentsOf: buckets)
                } else {
                    undecided.append(buckets.prefix(buckets.count / 2))
                    undecided.append(buckets.dropFirst(buckets.count / 2))
                }
            }
        }
        return Array(failing.ranges)
    }

    private func restart(with query: String, from source: StatementSource) async throws {
        try refresh.restart(with: [table: await rows(of: query, from: source)])
    }

    private func rows(of query: String, from source: StatementSource) async throws -> WeightedRows {
        try await ViewBuildWorkspace(refresh, sql: sql, timeZone: timeZone).rows(
            of: query, from: source)
    }
}
