internal import MarbleArrow
internal import MarbleDB
internal import MarbleFlight
internal import MarbleSQLProcess
internal import MarbleViews

/// Carries out the `RollupWork` of a refresh, after its other writes.
struct FrozenBuckets {
    private let refresh: ViewRefresh
    private let work: RollupWork
    private let plan: ViewPlan
    private let workspace: ViewBuildWorkspace
    private let run: FrozenRun
    private let lateRows: RollupProgress.LateRows?

    /// Nil if there is nothing to do.
    init?(of refresh: ViewRefresh, sql: SQLService) throws {
        let view = refresh.view
        guard let work = refresh.rollup, work.pruningTime != nil || work.recomputation != nil,
            case let program = try ViewProgram(view), let plan = program.plan
        else { return nil }
        let workspace = ViewBuildWorkspace(refresh, sql: sql, timeZone: program.timeZone)
        let columns = try refresh.state.outline(of: view.table).schema.fields.map(\.name)
        guard
            let run = FrozenRun(
                PlanRun(plan, view: (view.table, columns), stageTables: view.stageTables),
                in: workspace)
        else { return nil }
        (self.refresh, self.work, self.plan) = (refresh, work, plan)
        (self.workspace, self.run) = (workspace, run)
        lateRows = sql.host.database.catalog.progress(of: view)?.position.rollup?.lateRows(
            at: refresh.times.new)
    }

    func maintain() async throws {
        // A build has omitted these groups.
        if refresh.changes != nil, let time = work.pruningTime {
            try await run.pruneStages(frozenAt: time.microseconds)
        }
        guard let request = work.recomputation, request.result == nil else { return }
        let table = refresh.view.table
        let change: String
        do {
            try await checkRetention(for: request)
            change = try await run.change(
                recomputing: request.times, frozenAt: work.frozenTime.microseconds,
                expiry: BucketExpiry(of: refresh, sourceCutoff: work.cutoff),
                scattersIdenticalRows: refresh.state.outline(of: table).scattersIdenticalRows)
        } catch var error as FlightError where !Task.isCancelled {
            error.message = plan.namingColumns(in: error.message)
            return request.finish(with: .failure(error))
        }
        try await workspace.apply(change, to: table)
    }

    /// Throws if a bucket could lose rows that the source no longer has.
    private func checkRetention(for request: BucketRecomputation) async throws {
        // The reported range skips the buckets that retention has reached. A clamped report would soon be outdated.
        let isReported =
            lateRows.map {
                request.times.lowerBound == $0.start && request.times.upperBound <= $0.end
            } ?? false
        if !isReported, let cutoff = work.cutoff,
            try await run.begins(request.times, before: cutoff.microseconds)
        {
            throw FlightError(
                .failedPrecondition,
                "retention removes the source's rows before \(cutoff.text); start the range at a later bucket, or lengthen the retention before the backfill"
            )
        }
        guard !request.isForced, let cutoff = work.formerCutoff,
            cutoff.microseconds > work.cutoff?.microseconds ?? .min,
            try await run.begins(request.times, before: cutoff.microseconds)
        else { return }
        throw FlightError(
            .failedPrecondition,
            "the source may lack rows before \(cutoff.text) that the frozen buckets include; start the range at a later bucket, or restore all rows of the range and add FORCE"
        )
    }
}

extension BucketExpiry {
    init(of refresh: ViewRefresh, sourceCutoff: CommitTime?) throws {
        let table = try refresh.state.outline(of: refresh.history?.table ?? refresh.view.table)
        self.init(of: table, sourceCutoff: sourceCutoff, at: refresh.times.new)
    }

    init(of table: DatabaseState.TableOutline, sourceCutoff: CommitTime?, at time: CommitTime) {
        let own = table.options.retention.map { time.rewound(by: $0.period) }
        self.init(
            source: sourceCutoff.map { max($0.microseconds, RollupProgress.times.lowerBound) },
            own: own?.microseconds)
    }
}
