/// Writes the queries of a plan's operators. Each returns the operator's columns, and then the weight `marble_w`.
struct OperatorSQL {
    let plan: ViewPlan
    private let tables: [Node: String]
    let view: PlanRun.Table
    /// The items of `FROM` for the tables that queries don't read by name.
    let relations: [String: String]

    init(_ plan: ViewPlan, view: PlanRun.Table, stageTables: [String], relations: [String: String])
    {
        (self.view, self.relations) = (view, relations)
        (self.plan, tables) = (
            plan, Dictionary(uniqueKeysWithValues: zip(plan.stages, stageTables))
        )
    }

    func table(of stage: Node) -> String { tables[stage] ?? "" }

    func relation(_ table: String) -> String { relations[table] ?? table.quotedName }

    static func select(_ items: [String], weight: String = "marble_w", from source: String)
        -> String
    {
        "SELECT \((items + [weight == "marble_w" ? weight : "CAST(\(weight) AS TINYINT) AS marble_w"]).list) FROM \(source)"
    }

    /// All current rows.
    func rows(of node: Node) -> String {
        switch plan[node].kind {
        case .source(let table, _):
            Self.select(storedColumns(of: node), weight: "1", from: relation(table))
        case .constant(let sql): Self.select(plan[node].columns, weight: "1", from: sql)
        case .window(let window) where window.isStoredInView == true:
            StageSQL(plan: plan, node: node).computing(from: rows(of: window.input))
        case .aggregate, .window:
            Self.select(plan[node].columns, weight: "1", from: relation(table(of: node)))
        case .join(let join): joining(rows(of: join.left), rows(of: join.right), by: join, as: node)
        case .project, .union: applying(node, to: plan[node].inputs.map(rows))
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

    func joining(
        _ left: String, _ right: String, by join: Join, as node: Node, isNegated: Bool = false
    ) -> String {
        let conditions: [String] =
            join.keys.map {
                "\($0.left) \($0.matchesNulls ? "IS NOT DISTINCT FROM" : "=") \($0.right)"
            } + join.conditions
        return Self.select(
            plan[node].columns,
            weight: "\(isNegated ? "-" : "")marble_l.marble_w * coalesce(marble_r.marble_w, 1)",
            from:
                "(\(left)) AS marble_l \(join.isOuter ? "LEFT " : "")JOIN (\(right)) AS marble_r ON \(conditions.conjunction)"
        )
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

    /// Expressions that are equal only for identical rows. SQL also equates 0.0 with −0.0, and a day with 24 hours.
    func identity(of columns: [Column]) -> [String] {
        columns
            + columns.compactMap { column in
                let type: String = plan.type(of: column)
                if ["FLOAT", "DOUBLE"].contains(type) { return "signbit(\(column))" }
                return ["FLOAT", "DOUBLE", "INTERVAL"].contains { type.contains($0) }
                    ? "CAST(\(column) AS VARCHAR)" : nil
            }
    }

    /// The same change without the rows that cancel each other.
    func net(_ rows: String, columns: [Column]) -> String {
        let sums: String =
            "SELECT \((columns + ["CAST(sum(marble_w) AS BIGINT) AS marble_n"]).list) FROM (\(rows))\(identity(of: columns).clause("GROUP BY")) HAVING marble_n <> 0"
        return Self.select(
            columns, weight: "sign(marble_n)",
            from: "(SELECT *, unnest(range(abs(marble_n))) FROM (\(sums)))")
    }

    /// An operator's rows as they were before a change.
    func undoing(_ change: String, in rows: String, of node: Node) -> String {
        net(
            [rows, Self.select(plan[node].columns, weight: "-marble_w", from: "(\(change))")]
                .unionAll, columns: plan[node].columns)
    }
}
