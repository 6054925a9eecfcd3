internal import MarbleArrow
internal import MarbleDB
internal import MarbleFlight
internal import MarbleSQLProcess
internal import MarbleViews

/// Finds the buckets that a cleanup may have changed after they froze (`docs/internals/view-rollups.md`).
struct CleanupCheck {
    let sql: SQLService

    /// The time of the last change that may hide rows from a rollup; nil if there is none.
    ///
    /// - Parameter freezeAfter: the shortest one among the rollups behind the view.
    func lastCleanup(during lag: RefreshLag, freezeAfter: Duration) async throws -> CommitTime? {
        let (start, end) = (lag.times.lowerBound, lag.times.upperBound)
        guard start < end.rewound(by: freezeAfter) else { return nil }
        // A view that keeps its schedule needs evidence that rows came and went, or each of its refreshes would be reported.
        let overdue = start.rewound(by: .zero - freezeAfter - lag.view.interval)
        guard let changes = lag.changes else { return overdue < end ? end : nil }
        let name = "marble_changes"
        var texts: [[String?]] = []
        for rows in changes where rows.removedCount > 0 {
            let query = CleanupSQL.cleanups(
                among: (name, rows.schema.fields.map(\.name)),
                overdue: (overdue.microseconds, end.microseconds),
                lifetime: Self.microseconds(of: freezeAfter))
            texts += try await sql.process.texts(
                of: query, from: .refresh(rows.state(named: name)), timeZone: nil)
        }
        return LateSQL.range(of: texts).map { CommitTime(microseconds: $0.upperBound) }
    }

    /// The times that a rollup must report, for `LateSQL.range`. It reads the stages, so it precedes the refresh's writes.
    func doubtfulTimes(of refresh: ViewRefresh) async throws -> [[String?]] {
        let view = refresh.view
        guard let doubts = refresh.doubts, case let program = try ViewProgram(view),
            let plan = program.plan,
            let queries = CleanupSQL(
                PlanRun(plan, view: try refresh.table(view.table), stageTables: view.stageTables),
                graceMicroseconds: Self.microseconds(of: RollupDoubts.grace))
        else { return [] }
        let workspace = ViewBuildWorkspace(refresh, sql: sql, timeZone: program.timeZone)
        var texts: [[String?]] = []
        for cleanup in doubts.cleanups {
            texts += try await workspace.texts(
                of: queries.buckets(frozenFrom: cleanup.start, to: cleanup.end))
        }
        guard let rows = doubts.changes else { return texts }
        let changes = try workspace.store(rows)
        if rows.removedCount > 0 {
            texts += try await workspace.texts(of: queries.shrunkBuckets(among: changes))
        }
        guard rows.rowCount > rows.insertedCount + rows.removedCount, let history = refresh.history
        else { return texts }
        let truncated = try await workspace.texts(
            of: queries.truncatedBuckets(of: refresh.table(history.table), among: changes))
        // Only a doubtful bucket is worth a scan of the source. The stages of a replacement are still empty.
        guard LateSQL.range(of: truncated) != nil, view.isPublished,
            let query = queries.depletedBuckets(among: changes, at: refresh.times.new.microseconds)
        else { return texts + truncated }
        return try await texts + workspace.texts(of: query)
    }

    private static func microseconds(of duration: Duration) -> Int64 {
        Int64(clamping: duration.attoseconds / 1_000_000_000_000)
    }
}
