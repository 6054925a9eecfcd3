internal import MarbleDB
internal import MarbleRaft

/// The changes since the position of a view with windows, as a build finds them (`docs/internals/event-time.md`).
struct PendingChanges: Sendable {
    /// The changes that a build undoes, and then applies.
    struct Replay: Sendable {
        var rows: [String: WeightedRows] = [:]
        /// By source: the entry after which `rows` begin. The build skips the earlier changes.
        var starts: [String: RaftIndex] = [:]
    }

    /// How skipped changes may make a build's results differ from those of a refresh.
    struct Doubts: Sendable {
        var lateTimes: [ClosedRange<Int64>] = []
        /// The windows that close by this watermark may have lost or gained changes.
        var watermark: CommitTime = .beginning
    }

    /// The view that has the position: the one that is built, or its predecessor.
    let former: MaterializedView
    let position: ViewProgress.Position
    let snapshot: DatabaseState
    let node: NodeContext

    private static let unbounded: CommitTime = CommitTime(microseconds: .max)

    /// Whether the journals have recorded all that another view needs, because `former` reads the same.
    func covers(_ view: MaterializedView) -> Bool {
        (former.followsExpiry || !view.followsExpiry)
            && view.sources.allSatisfy { source in
                former.sources.contains {
                    $0.table == source.table && Set(source.columns).isSubset(of: $0.columns)

                }
            }
    }

    /// Each source's changes since its last truncation, gap or replacement; nil if a journal can't be replayed.
    ///
    /// - Parameters:
    ///   - recorded: the journals have all columns of the view after this entry.
    ///   - outputs: by name, those of the sources that the round has refreshed.
    func replay(
        for view: MaterializedView, by timeline: WatermarkTimeline, after recorded: RaftIndex,
        and outputs: [String: ViewOutput]
    ) async throws -> Replay? {
        var replay = Replay()
        for source in view.id == former.id ? view.sources : view.sources(withRenamesOf: former) {
            guard let begin = node.database.catalog.journalBegin(of: source.table) else {
                return nil
            }
            var start = max(position.index(in: source.table), recorded, begin)
            while replay.rows[source.table] == nil {
                var changes = try SourceChanges(
                    of: source, for: view, after: start, through: snapshot, in: node.database,
                    clock: FreezeClock(timeline), isForBuild: true)
                try await JournalPass.read(into: &changes, on: node)
                if let index = changes.breakIndex {
                    precondition(index > start, "each attempt reads fewer changes")
                    start = index
                    continue
                }
                if let output = outputs[source.table] {
                    try changes.add(output, at: node.runtime.wallTime)
                }
                guard changes.isComplete else { return nil }
                try changes.finish()
                (replay.rows[source.table], replay.starts[source.table]) = (changes.rows, start)
            }
        }
        return replay
    }

    /// Examines the changes that a build skips, which are all if it has no replay.
    ///
    /// - Parameter timeline: that of `former`; nil if the journals lack it.
    func doubts(
        besides replay: Replay?, by timeline: WatermarkTimeline?, _ evaluator: any ViewEvaluator
    ) async throws -> Doubts {
        var doubts = Doubts()
        let hasLostJournal = former.streams.contains {
            node.database.catalog.journalBegin(of: $0.table) ?? .max > position.index(in: $0.table)
        }
        if hasLostJournal, let times = position.windows?.pendingLateTimes {
            doubts.lateTimes.append(times)
        }
        for source in former.sources {
            let end = replay.map { $0.starts[source.table] ?? 0 } ?? snapshot.index
            guard end > position.index(in: source.table) else { continue }
            guard let timeline else {
                return Doubts(lateTimes: doubts.lateTimes, watermark: Self.unbounded)
            }
            do {
                try await examine(source, through: end, by: timeline, evaluator, adding: &doubts)
            } catch {
                // A view whose changes can't be read can still be rebuilt or replaced.
                try Task.checkCancellation()
                doubts.watermark = Self.unbounded
            }
        }
        return doubts
    }

    private func examine(
        _ source: ViewSource, through end: RaftIndex, by timeline: WatermarkTimeline,
        _ evaluator: any ViewEvaluator, adding doubts: inout Doubts
    ) async throws {
        // The journal may lack the other columns.
        let time = former.streams.first { $0.table == source.table }?.column.flatMap(
            source.narrowed)
        var changes = try SourceChanges(
            of: time ?? ViewSource(table: source.table, columns: []), for: former,
            after: position.index(in: source.table), through: snapshot, in: node.database,
            clock: FreezeClock(timeline), isForBuild: true, end: end)
        try await JournalPass.read(into: &changes, on: node)
        try changes.finish()
        // A view that follows expiry has rows that affect other windows than those of their own times.
        if !changes.isComplete || (time == nil || former.followsExpiry) && changes.rows.rowCount > 0
        {
            doubts.watermark = max(doubts.watermark, timeline.time(before: end))
        }
        if !changes.isComplete, changes.breakIndex == nil {
            // The watermarks of a replaced table are gone with its journal.
            let missed = position.windows?.missedMicroseconds.map(CommitTime.init(microseconds:))
            doubts.watermark = max(doubts.watermark, missed ?? Self.unbounded)
        }
        guard time != nil, changes.rows.rowCount > 0,
            let times = try await evaluator.lateTimes(
                among: changes.rows, of: source.table, for: former, since: timeline.start)
        else { return }
        doubts.lateTimes.append(times)
    }
}
