internal import MarbleArrow
internal import MarbleDB
internal import MarbleFlight
internal import MarbleQuery
internal import MarbleSQLProcess
internal import MarbleSQLSyntax
internal import MarbleViews

/// Warns if a statement makes retention or a rollup depend on a column that may hold local times, which both read as UTC.
struct LocalTimeWarnings {
    /// A column without a time zone whose values are compared with the clock.
    private struct Use: Equatable {
        let table: String
        let field: ArrowField
        /// Nil for the table's retention.
        let rollup: String?
        /// The retention period, or `freeze_after`.
        let period: Duration
    }

    private let sql: SQLService
    private let relation: String
    /// The uses before the statement. They have had their warning.
    private var known: [Use] = []

    /// The zones at both ends of the date line. Their dates always differ.
    private static let extremeZones: [String] = ["Etc/GMT+12", "Etc/GMT-14"]
    /// No zone is further behind UTC.
    private static let offsetMax: Duration = .seconds(12 * 3600)

    private var catalog: SharedCatalog { sql.host.database.catalog }

    /// Nil for a statement that defines no table or materialized view.
    init?(before change: StatementTree, _ sql: SQLService) {
        guard let relation = change.table else { return nil }
        (self.sql, self.relation) = (sql, relation)
        switch change {
        case .create, .object(.createMaterializedView): break
        case .alter, .object(.alterMaterializedView): known = uses
        default: return nil
        }
    }

    /// Adds the notices. The statement has committed, so this must not fail.
    func report() async {
        // A follower learns of its own commit only later.
        try? await sql.host.linearize()
        for use in uses where !known.contains(use) {
            guard let cause = await cause(of: use) else { continue }
            let (reader, effect) =
                use.rollup.map { ("materialized view \"\($0)\"", "it can ignore new rows as late") }
                ?? ("retention", "rows expire up to 12 hours early")
            sql.notices?.add(
                "column \"\(use.field.name)\" of \"\(use.table)\" has no time zone, so \(reader) reads it as UTC, but \(cause); west of UTC, \(effect). Use the type TIMESTAMPTZ, or write UTC times such as now() AT TIME ZONE 'UTC'"
            )
        }
    }

    /// The uses that involve the statement's table or view, as far as the caller may read them.
    private var uses: [Use] {
        guard let table = try? sql.table(relation) else { return [] }
        let views = catalog.views
        let owner = views.owner(of: table.name)
        var found: [Use?] = []
        if owner == nil, let retention = table.options.retention {
            found.append(use(of: retention.column, in: table.name, by: nil, retention.period))
        }
        for view in views.withDownstream(owner.map { [$0] } ?? views.readers(of: table.name)) {
            guard view.isPublished, !view.followsWatermarks, let freeze = view.freeze,
                let source = view.sources.first,
                sql.host.access.allows(.reader, table: view.name),
                let age = (try? ViewProgram(view))?.plan?.freeze?.microseconds
            else { continue }
            let period = Duration.microseconds(age)
            // The columns of base tables have the defaults. Without those, a view may have dropped the zone.
            let origins = (freeze.retentionRules ?? []).compactMap { rule in
                rule.column.flatMap { use(of: $0, in: rule.table, by: view.name, period) }
            }
            found +=
                origins.isEmpty
                ? [use(of: freeze.timeColumn, in: source.table, by: view.name, period)] : origins
        }
        return found.compactMap(\.self)
    }

    private func use(of column: String, in table: String, by rollup: String?, _ period: Duration)
        -> Use?
    {
        guard let field = (try? sql.table(table))?.schema.fields.first(where: { $0.name == column })
        else { return nil }
        switch field.type {
        case .timestamp(_, nil), .date32, .date64:
            return Use(table: table, field: field, rollup: rollup, period: period)
        default: return nil
        }
    }

    /// Why the column may hold local times; nil if nothing suggests that new rows could be lost.
    private func cause(of use: Use) async -> String? {
        if let offsets = await offsets(ofDefault: use.field) {
            if offsets.allSatisfy({ $0 == 0 }) { return nil }
            // The default follows the zone of the writer, or names a zone of its own.
            if Set(offsets).count > 1 || offsets.allSatisfy({ abs($0) <= 14 }) {
                return "its default is a local time"
            }
        }
        if let zone = sql.session?.timeZone, !["UTC", "Etc/UTC", "GMT"].contains(zone) {
            return "this session has the time zone \(zone)"
        }
        return use.period <= Self.offsetMax ? "writers in other zones may store local times" : nil
    }

    /// By how many hours a column's default differs from the time in UTC, in each extreme zone; nil if that is unknown.
    private func offsets(ofDefault field: ArrowField) async -> [Double]? {
        guard let expression = field.enclosedDefault else { return nil }
        let type = if case .timestamp = field.type { "TIMESTAMP" } else { "DATE" }
        let query =
            "SELECT CAST((epoch(CAST(\(expression) AS \(type))) - epoch(CAST(now() AT TIME ZONE 'UTC' AS \(type)))) / 3600 AS VARCHAR) AS hours"
        var offsets: [Double] = []
        for zone in Self.extremeZones {
            guard let rows = try? await sql.process.texts(of: query, timeZone: zone),
                case let text?? = rows.first?.first, let hours = Double(text)
            else { return nil }
            offsets.append(hours.rounded())
        }
        return offsets
    }
}
