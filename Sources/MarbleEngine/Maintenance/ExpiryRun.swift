internal import Logging
internal import MarbleArrow
internal import MarbleDB
internal import MarbleEnvironment
internal import MarbleRaft
internal import MarbleReplication

/// Commits a planned expiry if rows are due, once the archived views have seen them (`docs/internals/sinks.md`).
struct ExpiryRun: Sendable {
    struct Outcome {
        /// The views for which the expiry has to wait; none if it is done.
        var awaited: [ArchivedView] = []
        /// How long writes were held back.
        var pauseDuration: Duration = .zero
    }

    private let plan: PlannedExpiry
    private let pipeline: CommitPipeline
    private let refreshes: ViewService
    private let rests: WritePause.Rests
    private let views: [ArchivedView]
    /// By the IDs of `views`.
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
        views = plan.views
        exposures = Dictionary(
            uniqueKeysWithValues: views.map {
                ($0.view.id, refreshes.exposure(of: $0.view, to: plan.tableName))
            })
    }

    func perform() async throws -> Outcome {
        guard await hasDueRows() else { return Outcome() }
        let hasTwins = views.contains { exposure(of: $0).twins != .never }
        let lagging = views.filter { plan.requiresRefresh(of: $0, exposure: exposure(of: $0)) }
        if lagging.isEmpty, !hasTwins, try await commit().isEmpty { return Outcome() }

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
            if index == nil { try await stopSinks(of: [own]) }
        }
        let behind =
            try await hasTwins ? checkedIndexes().filter { $0.index == nil }.map(\.view) : commit()
        guard hasTwins || !behind.isEmpty else { return Outcome() }

        // Under steady writes, a view catches up only if they pause. A trial shows for which views a pause is long enough.
        let slow = await failed + refresh(views.filter { !failed.contains($0) }, within: \.pauseMax)
        let obstacles = slow.filter { behind.contains($0) && !$0.yields || insistsOnIsolation($0) }
        guard obstacles.isEmpty else { return Outcome(awaited: obstacles) }
        return try await commitInPause(slow: slow, failed: failed)
    }

    /// A full disk refuses refreshes until an expiry frees space, so it suffices then that the views have seen the due rows.
    ///
    /// - Returns: the views for which the expiry has to wait.
    private func commitOnFullDisk(failed: [ArchivedView], lagging: [ArchivedView]) async throws
        -> [ArchivedView]
    {
        let combining = lagging.filter { exposure(of: $0).combinesRows }
        guard combining.allSatisfy(\.yields), let first = failed.first else { return failed }
        let lacking = try await checkedIndexes().filter { $0.index == nil }.map(\.view)
        guard lacking.allSatisfy(\.yields) else { return failed }
        do {
            try await refreshes.refresh(first.view)
            return failed
        } catch { guard EngineError(answering: error).reason == .diskFull else { return failed } }

        try await stopSinks(of: views.filter((combining + lacking).contains))
        let isolation = ExpiryIsolation(
            table: plan.tableName, pipeline: pipeline, term: try await pipeline.establishedTerm())
        try await isolation.record(
            .netted, in: views.filter { exposure(of: $0).twins != .never }.flatMap(\.holds))
        return try await commit()
    }

    /// Pauses writes while the views catch up, the expiry commits, and those that can have twins receive it.
    private func commitInPause(slow: [ArchivedView], failed: [ArchivedView]) async throws -> Outcome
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
            if behind.isEmpty { behind = try await commitStoppingSinks(in: pause) }
        } catch  where [.conflict, .tableAltered].contains(EngineError(answering: error).reason) {
            // After any other error the expiry may have committed, so it stays open.
            pause.end()
            try await isolation.record(.isolated, in: exposed.flatMap(\.holds))
            throw error
        }

        var netted: [ArchivedView] = []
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

    private func exposure(of archived: ArchivedView) -> ExpiryExposure {
        exposures[archived.view.id] ?? refreshes.exposure(of: archived.view, to: plan.tableName)
    }

    /// Whether expiry waits for another attempt if a view can't catch up within a pause.
    private func insistsOnIsolation(_ archived: ArchivedView) -> Bool {
        !archived.yields && exposure(of: archived).twins == .ofAnyWrite
            && refreshes.expiryWait(of: plan.tableName) ?? .zero < Self.isolationWaitMax
    }

    /// Ends the pause, and returns whether a view has received the expiry without any twin that was written later.
    private func isIsolated(_ archived: ArchivedView, by pause: WritePause) -> Bool {
        let catalog = node.database.catalog
        let chain = catalog.views.withUpstream([archived.view])
        let twins = exposure(of: archived).twins
        let lastSnapshot = chain.map { catalog.progress(of: $0)?.position.index ?? .max }.max() ?? 0
        let endIndex = pause.end().index
        // No pause holds back the rows that enter a view as time passes.
        if twins == .ofAnyWrite, chain.contains(where: \.isVolatile) { return false }
        return lastSnapshot <= endIndex
            || plan.hasNoWrites(of: twins, in: archived.view, after: pause.startIndex)
    }

    /// A shard that doesn't answer must not delay the expiry of the others, so its rows count as due.
    private func hasDueRows() async -> Bool {
        if plan.hasLocalRows { return true }
        let isEmpty = try? await holds(within: Self.scanTimeMax) {
            var (request, rowCount) = (plan.scan, 0)
            request.limit = 1
            try await ReadView(node).scan(request) { rowCount += $0.rowCount }
            return rowCount == 0
        }
        return isEmpty != true
    }

    /// Like `commit`, but views that yield lose their sinks if only they are in the way.
    private func commitStoppingSinks(in pause: WritePause) async throws -> [ArchivedView] {
        let behind = try await commit(in: pause)
        guard !behind.isEmpty, behind.allSatisfy(\.yields) else { return behind }
        try await stopSinks(of: behind)
        return try await commit(in: pause)
    }

    /// Commits the expiry, or returns the views that may lack a row which it would remove.
    private func commit(in pause: WritePause? = nil) async throws -> [ArchivedView] {
        let proposer = Proposer(pipeline, term: try await pipeline.establishedTerm())
        let applied = node.database.lastApplied
        let checked = try await checkedIndexes()
        // A view that has got a sink during this run has not been prepared for the expiry.
        let added = checked.map(\.view).filter { !views.contains($0) && !$0.yields }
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

    private func checkedIndexes() async throws -> [(view: ArchivedView, index: RaftIndex?)] {
        var checked: [(view: ArchivedView, index: RaftIndex?)] = []
        for view in plan.views { checked.append((view, try await checkedIndex(of: view))) }
        return checked
    }

    /// An entry up to which a view has seen all rows that are due; nil if it may lack one.
    private func checkedIndex(of view: ArchivedView) async throws -> RaftIndex? {
        while let backlog = plan.backlog(of: view) {
            guard let merge = backlog.merge else { return backlog.start }
            do {
                let isClear = try await holds(within: view.waitMax) {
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

    private func hasFailed(_ archived: ArchivedView) -> Bool {
        let catalog = node.database.catalog
        return catalog.views.withUpstream([archived.view]).contains {
            $0.isPaused == true || catalog.progress(of: $0)?.report?.error != nil
        }
    }

    /// Returns the views that weren't refreshed.
    private func refresh(_ views: [ArchivedView], within limitOf: (ArchivedView) -> Duration?) async
        -> [ArchivedView]
    {
        await withTaskGroup(of: ArchivedView?.self) { tasks in
            for own in views {
                let limit = limitOf(own)
                tasks.addTask {
                    let isRefreshed = try? await holds(within: limit) {
                        try await refreshes.refresh(own.view)
                        return true
                    }
                    return isRefreshed == true ? nil : own
                }
            }
            var failed: [ArchivedView] = []
            for await case let view? in tasks { failed.append(view) }
            return failed
        }
    }

    private func stopSinks(of views: [ArchivedView]) async throws {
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

    /// Returns false if a test fails or exceeds a time limit.
    private func holds(within limit: Duration?, _ test: @escaping @Sendable () async throws -> Bool)
        async throws -> Bool
    {
        try await withThrowingTaskGroup(of: Bool.self) { tasks in
            tasks.addTask { try await test() }
            if let limit {
                tasks.addTask {
                    try? await node.runtime.sleep(for: limit)
                    return false
                }
            }
            defer { tasks.cancelAll() }
            return try await tasks.next() ?? false
        }
    }
}
