internal import MarbleArrow

/// Builds or refreshes the tables of a view by its plan.
package struct PlanRun {
    /// A table and the names of its columns.
    package typealias Table = (name: String, columns: [String])

    private let sql: OperatorSQL

    private var view: Table { sql.view }
    private var plan: ViewPlan { sql.plan }
    private var columns: [Column] { plan[plan.root].columns }

    /// - Parameter relations: the items of `FROM` for the tables that queries don't read by name.
    package init(
        _ plan: ViewPlan, view: Table, stageTables: [String], relations: [String: String] = [:]
    ) {
        sql = OperatorSQL(plan, view: view, stageTables: stageTables, relations: relations)
    }

    /// Computes all rows at a time.
    ///
    /// - Parameter history: the table whose buckets stay, as far as they were frozen at a time.
    package func build(
        in workspace: any BuildWorkspace, at microseconds: Int64,
        keeping history: (table: Table, microseconds: Int64)?
    ) async throws {
        var sql = sql
        sql.clock =
            "(SELECT CAST(\(microseconds) AS BIGINT) AS marble_microseconds, CAST(1 AS TINYINT) AS marble_w)"
        for stage in StageSQL.all(of: plan) {
            // DuckDB can run out of memory if several operators of one query spill.
            let rows: String = try await workspace.store(
                stage.computing(from: sql.rows(of: plan[stage.node].inputs[0]))
            )
            try await workspace.replace(
                sql.table(of: stage.node),
                with:
                    "SELECT \(stage.columns.list) FROM \(rows)", key: stage.primaryKey)
        }
        var rows: String = sql.rows(of: plan.root)
        if let history, let freeze = plan.freeze {
            let isFrozen: String =
                "\(columns[freeze.outputPosition]) < (\(freeze.firstOpenBucket(at: "\(history.microseconds)", in: plan)))"
            rows =
                [
                    "SELECT * FROM (\(stored(in: history.table))) WHERE \(isFrozen)",
                    "SELECT * FROM (\(rows)) WHERE (\(isFrozen)) IS NOT TRUE",
                ].unionAll
        }
        try await workspace.replace(view.name, with: "SELECT \(columns.list) FROM (\(rows))")
    }

    /// Applies the changes of the sources, and returns how many of them belonged to frozen buckets.
    ///
    /// - Parameters:
    ///   - times: those of the old and the new position, in microseconds since 1970.
    ///   - expiryMicroseconds: the source passes on the expiry of the buckets that were frozen at this time.
    package func refresh(
        in workspace: any Workspace, times: [Int64], isPartitioned: Bool, expiryMicroseconds: Int64?
    ) async throws -> Int {
        var sql = sql
        if plan.readsClock {
            var rows = try WeightedBatch(
                ArrowRecordBatch(
                    schema: ArrowSchema([ArrowField("marble_microseconds", .int64)]),
                    columns: [ArrowArray(times)]), weight: 1)
            rows.weights = [-1, 1]
            sql.clock = try await workspace.store(rows).name
        }
        var run: DeltaRun = DeltaRun(sql, in: workspace, expiryMicroseconds: expiryMicroseconds)
        try await run.run()
        if !isPartitioned, let rows = run.insertions {
            try await workspace.insert(rows, into: view.name)
            return run.ignoredCount
        }
        guard var change = try await run.storedChange() else { return run.ignoredCount }
        if isPartitioned, change.removedCount > 0 {
            // Identical rows may be in several shards, so all of them are removed, and the surplus is written again.
            let keys: [Lookup.Key] = columns.map {
                Lookup.Key(expression: $0, values: $0, matchesNulls: true)
            }
            let copies: ScratchTable = try await workspace.store(
                OperatorSQL.matching(stored(in: view), keys, in: "\(change.sql) WHERE marble_w < 0")
            )
            change = try await workspace.store(
                [
                    OperatorSQL.select(columns, weight: "-1", from: copies.name),
                    sql.net([copies.sql, change.sql].unionAll, columns: columns),
                ].unionAll)
        }
        try await workspace.apply(change, to: view.name)
        return run.ignoredCount
    }

    /// The rows of the view or of its predecessor, which may lack columns.
    private func stored(in table: Table) -> String {
        OperatorSQL.select(
            zip(view.columns, columns).map {
                "\(table.columns.contains($0) ? $0.quotedName : plan.null(like: $1)) AS \($1)"
            }, weight: "1", from: sql.relation(table.name))
    }
}
