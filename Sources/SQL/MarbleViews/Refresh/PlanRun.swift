internal import MarbleArrow

/// Builds or refreshes the tables of a view by its plan.
package struct PlanRun {
    /// A table and the names of its columns.
    package typealias Table = (name: String, columns: [String])

    let sql: OperatorSQL

    private var view: Table { sql.view }
    private var plan: ViewPlan { sql.plan }
    private var columns: [Column] { plan[plan.root].columns }

    /// - Parameter relations: the items of `FROM` for the tables that queries don't read by name.
    package init(
        _ plan: ViewPlan, view: Table, stageTables: [String], relations: [String: String] = [:]
    ) {
        sql = OperatorSQL(plan, view: view, stageTables: stageTables, relations: relations)
    }

    /// Computes all rows at a time, and returns the findings of a rollup.
    ///
    /// - Parameter pruningMicroseconds: the stages omit the groups that were frozen at this time.
    package func build(
        in workspace: any FrozenWorkspace, at microseconds: Int64, rollup: RollupBuild?,
        pruningMicroseconds: Int64?
    ) async throws -> RollupBuild.Findings? {
        var sql = sql
        sql.clock = OperatorSQL.clock(at: microseconds)
        for stage in StageSQL.all(of: plan) {
            // DuckDB can run out of memory if several operators of one query spill.
            let input = sql.rows(of: plan[stage.node].inputs[0])
            let rows = try await stage.build(from: input, in: workspace)
            var kept = "SELECT \(stage.columns.list) FROM \(rows)"
            if let freeze = plan.freeze, let time = pruningMicroseconds {
                kept +=
                    " WHERE (\(freeze.isFrozen(inStage: stage.node, at: time, in: plan))) IS NOT TRUE"
                sql = sql.reading(sql.table(of: stage.node), from: rows)
            }
            try await workspace.replace(
                sql.table(of: stage.node), with: kept, key: stage.primaryKey)
        }
        let result = try await rollup?.rows(of: self, sql: sql, at: microseconds, in: workspace)
        var rows = result?.query ?? sql.rows(of: plan.root)
        let last = plan.result.node
        if case .window(let window) = plan[last].kind, window.isStoredInView == true {
            // Its rows are stored first, because an attempt can fail after some of them.
            let top = try await StageSQL(plan: plan, node: last)
                .build(from: sql.rows(of: window.input), in: workspace)
            rows = sql.projecting(
                OperatorSQL.select(plan[last].columns, weight: "1", from: top), of: last,
                to: plan.root)
        }
        try await workspace.replace(view.name, with: "SELECT \(columns.list) FROM (\(rows))")
        return result?.findings
    }

    /// Applies the changes of the sources. Returns how many of them belonged to frozen buckets, and what `aging` has found.
    ///
    /// - Parameters:
    ///   - times: those of the old and the new position, in microseconds since 1970.
    ///   - expiry: nil unless the view is a rollup whose source passes on expiry.
    package func refresh(
        in workspace: any Workspace, times: [Int64], scattersIdenticalRows: Bool,
        expiry: UpstreamExpiry?,
        aging: AgingWatch? = nil, share: PlanShare? = nil
    ) async throws -> (ignoredCount: Int, skipsRows: Bool) {
        var sql = sql
        if plan.readsClock {
            var rows = try WeightedBatch(
                ArrowRecordBatch(
                    schema: ArrowSchema([ArrowField("marble_microseconds", .int64)]),
                    columns: [ArrowArray(times)]), weight: 1)
            rows.weights = [-1, 1]
            sql.clock = try await workspace.store(rows).name
        }
        var run: DeltaRun = DeltaRun(sql, in: workspace, expiry: expiry, share: share)
        try await run.run()
        var findings = (ignoredCount: run.ignoredCount, skipsRows: false)
        if let aging {
            findings.skipsRows = try await AgingRun(sql: sql, workspace: workspace, watch: aging)
                .findsRows(after: &run)
        }
        try await write(&run, in: workspace, scattersIdenticalRows: scattersIdenticalRows)
        return findings
    }

    /// Applies the change that a run has derived to the view's table.
    func write(_ run: inout DeltaRun, in workspace: any Workspace, scattersIdenticalRows: Bool)
        async throws
    {
        if let rows = run.insertions { return try await workspace.insert(rows, into: view.name) }
        guard var change = try await run.storedChange() else { return }
        if scattersIdenticalRows, change.removedCount > 0 {
            let copies = try await workspace.store(
                copies(among: stored(in: view), removedBy: change.sql))
            change = try await workspace.store(replacing(copies: copies.name, in: change.sql))
        }
        try await workspace.apply(change, to: view.name)
    }

    /// Stores the change that replaces the view's rows that meet some conditions with those of a query, and returns its name.
    func change(
        replacing conditions: [String], with query: String, in workspace: any FrozenWorkspace,
        scattersIdenticalRows: Bool
    ) async throws -> String {
        let old = OperatorSQL.filtering(stored(in: view), by: conditions)
        let terms = [OperatorSQL.select(columns, weight: "-1", from: "(\(old))"), query]
        let change = try await workspace.store(sql.net(terms.unionAll, columns: columns))
        guard scattersIdenticalRows else { return change }
        let rows = OperatorSQL.select(columns, from: change)
        let copies = try await workspace.store(copies(among: old, removedBy: rows))
        return try await workspace.store(replacing(copies: copies, in: rows))
    }

    /// The times to report after `refresh` has ignored changes, in microseconds since 1970.
    package func lateTimes(in workspace: any Workspace, expiry: UpstreamExpiry?) async throws
        -> ClosedRange<Int64>?
    {
        guard let freeze = plan.freeze,
            let rows = plan.sources.keys.first.flatMap(workspace.changes)
        else { return nil }
        let late = LateSQL(freeze: freeze, plan: plan)
        var queries: [String] = []
        if rows.insertedCount > 0 {
            queries.append(late.newRows(among: rows.name, expiry: expiry))
        }
        if rows.removedCount > 0, !plan.isAdditive {
            queries.append(late.depletedBuckets(among: rows.name))
        }
        guard !queries.isEmpty else { return nil }
        return LateSQL.range(of: try await workspace.texts(of: LateSQL.bounds(of: queries)))
    }

    /// Those of the view's rows that are identical to one that a change removes.
    func copies(among rows: String, removedBy change: String) -> String {
        let keys = columns.map { Lookup.Key(expression: $0, values: $0, matchesNulls: true) }
        return OperatorSQL.matching(rows, keys, in: "\(change) WHERE marble_w < 0")
    }

    /// Identical rows may be in several shards, so all of them are removed, and the surplus is written again.
    ///
    /// - Parameter copies: the table with the result of `copies(among:removedBy:)`.
    func replacing(copies: String, in change: String) -> String {
        [
            OperatorSQL.select(columns, weight: "-1", from: copies),
            sql.net(
                [OperatorSQL.select(columns, from: copies), change].unionAll, columns: columns),
        ].unionAll
    }

    /// The rows of the view or of its predecessor, which may lack columns.
    func stored(in table: Table) -> String {
        OperatorSQL.select(
            zip(view.columns, columns).map {
                "\(table.columns.contains($0) ? $0.quotedName : plan.null(like: $1)) AS \($1)"
            }, weight: "1", from: sql.relation(table.name))
    }
}
