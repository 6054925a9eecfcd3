internal import Logging
internal import MarbleArrow
internal import MarbleDB
internal import MarbleEnvironment
internal import MarbleRaft
internal import MarbleReplication

/// Commits a planned expiry if rows are due, once the awaited views have seen them (`docs/internals/sinks.md`).
struct ExpiryRun: Sendable {
    struct Outcome {
        /// The views for which the expiry has to wait; none if it is done.
        var awaited: [AwaitedView] = []
        /// How long writes were held back.
        var pauseDuration: Duration = .zero
    }

    private let plan: PlannedExpiry
    private let pipeline: CommitPipeline
    private let refreshes: ViewService
    private let rests: WritePause.Rests
    /// The views that the run refreshes. A rollup joins them only once it turns out to lack a row.
    private var views: [AwaitedView]
    /// The views for which the run no longer waits, although they may lack a row.
    private(set) var overtaken: [AwaitedView] = []
    /// By the IDs of the archived views.
    private let exposures: [String: ExpiryExposure]

    private static let scanTimeMax: Duration = .seconds(2)
    /// After waiting so long, expiry proceeds without isolation, and the sinks get a warning.
    private static let isolationWaitMax: Duration = .seconds(30)

    private var node: NodeContext { pipeline.node }

    init(
        plan: PlannedExpiry, pipeline: CommitPipeline, refreshes: ViewService,
        rests: WritePause.Rests
    ) {
        self.rests = rests
        self.plan = plan
        self.pipeline = pipeline
        self.refreshes = refreshes
        views = plan.views.filter { !$0.isRollup }
        exposures = Dictionary(
            uniqueKeysWithValues: views.map {
                ($0.view.id, refreshes.exposure(of: $0.view, to: plan.tableName))
            })
    }

    mutating func perform() async throws -> Outcome {
        guard await hasDueRows() else { return Outcome() }
        views += await rollupsLackingOverdueRows()
        do { return try await attempt() } catch {
            let rollups = plan.views.filter { $0.isRollup && !overtaken.contains($0) }
            guard EngineError(answering: error).reason == .shardUnavailable, !rollups.isEmpty else {
                throw error
            }
            guard rollups.allSatisfy(\.yields) else {
                return Outcome(awaited: rollups.filter { !$0.yields })
            }
            try await overtake(rollups)
            return try await attempt()
        }
    }

    private mutating func attempt() async throws -> Outcome {
        let hasTwins = views.contains { exposure(of: $0).twins != .never }
        let lagging = views.filter { plan.requiresRefresh(of: $0, exposure: exposure(of: $0)) }
        let hasRollups = views.contains { $0.isRollup && !overtaken.contains($0) }
        if lagging.isEmpty, !hasTwins, !hasRollups {
            let behind = try await commit()
            if behind.isEmpty { return Outcome() }
            include(rollupsAmong: behind)
        } else {
            for own in plan.views
            where own.isRollup && !overtaken.contains(own) && !views.contains(own) {
                if try await checkedIndex(of: own) == nil { views.append(own) }
            }
        }

        let awaited = views.filter { !$0.yields }
        // The healthy views are spared a refresh until the failed ones have been repaired.
        var failed = await refresh(awaited.filter(hasFailed), within: \.waitMax)
        if failed.isEmpty { failed = await refresh(awaited, within: \.waitMax) }
        guard failed.isEmpty else {
            return Outcome(awaited: try await commitOnFullDisk(failed: failed, lagging: lagging))
        }

        failed = await refresh(views.filter(\.yields), within: \.waitMax)
        for own in failed {
            let index = lagging.contains(own) ? nil : try await checkedIndex(of: own)
            if index == nil { try await overtake([own]) }
        }
        let behind =
            try await hasTwins ? checkedIndexes().filter { $0.index == nil }.map(\.view) : commit()
        guard hasTwins || !behind.isEmpty else { return Outcome() }
        include(rollupsAmong: behind)

        // Under steady writes, a view catches up only if they pause. A trial shows for which views a pause is long enough.
        let slow = await failed + refresh(views.filter { !failed.contains($0) }, within: \.pauseMax)
        let obstacles = slow.filter {
            behind.contains($0) && !isOvertakable($0) || insistsOnIsolation($0)
        }
        guard obstacles.isEmpty else { return Outcome(awaited: obstacles) }
        return try await commitInPause(slow: slow, failed: failed)
    }

    private mutating func include(rollupsAmong behind: [AwaitedView]) {
        views += behind.filter { $0.isRollup && !views.contains($0) }
    }

    /// Whether expiry proceeds if a view can't catch up within a pause. It waits for the repair of a failed rollup.
    private func isOvertakable(_ awaited: AwaitedView) -> Bool {
        awaited.yields || awaited.isRollup && !hasFailed(awaited)
    }

    /// A full disk refuses refreshes until an expiry frees space, so it suffices then that the views have seen the due rows.
    ///
    /// - Returns: the views for which the expiry has to wait.
    private mutating func commitOnFullDisk(failed: [AwaitedView], lagging: [AwaitedView])
        async throws
        -> [AwaitedView]
    {
        let combining = lagging.filter { exposure(of: $0).combinesRows }
        guard combining.allSatisfy(\.yields), let first = failed.first else { return failed }
        let lacking = try await checkedIndexes().filter { $0.index == nil }.map(\.view)
        guard lacking.allSatisfy(\.mayBeOvertaken) else { return failed }
        do {
            try await refreshes.refresh(first.view)
            return failed
        } catch { guard EngineError(answering: error).reason == .diskFull else { return failed } }

        try await overtake(plan.views.filter((combining + lacking).contains))
        let isolation = ExpiryIsolation(
            table: plan.tableName, pipeline: pipeline, term: try await pipeline.establishedTerm())
        try await isolation.record(
            .netted, in: views.filter { exposure(of: $0).twins != .never }.flatMap(\.holds))
        return try await commit(overtaking: \.isRollup)
    }

    /// Pauses writes while the views catch up, the expiry commits, and those that can have twins receive it.
    private mutating func commitInPause(slow: [AwaitedView], failed: [AwaitedView]) async throws
        -> Outcome
    {
        let isolation = ExpiryIsolation(
            table: plan.tableName, pipeline: pipeline, term: try await pipeline.establishedTerm())
        let exposed = plan.views.filter { exposure(of: $0).twins != .never }
        try await isolation.record(.open, in: exposed.flatMap(\.holds))

        var reads = plan.reads(after: node.database.lastApplied)
        var limit = views.map(\.pauseMax).min() ?? .zero
        for own in views where !slow.contains(own) {
            reads.formUnion(
                plan.reads(of: exposure(of: own).twins, in: own.view, after: reads.index))
            limit = max(limit, own.pauseMax)
        }
        let pause = try await WritePause(reads, for: limit * 2, rests: rests, in: pipeline)
        defer { pause.end() }
        let late = await slow + refresh(views.filter { !slow.contains($0) }, within: \.pauseMax)
        var behind = late.filter(insistsOnIsolation)
        do {
            let overtakable = plan.views.filter(isOvertakable)
            if behind.isEmpty {
                behind = try await commit(in: pause, overtaking: overtakable.contains)
            }
        } catch  where [.conflict, .tableAltered].contains(EngineError(answering: error).reason) {
            // After any other error the expiry may have committed, so it stays open.
            pause.end()
            try await isolation.record(.isolated, in: exposed.flatMap(\.holds))
            throw error
        }

        var netted: [AwaitedView] = []
        if behind.isEmpty {
            let ready = exposed.filter {
                views.contains($0) && !failed.contains($0)
                    && (exposure(of: $0).twins == .ofDueRows || !late.contains($0))
            }
            let unrefreshed = await refresh(ready, within: \.waitMax)
            netted = exposed.filter {
                !ready.contains($0) || unrefreshed.contains($0) || !isIsolated($0, by: pause)
            }
        }
        let duration = pause.end().duration
        try await isolation.record(.netted, in: netted.flatMap(\.holds))
        try await isolation.record(
            .isolated, in: exposed.filter { !netted.contains($0) }.flatMap(\.holds))
        return Outcome(awaited: behind, pauseDuration: duration)
    }

    private func exposure(of awaited: AwaitedView) -> ExpiryExposure {
        guard !awaited.isRollup else { return .ofRollup }
        return exposures[awaited.view.id]
            ?? refreshes.exposure(of: awaited.view, to: plan.tableName)
    }

    /// Whether expiry waits for another attempt if a view can't catch up within a pause.
    private func insistsOnIsolation(_ awaited: AwaitedView) -> Bool {
        !awaited.yields && exposure(of: awaited).twins == .ofAnyWrite
            && refreshes.expiryWait(of: plan.tableName) ?? .zero < Self.isolationWaitMax
    }

    /// Ends the pause, and returns whether a view has received the expiry without any twin that was written later.
    private func isIsolated(_ awaited: AwaitedView, by pause: WritePause) -> Bool {
        let catalog = node.database.catalog
        let chain = catalog.views.withUpstream([awaited.view])
        let twins = exposure(of: awaited).twins
        let lastSnapshot = chain.map { catalog.progress(of: $0)?.position.index ?? .max }.max() ?? 0
        let endIndex = pause.end().index
        // No pause holds back the rows that enter a view as time passes.
        if twins == .ofAnyWrite, chain.contains(where: \.isVolatile) { return false }
        return lastSnapshot <= endIndex
            || plan.hasNoWrites(of: twins, in: awaited.view, after: pause.startIndex)
    }

    /// A shard that doesn't answer must not delay the expiry of the others, so its rows count as due.
    private func hasDueRows() async -> Bool {
        if plan.hasLocalRows { return true }
        return await mayHaveRows(plan.scan)
    }

    /// The rollups behind a full refresh, unless a scan rules out a late row that their change history may not show.
    private func rollupsLackingOverdueRows() async -> [AwaitedView] {
        let rollups = plan.laggingRollupsOfFullRefreshes
        guard !rollups.isEmpty, let scan = plan.scanOfOverdueRows else { return [] }
        return await mayHaveRows(scan) ? rollups : []
    }

    private func mayHaveRows(_ scan: ScanRequest) async -> Bool {
        await TimeLimit(Self.scanTimeMax, on: node.runtime).mayFind {
            var (request, rowCount) = (scan, 0)
            request.limit = 1
            try await ReadView(node).scan(request) { rowCount += $0.rowCount }
            return rowCount > 0
        }
    }

    /// Like `commit`, but overtakes the views in its way if all of them allow that.
    private mutating func commit(
        in pause: WritePause? = nil, overtaking isAllowed: (AwaitedView) -> Bool
    ) async throws -> [AwaitedView] {
        // A conflict reveals only the views that are furthest behind.
        while true {
            let behind = try await commit(in: pause)
            guard !behind.isEmpty, behind.allSatisfy(isAllowed),
                !behind.allSatisfy(overtaken.contains)
            else { return behind }
            try await overtake(behind)
        }
    }

    /// Commits the expiry, or returns the views that may lack a row which it would remove.
    private func commit(in pause: WritePause? = nil) async throws -> [AwaitedView] {
        let proposer = Proposer(pipeline, term: try await pipeline.establishedTerm())
        let applied = node.database.lastApplied
        let checked = try await checkedIndexes()
        // A view that has got a sink during this run has not been prepared for the expiry.
        let added = checked.map(\.view).filter { !views.contains($0) && !$0.mayBeOvertaken }
        guard added.isEmpty else { throw DatabaseError.outdatedDefinition }
        let behind = checked.filter { $0.index == nil }.map(\.view)
        guard behind.isEmpty else { return behind }
        let index = checked.compactMap(\.index).min()
        var proposal = Proposal([plan.command], preparedAt: plan.preparedAt)
        proposal.reads = index.map(plan.reads(after:))
        do {
            if let pause {
                try await pause.commit(proposal, by: proposer)
            } else {
                try await proposer.commit(proposal)
            }
        } catch
            where EngineError(answering: error).reason == .conflict
        {
            // A write that has arrived during the last attempt is no reason to stop a sink.
            if pause != nil, index ?? applied >= applied { throw error }
            return checked.filter { $0.index == index }.map(\.view)
        }
        return []
    }

    private func checkedIndexes() async throws -> [(view: AwaitedView, index: RaftIndex?)] {
        var checked: [(view: AwaitedView, index: RaftIndex?)] = []
        // An overtaken view that is still archived has got another sink.
        for view in plan.views where !(view.isRollup && overtaken.contains(view)) {
            checked.append((view, try await checkedIndex(of: view)))
        }
        return checked
    }

    /// An entry up to which a view has seen all rows that are due; nil if it may lack one.
    private func checkedIndex(of view: AwaitedView) async throws -> RaftIndex? {
        while let backlog = plan.backlog(of: view) {
            guard let merge = backlog.merge else {
                return view.isRollup
                    ? plan.checkedIndex(ofRollup: view.view, backlog: backlog) : backlog.start
            }
            do {
                let isClear = try await TimeLimit(view.waitMax, on: node.runtime).holds {
                    try await !writesDueRow(merge)
                }
                guard isClear else { return nil }
            } catch  where !plan.isRetained(backlog) {
                // The view has consumed the journal meanwhile, whose rows have then expired.
                continue
            }
            if plan.isRetained(backlog) { return merge.range.end }
        }
        return nil
    }

    private func writesDueRow(_ merge: JournalMerge) async throws -> Bool {
        var (merge, search) = (merge, ShardSearch(node))
        while true {
            guard let missing = try await JournalReader.fill(&merge, &search) else { continue }
            guard missing.isEmpty else { throw node.directory.unavailable(missing) }
            guard let rows = try merge.next() else { return false }
            if try plan.selects(writesIn: rows) { return true }
            try Task.checkCancellation()
            await Task.yield()
        }
    }

    private func hasFailed(_ awaited: AwaitedView) -> Bool {
        let catalog = node.database.catalog
        return catalog.views.withUpstream([awaited.view]).contains {
            $0.isPaused == true || catalog.progress(of: $0)?.report?.error != nil
        }
    }

    /// Returns the views that weren't refreshed.
    private func refresh(_ views: [AwaitedView], within limitOf: (AwaitedView) -> Duration?) async
        -> [AwaitedView]
    {
        await withTaskGroup(of: AwaitedView?.self) { tasks in
            for own in views {
                let limit = limitOf(own)
                tasks.addTask {
                    let isRefreshed = try? await TimeLimit(limit, on: node.runtime).holds {
                        try await refreshes.refresh(own.view)
                        return true
                    }
                    return isRefreshed == true ? nil : own
                }
            }
            var failed: [AwaitedView] = []
            for await case let view? in tasks { failed.append(view) }
            return failed
        }
    }

    /// Stops waiting for some views, and stops their sinks.
    private mutating func overtake(_ views: [AwaitedView]) async throws {
        overtaken += views
        for hold in views.flatMap(\.holds) {
            // The table may have a longer period by now.
            guard plan.isCurrent else { throw DatabaseError.outdatedDefinition }
            try await pipeline.commit(
                node.database.commands.holdCommand(
                    HoldCommand(name: hold.name, .overtake(id: hold.id))))
            node.logger.warning(
                "a sink is stopped, because rows expire before its materialized view has seen them",
                metadata: [
                    "sink": "\(hold.name)", "view": "\(hold.table)", "table": "\(plan.tableName)",
                ])
        }
    }
}
