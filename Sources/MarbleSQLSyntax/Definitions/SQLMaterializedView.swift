/// What `CREATE MATERIALIZED VIEW` specifies.
package struct SQLMaterializedView: Sendable, Equatable {
    package var view: SQLView
    package var isPartitioned: Bool
    package private(set) var options: [SQLTableOption]

    package static let tableOptionNames: [String] = [
        "keep_changes", "keep_changes_bytes", "compression", "retention", "retention_column",
    ]
    static let optionNames: [String] =
        ["refresh", "refresh_interval", "freeze_after"] + tableOptionNames

    init(_ view: SQLView, key: SQLPartitionKey?, options: [SQLTableOption]) throws(SQLError) {
        if case .columns? = key {
            throw SQLError(
                .invalid,
                "a materialized view has no primary key, so it can't be partitioned by columns; use PARTITIONED BY (*)"
            )
        }
        (self.view, isPartitioned, self.options) = (view, key != nil, options)
    }

}
