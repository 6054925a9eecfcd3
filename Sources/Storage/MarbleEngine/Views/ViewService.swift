package import MarbleDB
internal import MarbleEnvironment
internal import MarbleRaft
internal import MarbleReplication
internal import Synchronization

/// Runs the refreshes of materialized views on this node: those that are due, and those that a client waits for.
package final class ViewService: Sendable {
    /// Determines how the expiry of a table affects a view.
    package typealias ExposureAnalysis =
        @Sendable (MaterializedView, String, SharedCatalog) -> ExpiryExposure

    /// A client that waits for a round.
    private struct Request {
        /// The ID of the client's view.
        let target: String
        /// The views that it waits for, each after its sources.
        var ids: [String]
        /// Nil until its round has started.
        var round: Int?
        let recomputation: BucketRecomputation?
        let waiter: AsyncStream<EngineError?>.Continuation
    }

    private struct State {
        /// Nil unless the node is running, and can evaluate views.
        var evaluator: (any ViewEvaluator)?
        var scheduler: ViewScheduler
        /// By the IDs of their rounds.
        var tasks: [Int: Task<Void, Never>] = [:]
        /// The oldest first.
        var requests: [Request] = []
        /// The end of an interval for which a timer is set.
        var timerEnd: Instant?
        /// That of the scheduler's last look at the log.
        var reading: ClockReading?
        /// Whether the node may still lack entries from before its start.
        var isReplaying: Bool = false
        var turnCount: Int = 0
        var analysis: ExposureAnalysis?
        /// By table: the names of the views for which its expiry waits, and since when.
        var expiryWaits: [String: (views: [String], start: Instant)] = [:]
    }

    private let node: NodeContext
    private let transactions: TransactionCommitter
    private let clock: ViewClock
    private let slots: RefreshSlots
    private let shards: ShardRefreshes
    private let state: Mutex<State>
    /// Signals that a view may have become due before the next periodic look.
    private let alarm: (stream: AsyncStream<Void>, continuation: AsyncStream<Void>.Continuation) =
        AsyncStream.makeStream(bufferingPolicy: .bufferingNewest(1))

    /// It names no view, because the caller may not know of an upstream one.
    private static let pausedError: EngineError = EngineError(
        .failedPrecondition,
        "the materialized view or an upstream one is paused; run ALTER MATERIALIZED VIEW … RESUME first"
    )

    private var catalog: SharedCatalog { node.database.catalog }

    /// How many parts of refreshes this node has computed for its shards, how often it has had to do without the holders, and how many
    /// rounds it has run for other nodes.
    package var shardCounts: (parts: Int, fallbacks: Int, turns: Int) {
        (shards.holder.finishedCount, shards.fallbackCount, state.withLock(\.turnCount))
    }

    /// See `ShardRefreshes.supersededCount`.
    package var supersededShardRoundCount: Int { shards.supersededCount }

    init(_ node: NodeContext, transactions: TransactionCommitter, shards: ShardRefreshes) {
        (self.node, self.transactions, self.shards) = (node, transactions, shards)
        clock = ViewClock(node)
        slots = RefreshSlots(node)
        state = Mutex(
            State(scheduler: ViewScheduler(node: node.id, catalog: node.database.catalog)))
    }

    package func start(
        _ evaluator: any ViewEvaluator, analysis: ExposureAnalysis? = nil, in jobs: PeriodicJobs
    ) {
        guard !node.raft.isWitness else { return }
        shards.holder.start(evaluator)
        state.withLock {
            $0.evaluator = evaluator
            $0.analysis = analysis
        }
        jobs.start(
            "refreshing views", every: self.state.withLock { $0.scheduler.interval }, with: ()
        ) { _ in
            self.state.withLock { self.startDue(&$0) }
        }
        node.runtime.spawn {
            for await _ in self.alarm.stream { self.state.withLock { self.startDue(&$0) } }
        }
    }

    /// Corrects the lags once a starting node has caught up. A view that seemed current during the replay may long have been behind.
    package func correctLagsAfterReplay() {
        state.withLock { $0.isReplaying = true }
        node.runtime.spawn { [self] in
            while state.withLock({ $0.evaluator != nil }) {
                if (try? await node.raft.readIndex()) != nil {
                    return state.withLock { state in
                        state.isReplaying = false
                        state.scheduler.forgetLastCurrent()
                    }
                }
                guard (try? await node.runtime.sleep(for: .seconds(1))) != nil else { return }
            }
        }
    }

    func stop() {
        let (tasks, requests) = state.withLock { state in
            state.evaluator = nil
            return (state.tasks, exchange(&state.requests, with: []))
        }
        shards.holder.stop()
        alarm.continuation.finish()
        for (_, task) in tasks.sorted(by: { $0.key < $1.key }) { task.cancel() }
        for request in requests { request.waiter.yield(nil) }
    }

    /// Those of this node, the oldest first. It never waits.
    package var runningRefreshes: [RunningRefresh] { slots.all }

    /// Makes a refresh fail, unless it is already committing. Returns false if it has ended.
    package func cancelRefresh(_ id: Int) -> Bool {
        guard let refresher = slots.refresher(id) else { return false }
        refresher.cancel()
        return true
    }

    /// Returns once a view is published, and includes all writes to its base tables that were acknowledged before the call.
    ///
    /// A published view that reads the clock also reaches the time of the call.
    /// A view that is being created on a single upstream view gets only the rows that this view has.
    package func refresh(_ view: MaterializedView) async throws {
        let call = (instant: node.runtime.now, time: node.runtime.wallTime)
        try await node.barrier.linearize()
        let target = node.database.lastApplied
        var (id, chain): (String, [MaterializedView]) = (view.id, [])
        var entries: [String: RaftIndex] = [:]
        var deadline: Instant?
        while true {
            let views = catalog.views
            // A view that was planned again continues under another ID.
            let derived = views.owner(of: view.name).flatMap {
                view.isPublished && $0.succession?.revision != nil ? $0 : nil
            }
            guard let current = views[id: id] ?? derived else { throw view.droppedError }
            id = current.id
            if view.isPublished, isHeldByPause(current) { throw Self.pausedError }
            if let outdated = views.firstOutdated(behind: current) {
                if let failure = try await advance(outdated: outdated) {
                    try await pause(
                        after: RefreshOutcome.failed(failure).error(isUpstream: outdated.id != id)
                            ?? failure, until: &deadline)
                }
                continue
            }
            let latest = view.isPublished ? views.withUpstream([current]) : [view]
            if latest != chain { (chain, entries) = (latest, [:]) }
            for own in chain where entries[own.name] == nil {
                let hasTime = !own.isPublished || !own.readsClock || hasReached(call, own)
                let entry = try entry(
                    of: own, reaching: target, after: view.isPublished ? entries : nil)
                if hasTime { entries[own.name] = entry }
            }
            let ids = chain.filter { entries[$0.name] == nil }.map(\.id)
            guard !ids.isEmpty else { return }
            if let failure = try await round(of: ids, for: current) {
                try await pause(after: failure, until: &deadline)
            }
        }
    }

    /// Refreshes the views whose windows depend on a table or view, before a change that makes them skip their pending changes.
    ///
    /// It doesn't wait long, and ignores failures, because a rebuild reports what it has skipped.
    ///
    /// - Parameter endsJournal: whether the change discards the relation's journal. The views that still lag then record their late rows first.
    package func closeWindows(dependingOn relation: String, endsJournal: Bool = false) async {
        let all = catalog.views
        let views = all.withDownstream(
            all.all.filter { $0.name == relation || $0.relations.contains(relation) }
        ).filter { $0.followsWatermarks && $0.isPublished }
        guard !views.isEmpty else { return }
        await withTaskGroup(of: Void.self) { tasks in
            tasks.addTask { for view in views { try? await self.refresh(view) } }
            tasks.addTask { try? await self.node.runtime.sleep(for: .seconds(30)) }
            await tasks.next()
            tasks.cancelAll()
        }
        guard endsJournal, let evaluator = state.withLock({ $0.evaluator }) else { return }
        let pending = PendingLateRows(
            table: relation, node: node, evaluator: evaluator, router: transactions.router)
        try? await evaluator.blocking { await pending.record() }
    }

    /// Plans an outdated view again, or else builds its replacement. Returns the error of that step.
    private func advance(outdated view: MaterializedView) async throws -> EngineError? {
        let views = catalog.views
        guard let successor = views.successor(of: view) else {
            return try await round(of: [view.id], for: view)
        }
        // A client's replacement can read other views.
        guard views.firstOutdated(behind: successor) == nil else {
            return EngineError(
                .unavailable, "materialized view \"\(view.name)\" is being replaced; try again")
        }
        return try await round(of: [successor.id], for: successor)
    }

    /// Whether a pause prevents what a client waits for. A new view can be built from the rows that its only source has.
    private func isHeldByPause(_ known: MaterializedView) -> Bool {
        let views = catalog.views
        guard views.firstPaused(behind: known) != nil, let view = views[id: known.id] else {
            return false
        }
        return view.isPublished || view.isPaused == true || views.rejectsStaleSources(view)
            || views.withUpstream([view]).contains(where: \.readsClock)
    }

    /// Whether a request has to be made again, because no round can start for it.
    private func isObsolete(_ request: Request) -> Bool {
        let views = catalog.views
        guard let view = views[id: request.target] else { return true }
        guard request.round == nil else { return false }
        guard !isHeldByPause(view), request.ids.allSatisfy({ views[id: $0] != nil }) else {
            return true
        }
        return views.firstOutdated(behind: view).map {
            request.ids != [$0.id] || views.successor(of: $0) != nil
        } ?? false
    }

    /// Waits before another round, or throws the error of the last one.
    private func pause(after failure: EngineError, until deadline: inout Instant?) async throws {
        let end = deadline ?? node.leader.deadline
        guard failure.passesByItself, node.runtime.now < end else { throw failure }
        deadline = end
        try await node.runtime.sleep(for: .milliseconds(50))
        try await node.barrier.linearize()
    }

    /// Whether a view that reads the clock has been committed or checked since a call.
    private func hasReached(_ call: (instant: Instant, time: CommitTime), _ view: MaterializedView)
        -> Bool
    {
        if let time = catalog.progress(of: view)?.position.clock, time >= call.time { return true }
        return state.withLock { $0.scheduler.lastCheck(view.id) }.map { $0 >= call.instant }
            ?? false
    }

    /// Returns once a refresh of a published rollup has committed a recomputation.
    package func perform(_ recomputation: BucketRecomputation, of view: MaterializedView)
        async throws
    {
        // A round that starts after the client has left omits the recomputation.
        defer { recomputation.finish(with: .failure(CancellationError())) }
        var deadline: Instant?
        while true {
            let result = recomputation.result
            try result?.get()
            // A replacement that is defined after the commit takes the recomputed buckets. An earlier one may not.
            let views = catalog.views
            guard views[id: view.id] != nil else { throw view.droppedError }
            try views.checkUnreplaced(view)
            if result != nil { return }
            if views.firstOutdated(behind: view) != nil {
                try await refresh(view)
                continue
            }
            guard let failure = try await round(of: [view.id], for: view, recomputation) else {
                continue
            }
            let end = deadline ?? node.leader.deadline
            guard failure.passesByItself, node.runtime.now < end else { throw failure }
            deadline = end
            try await node.runtime.sleep(for: .milliseconds(50))
        }
    }

    /// Runs a round for another node, until its first views leave it. Returns nil if that node must run the round itself.
    ///
    /// It never waits for another round, which may itself be waiting for that node.
    func takeTurn(at ids: [String]) async -> RoundTurns.Result? {
        let (results, waiter) = AsyncStream.makeStream(of: [RefreshRound.Exit].self)
        let hasStarted = state.withLock { state in
            startDue(&state)
            guard let evaluator = state.evaluator,
                ids.allSatisfy({ catalog.views[id: $0]?.isPublished == true }),
                var plan = state.scheduler.start(ids, isRequested: true, at: node.runtime.now)
            else { return false }
            plan.isTurn = true
            state.turnCount += 1
            spawn(plan, by: evaluator, &state) { waiter.yield($0) }
            return true
        }
        guard hasStarted, let exits = await results.first(where: { !$0.isEmpty }) else {
            return nil
        }
        if let cancelled = exits.first(where: \.outcome.isCancelled) {
            return ids.firstIndex(of: cancelled.id).map { .cancelled($0) }
        }
        return exits.allSatisfy(\.outcome.isDone) ? .done : nil
    }

    /// An entry since which a view has had the writes up to an index; nil if it may lack some.
    ///
    /// - Parameter upstream: the same for its upstream views, by name; nil to disregard them.
    private func entry(
        of view: MaterializedView, reaching target: RaftIndex, after upstream: [String: RaftIndex]?
    ) throws -> RaftIndex? {
        guard let current = catalog.views[id: view.id], let progress = catalog.progress(of: view)
        else { return nil }
        if let damage = catalog.failure(of: current) { throw EngineError(damage) }
        var hasReached = progress.position.index >= target
        for source in catalog.views.sourceViews(of: view) where upstream != nil {
            guard let entry = upstream?[source.name] else { return nil }
            if progress.position.index(in: source.table) < entry { hasReached = false }
        }
        guard current.isPublished, progress.position.staleMicroseconds == nil,
            hasReached
                || progress.report?.error == nil
                    && catalog.backlogTime(of: current, at: progress.position) == nil
                    && !catalog.hasUnreportedCleanup(for: current, at: progress.position)
        else { return nil }
        return progress.positionEntry
    }

    /// Waits until some views may have advanced, and returns the error of a round that has started for this call.
    private func round(
        of ids: [String], for view: MaterializedView, _ recomputation: BucketRecomputation? = nil
    ) async throws -> EngineError? {
        try Task.checkCancellation()
        if isHeldByPause(view) { throw Self.pausedError }
        let (results, waiter) = AsyncStream.makeStream(of: EngineError?.self)
        try state.withLock { state in
            guard state.evaluator != nil else {
                throw EngineError(
                    .unavailable, "node \(node.id) is starting or stopping; use another node")
            }
            state.requests.append(
                Request(target: view.id, ids: ids, recomputation: recomputation, waiter: waiter))
            startDue(&state)
        }
        guard let result = await results.first(where: { _ in true }) else {
            throw CancellationError()
        }
        return result
    }

    func exposure(of view: MaterializedView, to table: String) -> ExpiryExposure {
        state.withLock { $0.analysis }?(view, table, catalog) ?? ExpiryExposure()
    }

    /// Records for which views the expiry of a table waits, so that their statuses show it. No views end the wait.
    func noteExpiryWait(of table: String, for views: [String]) {
        state.withLock { state in
            let start = state.expiryWaits[table]?.start ?? node.runtime.now
            state.expiryWaits[table] = views.isEmpty ? nil : (views, start)
        }
    }

    /// How long the expiry of a table has waited for views; nil if it doesn't wait.
    func expiryWait(of table: String) -> Duration? {
        state.withLock { $0.expiryWaits[table]?.start }.map { node.runtime.now - $0 }
    }

    /// By name. It never waits.
    package var statuses: [ViewStatus] {
        let scheduler = state.withLock { $0.scheduler }
        let views: MaterializedViews = catalog.views
        let all: [MaterializedView] = views.all
        var known: [String: ViewStatus] = [:]
        for view in views.withUpstream(all) {
            known[view.id] = status(
                of: view, currentAt: scheduler.lastCurrent(view.id),
                clockLag: scheduler.clockLag(of: view, at: node.runtime.now),
                sources: views.sourceViews(of: view).compactMap { known[$0.id] })
        }
        return all.compactMap { known[$0.id] }
    }

    /// - Parameter sources: the statuses of the sources that are views.
    private func status(
        of view: MaterializedView, currentAt: Instant?, clockLag: Duration?, sources: [ViewStatus]
    )
        -> ViewStatus?
    {
        guard let progress = catalog.progress(of: view) else { return nil }
        let position: ViewProgress.Position = progress.position
        func age(of time: CommitTime) -> Duration {
            .microseconds(
                time.microseconds == 0
                    ? 0 : max(node.runtime.wallTime.microseconds - time.microseconds, 0))
        }
        var own: Duration? = catalog.backlogTime(of: view, at: position).map(age)
        if let lag = own, let currentAt { own = min(node.runtime.now - currentAt, lag) }
        if let origin = catalog.unconsumedOrigin(of: view, at: position) {
            own = max(own ?? .zero, age(of: origin))
        }
        if let clockLag { own = max(own ?? .zero, clockLag) }
        var status: ViewStatus = ViewStatus(
            view: view, progress: progress, ownLag: own, sources: sources,
            lacksWrites: !view.isVolatile || view.readsClock
                || catalog.hasSourceChanges(for: view, at: position),
            damage: catalog.failure(of: view)?.message)
        // Expiry waits only for writes, not for an upstream view's clock.
        let holdsExpiry = view.freeze != nil && catalog.watermark(of: view) != nil
        let effects: (overdueTime: Duration, isConflicting: Bool) = catalog.retentionEffects(
            of: view, lag: holdsExpiry ? status.lag ?? .zero : .zero, at: node.runtime.wallTime)
        // Expiry refreshes a healthy view for its sinks, without waiting for its interval.
        let isHealthy =
            ![.failed, .paused].contains(status.state) && !status.hasFailedUpstream
            && !status.hasPausedUpstream
        let backlog =
            (status.lag ?? .zero) - (isHealthy ? view.interval + status.upstreamInterval : .zero)
        let waitStart = state.withLock { state in
            state.expiryWaits.values.filter { $0.views.contains(view.name) }.map(\.start).min()
        }
        let wait = waitStart.map { node.runtime.now - $0 } ?? .zero
        let excess = view.freeze == nil ? max(backlog, wait) : wait
        status.expiryOverdueTime = max(
            effects.overdueTime, catalog.overdueTime(awaiting: view, lag: excess))
        status.conflictsWithRetention = effects.isConflicting
        status.streams = catalog.streamStatus(of: view)
        return status
    }

    private func startDue(_ state: inout State) {
        guard let evaluator = state.evaluator else { return }
        let reading = ClockReading(time: node.runtime.wallTime, instant: node.runtime.now)
        let now = reading.instant
        // Writes from before a jump would otherwise get a later origin, and rollups would ignore them as late.
        if exchange(&state.reading, with: reading).map(reading.hasJumped) == true {
            state.scheduler.forgetLastCurrent()
        }
        // A view that reads the clock needs groups, and proves the feature while that of a member is unknown.
        let isGrouped =
            node.database.membersHave(.viewGroups)
            || catalog.views.all.contains(where: \.readsClock)
        if let sources = state.scheduler.observe(
            through: node.database.lastApplied, isGrouped: isGrouped, at: now,
            wallTime: reading.time)
        {
            node.database.setAlarm(for: sources, signal: alarm.continuation)
        }
        var plans: [RoundPlan] = []
        for var request in exchange(&state.requests, with: []) {
            guard !isObsolete(request) else {
                request.waiter.yield(nil)
                continue
            }
            if request.round == nil,
                var plan = state.scheduler.start(
                    isGrouped ? request.ids : [request.ids[0]], isRequested: true, at: now)
            {
                (request.round, request.ids) = (
                    plan.id, plan.members.map(\.view.id).filter(request.ids.contains)
                )
                if let recomputation = request.recomputation,
                    let number = plan.members.firstIndex(where: { $0.view.id == request.target })
                {
                    // No other node's refresh can take its place.
                    (plan.members[number].recomputation, plan.claims) = (recomputation, true)
                }
                plans.append(plan)
            }
            state.requests.append(request)
        }
        let due = state.scheduler.startDue(
            among: node.raft.shards?.members?.members.filter { !$0.isWitness }.map(\.nodeID)
                .sorted() ?? [node.id], at: now)
        for plan in plans + due.plans { spawn(plan, by: evaluator, &state) }
        if let end = due.next, end - now <= state.scheduler.interval,
            exchange(&state.timerEnd, with: end) != end
        {
            node.runtime.after(end - now) { self.alarm.continuation.yield() }
        }
    }

    /// - Parameter observe: is called whenever views have left the round.
    private func spawn(
        _ plan: RoundPlan, by evaluator: any ViewEvaluator, _ state: inout State,
        observe: @escaping @Sendable ([RefreshRound.Exit]) -> Void = { _ in }
    ) {
        var plan = plan
        plan.reading = state.isReplaying ? nil : state.reading
        state.tasks[plan.id] = node.runtime.spawn { [plan] in
            var round = RefreshRound(
                plan, on: self.node, evaluator: evaluator, transactions: self.transactions,
                clock: self.clock, slots: self.slots, shards: self.shards
            ) { exits in
                self.state.withLock { self.release(exits, from: plan.id, &$0) }
                observe(exits)
            }
            await round.run()
        }
    }

    private func release(_ exits: [RefreshRound.Exit], from round: Int, _ state: inout State) {
        state.scheduler.release(
            exits, from: round,
            canWriteFiles: { ![.fullDisk, .unwritableDisk].contains(node.condition.stall?.cause) },
            at: node.runtime.now)
        if !state.scheduler.isRunning(round: round) { state.tasks[round] = nil }
        state.requests = state.requests.compactMap { request in
            var request = request
            let own = exits.filter { request.ids.contains($0.id) }
            guard !own.isEmpty else { return request }
            guard request.round == round else {
                // Another round publishes nothing, and may have failed on a row that has since been corrected.
                let hasAdvanced = own.contains(where: \.outcome.isDone)
                guard hasAdvanced, request.recomputation == nil,
                    catalog.views[id: request.target]?.isPublished != false
                else {
                    return request
                }
                request.waiter.yield(nil)
                return nil
            }
            request.ids.removeAll { id in own.contains { $0.id == id } }
            let failures = own.compactMap { $0.outcome.error(isUpstream: $0.id != request.target) }
            guard !failures.isEmpty || request.ids.isEmpty else { return request }
            request.waiter.yield(failures.first)
            return nil
        }
        startDue(&state)
    }
}
