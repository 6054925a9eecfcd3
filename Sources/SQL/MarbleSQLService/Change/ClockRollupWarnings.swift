internal import MarbleDB
internal import MarbleFlight
internal import MarbleSQLSyntax

/// Warns if a statement leaves a rollup following the clock, although the column of its buckets has a watermark.
struct ClockRollupWarnings {
    private let sql: SQLService
    private let relation: String?
    /// The rollups that have had their warning.
    private var known: [String] = []

    init(before change: StatementTree, _ sql: SQLService) {
        self.sql = sql
        switch change {
        case .object(.createMaterializedView): relation = change.table
        case .alter:
            relation = change.table
            known = rollups.map(\.view.name)
        default: relation = nil
        }
    }

    /// Adds the notices, after this node has applied the statement.
    func report() {
        for (view, table) in rollups where !known.contains(view.name) {
            let remedy =
                view.sources.contains { $0.table == table }
                ? "repeat its definition with CREATE OR REPLACE MATERIALIZED VIEW"
                : "make it read that table directly"
            sql.notices?.add(
                "materialized view \"\(view.name)\" follows the clock instead of the watermark of \"\(table)\", so an outage can make its rows late; \(remedy)"
            )
        }
    }

    /// Those that involve the statement's table or view, as far as the caller may read them.
    private var rollups: [(view: MaterializedView, table: String)] {
        guard let name = relation.flatMap({ try? sql.table($0) })?.name else { return [] }
        let views = sql.host.database.catalog.views
        return views.withDownstream(views.owner(of: name).map { [$0] } ?? views.readers(of: name))
            .compactMap { view in
                guard view.isPublished, !view.followsWatermarks,
                    sql.host.access.allows(.reader, table: view.name)
                else { return nil }
                let direct = view.freeze.flatMap { freeze in
                    view.sources.first.map {
                        (table: $0.table, column: Optional(freeze.timeColumn))
                    }
                }
                let origins = view.freeze?.retentionRules?.map {
                    (table: $0.table, column: $0.column)
                }
                return (origins ?? direct.map { [$0] })?.first { rule in
                    rule.column != nil && sql.host.access.allows(.reader, table: rule.table)
                        && (try? sql.table(rule.table))?.options.watermark?.column == rule.column
                }.map { (view, $0.table) }
            }
    }
}
