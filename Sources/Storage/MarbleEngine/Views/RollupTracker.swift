internal import Logging
internal import MarbleDB
internal import MarbleEnvironment
internal import MarbleRaft
internal import MarbleReplication
internal import NIOConcurrencyHelpers

/// Records a rollup's cutoffs and late rows in the position of one refresh (`docs/internals/view-rollups.md`).
final class RollupTracker: Sendable {
    let history: RollupHistory?
    private let view: MaterializedView
    /// Where the refresh starts.
    private let position: ViewProgress.Position
    private let node: NodeContext
    private let viewClock: ViewClock
    private let started: CommitTime
    private let readsView: Bool
    private let recomputation: BucketRecomputation?
    /// The late rows that are logged once the refresh has committed.
    private let lateRows: NIOLockedValueBox<RollupProgress.LateRows?> = NIOLockedValueBox(nil)

    /// Nil unless the view is a rollup.
    init?(
        _ view: MaterializedView, after position: ViewProgress.Position, on node: NodeContext,
        clock: ViewClock, at now: CommitTime, recomputation: BucketRecomputation?
    ) {
        guard view.freeze != nil else { return nil }
        (self.view, self.position, self.node) = (view, position, node)
        (viewClock, started, self.recomputation) = (clock, now, recomputation)
        history = RollupHistory(of: view, in: node.database.catalog, at: now)
        readsView = !node.database.catalog.views.sourceViews(of: view).isEmpty
    }

    /// Called once the evaluation has committed.
    func noteCommit() {
        recomputation?.finish(with: .success(()))
        guard let rows = lateRows.withLockedValue({ $0 }) else { return }
        let remedy: String =
            view.freeze?.lacksBounds == true
            ? "the view can't recompute them, because it doesn't return the bounds of its windows, so look the range up in its source"
            : "if the source has all rows of the range, run REFRESH MATERIALIZED VIEW with that range"
        node.logger.warning(
            "a materialized view has ignored rows whose bucket is frozen, or could not verify a frozen bucket; \(remedy)",
            metadata: ["view": "\(view.name)", "range": "\(rows.rangeText)"])
    }

    /// Nil unless this is the first build of a replacement.
    private var predecessor: ViewProgress.Position? {
        !view.isPublished && position.index == 0 ? history?.position : nil
    }

    /// A replacement takes the frozen buckets of its predecessor, and so lacks the same rows.
    var inheritedPosition: ViewProgress.Position {
        var position = position
        if let known = predecessor {
            (position.ignoredChangeCount, position.rollup) = (
                known.ignoredChangeCount, known.rollup
            )
        }
        if position.rollup == nil { position.rollup = RollupProgress() }
        return position
    }

    func recordLateRows(of refresh: ViewRefresh, in next: inout ViewProgress.Position) {
        // A refresh by an earlier release would discard the census.
        if !node.database.membersHave(.rollupCensus) {
            next.rollup?.census = nil
        } else if refresh.changes == nil {
            next.rollup?.census = refresh.census
        }
        // Nothing has been ignored yet. The restore itself reports the buckets that may be incomplete.
        if history?.isFromBackup == true { return }
        // Each rebuild finds the same differences again, so only those outside the recorded range count, however old that is.
        if refresh.changes == nil, refresh.ignoredChangeCount == 0,
            let times = refresh.lateTimes?.clamped(to: RollupProgress.times)
        {
            let known = next.rollup?.lateRows(at: CommitTime(microseconds: 0))
            let isKnown = known.map { $0.start <= times.lowerBound && times.upperBound < $0.end }
            // The predecessor of a replacement has counted the rows that it reports.
            if !(view.isPublished ? isKnown == true : known != nil) {
                next.ignoredChangeCount &+= 1
            }
        }
        let warns = refresh.lateTimes.flatMap { next.rollup?.noteLateRows($0, at: started) }
        if let recomputation, recomputation.result == nil {
            next.rollup?.noteRecomputation(of: recomputation.times)
        }
        if warns == true { lateRows.withLockedValue { $0 = next.rollup?.lateRows(at: started) } }
    }

    /// Reads the changes that a build skips; nil unless it retains buckets that were computed from the same source.
    ///
    /// - Parameters:
    ///   - outputs: by name, those of the views that the round has refreshed.
    ///   - watermark: after the build, the rollup lacks no earlier write.
    func backlog(
        through snapshot: DatabaseState, and outputs: [String: ViewOutput], watermark: CommitTime,
        advancing next: inout ViewProgress.Position
    ) async throws -> RollupBacklog? {
        guard let history, !view.followsWatermarks, history.knowsCutoff(for: view),
            let column = view.freeze?.timeColumn,
            let source = history.view.sources.first?.narrowed(to: column)
        else { return nil }
        var changes = try SourceChanges(
            of: source, for: view, after: history.position.index(in: source.table),
            through: snapshot, in: node.database,
            clock: node.database.catalog.freezeClock(
                of: history.view, at: history.position, overtaken: nil))
        changes.listsTruncations = true
        var isComplete = false
        do {
            try await JournalPass.read(into: &changes, on: node)
            if let output = outputs[source.table] { try changes.add(output, at: started) }
            isComplete = changes.isComplete
        } catch {
            // A build needs no journal, so one that stays unreadable counts as a gap.
            try Task.checkCancellation()
            if view.isPublished, (error as? EngineError)?.passesByItself == true { throw error }
        }
        try changes.finish()
        let isStale = history.position.staleMicroseconds != nil
        var end = changes.lastRowTime ?? history.time
        // One fast clock would freeze open buckets.
        if !isComplete || isStale { end = max(end, try await viewClock.confirm(watermark)) }
        let backlog = RollupBacklog(
            rows: changes.rows, looseRows: changes.looseRows, hasGap: !isComplete, endTime: end,
            isStale: isStale,
            progress: history.position.rollup)
        // The build can retain the buckets that were frozen by then, which no longer match the stages.
        next.frozenMicroseconds = next.frozenMicroseconds.map { max($0, end.microseconds) }
        if backlog.hasReset { next.rollup?.noteExpiry(before: end) }
        return backlog
    }

    /// Nil unless the refresh may apply a cleanup to a bucket that was frozen.
    ///
    /// - Parameters:
    ///   - looseRows: those of the changes that the refresh applies or skips.
    ///   - outputs: by name, those of the views that the round has refreshed.
    func doubts(about looseRows: WeightedRows?, after outputs: [String: ViewOutput])
        -> RollupDoubts?
    {
        let catalog = node.database.catalog
        guard let history, !view.followsWatermarks, let source = view.sources.first,
            let lastRemoval = catalog.lastRemoval(inView: source.table, outputs: outputs)
        else { return nil }
        return RollupDoubts(
            changes: looseRows, lastRemoval: lastRemoval,
            cleanups: catalog.upstreamCleanups(of: view) + outputs.values.flatMap(\.cleanups),
            after: history.position)
    }

    /// Nil if there is nothing to prune or recompute.
    ///
    /// - Parameter origin: that of an incremental refresh; nil for a build.
    func work(
        advancing next: inout ViewProgress.Position, watermark: CommitTime, origin: CommitTime?
    ) async throws -> RollupWork? {
        let cutoff = node.database.catalog.sourceCutoff(of: view, at: node.runtime.wallTime)
        // Only a complete journal of the table itself shows whether rows have expired.
        if history != nil, origin == nil || readsView && !view.followsWatermarks {
            next.rollup?.noteExpiry(before: cutoff)
        }
        guard !view.followsWatermarks else {
            return recomputation.map {
                RollupWork(recomputing: $0, closedAt: watermark, cutoff: cutoff, after: next)
            }
        }
        func plan(_ position: inout ViewProgress.Position, at time: CommitTime) -> RollupWork {
            RollupWork(
                advancing: &position, watermark: time, origin: origin, cutoff: cutoff,
                recomputation: recomputation)
        }
        var trial = next
        guard plan(&trial, at: watermark).pruningTime != nil else { return nil }
        // One fast clock would prune the groups of open buckets.
        do {
            return plan(&next, at: try await viewClock.confirm(watermark))
        } catch {
            guard recomputation == nil else { throw error }
            return nil
        }
    }

    /// Records the time before which the source has lost rows through its changes.
    ///
    /// - Parameter read: returns the source's changes after another position.
    func recordCutoff(
        of history: RollupHistory?, after changes: SourceChanges, in table: String,
        by evaluator: any ViewEvaluator,
        in next: inout ViewProgress.Position,
        read: (ViewProgress.Position) async throws -> SourceChanges
    ) async throws {
        var pending: SourceChanges? = changes
        if let predecessor, history?.knowsCutoff(for: view) == true {
            // A view whose changes can't be read can still be replaced.
            pending = try? await read(predecessor)
        }
        next.rollup?.noteExpiry(before: pending?.cutoff)
        guard let history else { return }
        let cutoff = try await cutoff(of: history, after: pending, in: table, by: evaluator)
        next.rollup?.noteExpiry(before: cutoff)
    }

    /// Without a record of what the source has lost, it may lack rows of any frozen bucket.
    func recordUnknownCutoff(of history: RollupHistory?, in next: inout ViewProgress.Position) {
        guard let history, !history.knowsCutoff(for: view) else { return }
        next.rollup?.noteExpiry(before: history.time)
    }

    /// A time after the rows that the frozen buckets count, and that the source may have lost since the position.
    ///
    /// - Parameter changes: nil if they are unknown.
    private func cutoff(
        of history: RollupHistory, after changes: SourceChanges?, in table: String,
        by evaluator: any ViewEvaluator
    ) async throws -> CommitTime? {
        guard let changes, changes.isComplete else { return history.time }
        guard changes.rows.removedCount > 0 else { return nil }
        return try await evaluator.cutoff(after: changes.rows, of: table, for: view)
    }
}
