internal import MarbleArrow
package import MarbleDB
internal import MarbleFlight
internal import MarbleSQLProcess
internal import MarbleSQLSyntax
internal import MarbleViews
internal import Synchronization

/// Has DuckDB compute the rows of materialized views. Its statements see only the tables of their refresh.
package final class SQLViewEvaluator: ViewEvaluator {
    private let sql: SQLService
    private let knownVersion: Mutex<String?> = Mutex(nil)
    /// By the ID of a view: how many further refreshes count as large, because a recent one has examined many rows or lacked memory.
    private let largeCounts: BoundedCache<String, Int> = BoundedCache(costMax: 10_000)
    /// By the ID of a view's program: its last error, which retries repeat for a while instead of searching again.
    private let diagnoses:
        BoundedCache<String, (message: String, expiry: ContinuousClock.Instant)> = BoundedCache(
            costMax: 1000)

    /// The searches of retries take at most a twentieth of the time.
    private static let diagnosisLifetimeFactor: Int = 20
    /// So many rows gain from several threads.
    private static let largeRowCountMin: Int = 500_000
    private static let largeCount: Int = 16
    /// Running out of memory also affects other refreshes, so it must stay rare.
    private static let exhaustedCount: Int = 10_000

    package init(host: any SQLHost, resources: SQLResources) {
        var host: any SQLHost = host
        host.access = TableAccess(nil, host.database)
        host.isForRefreshes = true
        sql = SQLService(host: host, resources: resources)
    }

    package func version() async throws -> String {
        if let known = knownVersion.withLock({ $0 }) { return known }
        let version: String = try await sql.process.texts(of: "SELECT version()").joined()
            .compactMap(\.self).joined()
        knownVersion.withLock { $0 = version }
        return version
    }

    package func blocking(_ body: () async throws -> Void) async throws {
        try await RunningStatements.apart { try await BlockingExecutor.run(body) }
    }

    package func evaluate(_ refresh: ViewRefresh) async throws {
        do {
            try await SQLWork.$view.withValue(refresh.view.name) {
                let doubtful = try await CleanupCheck(sql: sql).doubtfulTimes(of: refresh)
                try await refresh.changes == nil ? build(refresh) : advance(refresh)
                refresh.lateTimes = LateSQL.range(of: doubtful, and: refresh.lateTimes)
                try await FrozenBuckets(of: refresh, sql: sql)?.maintain()
            }
        } catch var error as FlightError {
            error.message =
                try ViewProgram(refresh.view).plan?.namingColumns(in: error.message)
                ?? error.message
            throw error
        }
    }

    package func explaining(
        _ error: any Error, of refresh: ViewRefresh, after duration: Duration, isRetry: Bool,
        readChanges: @escaping SourceChangeReader
    ) async -> any Error {
        guard var failure = error as? FlightError, failure.isCausedByValues else { return error }
        let start = ContinuousClock.now
        if isRetry, let known = diagnoses[refresh.view.programID], start < known.expiry {
            failure.message = known.message
            return failure
        }
        let diagnosis = RefreshDiagnosis(refresh: refresh, sql: sql, duration: duration)
        let message = try? await SQLWork.$view.withValue(refresh.view.name) {
            try await diagnosis.explaining(failure, readChanges: readChanges)
        }
        guard let message, !Task.isCancelled else { return error }
        let expiry = start + start.duration(to: .now) * Self.diagnosisLifetimeFactor
        diagnoses.insert((message, expiry), for: refresh.view.programID)
        failure.message = message
        return failure
    }

    package func replan(_ view: MaterializedView) async throws {
        try await ViewReplanner(view, sql: sql).replan()
    }

    package func cutoff(after changes: WeightedRows, of table: String, for view: MaterializedView)
        async throws
        -> CommitTime?
    {
        let (program, name) = (try ViewProgram(view), "marble_changes")
        guard let plan = program.plan, let freeze = plan.freeze(of: table),
            changes.schema.index(of: freeze.timeColumn) != nil
        else { return nil }
        let readsView =
            !view.followsWatermarks
            && !sql.host.database.catalog.views.sourceViews(of: view).isEmpty
        let times = try await sql.process.texts(
            of: freeze.lastLostTime(among: name, areOfView: readsView, in: plan),
            from: .refresh(changes.state(named: name)), timeZone: program.timeZone
        ).joined().compactMap { Int64($0 ?? "") }
        return times.first.map { CommitTime(microseconds: $0 + 1) }
    }

    package func lateTimes(
        among changes: WeightedRows, of table: String, for view: MaterializedView,
        since watermark: CommitTime
    ) async throws -> ClosedRange<Int64>? {
        let (program, name) = (try ViewProgram(view), "marble_changes")
        guard let plan = program.plan, let freeze = plan.freeze(of: table) else { return nil }
        return LateSQL.range(
            of: try await sql.process.texts(
                of: freeze.lateTimes(among: name, since: watermark.microseconds, in: plan),
                from: .refresh(changes.state(named: name)), timeZone: program.timeZone))
    }

    package func placement(of view: MaterializedView, in state: DatabaseState, hasReaders: Bool)
        -> RefreshPlacement
    { ViewPlacer(sql: sql).placement(of: view, in: state, hasReaders: hasReaders) }

    package func aging(of view: MaterializedView) -> ViewAging? {
        AgingAnalysis.aging(of: view, in: sql.host.database.catalog)
    }

    package func lateRemovals(among removals: TableRemovals) async throws -> RemovalRecord? {
        try await CleanupCheck(sql: sql).lateRemovals(among: removals)
    }

    /// Applies the changes of a view that follows watermarks.
    private func advanceWindows(of refresh: ViewRefresh) async throws {
        let rollBack = refresh.savepoint()
        do { try await applyChanges(of: refresh) } catch let error as FlightError {
            // The correction of a bad row is late once the watermark has passed that row.
            guard error.isCausedByValues,
                refresh.appliedChanges?.values.contains(where: { $0.removedCount > 0 }) == true
            else { throw error }
            rollBack()
            try await applyChanges(of: refresh, isLenient: true)
        }
    }

    private func advance(_ refresh: ViewRefresh) async throws {
        guard refresh.windows == nil else { return try await advanceWindows(of: refresh) }
        do { try await applyChanges(of: refresh) } catch let error as FlightError {
            guard let repair = try await RollupRepair(of: refresh, after: error, sql: sql) else {
                throw error
            }
            try await repair.run { try await applyChanges(of: refresh) }
        }
    }

    private func applyChanges(of refresh: ViewRefresh, isLenient: Bool = false) async throws {
        let (id, remaining) = (refresh.view.id, largeCounts[refresh.view.id] ?? 0)
        var isExhausted = false
        defer {
            let count =
                isExhausted
                ? Self.exhaustedCount
                : refresh.examinedRowCount >= Self.largeRowCountMin ? Self.largeCount : 0
            largeCounts.insert(max(count, remaining - 1), for: id)
        }
        let isLarge =
            refresh.examinedRowCount >= Self.largeRowCountMin
            || refresh.appended.values.contains(where: \.isLarge)
            || remaining > 0
        do {
            try await RefreshExchange(refresh, sql: sql).run(isLarge: isLarge, isLenient: isLenient)
        } catch let error
            as FlightError where error.reason == .outOfMemory && !isLarge
        {
            isExhausted = true
            throw FlightError(.aborted, "the refresh is repeated with more memory", cause: error)
        }
    }

    private func build(_ refresh: ViewRefresh) async throws {
        let (view, program): (MaterializedView, ViewProgram) = (
            refresh.view, try ViewProgram(refresh.view)
        )
        var names = StatementNames()
        if !view.isIncremental { names.views = try queries(ofFull: refresh, program) }
        let workspace = ViewBuildWorkspace(
            refresh, sql: try sql.bound(to: names), timeZone: program.timeZone)
        guard let plan = program.plan else {
            return try await workspace.replace(
                view.table, with: "SELECT * FROM \(StoredQuery.name.sqlName)")
        }
        let run = PlanRun(plan, view: try refresh.table(view.table), stageTables: view.stageTables)
        if let windows = refresh.windows, let build = WindowBuild(run, in: workspace) {
            return try await self.build(windows, of: refresh, by: build, in: workspace)
        }
        let findings = try await run.build(
            in: workspace, at: refresh.times.new.microseconds,
            rollup: plan.freeze == nil ? nil : try rollupBuild(of: refresh, in: workspace),
            pruningMicroseconds: refresh.rollup?.pruningTime?.microseconds)
        refresh.lateTimes = findings?.lateTimes
        refresh.census = findings?.census
    }

    /// The queries of a full refresh. Behind a rollup, their clock precedes the snapshot, which then has the buckets that it calls final.
    private func queries(ofFull refresh: ViewRefresh, _ program: ViewProgram) throws -> [SQLView] {
        let view: MaterializedView = refresh.view
        let stored = try StoredQuery(view, program, objects: refresh.state.objects) {
            try refresh.state.outline(of: $0).schema
        }
        var queries: [SQLView] = stored.current
        guard view.isVolatile, !queries.isEmpty,
            sql.host.database.catalog.views.withUpstream([view]).contains(where: {
                $0.freeze != nil
            })
        else { return queries }
        let clock = FixedClock(
            microseconds: refresh.times.new.microseconds, for: queries.map(\.query),
            columns: stored.tables.flatMap { $0.columns.map(\.name) } + queries.flatMap(\.aliases))
        for number in queries.indices {
            queries[number].query = clock.applied(to: queries[number].query)
        }
        queries[queries.count - 1].aliases = try refresh.state.outline(of: view.table).schema.fields
            .map(\.name)
        return queries
    }

    private func build(
        _ windows: WindowWork, of refresh: ViewRefresh, by build: WindowBuild,
        in workspace: ViewBuildWorkspace
    ) async throws {
        let continuation = windows.continuation
        let (old, new) = (windows.times.old.microseconds, windows.times.new.microseconds)
        let earlier = try continuation.earlier.flatMap { earlier in
            try ViewProgram(earlier.view).plan.flatMap {
                StoredSessions(
                    $0, stageTables: earlier.view.stageTables,
                    closedMicroseconds: earlier.closedMicroseconds)
            }
        }
        let pending = try (continuation.replayed ?? [:]).filter { $0.value.rowCount > 0 }
            .sorted { $0.key < $1.key }.map { ($0.key, try workspace.store($0.value)) }
        let replays = !pending.isEmpty || continuation.isProvisional
        windows.openMicroseconds = try await build.build(
            from: old, to: replays ? old : new, undoing: pending,
            history: refresh.history.map { try refresh.table($0.table) }, sessions: earlier)
        if continuation.isProvisional {
            let (rollBack, open, late) = (
                refresh.savepoint(), windows.openMicroseconds, refresh.lateTimes
            )
            try await advanceWindows(of: refresh)
            rollBack()
            (windows.openMicroseconds, refresh.lateTimes, refresh.ignoredChangeCount) = (
                open, late, 0
            )
        } else if replays {
            try await advanceWindows(of: refresh)
        }
        guard continuation.doubtedTime > windows.times.old else { return }
        refresh.lateTimes = LateSQL.range(
            covering: try await build.closingTimes(
                from: old, to: min(continuation.doubtedTime.microseconds, new)), refresh.lateTimes)
    }

    private func rollupBuild(of refresh: ViewRefresh, in workspace: ViewBuildWorkspace) throws
        -> RollupBuild
    {
        let catalog = sql.host.database.catalog
        let cutoff = catalog.sourceCutoff(of: refresh.view, at: .now)
        var build = RollupBuild(
            expiry: try BucketExpiry(of: refresh, sourceCutoff: cutoff),
            census: SourceCensus(
                previous: refresh.backlog?.progress?.census,
                isFrequent: !catalog.views.withUpstream([refresh.view]).allSatisfy(\.isIncremental))
        )
        build.history = try refresh.history.map {
            (try refresh.table($0.table), $0.time.microseconds)
        }
        build.upstreamExpiry = ExpiryAnalysis.upstreamExpiry(in: refresh, of: sql.host.database)
        guard let backlog = refresh.backlog else { return build }
        var queries = BacklogSQL(
            table: try workspace.store(backlog.rows), endTime: backlog.endTime.microseconds,
            hasReset: backlog.hasReset)
        queries.hasGap = backlog.hasGap
        queries.isStale = backlog.isStale
        queries.isOfReplacement = !refresh.view.isPublished
        queries.reportedTimes = backlog.progress?.lateRows(at: refresh.times.new).map {
            $0.start..<$0.end
        }
        build.backlog = queries
        return build
    }
}

extension ViewRefresh {
    func table(_ name: String) throws -> PlanRun.Table {
        (name, try state.outline(of: name).schema.fields.map(\.name))
    }
}
