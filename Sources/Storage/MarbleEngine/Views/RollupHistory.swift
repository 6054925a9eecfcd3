internal import MarbleDB

/// The frozen buckets that a rollup's refresh keeps: its own, or those of the view that it replaces.
struct RollupHistory: Sendable {
    /// The published view that has them.
    let view: MaterializedView
    /// That view's position before the refresh's snapshot.
    let position: ViewProgress.Position
    /// The buckets were frozen at this time.
    var time: CommitTime

    /// Nil unless both a view and the published one with its name are rollups.
    init?(of view: MaterializedView, in catalog: SharedCatalog, at now: CommitTime) {
        guard view.freeze != nil, let old = catalog.views.owner(of: view.name), old.freeze != nil,
            let position = catalog.progress(of: old)?.position
        else { return nil }
        (self.view, self.position) = (old, position)
        if let windows = position.windows {
            time = CommitTime(microseconds: windows.closedMicroseconds).rewound(
                by: .zero - old.watermarkDelay)
            return
        }
        let frozen = CommitTime(microseconds: position.frozenMicroseconds ?? 0)
        time = position.index > 0 ? max(catalog.watermark(of: old) ?? now, frozen) : now
    }

    /// Whether the position records which rows of these buckets the source of a view lacks.
    func knowsCutoff(for other: MaterializedView) -> Bool {
        position.rollup != nil && view.sources.map(\.table) == other.sources.map(\.table)
            && view.freeze?.timeColumn == other.freeze?.timeColumn
    }
}
