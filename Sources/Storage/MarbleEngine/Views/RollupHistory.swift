internal import MarbleDB

/// The frozen buckets that a rollup's refresh keeps: its own, those of a backup, or those of the view that it replaces.
struct RollupHistory: Sendable {
    /// The view whose table has them.
    let view: MaterializedView
    /// That view's position before the refresh's snapshot.
    let position: ViewProgress.Position
    /// The buckets were frozen at this time.
    var time: CommitTime
    /// This is true in the first build of a restored rollup, which has neither stages nor a position to continue.
    let isFromBackup: Bool

    /// Nil unless the view is being restored, or both it and the published one with its name are rollups.
    init?(of view: MaterializedView, in catalog: SharedCatalog, at now: CommitTime) {
        let owner: MaterializedView? =
            view.restoredMicroseconds == nil ? catalog.views.owner(of: view.name) : view
        guard view.freeze != nil, let old = owner, old.freeze != nil,
            var position = catalog.progress(of: old)?.position
        else { return nil }
        if let restored = view.restoredMicroseconds, position.buildCount == 0 {
            // The changes since the backup are then a gap in the backlog, in which the source may have lost rows.
            position.rollup = RollupProgress()
            (time, isFromBackup) = (CommitTime(microseconds: restored), true)
        } else {
            (time, isFromBackup) = (catalog.frozenTime(of: old, at: position, now: now), false)
        }
        (self.view, self.position) = (old, position)
    }

    /// Whether the position records which rows of these buckets the source of a view lacks.
    func knowsCutoff(for other: MaterializedView) -> Bool {
        position.rollup != nil && view.sources.map(\.table) == other.sources.map(\.table)
            && view.freeze?.timeColumn == other.freeze?.timeColumn
    }
}
