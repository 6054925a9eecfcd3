package import MarbleDB
internal import MarbleEnvironment
internal import MarbleRaft
internal import MarbleReplication
internal import Synchronization

/// Runs the refreshes of materialized views on this node: those that are due, and those that a client waits for.
package final class ViewService: Sendable {
    private struct Run {
        var task: Task<Void, Never>
        var waiters: [AsyncStream<EngineError?>.Continuation] = []
    }

    private struct State {
        /// Nil unless the node is running, and can evaluate views.
        var evaluator: (any ViewEvaluator)?
        var views: [MaterializedView] = []
        /// By ID.
        var schedules: [String: ViewSchedule] = [:]
        var runs: [String: Run] = [:]
        /// The positions in `views` of those that are behind, the longest waiting first.
        var behind: [Int] = []
        var catalogVersion: Int?
        var index: RaftIndex?
        var lookedAt: Instant?
        var interval: Duration = .milliseconds(250)
    }

    private let node: NodeContext
    private let transactions: TransactionCommitter
    private let state: Mutex<State> = Mutex(State())

    /// Refreshes leave room for clients' statements.
    private static let runCountMax: Int = 4

    private var catalog: SharedCatalog { node.database.catalog }

    init(_ node: NodeContext, transactions: TransactionCommitter) {
        (self.node, self.transactions) = (node, transactions)
    }

    package func start(_ evaluator: any ViewEvaluator, in jobs: PeriodicJobs) {
        guard !node.raft.isWitness else { return }
        state.withLock { $0.evaluator = evaluator }
        jobs.start("refreshing views", every: self.state.withLock { $0.interval }, with: ()) { _ in
            self.startDue()
        }
    }

    func stop() {
        let runs: [String: Run] = state.withLock { state in
            state.evaluator = nil
            return state.runs
        }
        for (_, run) in runs.sorted(by: { $0.key < $1.key }) { run.task.cancel() }
    }

    /// Returns once a view is published, and includes all writes that were acknowledged before the call.
    package func refresh(_ view: MaterializedView) async throws {
        try await node.barrier.linearize()
        let target: RaftIndex = node.database.lastApplied
        var deadline: Instant?
        while true {
            guard let current = catalog.views[id: view.id],
                let progress = catalog.progress(of: view)
            else { throw view.droppedError }
            if let damage = catalog.failure(of: current) { throw EngineError(damage) }
            if current.isPublished,
                progress.position.index >= target
                    || catalog.backlogTime(of: view, at: progress.position) == nil
            {
                return
            }
            let (results, waiter) = AsyncStream.makeStream(of: EngineError?.self)
            let isJoined: Bool = try state.withLock { state in
                guard state.evaluator != nil else {
                    throw EngineError(
                        .unavailable, "node \(node.id) is starting or stopping; use another node")
                }
                defer { state.runs[view.id]?.waiters.append(waiter) }
                return !start(view.id, takesOver: false, &state)
            }
            guard let result = await results.first(where: { _ in true }) else {
                throw CancellationError()
            }
            // A refresh that was already running may have failed on a row that has since been corrected.
            if let failure = result, !isJoined {
                let end: Instant = deadline ?? node.leader.deadline
                guard failure.passesByItself, node.runtime.now < end else { throw failure }
                deadline = end
                try await node.runtime.sleep(for: .milliseconds(50))
            }
            try await node.barrier.linearize()
        }
    }

    /// By name. It never waits.
    package var statuses: [ViewStatus] {
        let (schedules, lookedAt): ([String: ViewSchedule], Instant?) = state.withLock {
            ($0.schedules, $0.lookedAt)
        }
        let views: MaterializedViews = catalog.views
        let all: [MaterializedView] = views.all
        var known: [String: ViewStatus] = [:]
        for view in views.withUpstream(all) {
            known[view.id] = status(
                of: view, currentAt: schedules[view.id]?.lastCurrent(lookedAt: lookedAt),
                sources: views.sourceViews(of: view).compactMap { known[$0.id] })
        }
        return all.compactMap { known[$0.id] }
    }

    /// - Parameter sources: the statuses of the sources that are views.
    private func status(of view: MaterializedView, currentAt: Instant?, sources: [ViewStatus])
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
        var status: ViewStatus = ViewStatus(
            view: view, progress: progress, ownLag: own, sources: sources,
            lacksWrites: !view.isVolatile || catalog.hasSourceChanges(for: view, at: position),
            damage: catalog.failure(of: view)?.message)
        let effects: (overdueTime: Duration, isConflicting: Bool) = catalog.retentionEffects(
            of: view, lag: status.lag ?? .zero)
        status.expiryOverdueTime = effects.overdueTime
        status.conflictsWithRetention = effects.isConflicting
        return status
    }

    private func startDue() {
        let now: Instant = node.runtime.now
        let dropped: [Run] = state.withLock { state in
            observe(&state, at: now)
            let nodes: [RaftNodeID] =
                state.behind.isEmpty
                ? []
                : node.raft.shards?.members?.members.filter { !$0.isWitness }.map(\.nodeID).sorted()
                    ?? [node.id]
            for position in state.behind where state.runs.count < Self.runCountMax {
                guard let own = nodes.firstIndex(of: node.id) else { break }
                let view: MaterializedView = state.views[position]
                let rank: Int = (own + nodes.count - Int(view.slot) % nodes.count) % nodes.count
                if state.schedules[view.id]?.isDue(view, on: node.id, rank: rank, at: now) == true {
                    _ = start(view.id, takesOver: true, &state)
                }
            }
            return state.runs.filter { catalog.views[id: $0.key] == nil }.sorted { $0.key < $1.key }
                .map(\.value)
        }
        for run in dropped { run.task.cancel() }
    }

    /// It costs nothing while no entry is applied.
    private func observe(_ state: inout State, at now: Instant) {
        let previous: Instant? = exchange(&state.lookedAt, with: now)
        guard exchange(&state.index, with: node.database.lastApplied) != state.index else { return }
        if exchange(&state.catalogVersion, with: catalog.version) != state.catalogVersion {
            let views: MaterializedViews = catalog.views
            state.views = catalog.scheduledViews
            state.schedules = state.schedules.filter { views[id: $0.key] != nil }
            state.interval = state.views.reduce(State().interval) {
                min($0, max($1.interval / 4, .milliseconds(10)))
            }
        }
        var behind: [(since: Instant, position: Int)] = []
        for (position, view) in state.views.enumerated() {
            var schedule: ViewSchedule = state.schedules[view.id] ?? ViewSchedule()
            let progress: ViewProgress? =
                schedule.progress?.lastEntry == catalog.lastProgressEntry(of: view)
                ? schedule.progress : catalog.progress(of: view)
            let isBehind: Bool =
                !view.isPublished
                || progress.flatMap { catalog.backlogTime(of: view, at: $0.position) } != nil
            schedule.observe(progress, isBehind: isBehind, at: now, previous: previous)
            if let since = schedule.waitingSince { behind.append((since, position)) }
            state.schedules[view.id] = schedule
        }
        state.behind = behind.sorted(by: <).map(\.position)
    }

    /// Returns false if a refresh of the view is running.
    private func start(_ id: String, takesOver: Bool, _ state: inout State) -> Bool {
        guard let evaluator = state.evaluator, state.runs[id] == nil else { return false }
        state.schedules[id, default: ViewSchedule()].noteStart(at: node.runtime.now)
        state.runs[id] = Run(
            task: node.runtime.spawn { await self.run(id, by: evaluator, takesOver: takesOver) })
        return true
    }

    /// When this node last knew that a view had all changes of its sources.
    private func lastCurrent(_ id: String) -> CommitTime? {
        let instant: Instant? = state.withLock {
            $0.schedules[id]?.lastCurrent(lookedAt: $0.lookedAt)
        }
        return instant.map { node.runtime.wallTime.rewound(by: node.runtime.now - $0) }
    }

    private func run(_ id: String, by evaluator: any ViewEvaluator, takesOver: Bool) async {
        var failure: EngineError?
        do {
            try await node.barrier.linearize()
            if let view = catalog.views[id: id] {
                try await evaluator.blocking(
                    ViewRefresher(
                        view, on: node, evaluator: evaluator, transactions: transactions,
                        takesOver: takesOver, currentAt: lastCurrent(id)
                    ).run)
                // A follower learns of its own commit only later.
                try await node.barrier.linearize()
            }
        } catch { failure = EngineError(answering: error) }
        let run: Run? = state.withLock { state in
            if let failure {
                state.schedules[id]?.noteFailure(
                    at: node.runtime.now, isTransient: failure.passesByItself)
            }
            precondition(state.runs[id] != nil, "a node runs one refresh of a view at a time")
            return state.runs.removeValue(forKey: id)
        }
        for waiter in run?.waiters ?? [] { waiter.yield(failure) }
        startDue()
    }
}
