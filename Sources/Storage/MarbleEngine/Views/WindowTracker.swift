internal import MarbleDB
internal import MarbleRaft

/// Follows the watermarks of a view's streams through one refresh (`docs/internals/event-time.md`).
struct WindowTracker: Sendable {
    /// What a refresh does about the windows, and how far they then are.
    struct Step: Sendable {
        var work: WindowWork
        var progress: WindowProgress
        /// The times of the late rows that a build skips.
        var lateTimes: [ClosedRange<Int64>] = []
    }

    private let view: MaterializedView
    /// Where the refresh starts.
    private let position: ViewProgress.Position
    /// The entry that set that position. For a new view, it is no earlier than the definition.
    private let positionEntry: RaftIndex
    private let node: NodeContext
    /// The streams' watermarks before the refresh's snapshot, which include all entries up to an index.
    private let known: (index: RaftIndex, times: [CommitTime])

    private var catalog: SharedCatalog { node.database.catalog }

    /// Nil unless the view follows watermarks. It precedes the snapshot.
    init?(
        _ view: MaterializedView, after position: ViewProgress.Position, setAt entry: RaftIndex,
        on node: NodeContext
    ) {
        guard view.followsWatermarks else { return nil }
        (self.view, self.position, positionEntry, self.node) = (view, position, entry, node)
        let index = node.database.lastApplied
        let all = node.database.catalog.watermarks
        known = (index, view.streams.map { all[$0.table]?.time ?? .beginning })
    }

    /// The watermarks since the position; nil if the view must be built, because the journals lack them.
    func timeline(through snapshot: DatabaseState) async throws -> WatermarkTimeline? {
        guard let progress = position.windows, progress.watermarks.count == view.streams.count,
            let advances = try await advances(after: position.index, through: snapshot)
        else { return nil }
        return WatermarkTimeline(
            floor: reached(progress.stageMicroseconds ?? progress.closedMicroseconds),
            watermarks: progress.watermarks.map(CommitTime.init(microseconds:)), streams: advances)
    }

    /// The step of a refresh that applies changes.
    func step(along timeline: WatermarkTimeline) -> Step {
        step(along: timeline, WindowWork.Continuation())
    }

    /// The step of a build, which keeps the windows that its history has closed.
    ///
    /// - Parameters:
    ///   - outputs: by name, those of the sources that the round has refreshed.
    ///   - replays: false if the build must skip the pending changes, because their replay has failed.
    func step(
        ofBuildFrom snapshot: DatabaseState, and outputs: [String: ViewOutput],
        history: RollupHistory?, replays: Bool, by evaluator: any ViewEvaluator
    ) async throws -> Step {
        let advances =
            known.index >= snapshot.index
            ? view.streams.map { _ in [] }
            : try await advances(after: known.index, through: snapshot)
        guard let advances else { throw Self.overtaken }
        var current = WatermarkTimeline(
            floor: history?.time ?? .beginning, watermarks: known.times, streams: advances)
        guard let history, history.view.followsWatermarks else { return step(along: current) }
        if history.isFromBackup {
            // The restore has written the backup's sessions to the view's own stage.
            let closed = history.time.rewound(by: view.watermarkDelay).microseconds
            return step(along: current, WindowWork.Continuation(after: (view, closed)))
        }
        let start = try position(of: history, at: snapshot.index)
        let floor = start.windows.map { reached($0.closedMicroseconds) } ?? .beginning
        current = WatermarkTimeline(floor: floor, watermarks: known.times, streams: advances)
        var continuation = WindowWork.Continuation(
            after: start.windows.map {
                (history.view, $0.stageMicroseconds ?? $0.closedMicroseconds)
            })
        let pending = PendingChanges(
            former: history.view, position: start, snapshot: snapshot, node: node)
        let recorded =
            pending.covers(view)
            ? start.windows?.recordedIndex ?? 0 : position.windows?.recordedIndex ?? positionEntry
        var (timeline, replay): (WatermarkTimeline, PendingChanges.Replay?) = (current, nil)
        do {
            if replays, let whole = try await self.timeline(of: pending, from: floor, to: current) {
                replay = try await pending.replay(
                    for: view, by: whole, after: recorded, and: outputs)
                if replay != nil { (timeline, continuation.replayed) = (whole, replay?.rows) }
            }
        } catch  where !EngineError(answering: error).passesByItself {
            // A view whose changes can't be read can still be rebuilt or replaced.
        }
        if replay != nil, !view.isPublished, catalog.isInheritingTable(view) {
            continuation.isProvisional = true
            var step = step(along: timeline, continuation)
            step.progress.closedMicroseconds = floor.rewound(by: view.watermarkDelay).microseconds
            step.progress.missedMicroseconds = timeline.end.microseconds
            step.progress.recordedIndex = recorded
            return step
        }

        let former = try? await WindowTracker(
            history.view, after: start, setAt: positionEntry, on: node)?.timeline(through: snapshot)
        try Task.checkCancellation()
        let doubts = try await pending.doubts(besides: replay, by: former, evaluator)
        continuation.doubtedTime = doubts.watermark
        var step = step(along: timeline, continuation)
        step.lateTimes = doubts.lateTimes
        return step
    }

    private func step(along timeline: WatermarkTimeline, _ continuation: WindowWork.Continuation)
        -> Step
    {
        Step(
            work: WindowWork(
                along: timeline, continuation, openMicroseconds: position.windows?.openMicroseconds),
            progress: WindowProgress(
                closed: timeline.end.rewound(by: view.watermarkDelay),
                watermarks: timeline.watermarks))
    }

    /// The watermarks since the pending changes began; nil unless the journals have them, up to the current ones.
    private func timeline(
        of pending: PendingChanges, from floor: CommitTime, to current: WatermarkTimeline
    ) async throws -> WatermarkTimeline? {
        guard let watermarks = pending.position.windows?.watermarks(of: pending.former, for: view),
            let advances = try await advances(
                after: pending.position.index, through: pending.snapshot)
        else { return nil }
        let timeline = WatermarkTimeline(
            floor: floor, watermarks: watermarks.map(CommitTime.init(microseconds:)),
            streams: advances)
        return zip(timeline.watermarks, current.watermarks).allSatisfy(>=) ? timeline : nil
    }

    /// Throws if a stream has lost its watermark, as when its table is replaced.
    func checkStreams(in snapshot: DatabaseState) throws {
        for stream in view.streams
        where try snapshot.outline(of: stream.table).options.watermark?.column != stream.column {
            throw EngineError(
                .failedPrecondition,
                "table \"\(stream.table)\" has no watermark on column \"\(stream.column ?? "")\"; set its option watermark_column"
            )
        }
    }

    /// The event times that expiries have taken from windows that may need them, because expiry doesn't wait for this view.
    ///
    /// - Parameters:
    ///   - cutoffs: those among the changes of an evaluated refresh, by source.
    ///   - reached: the progress after that refresh.
    func expiredTimes(
        before cutoffs: [String: CommitTime], in refresh: ViewRefresh, _ reached: WindowProgress?
    ) -> [ClosedRange<Int64>] {
        guard let freeze = view.freeze, freeze.isAdditive != true || refresh.changes == nil else {
            return []
        }
        // Unless the refresh has read the sources, the windows that it has closed have all their rows.
        let isMerged =
            freeze.mergesInserts == true
            && refresh.changes?.values.allSatisfy { $0.removedCount == 0 } == true
        return view.streams.compactMap { stream in
            guard let cutoff = cutoffs[stream.table], freeze.yields(to: stream.table) else {
                return nil
            }
            let start = view.openTime(of: stream, at: isMerged ? reached : position.windows)
            return cutoff > start ? start.microseconds...cutoff.microseconds - 1 : nil
        }
    }

    /// The watermark at which this view would have closed the same windows.
    private func reached(_ closedMicroseconds: Int64) -> CommitTime {
        max(
            CommitTime(microseconds: closedMicroseconds).rewound(
                by: .zero - view.watermarkDelay), .beginning)
    }

    private static let overtaken: EngineError = EngineError(
        .aborted, "the view or its sources have changed during the build, which is repeated")

    /// The position that belongs to the history's rows in a snapshot. A predecessor continues to refresh meanwhile.
    private func position(of history: RollupHistory, at index: RaftIndex) throws
        -> ViewProgress.Position
    {
        guard history.view.id != view.id else { return position }
        guard let current = catalog.progress(of: history.view) else { throw Self.overtaken }
        if current.positionEntry <= index { return current.position }
        guard current.position.refreshCount <= history.position.refreshCount &+ 1 else {
            throw Self.overtaken
        }
        return history.position
    }

    /// By stream; nil if a journal is incomplete.
    private func advances(after start: RaftIndex, through snapshot: DatabaseState) async throws
        -> [[WatermarkTimeline.Advance]]?
    {
        var all: [[WatermarkTimeline.Advance]] = []
        for stream in view.streams {
            var changes = try SourceChanges(
                watermarksOf: stream.table, for: view, after: start, through: snapshot,
                in: node.database)
            try await JournalPass.read(into: &changes, on: node)
            guard changes.isComplete else { return nil }
            all.append(changes.advances)
        }
        return all
    }
}
