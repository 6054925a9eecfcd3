internal import MarbleArrow
internal import MarbleDB
internal import MarbleFlight
internal import MarbleSQLProcess
internal import MarbleViews

/// Finds the buckets that a cleanup may have changed after they froze (`docs/internals/view-rollups.md`).
struct CleanupCheck {
    let sql: SQLService

    /// The times that a rollup must report, for `LateSQL.range`.
    func doubtfulTimes(of refresh: ViewRefresh) async throws -> [[String?]] {
        let view = refresh.view
        guard let doubts = refresh.doubts, case let program = try ViewProgram(view),
            let plan = program.plan,
            let queries = CleanupSQL(
                plan, graceMicroseconds: Self.microseconds(of: RollupDoubts.grace))
        else { return [] }
        let workspace = ViewBuildWorkspace(refresh, sql: sql, timeZone: program.timeZone)
        var texts: [[String?]] = []
        for cleanup in doubts.cleanups {
            texts += try await workspace.texts(
                of: queries.buckets(frozenFrom: cleanup.start, to: cleanup.end))
        }
        guard let rows = doubts.changes else { return texts }
        let query = queries.doubtfulTimes(
            among: try workspace.store(rows), lastRemoval: doubts.lastRemoval.microseconds)
        return try await texts + workspace.texts(of: query)
    }

    private static func microseconds(of duration: Duration) -> Int64 {
        Int64(clamping: duration.attoseconds / 1_000_000_000_000)
    }
}
