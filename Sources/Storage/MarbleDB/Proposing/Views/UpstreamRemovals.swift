import MarbleRaft

// Reads the `RemovalRecord`s of upstream views (`docs/internals/view-rollups.md`).
extension SharedCatalog {
    /// The `RemovalRecord.last` of a source; nil if that is a base table. Call it after taking the refresh's snapshot.
    package func lastRemoval(inView table: String, outputs: [String: ViewOutput]) -> CommitTime? {
        outputs[table]?.lastRemoval
            ?? views.owner(of: table).flatMap { progress(of: $0)?.position.removals.last }
    }

    /// The cleanups in the positions of the views that a rollup reads, at any depth; empty for another view.
    package func upstreamCleanups(of view: MaterializedView) -> [DelayedCleanup] {
        upstreamProgress(of: view).compactMap(\.position.removals.cleanup)
    }

    /// Whether a rollup needs a refresh to report a cleanup, which may have left no change for it.
    package func hasUnreportedCleanup(
        for view: MaterializedView, at position: ViewProgress.Position
    ) -> Bool {
        upstreamProgress(of: view).contains {
            // The rollup has seen a position that its snapshot has, or that was committed with its own.
            $0.position.removals.cleanup?.remainder(after: position) != nil
                && $0.positionEntry > position.index
                && $0.positionEntry != progress(of: view)?.positionEntry
        }
    }

    private func upstreamProgress(of view: MaterializedView) -> [ViewProgress] {
        guard view.freeze != nil else { return [] }
        let all: MaterializedViews = views
        return all.withUpstream(all.sourceViews(of: view)).compactMap { progress(of: $0) }
    }
}
