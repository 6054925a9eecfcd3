/// The writes that one refresh of a view combines, as far as they can hide a cleanup from the rollups behind it.
package struct RefreshLag: Sendable {
    package let view: MaterializedView
    /// The rollups that read the view, at any depth.
    package let rollups: [MaterializedView]
    /// From the first change of the view's own sources to the last one that may have deleted rows.
    package let times: ClosedRange<CommitTime>
    /// Those of each source; nil if the view is computed from all rows.
    package let changes: [WeightedRows]?

    /// Nil unless a rollup is behind the view, and the period exceeds the accuracy that origins have anyway.
    package init?(
        of view: MaterializedView, from start: CommitTime, to end: CommitTime?,
        changes: [String: WeightedRows]?, in catalog: SharedCatalog
    ) {
        guard view.freeze == nil, let end, start < end.rewound(by: RollupDoubts.grace) else {
            return nil
        }
        rollups = catalog.rollups(behind: view)
        guard !rollups.isEmpty else { return nil }
        self.view = view
        times = start...end
        self.changes = changes.map { Array($0.values) }
    }
}

extension SharedCatalog {
    fileprivate func rollups(behind view: MaterializedView) -> [MaterializedView] {
        views.withDownstream([view]).filter { $0.freeze != nil }
    }

    /// The cleanups in the positions of the views that a rollup reads, at any depth; empty for another view.
    package func upstreamCleanups(of view: MaterializedView) -> [DelayedCleanup] {
        guard view.freeze != nil else { return [] }
        let all: MaterializedViews = views
        return all.withUpstream(all.sourceViews(of: view)).compactMap {
            progress(of: $0)?.position.cleanup
        }
    }

    /// Whether a rollup needs a refresh to report a cleanup, which may have left no change for it.
    package func hasUnreportedCleanup(
        for view: MaterializedView, at position: ViewProgress.Position
    ) -> Bool {
        upstreamCleanups(of: view).contains { $0.isNew(to: position) }
    }

    /// The cleanup in a view's position, as long as a rollup behind the view has yet to pass it.
    package func pendingCleanup(of view: MaterializedView, at position: ViewProgress.Position)
        -> DelayedCleanup?
    {
        guard let cleanup = position.cleanup else { return nil }
        let remainders: [DelayedCleanup] = rollups(behind: view).compactMap { rollup in
            progress(of: rollup).flatMap { cleanup.remainder(after: $0.position) }
        }
        return remainders.min { $0.start < $1.start }
    }
}
