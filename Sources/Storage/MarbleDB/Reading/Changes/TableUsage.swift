import MarbleArrow

/// How views, sinks and retention use a table. A source needs this before it alters the table or replaces its rows.
package struct TableUsage: Sendable {
    /// The columns that materialized views use.
    package var viewColumns: Set<String> = []
    /// The renamed columns that views read, and whose names in those views' definitions now belong to other columns.
    package var swappedColumns: Set<String> = []
    /// The names that the table had when its direct views and sinks were defined.
    package var readerNames: Set<String> = []
    /// The IDs of the holds on the table, and on its views at any depth.
    package var holds: Set<String> = []
    /// Whether the sink of one of those holds appends, or hasn't declared that it doesn't.
    package var isArchived: Bool = false
    /// The rows before this time are due to expire; nil without retention.
    package var expiryCutoff: CommitTime?
    /// By column: sinks may have received rows before this time, which then expired under an earlier retention.
    package var horizons: [String: CommitTime] = [:]
}

extension SharedCatalog {
    /// False if the table doesn't exist.
    package func hasRetention(table name: String) -> Bool {
        current.byName[name]?.options.retention != nil
    }

    /// By the names of the tables. Those that nothing uses are omitted.
    package func usages(at now: CommitTime) -> [String: TableUsage] {
        let catalog = current
        var usages: [String: TableUsage] = [:]
        for source in catalog.views.all.flatMap(\.sources) {
            usages[source.table, default: TableUsage()].viewColumns.formUnion(source.columns)
            usages[source.table]?.readerNames.insert(source.original?.table ?? source.table)
            for (name, former) in zip(source.columns, source.original?.columns ?? [])
            where name != former && catalog.byName[source.table]?.schema.index(of: former) != nil {
                usages[source.table]?.swappedColumns.insert(name)
            }
        }
        for hold in catalog.holds.sorted where hold.loss == nil {
            let upstream = catalog.views.owner(of: hold.table).map(catalog.views.dependencies)
            for table in [hold.table] + (upstream ?? []) {
                usages[table, default: TableUsage()].holds.insert(hold.id)
                if hold.appends != false { usages[table]?.isArchived = true }
            }
            usages[hold.table]?.readerNames.insert(hold.originalTable)
        }
        for table in catalog.all {
            guard let period = table.options.retention?.period else { continue }
            usages[table.name, default: TableUsage()].expiryCutoff = now.rewound(by: period)
        }
        for (table, cutoffs) in catalog.horizons.byTable { usages[table]?.horizons = cutoffs }
        return usages
    }
}
