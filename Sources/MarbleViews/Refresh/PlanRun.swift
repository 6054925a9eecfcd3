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

    /// Computes all rows at a time, and returns the times of the late rows that it finds.
    ///
    /// - Parameters:
    ///   - history: the table whose buckets stay, as far as they were frozen at a time.
    ///   - pruningMicroseconds: the stages omit the groups that were frozen at this time.
    package func build(
        in workspace: any FrozenWorkspace, at microseconds: Int64,
        keeping history: (table: Table, microseconds: Int64)?, pruningMicroseconds: Int64?,
        expiry: BucketExpiry
    ) async throws -> ClosedRange<Int64>? {
        var sql = sql
        sql.clock =
            "(SELECT CAST(\(microseconds) AS BIGINT) AS marble_microseconds, CAST(1 AS TINYINT) AS marble_w)"
        for stage in StageSQL.all(of: plan) {
            // DuckDB can run out of memory if several operators of one query spill.
            let input = sql.rows(of: plan[stage.node].inputs[0])
            let rows = try await workspace.store(stage.computing(from: input)) {
                stage.lean?.computing(from: input)
            }
            var kept = "SELECT \(stage.columns.list) FROM \(rows)"
            if let freeze = plan.freeze, let time = pruningMicroseconds {
                kept +=
                    " WHERE (\(freeze.isFrozen(inStage: stage.node, at: time, in: plan))) IS NOT TRUE"
                sql = sql.reading(sql.table(of: stage.node), from: rows)
            }
            try await workspace.replace(
                sql.table(of: stage.node), with: kept, key: stage.primaryKey)
        }
        var rows: String = sql.rows(of: plan.root)
        var late: [Int64] = []
        if let history, let freeze = plan.freeze, let source = plan.sources.keys.first {
            // A predecessor can have narrower types.
            let frozen = OperatorSQL.select(
                columns.map { "CAST(\($0) AS \(plan.type(of: $0))) AS \($0)" }, weight: "1",
                from: "(\(stored(in: history.table)))")
            let comparison = FrozenComparison(sql: sql, freeze: freeze)
            let query = comparison.lateTimes(
                in: source, stored: frozen, frozenAt: history.microseconds,
                expiry: expiry)
            let times: [[String?]]
            do { times = try await workspace.texts(of: query) } catch {
                // A late row can make an expression fail, which must not stall the open buckets. Any frozen bucket may have that row.
                times = try await workspace.texts(
                    of: comparison.frozenTimes(in: source, at: history.microseconds))
            }
            late = times.joined().compactMap {
                Int64($0 ?? "")
            }
            let isFrozen: String =
                "\(columns[freeze.outputPosition]) < (\(freeze.firstOpenBucket(at: "\(history.microseconds)", in: plan)))"
            rows =
                [
                    "SELECT * FROM (\(frozen)) WHERE \(isFrozen)",
                    "SELECT * FROM (\(rows)) WHERE (\(isFrozen)) IS NOT TRUE",
                ].unionAll
        }
        try await workspace.replace(view.name, with: "SELECT \(columns.list) FROM (\(rows))")
        guard let low = late.min(), let high = late.max() else { return nil }
        return low...high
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
            let copies = try await workspace.store(
                copies(among: stored(in: view), removedBy: change.sql))
            change = try await workspace.store(replacing(copies: copies.name, in: change.sql))
        }
        try await workspace.apply(change, to: view.name)
        return run.ignoredCount
    }

    /// The first and the last time of the new rows that `refresh` ignores, in microseconds since 1970.
    ///
    /// Removed rows don't count, because frozen buckets are meant to outlive them.
    package func lateTimes(in workspace: any Workspace, expiryMicroseconds: Int64?) async throws
        -> ClosedRange<Int64>?
    {
        guard let freeze = plan.freeze,
            let rows = plan.sources.keys.first.flatMap(workspace.changes),
            rows.insertedCount > 0
        else { return nil }
        // A date can precede all timestamps.
        let (bucket, time) = (
            "(\(freeze.sourceBucket))", "TRY(epoch_us(\(freeze.timeColumn.quotedName)))"
        )
        let open = freeze.firstOpenBucket(at: "epoch_us(\"marble:time\")", in: plan)
        // Expiry can replace the rows of an upstream aggregate, but adds none to a bucket.
        let isUnexpired = expiryMicroseconds.map {
            "min(\(bucket)) >= (\(freeze.firstOpenBucket(at: "\($0)", in: plan)))"
        }
        let bounds = try await workspace.texts(
            of: """
                SELECT CAST(min(marble_low) AS VARCHAR), CAST(max(marble_high) AS VARCHAR) \
                FROM (SELECT min(\(time)) AS marble_low, max(\(time)) AS marble_high FROM \(rows.name) \
                WHERE \(bucket) < (\(open)) GROUP BY \(bucket), "marble:time" \
                HAVING sum("marble:weight") > 0 OR max("marble:weight") > 0 AND \(isUnexpired ?? "true"))
                """
        ).joined().compactMap { Int64($0 ?? "") }
        guard let low = bounds.min(), let high = bounds.max() else { return nil }
        return low...high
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
