/// Computes the windows of a view that follows watermarks from its sources. All times are in microseconds since 1970.
package struct WindowBuild {
    private let run: PlanRun
    private let freeze: Freeze
    private let eventTime: EventTime
    private let workspace: any FrozenWorkspace

    private var plan: ViewPlan { run.sql.plan }
    private var columns: [Column] { plan[plan.root].columns }

    /// Nil unless the view follows watermarks.
    package init?(_ run: PlanRun, in workspace: any FrozenWorkspace) {
        guard let freeze = run.sql.plan.freeze, let eventTime = freeze.eventTime else { return nil }
        (self.run, self.freeze, self.eventTime, self.workspace) = (
            run, freeze, eventTime, workspace
        )
    }

    /// Computes the windows that were open at one watermark, and closes those that end by another.
    ///
    /// - Parameters:
    ///   - pending: some sources, each with the scratch table of the changes that the build must not see.
    ///   - history: the table with the results of the earlier windows, which stay; nil for a new view.
    ///   - earlier: the sessions of that table's view.
    /// - Returns: the start of the oldest open session.
    package func build(
        from old: Int64, to new: Int64, undoing pending: [(table: String, changes: String)],
        history: PlanRun.Table?, sessions earlier: StoredSessions?
    ) async throws
        -> Int64?
    {
        var sql = pending.reduce(run.sql) {
            $0.reading($1.table, from: rows(of: $1.table, before: $1.changes))
        }
        var closed = sql
        var openTime: Int64?
        let deferred = plan.deferredOperators
        for stage in StageSQL.all(of: plan) {
            let (table, node) = (sql.table(of: stage.node), stage.node)
            var input = sql.rows(of: plan[node].inputs[0])
            let closing = plan[node].closing
            func isOpen(at watermark: Int64) -> String {
                let test =
                    "\(closing?.column ?? "") >= (\(plan.firstOpenValue(of: node, at: "\(watermark)")))"
                return eventTime.isFinal ? test : "(\(test)) IS NOT FALSE"
            }
            let sessions = closing == nil ? nil : SessionSQL(node, in: plan)
            if closing != nil, sessions == nil {
                input = OperatorSQL.filtering(input, by: [isOpen(at: old)])
            }
            if let sessions, let earlier {
                input = earlier.punctualRows(among: input, for: sessions, by: sql)
            }
            let rows = try await stage.build(from: input, in: workspace)
            let all =
                sessions.flatMap { earlier?.keepingClosed(in: rows, for: $0, by: sql) } ?? rows
            var kept = "SELECT \(stage.columns.list) FROM \(all)"
            (sql, closed) = (sql.reading(table, from: rows), closed.reading(table, from: rows))
            if closing != nil {
                closed = closed.reading(
                    table,
                    from:
                        "(SELECT * FROM \(rows) WHERE \(isOpen(at: old)) AND NOT (\(isOpen(at: new))))"
                )
                // A replacement may have to close the same sessions again, in the table that it takes over.
                let isRepeated = earlier != nil && history?.name != sql.view.name
                kept +=
                    " WHERE \(isOpen(at: (isRepeated ? old : new) - (sessions?.session.gapMicroseconds ?? 0)))"
            }
            if deferred.contains(node) { continue }
            if let sessions {
                let query = sessions.openTime(
                    among: rows, from: "(\(plan.firstOpenValue(of: node, at: "\(new)")))")
                openTime = LateSQL.range(of: try await workspace.texts(of: query))?.lowerBound
            }
            try await workspace.replace(table, with: kept, key: stage.primaryKey)
        }
        var parts = [(eventTime.isFinal ? closed : sql).rows(of: plan.root)]
        if eventTime.isFinal, history?.name == sql.view.name {
            // Subscribers and sinks must not receive the earlier results again.
            try await workspace.apply(workspace.store(parts[0]), to: sql.view.name)
            return openTime
        }
        if let history {
            // A predecessor can have narrower types.
            let stored = OperatorSQL.select(
                columns.map { "CAST(\($0) AS \(plan.type(of: $0))) AS \($0)" }, weight: "1",
                from: "(\(run.stored(in: history)))")
            let isClosed =
                freeze.hasOutput
                ? [
                    "\(columns[freeze.outputPosition]) < (\(freeze.firstOpenBucket(at: "\(old)", in: plan)))"
                ] : []
            parts.append(OperatorSQL.filtering(stored, by: isClosed))
        }
        try await workspace.replace(
            sql.view.name, with: "SELECT \(columns.list) FROM (\(parts.unionAll))")
        return openTime
    }

    /// All rows of a table without the effects of some changes. `EXCEPT ALL` sorts its rows, so it gets only those that have changed.
    private func rows(of table: String, before changes: String) -> String {
        let names = (plan.sources[table] ?? []).map(\.quotedName)
        let keys = names.map { Lookup.Key(expression: $0, values: $0, matchesNulls: true) }
        let all = "SELECT \((names + ["0"]).list) FROM \(run.sql.relation(table))"
        let inserted = "SELECT * FROM \(changes) WHERE \"marble:weight\" > 0"
        var sql = run.sql
        sql.later = [table: changes]
        let changed = sql.undoing(table, in: "(\(OperatorSQL.matching(all, keys, in: inserted)))")
        return
            "(\(OperatorSQL.matching(all, keys, in: inserted, isAnti: true)) UNION ALL SELECT * FROM \(changed))"
    }

    /// The event times of the windows that close between two watermarks; nil if there are none.
    package func closingTimes(from old: Int64, to new: Int64) async throws -> ClosedRange<Int64>? {
        let (first, last) = (
            freeze.firstOpenBucket(at: "\(old)", in: plan),
            freeze.firstOpenBucket(at: "\(new)", in: plan)
        )
        guard
            try await workspace.texts(of: "SELECT CAST((\(first)) < (\(last)) AS VARCHAR)") == [
                ["true"]
            ]
        else { return nil }
        return old - freeze.microseconds...new - freeze.microseconds
    }

    /// Stores the change that makes the closed windows with a time in a range equal the query, and returns its name.
    ///
    /// - Parameter expiry: its windows stay as they are.
    package func change(
        recomputing times: Range<Int64>, closedAt watermark: Int64, expiry: BucketExpiry,
        scattersIdenticalRows: Bool
    ) async throws -> String {
        precondition(freeze.hasRanges(in: plan), "only the view's columns can select a range")
        func bucket(of time: Int64) -> String { "(\(freeze.bucket(of: "\(time)", in: plan)))" }
        let value = columns[freeze.outputPosition]
        var conditions =
            ["\(value) >= \(bucket(of: times.lowerBound))"]
            + expiry.sparing(value, of: freeze, in: plan)
        var sql = run.sql
        if let sessions = plan.closingSessions, let position = eventTime.startPosition {
            conditions.append(
                "\(columns[position]) <= \(bucket(of: times.upperBound - 1 + sessions.session.gapMicroseconds))"
            )
            if let cutoff = expiry.source {
                conditions.append("\(columns[position]) >= \(bucket(of: cutoff))")
            }
        } else {
            conditions += [
                "\(value) <= \(bucket(of: times.upperBound - 1 + eventTime.spreadMicroseconds))",
                "\(value) < (\(freeze.firstOpenBucket(at: "\(watermark)", in: plan)))",
            ]
            let margin =
                Int64(freeze.bucketSeconds * 1e6) + 86_400_000_000
                * (freeze.isZoned(in: plan) ? 0 : 1)
            for (table, names) in plan.sources {
                guard case (let name, true)? = plan.stream(table) else { continue }
                let range = [times.lowerBound - margin, times.upperBound + margin].map {
                    freeze.time(of: "\($0)", in: plan)
                }
                sql = sql.reading(
                    table,
                    from:
                        "(SELECT \(names.map(\.quotedName).list) FROM \(sql.relation(table)) WHERE \(name.quotedName) BETWEEN \(range[0]) AND \(range[1]))"
                )
            }
        }
        for stage in StageSQL.all(of: plan) {
            var input = sql.rows(of: plan[stage.node].inputs[0])
            if let sessions = plan.closingSessions, sessions.stage.node == stage.node {
                let open =
                    "(SELECT * FROM \(sql.relation(sql.table(of: stage.node))) WHERE \(sessions.session.end) >= (\(plan.firstOpenValue(of: stage.node, at: "\(watermark)"))))"
                input = sessions.rows(input, within: open, isAnti: true)
            }
            sql = sql.reading(
                sql.table(of: stage.node),
                from: try await (stage.lean ?? stage).build(from: input, in: workspace))
        }
        return try await run.change(
            replacing: conditions,
            with: OperatorSQL.filtering(sql.rows(of: plan.root), by: conditions), in: workspace,
            scattersIdenticalRows: scattersIdenticalRows)
    }
}
