internal import Logging
internal import MarbleDB
internal import MarbleEnvironment
internal import MarbleRaft
internal import MarbleReplication
internal import NIOConcurrencyHelpers

/// Computes one view's part of a `RefreshRound` (`docs/internals/views.md`).
final class ViewRefresher: Sendable {
    /// A refresh that is ready to commit. It retains neither the sources nor their changes.
    struct Evaluation: Sendable {
        var commit: Commit
        var position: ViewProgress.Position
        /// Nil unless another view of the round reads this one.
        var output: ViewOutput?
        /// Counts the memory of `commit` and `output`.
        var reservation: WaitingResults.Reservation?
    }

    /// The refresher is their only owner, so that it can release rows that have been flushed.
    private struct Inputs {
        var state: DatabaseState?
        var passes: [String: JournalPass] = [:]
    }

    let view: MaterializedView
    /// Where the refresh starts.
    let progress: ViewProgress
    private let node: NodeContext
    /// When this node last knew that the view had all changes of its sources.
    private let currentAt: CommitTime?
    let started: CommitTime
    private let rollup: RollupTracker?
    private let windows: WindowTracker?
    private let verifiedAt: CommitTime?
    private let backlog: CommitTime
    private let unconsumedOrigin: CommitTime
    /// For a replacement that is being built: a time before the oldest write that its predecessor lacks.
    private let replacedWatermark: CommitTime?
    /// Those of the sources that are views, by name.
    private let watermarks: [(table: String, time: CommitTime)]
    private let inputs: NIOLockedValueBox<Inputs> = NIOLockedValueBox(Inputs())
    /// The refresh while it is evaluated, and afterward only the number of rows that it has examined.
    private let running: NIOLockedValueBox<(refresh: ViewRefresh?, rowCount: Int)> =
        NIOLockedValueBox((nil, 0))
    private let diagnosed: NIOLockedValueBox<EngineError?> = NIOLockedValueBox(nil)
    private let cancellation: NIOLockedValueBox<Bool> = NIOLockedValueBox(false)

    /// Follows the evaluator's version in a position with `sourceIndexes`. After a downgrade, release 0.4.0 then rebuilds the
    /// view, instead of applying the changes of its sources twice.
    private static let sharedSuffix: String = "+shared"
    /// A large refresh waits at most so long for the flush of its snapshot's sealed rows.
    private static let flushWaitMax: Duration = .seconds(10)
    private static let flushCheckInterval: Duration = .milliseconds(20)
    private static let largeReplayRowCountMin: Int = 100_000

    private var catalog: SharedCatalog { node.database.catalog }

    /// Nil if the view has been dropped. It precedes the snapshot, so a write that the snapshot lacks is later than its times.
    init?(
        _ view: MaterializedView, on node: NodeContext, clock: ViewClock, currentAt: CommitTime?,
        verifiedAt: CommitTime?, recomputation: BucketRecomputation?
    ) {
        let (catalog, now) = (node.database.catalog, node.runtime.wallTime)
        guard let progress = catalog.progress(of: view) else { return nil }
        (self.view, self.progress, self.node) = (view, progress, node)
        (self.currentAt, self.verifiedAt, started) = (currentAt, verifiedAt, now)
        rollup = RollupTracker(
            view, after: progress.position, on: node, clock: clock, at: now,
            recomputation: recomputation)
        windows = WindowTracker(
            view, after: progress.position, setAt: progress.positionEntry, on: node)
        backlog = catalog.backlogTime(of: view, at: progress.position) ?? now
        watermarks = catalog.views.sourceViews(of: view).map {
            ($0.table, catalog.watermark(of: $0) ?? now)
        }
        unconsumedOrigin = catalog.unconsumedOrigin(of: view, at: progress.position) ?? now
        let replaced = view.isPublished ? nil : catalog.views.owner(of: view.name)
        replacedWatermark = replaced.map { catalog.watermark(of: $0) ?? now }
    }

    /// The tables that the snapshot must have.
    var tables: [String] {
        let earlier = rollup?.history.map {
            $0.view.followsWatermarks
                ? $0.view.ownTables + $0.view.sources.map(\.table) : [$0.view.table]
        }
        return view.sources.map(\.table) + view.ownTables + (earlier ?? [])
    }

    /// Whether another refresh has committed, or the view was published, altered or dropped.
    var isSuperseded: Bool {
        catalog.progress(of: view)?.positionEntry != progress.positionEntry
            || catalog.views[id: view.id]?.isPublished != view.isPublished
            || catalog.views[id: view.id]?.revision != view.revision
    }

    /// Whether an operator has asked for the refresh to stop. Its round notices that at the next tick.
    var isCancelled: Bool { cancellation.withLockedValue { $0 } }

    func cancel() { cancellation.withLockedValue { $0 = true } }

    var examinedRowCount: Int {
        running.withLockedValue { $0.refresh?.examinedRowCount ?? $0.rowCount }
    }

    /// The refresh's error, while the evaluator searches for its cause.
    var unexplainedFailure: EngineError? {
        diagnosed.withLockedValue { $0?.passesByItself == false ? $0 : nil }
    }

    /// Takes its tables from the round's snapshot, and joins the passes over their journals.
    func prepare(from snapshot: DatabaseState, passes: inout [JournalPass.Key: JournalPass]) throws
    {
        var own = Inputs(state: try snapshot.only(tables).byOwnNames)
        for source in view.sources where view.isIncremental {
            // Only this view knows the former names of its columns.
            guard !source.isRenamed(after: progress.position.index(in: source.table)) else {
                continue
            }
            let key = JournalPass.Key(
                table: source.table, start: progress.position.index(in: source.table),
                followsExpiry: view.followsExpiry)
            let pass = passes[key] ?? JournalPass()
            pass.include(source.columns)
            (passes[key], own.passes[source.table]) = (pass, pass)
        }
        inputs.withLockedValue { $0 = own }
    }

    /// Keeps a refresh that has yet to begin from retaining sealed rows after their flush.
    func releaseFlushedRows() {
        // Remote shards come with a cut, which retains the local rows too.
        inputs.withLockedValue { if $0.state?.remote == nil { _ = $0.state?.releaseFlushedRows() } }
    }

    /// Whether its rows must be computed again, whatever the journals have.
    func needsBuild(for version: String) -> Bool {
        !view.isIncremental || progress.position.staleMicroseconds != nil
            || progress.position.windows?.recordedIndex != nil
            || ![version, version + Self.sharedSuffix].contains(progress.position.evaluatorVersion)
    }

    func releaseInputs() { inputs.withLockedValue { $0 = Inputs() } }

    /// It may block.
    ///
    /// - Parameters:
    ///   - outputs: by name, those of the sources that the round has refreshed.
    ///   - shared: what the holders of shards have computed of this refresh.
    func evaluate(
        by evaluator: any ViewEvaluator, after outputs: [String: ViewOutput], hasReaders: Bool,
        budget: SharedCommitBudget, at time: CommitTime?, in round: RoundPlan,
        router: CommitRouter, shared: ShardRound.Result?
    ) async throws -> Evaluation {
        defer {
            releaseInputs()
            running.withLockedValue { $0 = (nil, $0.refresh?.examinedRowCount ?? 0) }
        }
        try catalog.checkRetentions(of: view, at: node.runtime.wallTime)
        // Only written rows can be read in place.
        for source in view.sources where view.isIncremental {
            guard try await JournalReader.waitUntilWritten(source.table, on: node) else {
                throw EngineError(
                    .unavailable,
                    "node \(node.id) can't write the changes of a view's source to its disk; check its free space"
                )
            }
        }
        let version = try await evaluator.version()
        var builds = needsBuild(for: version)
        var shared = shared
        var replays = true
        let aging = AgingTracker(
            view, after: progress.position, on: node, by: evaluator, verifiedAt: verifiedAt,
            replacedWatermark: replacedWatermark)
        var snapshot = try takeSnapshot(after: outputs, builds: builds)
        while true {
            var next = rollup?.inheritedPosition ?? progress.position
            next.clockMicroseconds = time?.microseconds
            (next.staleMicroseconds, next.confirmedMicroseconds) = (nil, nil)
            let (refresh, origin, first, cutoffs) = try await begin(
                from: &snapshot, after: outputs, builds: builds, replays: replays, by: evaluator,
                aging: aging,
                shared: builds ? nil : shared, next: &next)
            if hasReaders { try refresh.recordChanges() }
            running.withLockedValue { $0.refresh = refresh }
            let start = node.runtime.now
            func switchToBuild(_ message: Logger.Message) {
                node.logger.warning(message, metadata: ["view": "\(view.name)"])
                builds = true
                snapshot.forgetAppendedRows()
            }
            if (refresh.changes == nil) != shared?.isBuild { shared = nil }
            do {
                if shared?.isBuild == true {
                    for table in view.ownTables { try refresh.empty(table) }
                    try refresh.draftTables()
                } else if shared?.isCombined != false {
                    try await evaluator.evaluate(refresh)
                }
            } catch let error where Self.preventsReplay(error, of: refresh) {
                (builds, replays) = (true, false)
                continue
            } catch is ViewRefresh.Divergence
                where !builds
            {
                switchToBuild(
                    "a materialized view lacks a row that its refresh removes, and is rebuilt")
                continue
            } catch {
                // Only the whole evaluation can explain an error.
                if shared.take() != nil, !Task.isCancelled { continue }
                // A probe discards its error.
                if round.isProbe { throw error }
                // A small refresh's shortage may be another view's fault. A rollup's build would lack the rows of a cleanup.
                if refresh.changes != nil, EngineError(answering: error).reason == .outOfMemory,
                    snapshot.hasManyChanges,
                    catalog.views.withDownstream([view]).allSatisfy({ $0.freeze == nil })
                {
                    switchToBuild(
                        "the changes of a materialized view need too much memory, so it is rebuilt")
                    continue
                }
                diagnosed.withLockedValue { $0 = EngineError(answering: error) }
                defer { diagnosed.withLockedValue { $0 = nil } }
                throw await evaluator.explaining(
                    error, of: refresh, after: node.runtime.now - start,
                    isRetry: !round.isRequested && progress.report?.error != nil
                ) { [self, state = snapshot.state] source in
                    let changes = try await read(
                        source, after: progress.position, through: state,
                        and: outputs[source.table], clock: nil)
                    return changes.isComplete ? changes.rows : nil
                }
            }
            if let aging {
                let holds = aging.affectedHolds(by: refresh, origin: origin, firstChange: first)
                if !isSuperseded { try await aging.report(to: holds, through: router) }
            }
            next.evaluatorVersion = outputs.isEmpty ? version : version + Self.sharedSuffix
            next.examinedRowCount = UInt64(
                refresh.examinedRowCount + (shared?.examinedRowCount ?? 0))
            next.ignoredChangeCount &+= UInt64(refresh.ignoredChangeCount)
            next.windows?.openMicroseconds = refresh.windows?.openMicroseconds
            for times in windows?.expiredTimes(before: cutoffs, in: refresh, next.windows) ?? [] {
                refresh.addLateTimes(times)
            }
            rollup?.recordLateRows(of: refresh, in: &next)
            var part = try await refresh.finish(within: budget)
            part.commit.parked = shared?.parked ?? []
            for (position, draft) in part.commit.drafts.enumerated() {
                part.commit.drafts[position].stagedRows = shared?.staged[draft.name]
            }
            let removals = next.removals
            let cleanups =
                outputs.values.flatMap(\.cleanups) + [removals.cleanup].compactMap(\.self)
            return Evaluation(
                commit: part.commit, position: next,
                output: hasReaders
                    ? try refresh.output(
                        of: part, origin: origin, lastRemoval: removals.last, cleanups: cleanups)
                    : nil,
                reservation: part.reservation)
        }
    }

    /// Whether a build has failed because of the changes that it replays, such as a bad row that has been deleted since.
    private static func preventsReplay(_ error: any Error, of refresh: ViewRefresh) -> Bool {
        guard let changes = refresh.windows?.continuation.replayed?.values else { return false }
        let failure = EngineError(answering: error)
        // A small replay's shortage may be another view's fault.
        return error is ViewRefresh.Divergence
            || [.invalidArgument, .outOfRange].contains(failure.code)
            || failure.reason == .outOfMemory
                && changes.contains { $0.rowCount >= largeReplayRowCountMin }
    }

    /// Called once the evaluation has committed.
    func noteCommit() { rollup?.noteCommit() }

    private func takeSnapshot(after outputs: [String: ViewOutput], builds: Bool) throws
        -> RefreshSnapshot
    {
        guard var state = inputs.withLockedValue({ $0.state.take() }) else {
            throw CancellationError()
        }
        for source in view.sources { outputs[source.table]?.apply(to: &state) }
        return try RefreshSnapshot(
            state, of: view.sources, after: builds ? nil : progress.position,
            uncommitted: Set(outputs.keys), in: node.database)
    }

    /// Reads the changes, and sets the members of the next position that don't depend on the evaluator.
    ///
    /// - Returns: as `cutoffs`, the latest cutoff of each source whose changes include an expiry.
    private func begin(
        from snapshot: inout RefreshSnapshot, after outputs: [String: ViewOutput], builds: Bool,
        replays: Bool, by evaluator: any ViewEvaluator, aging: AgingTracker?,
        shared: ShardRound.Result?,
        next: inout ViewProgress.Position
    ) async throws -> (
        refresh: ViewRefresh, origin: CommitTime, firstChange: CommitTime,
        cutoffs: [String: CommitTime]
    ) {
        var history = rollup?.history
        let upstream = watermarks.reduce(unconsumedOrigin) {
            min($0, outputs[$1.table]?.origin ?? $1.time)
        }
        let expired: CommitTime? = catalog.expiredTime(of: view, at: node.runtime.wallTime)
        if let expired, let known = history?.time { history?.time = max(expired, known) }
        var clock: FreezeClock? = catalog.freezeClock(
            of: view, at: progress.position,
            overtaken: expired.flatMap { $0 > min(backlog, upstream) ? $0 : nil })
        try windows?.checkStreams(in: snapshot.state)
        let timeline = try await windows?.timeline(through: snapshot.state)
        if let timeline { clock = FreezeClock(timeline) }
        if clock != nil || windows != nil || shared != nil { snapshot.forgetAppendedRows() }
        var changes: [String: WeightedRows]? =
            builds || windows != nil && timeline == nil ? nil : [:]
        var lateTimes: [ClosedRange<Int64>] = []
        var cutoffs: [String: CommitTime] = [:]
        var firstTimes: [CommitTime] = []
        var removalTimes: [String: CommitTime?] = [:]
        var looseRows: WeightedRows?
        // The rows of a stale view can lack writes that its journals don't show.
        let isStale = progress.position.staleMicroseconds != nil
        for source in view.sources where changes != nil || history != nil {
            if let shared,
                try !shared.isCombined
                    || snapshot.state.outline(of: source.table).partitioning != nil
            {
                continue
            }
            if changes != nil, snapshot.appended[source.table] != nil {
                removalTimes.updateValue(nil, forKey: source.table)
                continue
            }
            let own: SourceChanges = try await self.changes(
                of: source, through: snapshot.state, and: outputs[source.table], clock: clock)
            (clock, looseRows) = (own.clock, own.looseRows)
            if own.isComplete, !isStale {
                removalTimes.updateValue(own.lastRemovalTime, forKey: source.table)
            }
            if own.isComplete || own.firstTime != nil {
                firstTimes.append(own.firstTime ?? started)
            }
            if !isStale, let first = own.firstRowTime, let known = history?.time {
                history?.time = max(first, known)
            }
            if own.isComplete { changes?[source.table] = own.rows } else { changes = nil }
            cutoffs[source.table] = own.cutoff
            try await rollup?.recordCutoff(
                of: history, after: own, in: source.table, by: evaluator, in: &next
            ) {
                try await read(
                    source, after: $0, through: snapshot.state, and: outputs[source.table],
                    clock: nil)
            }
        }
        var windowWork: WindowWork?
        if let windows {
            let step =
                if changes != nil, let timeline { windows.step(along: timeline) } else {
                    try await windows.step(
                        ofBuildFrom: snapshot.state, and: outputs, history: history,
                        replays: replays, by: evaluator)
                }
            (windowWork, next.windows, clock) = (step.work, step.progress, nil)
            history?.time = step.work.times.old
            lateTimes += step.lateTimes
        }
        rollup?.recordUnknownCutoff(of: history, in: &next)
        // Only the journal has the exact time of the first change.
        let first: CommitTime =
            firstTimes.count == view.sources.count
            ? firstTimes.min() ?? started : max(backlog, currentAt ?? backlog)
        // A stale full refresh has the time of its last refresh. If it reads only tables, nothing was lacking while it seemed current.
        let hasHiddenBacklog = isStale && (view.isIncremental || !watermarks.isEmpty)
        let origin: CommitTime = min(hasHiddenBacklog ? backlog : first, upstream, started)
        let storedOrigin = replacedWatermark.map { rollup?.history?.time ?? $0 } ?? origin
        let removals = try await RemovalTracker(view, after: progress.position, in: node.database)?
            .record(
                origin: storedOrigin, now: node.runtime.wallTime, journaled: removalTimes,
                changes: changes, outputs: outputs, by: evaluator)
        if changes == nil || snapshot.hasManyChanges { try await releaseSealedRows(of: &snapshot) }
        // A view that expiry has overtaken loses rows, so all changes that it ignores count.
        let isOvertaken = expired.map { $0 > origin } ?? false
        next.frozenMicroseconds = clock.map {
            changes == nil ? history?.time.microseconds ?? 0 : $0.time.microseconds
        }
        let watermark = watermarks.reduce(started) { min($0, outputs[$1.table]?.origin ?? $1.time) }
        var skipped: RollupBacklog?
        if changes == nil {
            skipped = try await rollup?.backlog(
                through: snapshot.state, and: outputs, watermark: watermark, advancing: &next)
        }
        let work = try await rollup?.work(
            advancing: &next, watermark: windowWork?.times.new ?? watermark,
            origin: changes == nil ? nil : origin)
        let refresh: ViewRefresh = ViewRefresh(
            view, changes: changes, appended: snapshot.appended,
            history: history.map { ($0.view.table, $0.time) },
            expiryHorizon: isOvertaken
                ? nil : catalog.expiryHorizon(of: view, at: node.runtime.wallTime),
            times: (progress.position.clock ?? started, next.clock ?? started),
            rollup: work, backlog: skipped,
            doubts: rollup?.doubts(
                about: changes == nil ? skipped?.looseRows : looseRows, after: outputs),
            watch: aging.map { ($0.aging, $0.since) },
            transaction: DatabaseTransaction(node.database, snapshot: snapshot.state),
            step: changes != nil && shared?.isCombined == true ? .combine(shared?.partials) : nil,
            windows: windowWork)
        for times in lateTimes { refresh.addLateTimes(times) }
        precondition(!builds || changes == nil, "a build reads the sources, not their changes")
        (next.index, next.microseconds) = (snapshot.state.index, started.microseconds)
        next.refreshCount &+= 1
        if changes == nil { next.buildCount &+= 1 }
        next.originMicroseconds = storedOrigin.microseconds
        next.earlierOrigins = catalog.earlierOrigins(of: view, after: progress)
        if let removals { next.earlierOrigins = removals.entries + (next.earlierOrigins ?? []) }
        if isOvertaken, progress.position.index > 0 {
            node.logger.warning(
                "a materialized view has fallen behind the expiry of its rows, and its frozen buckets may lack some",
                metadata: ["view": "\(view.name)"])
        }
        return (refresh, origin, first, cutoffs)
    }

    /// Waits for the flush of a snapshot's sealed rows, unless the memory budget has room for them or flushes fail.
    private func releaseSealedRows(of snapshot: inout RefreshSnapshot) async throws {
        let deadline: Instant = node.runtime.now + Self.flushWaitMax
        while !snapshot.releaseFlushedRows(), node.database.storage.filesFailure == nil,
            node.runtime.now < deadline
        {
            try await node.runtime.sleep(for: Self.flushCheckInterval)
        }
    }

    private func read(
        _ source: MaterializedView.Source, after position: ViewProgress.Position,
        through snapshot: DatabaseState, and output: ViewOutput?, clock: FreezeClock?
    ) async throws -> SourceChanges {
        var changes = try SourceChanges(
            of: source, for: view, after: position.index(in: source.table), through: snapshot,
            in: node.database, clock: clock)
        try await JournalPass.read(into: &changes, on: node)
        if let output { try changes.add(output, at: started) }
        if changes.isComplete { try changes.finish() }
        return changes
    }

    private func changes(
        of source: MaterializedView.Source, through snapshot: DatabaseState,
        and output: ViewOutput?, clock: FreezeClock?
    ) async throws -> SourceChanges {
        func read(_ source: MaterializedView.Source) async throws -> SourceChanges {
            try await self.read(
                source,
                after: progress.position, through: snapshot, and: output, clock: clock)
        }
        // A clock gives the rows times that are the view's own.
        guard let pass = inputs.withLockedValue({ $0.passes.removeValue(forKey: source.table) }),
            clock == nil
        else { return try await read(source) }
        var changes = try await pass.changes {
            try await read(MaterializedView.Source(table: source.table, columns: $0))
        }
        try changes.narrow(to: source.columns, in: node.database)
        return changes
    }
}

extension EngineError {
    /// Whether a refresh has failed because of the cluster or a concurrent change, and not because of its view.
    var passesByItself: Bool {
        [.unavailable, .cancelled, .aborted].contains(code)
            || [.tableAltered, .positionMismatch, .overloaded].contains(reason)
    }
}
