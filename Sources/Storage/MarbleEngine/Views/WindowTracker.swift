internal import MarbleDB
internal import MarbleRaft

/// Follows the watermarks of a view's streams through one refresh (`docs/internals/event-time.md`).
struct WindowTracker: Sendable {
    private let view: MaterializedView
    /// Where the refresh starts.
    private let position: ViewProgress.Position
    private let node: NodeContext
    /// The streams' watermarks before the refresh's snapshot, which include all entries up to an index.
    private let known: (index: RaftIndex, times: [CommitTime])

    private var catalog: SharedCatalog { node.database.catalog }

    /// Nil unless the view follows watermarks. It precedes the snapshot.
    init?(_ view: MaterializedView, after position: ViewProgress.Position, on node: NodeContext) {
        guard view.followsWatermarks else { return nil }
        (self.view, self.position, self.node) = (view, position, node)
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

    /// The watermarks for a build, which keeps the windows that its history has closed.
    func timeline(ofBuildFrom snapshot: DatabaseState, history: RollupHistory?) async throws -> (
        timeline: WatermarkTimeline, earlier: WindowWork.Earlier?
    ) {
        var floor = history?.time ?? .beginning
        var earlier: WindowWork.Earlier?
        if let history, history.view.followsWatermarks {
            let progress = try position(of: history, at: snapshot.index).windows
            floor = progress.map { reached($0.closedMicroseconds) } ?? .beginning
            earlier = progress.map { (history.view, $0.stageMicroseconds ?? $0.closedMicroseconds) }
        }
        let advances =
            known.index >= snapshot.index
            ? view.streams.map { _ in [] }
            : try await advances(after: known.index, through: snapshot)
        guard let advances else { throw Self.overtaken }
        return (
            WatermarkTimeline(floor: floor, watermarks: known.times, streams: advances), earlier
        )
    }

    /// Examines the changes that a build skips, for which its results may differ from those of a refresh.
    ///
    /// - Returns: the times of the late rows, and the watermark up to which closing windows may have lost or gained changes.
    func skipped(through snapshot: DatabaseState, by evaluator: any ViewEvaluator) async throws -> (
        lateTimes: [ClosedRange<Int64>], doubted: CommitTime
    ) {
        let all = CommitTime(microseconds: .max)
        let unknown =
            position.windows?.missedMicroseconds.map(CommitTime.init(microseconds:)) ?? all
        var (lateTimes, doubted): ([ClosedRange<Int64>], CommitTime) = ([], .beginning)
        do {
            guard let timeline = try await timeline(through: snapshot) else { return ([], unknown) }
            for source in view.sources {
                // Other columns may have changed their types since.
                let time = view.streams.first { $0.table == source.table }?.column.flatMap(
                    source.narrowed)
                var changes = try SourceChanges(
                    of: time ?? MaterializedView.Source(table: source.table, columns: []),
                    for: view, after: position.index(in: source.table),
                    through: snapshot, in: node.database, clock: FreezeClock(timeline))
                try await JournalPass.read(into: &changes, on: node)
                try changes.finish()
                if !changes.isComplete {
                    doubted = max(
                        doubted, changes.truncationIndex.map(timeline.time(before:)) ?? unknown)
                }
                guard changes.rows.rowCount > 0 else { continue }
                if time == nil {
                    doubted = all
                } else if let times = try await evaluator.lateTimes(
                    among: changes.rows, of: source.table, for: view, since: timeline.start)
                {
                    lateTimes.append(times)
                }
            }
        } catch {
            // A view whose changes can't be read can still be rebuilt or replaced.
            try Task.checkCancellation()
            doubted = all
        }
        return (lateTimes, doubted)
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

    func progress(after timeline: WatermarkTimeline) -> WindowProgress {
        WindowProgress(
            closed: timeline.end.rewound(by: view.watermarkDelay), watermarks: timeline.watermarks)
    }

    /// The event times that an expiry has taken from open windows, because it doesn't wait for this view; nil if there are none.
    func expiredTimes(before cutoff: CommitTime, of table: String) -> ClosedRange<Int64>? {
        guard let stream = view.streams.first(where: { $0.table == table }),
            view.freeze?.yields(to: table) == true
        else { return nil }
        let start = view.openTime(of: stream, at: position.windows)
        return cutoff > start ? start.microseconds...cutoff.microseconds - 1 : nil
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
