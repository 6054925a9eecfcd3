/// Decides which buckets a rollup's build retains, and which it reports (`docs/internals/view-rollups.md`).
///
/// All times are in microseconds since 1970.
package struct RollupBuild {
    /// What the build records in the rollup's position.
    package struct Findings {
        package var lateTimes: ClosedRange<Int64>?
        package var census: [[Int64]]?
    }

    /// The table whose buckets stay, as far as they were frozen at a time; nil for a new rollup.
    package var history: (table: PlanRun.Table, time: Int64)?
    /// Nil unless `history` was computed from the same source.
    package var backlog: BacklogSQL?
    /// Nil unless the source passes on expiry.
    package var upstreamExpiry: UpstreamExpiry?
    private let expiry: BucketExpiry
    private let census: SourceCensus

    package init(expiry: BucketExpiry, census: SourceCensus) {
        self.expiry = expiry
        self.census = census
    }

    /// Returns the query for the rollup's new rows.
    ///
    /// - Parameter sql: reads the stages of all buckets.
    func rows(of run: PlanRun, sql: OperatorSQL, at time: Int64, in workspace: any FrozenWorkspace)
        async throws -> (query: String, findings: Findings)
    {
        let plan = sql.plan
        guard let freeze = plan.freeze, let source = plan.sources.keys.first.map(sql.relation)
        else {
            preconditionFailure("a rollup has one source")
        }
        var findings = Findings()
        if let query = census.taking(of: source, freeze, in: plan, frozenAt: history?.time ?? time)
        {
            findings.census = try await workspace.texts(of: query).map {
                $0.compactMap { Int64($0 ?? "") }
            }
        }
        let computed = sql.rows(of: plan.root)
        guard let history else { return (computed, findings) }
        let columns = plan[plan.root].columns
        let bucket = columns[freeze.outputPosition]
        // A predecessor can have narrower types.
        let stored = OperatorSQL.select(
            columns.map { "CAST(\($0) AS \(plan.type(of: $0))) AS \($0)" }, weight: "1",
            from: "(\(run.stored(in: history.table)))")
        var tests = ["< (\(freeze.firstOpenBucket(at: "\(history.time)", in: plan)))"]
        func isKept(_ value: String) -> String {
            "(\(tests.map { "(\(value)) \($0)" }.disjunction))"
        }
        var times: [[String?]] = []
        if let backlog {
            let overdue = try await workspace.store(
                backlog.overdueBuckets(
                    of: freeze, in: plan, source: source,
                    stored: "SELECT \(bucket) FROM (\(stored))", after: history.time))
            tests.append("IN (SELECT marble_bucket FROM \(overdue) WHERE marble_is_kept)")
            let late = LateSQL(freeze: freeze, plan: plan).newRows(
                among:
                    "(SELECT * FROM \(backlog.individualChanges) WHERE \(isKept(freeze.sourceBucket)))",
                expiry: upstreamExpiry)
            let unknown = backlog.unknownTimes(of: freeze, in: plan, after: history.time)
            times = try await workspace.texts(
                of: LateSQL.bounds(of: [
                    late, unknown, "SELECT marble_low, marble_high FROM \(overdue)",
                ]))
        }
        let comparison = FrozenComparison(sql: sql, freeze: freeze, source: source)
        let suspects =
            backlog?.hasReset == true
            ? census.changedBuckets(of: source, freeze, in: plan, cutoff: expiry.source) : nil
        do {
            times += try await workspace.texts(
                of: comparison.lateTimes(
                    stored: stored, isKept: isKept(bucket), expiry: expiry, suspects: suspects))
        } catch {
            // A late row can make an expression fail, which must not stall the open buckets. Any frozen bucket may have that row.
            times += try await workspace.texts(
                of: comparison.times(where: isKept(freeze.sourceBucket)))
        }
        findings.lateTimes = LateSQL.range(of: times)
        // DuckDB applies a plain comparison before the expressions that a late row makes fail.
        let isOpen = tests.map { "(\(bucket) \($0)) IS NOT TRUE" }
        let parts = [
            "SELECT * FROM (\(stored)) WHERE \(isKept(bucket))",
            "SELECT * FROM (\(computed)) WHERE \(isOpen.conjunction)",
        ]
        return (parts.unionAll, findings)
    }
}
