/// Writes the queries of a plan's operators. Each returns the operator's columns, and then the weight `marble_w`.
struct OperatorSQL {
    let plan: ViewPlan
    private let tables: [Node: String]
    let view: PlanRun.Table
    /// The items of `FROM` for the tables that queries don't read by name.
    let relations: [String: String]
    /// The item of `FROM` with `marble_microseconds`: the time of the new position, and that of the old one as a removed row.
    var clock: String = ""
    /// By table: the item of `FROM` with the changes that its rows already have, but that queries must not see yet.
    var later: [String: String] = [:]

    init(_ plan: ViewPlan, view: PlanRun.Table, stageTables: [String], relations: [String: String])
    {
        (self.view, self.relations) = (view, relations)
        (self.plan, tables) = (
            plan, Dictionary(uniqueKeysWithValues: zip(plan.stages, stageTables))
        )
    }

    func table(of stage: Node) -> String { tables[stage] ?? "" }

    func relation(_ table: String) -> String {
        undoing(table, in: relations[table] ?? table.quotedName)
    }

    /// Some rows of a table without the effects of its `later` changes.
    func undoing(_ table: String, in rows: String) -> String {
        guard let changes = later[table] else { return rows }
        let list = ((plan.sources[table] ?? []).map(\.quotedName) + ["0"]).list
        return
            "((SELECT \(list) FROM \(rows) UNION ALL SELECT \(list) FROM \(changes) WHERE \"marble:weight\" < 0) EXCEPT ALL SELECT \(list) FROM \(changes) WHERE \"marble:weight\" > 0)"
    }

    /// The same queries for a plan with the same stages.
    func with(_ other: ViewPlan) -> OperatorSQL {
        var result = OperatorSQL(
            other, view: view, stageTables: plan.stages.map(table(of:)), relations: relations)
        (result.clock, result.later) = (clock, later)
        return result
    }

    /// The `clock` that has one time, in microseconds since 1970.
    static func clock(at time: Int64) -> String {
        "(SELECT CAST(\(time) AS BIGINT) AS marble_microseconds, CAST(1 AS TINYINT) AS marble_w)"
    }

    static func select(_ items: [String], weight: String = "marble_w", from source: String)
        -> String
    {
        "SELECT \((items + [weight == "marble_w" ? weight : "CAST(\(weight) AS TINYINT) AS marble_w"]).list) FROM \(source)"
    }

    /// The change of a clock.
    func times(of node: Node) -> String {
        Self.select(
            plan[node].columns.map {
                "CAST(make_timestamptz(marble_microseconds) AS \(plan.type(of: $0))) AS \($0)"
            }, from: clock)
    }

    /// All current rows.
    func rows(of node: Node) -> String {
        switch plan[node].kind {
        case .clock: times(of: node) + " WHERE marble_w > 0"
        case .source(let table, _):
            Self.select(storedColumns(of: node), weight: "1", from: relation(table))
        case .constant(let sql): Self.select(plan[node].columns, weight: "1", from: sql)
        case .window(let window) where window.isStoredInView == true:
            StageSQL(plan: plan, node: node).computing(from: rows(of: window.input))
        case .aggregate, .window:
            Self.select(plan[node].columns, weight: "1", from: relation(table(of: node)))
        case .join(let join):
            joining(
                rows(of: join.left), rows(of: join.right), by: join, as: node)
        case .project, .union:
            applying(node, to: plan[node].inputs.map(rows))
        }
    }

    /// The table of a source or a stage, and its names for the operator's columns.
    func storage(of node: Node) -> (table: String, names: [Column: String]) {
        switch plan[node].kind {
        case .source(let table, let names): (table, names)
        case .window(let window) where window.isStoredInView == true:
            (view.name, Dictionary(zip(plan.result.columns, view.columns)) { first, _ in first })
        default:
            (
                table(of: node),
                Dictionary(uniqueKeysWithValues: zip(plan[node].columns, plan[node].columns))
            )
        }
    }

    /// A select list for that table. A view can lack the rank of its top N.
    func storedColumns(of node: Node) -> [String] {
        let names = storage(of: node).names
        return plan[node].columns.map { "\(names[$0]?.quotedName ?? plan.null(like: $0)) AS \($0)" }
    }

    /// A projection or a union, which commute with changes.
    func applying(_ node: Node, to inputs: [String]) -> String {
        guard case .project(_, let definitions, let filter) = plan[node].kind else {
            return inputs.map { Self.select(plan[node].columns, from: "(\($0))") }.unionAll
        }
        let defined: [Column: String] = definitions.byColumn
        return Self.select(
            plan[node].columns.map { column in
                defined[column].map { "\($0) AS \(column)" } ?? column
            }, from: "(\(inputs[0]))")
            + (filter.map { " WHERE \($0)" } ?? "")
    }

    /// Applies the projections between a table and a later operator.
    func projecting(_ rows: String, of table: Node, to node: Node) -> String {
        node == table
            ? rows : applying(node, to: [projecting(rows, of: table, to: plan[node].inputs[0])])
    }

    static func filtering(_ rows: String, by conditions: [String]) -> String {
        conditions.isEmpty ? rows : "SELECT * FROM (\(rows)) WHERE \(conditions.conjunction)"
    }

    /// - Parameter isUnmatched: whether the result has nulls for the right columns.
    func joining(
        _ left: String, _ right: String, by join: Join, as node: Node, isNegated: Bool = false,
        isUnmatched: Bool = false
    ) -> String {
        var conditions =
            join.keys.map {
                "\($0.left) \($0.matchesNulls ? "IS NOT DISTINCT FROM" : "=") \($0.right)"
            } + timeLimits(of: join) + join.conditions
        var (right, kind) = (right, join.isOuter ? "LEFT JOIN" : "JOIN")
        if let asOf = join.asOf {
            // Of tied rows, the last of the arrangement matches, so that each refresh finds the same one.
            let columns = plan[join.right].columns
            let order = [
                "hash(\(columns.list)) DESC",
                plan.identity(of: columns).map { OrderTerm($0) }.sortKey,
            ]
            right =
                "SELECT * FROM (\(right)) QUALIFY abs(row_number() OVER (PARTITION BY \((join.keys.map(\.right) + [asOf.right]).list) ORDER BY \(order.list))) = 1"
            conditions.append("\(asOf.left) \(asOf.sign.rawValue) \(asOf.right)")
            kind = "ASOF " + kind
        }
        let items = plan[node].columns.map { column in
            if let result = join.threshold?.result, result.column == column {
                return "\(result.sql) AS \(column)"
            }
            return isUnmatched && !plan[join.left].columns.contains(column)
                ? "\(plan.null(like: column)) AS \(column)" : column
        }
        return Self.select(
            items,
            weight: "\(isNegated ? "-" : "")marble_l.marble_w * coalesce(marble_r.marble_w, 1)",
            from:
                "(\(left)) AS marble_l \(kind) (\(right)) AS marble_r ON \(conditions.conjunction)")
    }

    /// The range of times that a join's conditions imply. DuckDB computes it once per row, but a difference of two times once per pair.
    private func timeLimits(of join: Join) -> [String] {
        guard join.asOf == nil, join.threshold == nil, let bounds = join.rightBounds,
            plan.isTime(bounds.column), let low = bounds.low, let high = bounds.high,
            bounds.operands != [low, high]
        else { return [] }
        return [
            "\(bounds.column) >= coalesce(\(low), '-infinity')",
            "\(bounds.column) <= coalesce(\(high), 'infinity')",
        ]
    }

    /// The rows that have, or don't have, the keys of some others.
    static func matching(
        _ rows: String, _ keys: [Lookup.Key], in others: String, isAnti: Bool = false
    ) -> String {
        let values: [String] = keys.enumerated().map { "\($1.values) AS marble_k\($0)" }
        let conditions: [String] = keys.enumerated().map {
            "(\($1.expression)) \($1.matchesNulls ? "IS NOT DISTINCT FROM" : "=") marble_k\($0)"
        }
        return
            "SELECT * FROM (\(rows)) \(isAnti ? "ANTI" : "SEMI") JOIN (SELECT \(keys.isEmpty ? "0" : values.list) FROM (\(others))) ON \(conditions.conjunction)"
    }

    /// The same change without the rows that cancel each other.
    func net(_ rows: String, columns: [Column]) -> String {
        let sums: String =
            "SELECT \((columns + ["CAST(sum(marble_w) AS BIGINT) AS marble_n"]).list) FROM (\(rows))\(plan.identity(of: columns).clause("GROUP BY")) HAVING marble_n <> 0"
        return Self.select(
            columns, weight: "sign(marble_n)",
            from: "(SELECT *, unnest(range(abs(marble_n))) FROM (\(sums)))")
    }
}
