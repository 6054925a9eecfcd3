/// What `CREATE MATERIALIZED VIEW` specifies.
package struct SQLMaterializedView: Sendable, Equatable {
    package var view: SQLView
    package var isPartitioned: Bool
    private var options: [SQLTableOption]

    private static let tableOptionNames: [String] = [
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

    /// Those that apply to the view's table.
    package var tableOptions: [SQLTableOption] {
        options.filter { Self.tableOptionNames.contains($0.name) }
    }

    package subscript(option name: String) -> String? { options.first { $0.name == name }?.value }
}
