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

    /// See `ViewEvaluator.lateRemovals`.
    func lateRemovals(among removals: TableRemovals) async throws -> RemovalRecord? {
        // A rollup that can't be read, or an expression that fails for a row which a view filters out, must not stop the refresh.
        let texts: [String?]? = try? await lateRemovalTexts(among: removals)
        try Task.checkCancellation()
        if texts == [nil, nil, nil] { return nil }
        let times: [Int64] = (texts ?? []).compactMap { Int64($0 ?? "") }
        guard times.count == 3 else { return .unconfined(removals.last) }
        return RemovalRecord(
            last: CommitTime(microseconds: times[0]),
            cleanup: DelayedCleanup(start: times[1], end: times[2]))
    }

    /// The result of `CleanupSQL.lateRemovals`; empty unless the table's rows determine their buckets.
    private func lateRemovalTexts(among removals: TableRemovals) async throws -> [String?] {
        let (program, name) = (try ViewProgram(removals.rollup), "marble_changes")
        guard let plan = program.plan,
            let queries = CleanupSQL(
                plan, graceMicroseconds: Self.microseconds(of: RollupDoubts.grace)),
            let time = try timeExpression(for: removals, timeZone: program.timeZone)
        else { return [] }
        let query: String = queries.lateRemovals(
            among: name, time: time, openAt: removals.earliest.microseconds,
            lastRemoval: removals.last.microseconds)
        let texts: [[String?]] = try await sql.process.texts(
            of: query, from: .refresh(removals.changes.state(named: name)),
            timeZone: program.timeZone)
        return Array(texts.joined())
    }

    /// The rollup's time as an expression of the table's columns; nil unless it confines the effect of the table's rows.
    private func timeExpression(for removals: TableRemovals, timeZone: String?) throws -> String? {
        let catalog: SharedCatalog = sql.host.database.catalog
        let views: MaterializedViews = catalog.views
        guard let column = removals.rollup.freeze?.timeColumn,
            let source = views.sourceViews(of: removals.rollup).first
        else { return nil }
        let columns: [String] = removals.changes.schema.fields.map(\.name)
        var traced: [String: [String: String]] = [
            removals.table: ConfinedColumns.expressions(ofTableWith: columns)
        ]
        for view in views.withUpstream([source])
        where view.sources.contains(where: { traced[$0.table] != nil }) {
            let program: ViewProgram = try ViewProgram(view)
            var own: [String: String] = [:]
            if let plan = program.plan, view.isOutdated != true {
                let found: [Int: String] = ConfinedColumns.expressions(
                    in: plan, sources: traced,
                    onlyCopies: program.timeZone ?? "UTC" != timeZone ?? "UTC")
                let fields: [ArrowField] = try catalog.outline(of: view.table).schema.fields
                for (position, field) in fields.enumerated() { own[field.name] = found[position] }
            }
            traced[view.table] = own
        }
        return traced[source.table]?[column]
    }

    private static func microseconds(of duration: Duration) -> Int64 {
        Int64(clamping: duration.attoseconds / 1_000_000_000_000)
    }
}
