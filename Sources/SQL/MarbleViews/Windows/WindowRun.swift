internal import MarbleArrow

/// Applies one epoch of a view's changes, and then closes windows (`docs/internals/event-time.md`).
///
/// Queries read their indexes and watermarks from a scratch table, so that DuckDB can keep their plans.
package struct WindowRun {
    private let run: PlanRun
    private let freeze: Freeze
    private let eventTime: EventTime
    private let workspace: any Workspace
    private let scattersIdenticalRows: Bool

    private var plan: ViewPlan { run.sql.plan }

    /// Nil unless the view follows watermarks.
    package init?(_ run: PlanRun, in workspace: any Workspace, scattersIdenticalRows: Bool) {
        guard let freeze = run.sql.plan.freeze, let eventTime = freeze.eventTime else { return nil }
        (self.run, self.freeze, self.eventTime) = (run, freeze, eventTime)
        (self.workspace, self.scattersIdenticalRows) = (workspace, scattersIdenticalRows)
    }

    /// Returns the state for the next step.
    package func apply(_ given: WindowEpoch) async throws -> WindowEpoch {
        var epoch = given
        let first = try await marks(
            from: epoch.start, to: WindowCut(index: .max, watermark: epoch.end))
        if epoch.cuts == nil { try await survey(&epoch, marks: first) }
        var cut = epoch.cuts?.first
        var (changes, later) = (
            plan.sources.keys.reduce(into: [:]) { $0[$1] = workspace.changes(of: $1) }
                as [String: ScratchTable], [String: String]()
        )
        func narrow(by marks: String) {
            for (table, rows) in changes {
                let (index, all) = ("\"marble:index\"", workspace.changes(of: table)?.name ?? "")
                later[table] =
                    "(SELECT * FROM \(all) WHERE \(index) >= (SELECT marble_to FROM \(marks)))"
                changes[table] = rows.narrowed(
                    to:
                        "(SELECT * FROM \(rows.name) WHERE \(index) >= (SELECT marble_from FROM \(marks)) AND \(index) < (SELECT marble_to FROM \(marks)))"
                )
            }
        }
        var marks = first
        if let cut { marks = try await self.marks(from: epoch.start, to: cut) }
        if cut != nil || epoch.start.index > 0 { narrow(by: marks) }
        if cut == nil { later = [:] }
        if let sessions = plan.closingSessions, let table = plan.origin(of: freeze.column)?.table,
            epoch.lateTables.contains(table),
            let rows = changes[table]
        {
            // A lenient epoch judges all changes by its first watermark.
            let judged =
                epoch.isLenient
                ? "(SELECT * REPLACE ((SELECT make_timestamptz(marble_old) FROM \(marks)) AS \"marble:time\", CAST(1 AS UBIGINT) AS \"marble:index\") FROM \(rows.name))"
                : rows.name
            let verdict = try await SessionJudge(
                sessions: sessions, sql: run.sql, workspace: workspace, delay: freeze.microseconds
            ).judge(judged)
            changes[table] = rows.narrowed(to: verdict.accepted)
            if let earlier = verdict.cut {
                (cut, marks) = (earlier, try await self.marks(from: epoch.start, to: earlier))
                narrow(by: marks)
            }
            later[table] =
                "(\(([verdict.late] + [later[table]].compactMap(\.self)).map { "SELECT * FROM \($0)" }.unionAll))"
            try await count(late: verdict.late, time: freeze.timeColumn, in: &epoch)
        }
        var sql = run.sql
        sql.later = later
        let added = try await merge(
            changes, by: sql, isGated: isGated(changes, in: epoch), marks: marks)
        let end = cut?.watermark ?? epoch.end
        let hasClosed = try await close(
            after: added, by: sql, marks: marks, hasAdvanced: end > epoch.start.watermark)
        if let sessions = plan.closingSessions, hasClosed || added != nil {
            epoch.openMicroseconds = try await openTime(of: sessions, marks: marks)
        }
        guard let cut else {
            epoch.isFinished = true
            return epoch
        }
        epoch.start = cut
        epoch.cuts?.removeAll { $0.index <= cut.index }
        return epoch
    }

    /// The name of a table with the bounds of an epoch.
    private func marks(from start: WindowCut, to end: WindowCut) async throws -> String {
        let fields = [
            ArrowField("marble_from", .uint64), ArrowField("marble_to", .uint64),
            ArrowField("marble_old", .int64), ArrowField("marble_new", .int64),
        ]
        let columns = try [
            ArrowArray([start.index]), ArrowArray([end.index]), ArrowArray([start.watermark]),
            ArrowArray([end.watermark]),
        ]
        return try await workspace.store(
            WeightedBatch(
                ArrowRecordBatch(schema: ArrowSchema(fields), columns: columns), weight: 1)
        ).name
    }

    // MARK: Late changes

    /// Finds the cuts, and counts the late changes of windows other than sessions.
    private func survey(_ epoch: inout WindowEpoch, marks: String) async throws {
        var cuts: [(cut: WindowCut, bucket: String?)] = []
        let watermark = "epoch_us(\"marble:time\")"
        let open = freeze.firstOpenBucket(at: watermark, in: plan)
        for table in plan.sources.keys.sorted() {
            guard let all = workspace.changes(of: table)?.name else { continue }
            var offending = all
            if let (name, isConfined) = plan.stream(table) {
                // The cheap comparison spares most rows the buckets.
                let behind =
                    "(SELECT * FROM \(all) WHERE TRY(epoch_us(\(name.quotedName))) < \(watermark) - \(freeze.microseconds) OR \(name.quotedName) = '-infinity')"
                let late =
                    "(SELECT * FROM \(behind) WHERE (\(freeze.bucket.substituting([freeze.column: name.quotedName]))) < (\(open)))"
                let isSession = plan.closingSessions != nil && isConfined
                var found = epoch
                let isLate = try await count(late: late, time: name, in: &found)
                if !isSession || epoch.isLenient { epoch = found }
                if isLate { epoch.lateTables.append(table) }
                if isConfined {
                    guard isLate, !isSession, !epoch.isLenient else { continue }
                    offending = late
                }
            }
            let rows = try await workspace.texts(
                of: """
                    SELECT CAST(min("marble:index") AS VARCHAR), CAST(min(\(watermark)) AS VARCHAR), CAST(\(open) AS VARCHAR) AS marble_open \
                    FROM (SELECT DISTINCT "marble:index", "marble:time" FROM \(offending)) \
                    WHERE (\(open)) > (SELECT \(freeze.firstOpenBucket(at: "marble_old", in: plan)) FROM \(marks)) GROUP BY marble_open
                    """)
            cuts += rows.map {
                (
                    WindowCut(index: UInt64($0[0] ?? "") ?? 0, watermark: Int64($0[1] ?? "") ?? 0),
                    $0[2]
                )
            }
        }
        if epoch.isLenient, let last = cuts.map(\.cut.watermark).max() {
            // These windows see changes of a joined table that have followed their closing.
            let start = min(epoch.start.watermark, last)
            epoch.lateTimes = LateSQL.range(
                covering: start - freeze.microseconds...last - freeze.microseconds, epoch.lateTimes)
            cuts = []
        }
        var seen: Set<String?> = []
        epoch.cuts = cuts.sorted { $0.cut.index < $1.cut.index }.filter {
            seen.insert($0.bucket).inserted
        }.map(\.cut)
    }

    /// Adds late changes to the findings, and returns whether there are any. Removals aren't reported, because results outlive their rows.
    @discardableResult
    private func count(late: String, time: String, in epoch: inout WindowEpoch) async throws -> Bool
    {
        let value = "TRY(epoch_us(\(time.quotedName)))"
        func bound(_ function: String) -> String {
            "CAST(\(function)(\(value)) FILTER (\"marble:weight\" > 0 OR \(epoch.isLenient)) AS VARCHAR)"
        }
        let row = try await workspace.texts(
            of:
                "SELECT CAST(count(*) AS VARCHAR), CAST(count(*) FILTER (\"marble:weight\" > 0) AS VARCHAR), \(bound("min")), \(bound("max")) FROM \(late)"
        )[0]
        let counts = row.prefix(2).map { Int($0 ?? "") ?? 0 }
        // A view that follows expiry receives expired rows as removals.
        let readsOnlyWindows = plan.sources.keys.allSatisfy { plan.stream($0)?.isConfined == true }
        epoch.ignoredCount += counts[readsOnlyWindows ? 0 : 1]
        epoch.lateTimes = LateSQL.range(of: [Array(row.suffix(2))], and: epoch.lateTimes)
        return counts[0] > 0
    }

    // MARK: Open windows

    /// Whether some changes may reach a closed window, or have no window.
    private func isGated(_ changes: [String: ScratchTable], in epoch: WindowEpoch) -> Bool {
        changes.contains { table, rows in
            guard let (name, isConfined) = plan.stream(table), isConfined else { return true }
            return epoch.lateTables.contains(table) || rows.columnsWithNulls.contains(name)
        }
    }

    /// Applies changes to the open windows, and returns the change of the stage of sessions.
    private func merge(
        _ changes: [String: ScratchTable], by given: OperatorSQL, isGated: Bool, marks: String
    ) async throws -> ScratchTable? {
        guard !changes.isEmpty else { return nil }
        var gated = plan
        (gated.operators, gated.freeze) = ([], nil)
        var places: [Node] = []
        for node in plan.operators.indices {
            var own = plan[node].reading { places[$0] }
            if isGated, let closing = own.closing, own.session == nil {
                let test =
                    "\(closing.column) >= (SELECT \(plan.firstOpenValue(of: node, at: "marble_old")) FROM \(marks))"
                gated.operators.append(
                    Operator(
                        kind: .project(
                            input: own.inputs[0], definitions: [],
                            filter: eventTime.isFinal ? test : "(\(test)) IS NOT FALSE"),
                        columns: gated[own.inputs[0]].columns))
                own = own.reading { [gate = gated.root] _ in gate }
            }
            gated.operators.append(own)
            places.append(gated.root)
        }
        var delta = DeltaRun(
            given.with(gated), in: workspace,
            input: .changes(changes, endsAtStages: eventTime.isFinal))
        try await delta.run()
        if !eventTime.isFinal {
            try await run.write(&delta, in: workspace, scattersIdenticalRows: scattersIdenticalRows)
        }
        guard let sessions = plan.closingSessions else { return nil }
        return try await delta.stored(places[sessions.stage.node])
    }

    // MARK: Closing

    /// Emits the windows that have closed, and removes their groups. Returns whether there were any.
    ///
    /// - Parameter added: the epoch's change of the stage of sessions.
    private func close(
        after added: ScratchTable?, by sql: OperatorSQL, marks: String, hasAdvanced: Bool
    ) async throws -> Bool {
        func firstOpen(_ stage: Node, at watermark: String) -> String {
            "(SELECT \(plan.firstOpenValue(of: stage, at: watermark)) FROM \(marks))"
        }
        let deferred = plan.deferredOperators
        let stages = plan.closingStages.filter { !deferred.contains($0) }
        var closed: [Node: ScratchTable] = [:]
        var pruned: [Node: String] = [:]
        if let sessions = plan.closingSessions {
            guard hasAdvanced || added?.removedCount ?? 0 > 0 else { return false }
            let (node, end, columns) = (
                sessions.stage.node, sessions.session.end, sessions.stage.columns
            )
            let (old, new) = (firstOpen(node, at: "marble_old"), firstOpen(node, at: "marble_new"))
            // A closed session stays for one gap, in which a row that would extend it is not late by its own time.
            let isDue = "\(end) + \(sessions.session.gap) < \(new)"
            let ended = try await workspace.store(
                OperatorSQL.select(
                    columns, weight: "1",
                    from:
                        "\(sql.relation(sql.table(of: node))) WHERE \(end) < \(new) AND (\(end) >= \(old) OR \(isDue))"
                ))
            var parts = ["\(ended.sql) WHERE \(end) >= \(old)"]
            // A removal can leave a part of a session that has already ended.
            if let added {
                parts.append(
                    OperatorSQL.select(
                        ["*"], from: "(\(added.sql) WHERE marble_w > 0 AND \(end) < \(old))"))
            }
            closed[node] = try await workspace.store(
                parts.map { OperatorSQL.select(plan[node].columns, from: "(\($0))") }.unionAll)
            if ended.rowCount > 0 { pruned[node] = "\(ended.name) WHERE \(isDue)" }
        } else {
            guard hasAdvanced, let first = stages.first,
                try await workspace.texts(
                    of:
                        "SELECT CAST(\(firstOpen(first, at: "marble_old")) < \(firstOpen(first, at: "marble_new")) AS VARCHAR)"
                ) == [["true"]]
            else { return false }
            for node in stages {
                let stage = StageSQL(plan: plan, node: node)
                let rows = try await workspace.store(
                    OperatorSQL.select(
                        eventTime.isFinal ? stage.columns : stage.primaryKey + stage.keys,
                        weight: "1",
                        from:
                            "\(sql.relation(sql.table(of: node))) WHERE \(plan[node].closing?.column ?? "") < \(firstOpen(node, at: "marble_new"))"
                    ))
                closed[node] = rows
                if rows.rowCount > 0 { pruned[node] = rows.name }
            }
        }
        if !deferred.isEmpty {
            try await emit(closed, by: sql)
        } else if eventTime.isFinal {
            var delta = DeltaRun(
                sql, in: workspace, input: .groups(closed.filter { $0.value.rowCount > 0 }))
            try await delta.run()
            try await run.write(&delta, in: workspace, scattersIdenticalRows: false)
        }
        for (node, rows) in pruned.sorted(by: { $0.key < $1.key }) {
            let keys = try await workspace.store(
                OperatorSQL.select(
                    StageSQL(plan: plan, node: node).primaryKey, weight: "-1", from: rows))
            if keys.rowCount > 0 { try await workspace.apply(keys, to: sql.table(of: node)) }
        }
        return true
    }

    /// Computes the results of windows from their closed groups alone, without lookups.
    private func emit(_ closed: [Node: ScratchTable], by given: OperatorSQL) async throws {
        guard closed.values.contains(where: { $0.rowCount > 0 }) else { return }
        var sql = given
        for node in plan.closingStages {
            let rows =
                closed[node]?.name
                ?? "(\(StageSQL(plan: plan, node: node).computing(from: sql.rows(of: plan[node].inputs[0]))))"
            sql = sql.reading(sql.table(of: node), from: rows)
        }
        try await workspace.insert(sql.rows(of: plan.root), into: sql.view.name)
    }

    private func openTime(of sessions: SessionSQL, marks: String) async throws -> Int64? {
        let query = sessions.openTime(
            among: run.sql.relation(run.sql.table(of: sessions.stage.node)),
            from:
                "(SELECT \(plan.firstOpenValue(of: sessions.stage.node, at: "marble_new")) FROM \(marks))"
        )
        return LateSQL.range(of: try await workspace.texts(of: query))?.lowerBound
    }
}

extension SessionSQL {
    /// The query for the first start, in microseconds since 1970, of the sessions that end at or after a time.
    func openTime(among rows: String, from time: String) -> String {
        "SELECT CAST(epoch_us(min(\(session.start))) AS VARCHAR) FROM \(rows) WHERE \(session.end) >= \(time)"
    }
}
