internal import MarbleDB
internal import MarbleRaft

/// Records the late rows among a table's changes that a paused, failed or slow view lacks (`docs/internals/event-time.md`).
///
/// A table's journal ends when the table is copied or replaced, so the view's next build can't find those rows itself.
struct PendingLateRows: Sendable {
    let table: String
    let node: NodeContext
    let evaluator: any ViewEvaluator
    let router: CommitRouter

    /// A refresh or a change of the view's definition can commit first.
    private static let attemptCountMax: Int = 3

    private var catalog: SharedCatalog { node.database.catalog }

    /// It ignores failures, because a table whose changes can't be read can still be replaced. It may block.
    func record() async {
        for view in catalog.views.readers(of: table)
        where view.isPublished && view.streams.contains(where: { $0.table == table }) {
            for _ in 0..<Self.attemptCountMax {
                if (try? await record(forViewWithID: view.id)) != nil { break }
            }
        }
    }

    private func record(forViewWithID id: String) async throws {
        try await node.barrier.linearize()
        guard let view = catalog.views[id: id], let progress = catalog.progress(of: view),
            catalog.backlogTime(of: view, at: progress.position) != nil,
            let times = try await lateTimes(of: view, after: progress)
        else { return }
        var position: ViewProgress.Position = progress.position
        position.windows?.notePendingLateRows(times)
        guard position.windows != progress.position.windows else { return }
        var commit = Commit(reads: ReadSet(index: node.database.lastApplied))
        commit.positions = [progress.advancing(to: position)]
        _ = try await router.commit(commit, reservation: nil)
    }

    private func lateTimes(of view: MaterializedView, after progress: ViewProgress) async throws
        -> ClosedRange<Int64>?
    {
        let position: ViewProgress.Position = progress.position
        let windows = WindowTracker(view, after: position, setAt: progress.positionEntry, on: node)
        let snapshot: DatabaseState = try await ReadView(node).state(
            of: view.sources.map(\.table), allowsCaseVariants: true
        ).byOwnNames
        guard let timeline = try await windows?.timeline(through: snapshot) else { return nil }
        let pending = PendingChanges(
            former: view, position: position, snapshot: snapshot, node: node)
        let replay = try await pending.replay(
            for: view, by: timeline, after: position.windows?.recordedIndex ?? 0, and: [:])
        guard let rows = replay?.rows[table], rows.rowCount > 0 else { return nil }
        return try await evaluator.lateTimes(
            among: rows, of: table, for: view, since: timeline.start)
    }
}
