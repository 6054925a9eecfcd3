/// The snapshot on which a refresh changes frozen buckets. Its queries see the refresh's earlier writes.
package protocol FrozenWorkspace: BuildWorkspace {
    /// See `TextQuery`.
    func texts(of query: String) async throws -> [[String?]]

    /// Removes and adds the rows that `store` has returned.
    func apply(_ stored: String, to table: String) async throws
}

/// Works on the frozen buckets of a rollup. The bucket is a key of every stage, so each bucket depends only on its own rows.
///
/// All times are in microseconds since 1970.
package struct FrozenRun {
    private let run: PlanRun
    private let freeze: Freeze
    private let workspace: any FrozenWorkspace

    private var sql: OperatorSQL { run.sql }
    private var plan: ViewPlan { sql.plan }

    /// Nil unless the view is a rollup.
    package init?(_ run: PlanRun, in workspace: any FrozenWorkspace) {
        guard let freeze = run.sql.plan.freeze else { return nil }
        (self.run, self.freeze, self.workspace) = (run, freeze, workspace)
    }

    /// Removes the groups that were frozen at a time from the stages. The view keeps its rows.
    package func pruneStages(frozenAt time: Int64) async throws {
        for stage in StageSQL.all(of: plan) {
            let table = sql.table(of: stage.node)
            let isFrozen = freeze.isFrozen(inStage: stage.node, at: time, in: plan)
            let keys = try await workspace.store(
                OperatorSQL.select(
                    stage.primaryKey, weight: "-1", from: "\(sql.relation(table)) WHERE \(isFrozen)"
                ))
            try await workspace.apply(keys, to: table)
        }
    }

    /// Whether the first bucket of a range begins before a time.
    package func begins(_ times: Range<Int64>, before time: Int64) async throws -> Bool {
        guard times.lowerBound >= time else { return true }
        let test = "\(bucket(of: times.lowerBound)) <= \(bucket(of: time - 1))"
        return try await workspace.texts(of: "SELECT CAST(\(test) AS VARCHAR)") != [["false"]]
    }

    /// Stores the change that makes the buckets of a range equal the query, and returns its name. It writes no table.
    ///
    /// - Parameter time: the buckets that were open at this time already equal the query, and must keep matching the stages.
    package func change(
        recomputing times: Range<Int64>, frozenAt time: Int64, expiry: BucketExpiry,
        scattersIdenticalRows: Bool
    )
        async throws -> String
    {
        if let windows = WindowBuild(run, in: workspace) {
            return try await windows.change(
                recomputing: times, closedAt: time, expiry: expiry,
                scattersIdenticalRows: scattersIdenticalRows)
        }
        func isSelected(_ value: String) -> String {
            let bounds = [
                "(\(value)) >= \(bucket(of: times.lowerBound))",
                "(\(value)) <= \(bucket(of: times.upperBound - 1))",
                "(\(value)) < (\(freeze.firstOpenBucket(at: "\(time)", in: plan)))",
            ]
            return (bounds + expiry.sparing(value, of: freeze, in: plan)).conjunction
        }
        var narrowed = sql
        for (table, names) in plan.sources {
            narrowed = narrowed.reading(
                table,
                from:
                    "(SELECT \(names.map(\.quotedName).list) FROM \(sql.relation(table)) WHERE \(isSelected(freeze.sourceBucket)))"
            )
        }
        for stage in StageSQL.all(of: plan) {
            let rows = try await (stage.lean ?? stage).build(
                from: narrowed.rows(of: plan[stage.node].inputs[0]), in: workspace)
            narrowed = narrowed.reading(sql.table(of: stage.node), from: rows)
        }
        return try await run.change(
            replacing: [isSelected(plan[plan.root].columns[freeze.outputPosition])],
            with: narrowed.rows(of: plan.root), in: workspace,
            scattersIdenticalRows: scattersIdenticalRows)
    }

    private func bucket(of time: Int64) -> String { "(\(freeze.bucket(of: "\(time)", in: plan)))" }
}

extension OperatorSQL {
    /// The same queries with another item of `FROM` in the place of a table.
    func reading(_ name: String, from relation: String) -> OperatorSQL {
        var result = OperatorSQL(
            plan, view: view, stageTables: plan.stages.map(table(of:)),
            relations: relations.merging([name: relation]) { $1 })
        result.clock = clock
        return result
    }
}
