/// What `CREATE MATERIALIZED VIEW` specifies.
package struct SQLMaterializedView: Sendable, Equatable {
    package var view: SQLView
    /// Nil for a view that every node stores.
    package var partitionKey: SQLPartitionKey?
    package private(set) var options: [SQLTableOption]
    /// True for `EMIT ON WINDOW CLOSE`.
    package let isFinal: Bool

    package static let tableOptionNames: [String] = [
        "keep_changes", "keep_changes_bytes", "compression", "retention", "retention_column",
    ]
    static let optionNames: [String] =
        ["refresh", "refresh_interval", "freeze_after"] + tableOptionNames

    init(_ view: SQLView, key: SQLPartitionKey?, options: [SQLTableOption], isFinal: Bool = false) {
        self.isFinal = isFinal
        (self.view, partitionKey, self.options) = (view, key, options)
    }
}
