/// A refresh that hasn't committed, as the views that read its view see it.
package struct ViewOutput: Sendable {
    let table: String
    /// Has the view's table with the refresh's writes.
    let state: DatabaseState
    /// With all columns of the table; nil if its rows were replaced.
    let changes: WeightedRows?
    /// See `ChangeOrigins`.
    package let origin: CommitTime
    /// See `RemovalRecord.last`.
    let lastRemoval: CommitTime
    /// Those of this refresh, and of the uncommitted ones upstream.
    package let cleanups: [DelayedCleanup]

    package var hasChanges: Bool { changes?.rowCount != 0 }

    /// Gives the view's table in a snapshot its new rows.
    package func apply(to snapshot: inout DatabaseState) { snapshot.adopt([table], from: state) }
}
