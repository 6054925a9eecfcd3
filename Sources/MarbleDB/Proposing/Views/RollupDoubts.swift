/// What a rollup's refresh checks because an origin is only a lower bound (`docs/internals/view-rollups.md`).
package struct RollupDoubts: Sendable {
    /// A change counts as punctual without a report if it can be only this late.
    package static let grace: Duration = RollupRetention.grace

    /// See `SourceChanges.looseRows`; nil if they remove nothing.
    package let changes: WeightedRows?
    /// Those of the upstream views that the rollup has yet to pass.
    package let cleanups: [DelayedCleanup]

    /// Nil if there is nothing to check.
    package init?(changes: WeightedRows?, cleanups: [DelayedCleanup]) {
        self.changes = changes.flatMap { $0.rowCount > $0.insertedCount ? $0 : nil }
        self.cleanups = cleanups
        if self.changes == nil, cleanups.isEmpty { return nil }
    }
}
