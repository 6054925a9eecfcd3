internal import Logging
internal import MarbleDB
internal import MarbleEnvironment
internal import MarbleRaft
internal import MarbleReplication
internal import NIOConcurrencyHelpers

/// Refreshes one materialized view once (`docs/internals/views.md`). Any number of nodes may do so at the same time.
struct ViewRefresher: Sendable {
    let view: MaterializedView
    let node: NodeContext
    let evaluator: any ViewEvaluator
    let transactions: TransactionCommitter
    /// Whether this node goes on to refresh the view, instead of serving one request.
    let takesOver: Bool
    /// When this node last knew that the view had all changes of its sources.
    let currentAt: CommitTime?
    /// The refresh while it is evaluated, and afterward only the number of rows that it has examined.
    private let running: NIOLockedValueBox<(refresh: ViewRefresh?, rowCount: Int)> =
        NIOLockedValueBox((nil, 0))

    /// A long refresh reports this often, so that no other node takes over.
    static let reportInterval: Duration = .seconds(1)
    private static let errorLengthMax: Int = 1000
    /// A large refresh waits at most so long for the flush of its snapshot's sealed rows.
    private static let flushWaitMax: Duration = .seconds(10)
    private static let flushCheckInterval: Duration = .milliseconds(20)

    private var catalog: SharedCatalog { node.database.catalog }

    init(
        _ view: MaterializedView, on node: NodeContext, evaluator: any ViewEvaluator,
        transactions: TransactionCommitter, takesOver: Bool, currentAt: CommitTime?
    ) {
        (self.view, self.node, self.evaluator) = (view, node, evaluator)
        (self.transactions, self.takesOver, self.currentAt) = (transactions, takesOver, currentAt)
    }

    /// The caller has linearized. Returns without effect if another refresh commits first.
    func run() async throws {
        guard let progress = catalog.progress(of: view) else { throw view.droppedError }
        let reporter: Task<Void, Never> = node.runtime.spawn {
            while (try? await node.runtime.sleep(for: Self.reportInterval)) != nil {
                await report(progress.report?.error, from: progress)
            }
        }
        defer { reporter.cancel() }
        do {
            if !view.isPublished, progress.position.index > 0 {
                var published: MaterializedView = view
                published.isPublished = true
                return try await transactions.router.change(published.continuation)
            }
            for source in view.sources where view.isIncremental && !catalog.hasJournal(source.table)
            {
                try await transactions.router.change(view.continuation)
                try await node.barrier.linearize()
            }
            guard catalog.backlogTime(of: view, at: progress.position) != nil else { return }
            try catalog.checkRetentions(of: view)
            // Only written rows can be read in place.
            for source in view.sources where view.isIncremental {
                guard try await JournalReader.waitUntilWritten(source.table, on: node) else {
                    throw EngineError(
                        .unavailable,
                        "node \(node.id) can't write the changes of a view's source to its disk; check its free space"
                    )
                }
            }
            let version: String = try await evaluator.version()
            do {
                try await refresh(
                    from: progress, version: version,
                    builds: !view.isIncremental || progress.position.evaluatorVersion != version)
            } catch is ViewRefresh.Divergence {
                node.logger.warning(
                    "a materialized view lacks a row that its refresh removes, and is rebuilt",
                    metadata: ["view": "\(view.name)"])
                try await refresh(from: progress, version: version, builds: true)
            }
        } catch {
            reporter.cancel()
            try await node.barrier.linearize()
            guard isCurrent(progress) else { return }
            let failure: EngineError = EngineError(answering: error)
            let message: String = String(failure.message.unicodeScalars.prefix(Self.errorLengthMax))
            if !failure.passesByItself, message != progress.report?.error {
                node.logger.warning(
                    "a materialized view can't be refreshed",
                    metadata: ["view": "\(view.name)", "reason": "\(failure.reason)"])
                await report(message, from: progress)
            }
            throw failure
        }
    }

    private func isCurrent(_ progress: ViewProgress) -> Bool {
        catalog.progress(of: view)?.positionEntry == progress.positionEntry
            && catalog.views[id: view.id]?.isPublished == view.isPublished
    }

    private func refresh(from progress: ViewProgress, version: String, builds: Bool) async throws {
        guard let commit = try await evaluate(from: progress, version: version, builds: builds)
        else { return }
        _ = try await transactions.commit(commit, reservation: nil)
    }

    /// Nil if another refresh has committed first. The result retains neither the sources nor their changes.
    private func evaluate(from progress: ViewProgress, version: String, builds: Bool) async throws
        -> Commit?
    {
        var next: ViewProgress.Position = progress.position
        let started: CommitTime = node.runtime.wallTime
        next.microseconds = started.microseconds
        var history: (table: String, time: CommitTime)? = history()
        // These precede the snapshot, so a write that the snapshot lacks is later than both.
        let backlog: CommitTime = catalog.backlogTime(of: view, at: progress.position) ?? started
        let upstream: CommitTime =
            catalog.upstreamWatermark(of: view, at: progress.position) ?? started
        guard
            var snapshot = try await snapshot(
                from: progress, builds: builds, history: history?.table)
        else { return nil }
        let expired: CommitTime? = catalog.expiredTime(of: view, at: node.runtime.wallTime)
        var clock: FreezeClock? = catalog.freezeClock(
            of: view, at: progress.position,
            overtaken: expired.flatMap { $0 > min(backlog, upstream) ? $0 : nil })
        if clock != nil { snapshot.forgetAppendedRows() }
        var changes: [String: WeightedRows]? = builds ? nil : [:]
        var firstTimes: [CommitTime] = []
        for source in view.sources where changes != nil || history != nil {
            if changes != nil, snapshot.appended[source.table] != nil { continue }
            let own: SourceChanges = try await self.changes(
                of: source, after: next.index, through: snapshot.state, clock: clock)
            clock = own.clock
            if own.isComplete || own.firstTime != nil {
                firstTimes.append(own.firstTime ?? started)
            }
            if let first = own.firstRowTime, let known = history?.time {
                history?.time = max(first, known)
            }
            if own.isComplete { changes?[source.table] = own.rows } else { changes = nil }
        }
        if let expired, let known = history?.time { history?.time = max(expired, known) }
        // Only the journal has the exact time of the first change.
        let first: CommitTime =
            firstTimes.count == view.sources.count
            ? firstTimes.min() ?? started : max(backlog, currentAt ?? backlog)
        let origin: CommitTime = min(first, upstream, started)
        if changes == nil || snapshot.hasManyChanges { try await releaseSealedRows(of: &snapshot) }
        // A view that expiry has overtaken loses rows, so all changes that it ignores count.
        let isOvertaken = expired.map { $0 > origin } ?? false
        let refresh: ViewRefresh = ViewRefresh(
            view, changes: changes, appended: snapshot.appended, history: history,
            expiryHorizon: isOvertaken
                ? nil : catalog.expiryHorizon(of: view, at: node.runtime.wallTime),
            transaction: DatabaseTransaction(node.database, snapshot: snapshot.state))
        precondition(!builds || changes == nil, "a build reads the sources, not their changes")
        running.withLockedValue { $0.refresh = refresh }
        defer { running.withLockedValue { $0 = (nil, refresh.examinedRowCount) } }
        try await evaluator.evaluate(refresh)
        (next.index, next.evaluatorVersion) = (snapshot.state.index, version)
        if takesOver || next.node == 0 { next.node = node.id }
        next.refreshCount &+= 1
        if changes == nil { next.buildCount &+= 1 }
        next.examinedRowCount = UInt64(refresh.examinedRowCount)
        next.ignoredChangeCount &+= UInt64(refresh.ignoredChangeCount)
        next.originMicroseconds = origin.microseconds
        next.earlierOrigins = catalog.earlierOrigins(of: view, after: progress)
        next.frozenMicroseconds = clock.map {
            changes == nil ? history?.time.microseconds ?? 0 : $0.time.microseconds
        }
        if isOvertaken, progress.position.index > 0 {
            node.logger.warning(
                "a materialized view has fallen behind the expiry of its rows, and its frozen buckets may lack some",
                metadata: ["view": "\(view.name)"])
        }
        var commit: Commit = try await refresh.commit(with: progress.advancing(to: next))
        // Only reads of the view's own tables can need a read refresh.
        commit.snapshot = try commit.snapshot?.only(view.ownTables)
        return commit
    }

    /// Nil if another refresh has committed first, because the snapshot may then have the rows of a later position.
    private func snapshot(from progress: ViewProgress, builds: Bool, history: String?) async throws
        -> RefreshSnapshot?
    {
        let state: DatabaseState = try await ReadView(node).state(
            of: view.sources.map(\.table) + view.ownTables + (history.map { [$0] } ?? [])
        ).byOwnNames
        guard isCurrent(progress) else { return nil }
        return try RefreshSnapshot(
            state, of: view.sources, after: builds ? nil : progress.position.index,
            in: node.database)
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

    /// The published view with this one's name, which is this one or the one that it replaces, if that has frozen buckets.
    private func history() -> (table: String, time: CommitTime)? {
        guard view.freeze != nil, let old = catalog.views.owner(of: view.name), old.freeze != nil,
            let position = catalog.progress(of: old)?.position
        else { return nil }
        let now: CommitTime = node.runtime.wallTime
        guard position.index > 0 else { return (old.name, now) }
        let frozen: CommitTime = CommitTime(microseconds: position.frozenMicroseconds ?? 0)
        return (old.name, max(catalog.watermark(of: old) ?? now, frozen))
    }

    private func changes(
        of source: MaterializedView.Source, after index: RaftIndex, through snapshot: DatabaseState,
        clock: FreezeClock?
    ) async throws -> SourceChanges {
        var changes: SourceChanges = try SourceChanges(
            of: source, for: view, after: index, through: snapshot, in: node.database, clock: clock)
        var search: ShardSearch = ShardSearch(node)
        for var merge in changes.merges {
            while changes.isComplete {
                try Task.checkCancellation()
                guard let missing = try await JournalReader.fill(&merge, &search) else { continue }
                guard missing.isEmpty else {
                    throw search.outage(of: missing) ?? node.directory.unavailable(missing)
                }
                guard let rows = try merge.next() else { break }
                try changes.add(rows)
            }
        }
        if changes.isComplete { try changes.finish() }
        return changes
    }

    /// A lost report is repeated by the next attempt.
    private func report(_ error: String?, from start: ViewProgress) async {
        guard let current = catalog.progress(of: view), current.positionEntry == start.positionEntry
        else { return }
        let rowCount: Int = running.withLockedValue { $0.refresh?.examinedRowCount ?? $0.rowCount }
        var commit: Commit = Commit(reads: ReadSet(index: node.database.lastApplied))
        commit.positions = [
            current.reporting(
                ViewProgress.Report(node: node.id, examinedRowCount: UInt64(rowCount), error: error)
            )
        ]
        _ = try? await transactions.router.commit(commit, reservation: nil)
    }
}

extension EngineError {
    /// Whether a refresh has failed because of the cluster or a concurrent change, and not because of its view.
    var passesByItself: Bool {
        [.unavailable, .cancelled, .aborted].contains(code)
            || [.tableAltered, .positionMismatch, .overloaded].contains(reason)
    }
}
