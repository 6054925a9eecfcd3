/// The changes of the source that a rollup's rebuild skips (`docs/internals/view-rollups.md`).
package struct RollupBacklog: Sendable {
    /// The source's time column, the time of each change, and its weight. A truncation has the weight 0.
    package let rows: WeightedRows
    /// See `SourceChanges.looseRows`.
    package let looseRows: WeightedRows?
    /// Whether the journal lacks some of the changes.
    package let hasGap: Bool
    /// No change has a later time, including those that `rows` lacks.
    package let endTime: CommitTime
    /// Whether the rollup can also lack changes that precede the backlog.
    package let isStale: Bool
    /// What the earlier refreshes have recorded.
    package let progress: RollupProgress?

    package init(
        rows: WeightedRows, looseRows: WeightedRows?, hasGap: Bool, endTime: CommitTime,
        isStale: Bool,
        progress: RollupProgress?
    ) {
        self.rows = rows
        self.looseRows = looseRows
        self.hasGap = hasGap
        self.endTime = endTime
        self.isStale = isStale
        self.progress = progress
    }

    /// Whether the source may have lost rows that the backlog doesn't list.
    package var hasReset: Bool {
        hasGap || rows.rowCount > rows.insertedCount + rows.removedCount
    }
}
