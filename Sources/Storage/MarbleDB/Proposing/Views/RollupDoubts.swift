/// What a rollup's refresh checks because an origin is only a lower bound (`docs/internals/view-rollups.md`).
package struct RollupDoubts: Sendable {
    /// A change counts as punctual without a report if it can be only this late.
    package static let grace: Duration = RollupRetention.grace

    /// See `SourceChanges.looseRows`; nil if there are none.
    package let changes: WeightedRows?
    /// The `RemovalRecord.last` of the rollup's source.
    package let lastRemoval: CommitTime
    /// Those of the upstream views that the rollup has yet to pass.
    package let cleanups: [DelayedCleanup]

    /// Nil if there is nothing to check for a rollup at a position.
    package init?(
        changes: WeightedRows?, lastRemoval: CommitTime, cleanups: [DelayedCleanup],
        after position: ViewProgress.Position
    ) {
        let reached = CommitTime(microseconds: position.frozenMicroseconds ?? position.microseconds)
        let isLoose: Bool = LooseChanges.isLoose(origin: reached, committed: lastRemoval)
        self.changes = isLoose && changes?.rowCount != 0 ? changes : nil
        self.lastRemoval = lastRemoval
        self.cleanups = cleanups.compactMap { $0.remainder(after: position) }
        if self.changes == nil, self.cleanups.isEmpty { return nil }
    }
}
