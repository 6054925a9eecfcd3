import MarbleRaft

// Passes each `RemovalRecord` from view to view, and on to the rollups (`docs/internals/view-rollups.md`).
extension SharedCatalog {
    /// The record for a view's next position; nil unless a rollup is behind the view, or behind the one that it replaces.
    ///
    /// - Parameters:
    ///   - origin: that of the refresh.
    ///   - now: a time after the refresh's snapshot.
    ///   - journaled: for each source whose changes are all known, the commit time of the last one that removes a row.
    ///   - outputs: by name, those of the sources that the round has refreshed.
    package func removals(
        of view: MaterializedView, after position: ViewProgress.Position, origin: CommitTime,
        now: CommitTime, journaled: [String: CommitTime?], outputs: [String: ViewOutput]
    ) -> RemovalRecord? {
        let catalog: Catalog = current
        guard let published = catalog.views.owner(of: view.name) else { return nil }
        let rollups: [(view: MaterializedView, position: ViewProgress.Position)] =
            catalog.views.withDownstream(catalog.views.readers(of: published.table)).compactMap {
                guard $0.freeze != nil, let own = ViewProgress(of: $0, in: catalog.positions),
                    $0.isPublished || own.position.index > 0
                else { return nil }
                return ($0, own.position)
            }
        guard !rollups.isEmpty else { return nil }

        // The passing of time can remove rows too.
        var last: CommitTime = view.isVolatile ? now : position.removals.last
        for table in view.sources.map(\.table) {
            let removal: CommitTime? =
                lastRemoval(inView: table, outputs: outputs) ?? journaled[table, default: now]
            last = max(last, removal ?? last)
            // An expiry is harmless only if the rollups have a rule for it.
            guard catalog.byName[table]?.options.retention != nil else { continue }
            for rollup in rollups
            where !catalog.retentions(of: rollup.view).contains(where: { $0.rule.table == table }) {
                last = now
            }
        }
        last = min(last, now)

        let replaced = ViewProgress(of: published, in: catalog.positions)?.position
        var cleanups: [DelayedCleanup] = [position, replaced].compactMap { $0?.removals.cleanup }
        if LooseChanges.isLoose(origin: origin, committed: last) {
            cleanups.append(DelayedCleanup(start: origin.microseconds, end: last.microseconds))
        }
        var pending: DelayedCleanup?
        for cleanup in cleanups {
            for rollup in rollups {
                pending =
                    cleanup.remainder(after: rollup.position)?.merged(with: pending) ?? pending
            }
        }
        return RemovalRecord(last: last, cleanup: pending)
    }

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
