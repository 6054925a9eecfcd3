/// Writes the queries for an ordered stage. Its primary key is the partition, the sort key, and a row's number among its peers.
struct OrderedSQL {
    let stage: StageSQL
    let window: Window
    let reach: Reach
    private let terms: [OrderTerm]

    /// Lower than any sort key.
    static let start: String = "''::BLOB"
    /// Higher than any sort key. After a sort key, it is higher than all that begin with it.
    static let end: String = #"'\xFF'::BLOB"#

    private var plan: ViewPlan { stage.plan }

    /// Nil for any other operator.
    init?(_ node: Node, in plan: ViewPlan) {
        guard case .window(let window) = plan[node].kind, let reach = window.reach else {
            return nil
        }
        (stage, self.window, self.reach) = (StageSQL(plan: plan, node: node), window, reach)
        terms = window.order.compactMap(OrderTerm.init(parsing:))
    }

    /// A row's sort key. In an arrangement it ends with the row's hash, so that a change has few peers.
    var order: String {
        terms.sortKey
            + (window.isArrangement
                ? " || " + [OrderTerm("hash(\(stage.passedColumns.list))")].sortKey : "")
    }

    /// The start of the sort keys of the rows with a value in the only term of the order.
    func order(of value: String) -> String {
        precondition(terms.count == 1, "a range needs an order by one column")
        var term = terms[0]
        term.sql = value
        return [term].sortKey
    }

    /// The ranges for `Workspace.rows(inRanges:)` between two sort keys, for some rows with the partition's columns.
    func ranges(from low: String, to high: String, of rows: String) -> String {
        OperatorSQL.select(
            [stage.key, "\(low) AS marble_from", "\(high) AS marble_to"], weight: "1",
            from: "(\(rows))")
    }

    /// The ranges around some rows.
    func ranges(_ extent: Reach.Extent, around rows: String, isOpenEnded: Bool) -> String {
        func bound(_ function: String, _ values: [String], or limit: String) -> String {
            let keys = values.map { value in
                let cast = "TRY_CAST(\(value) AS \(plan.type(of: terms[0].sql)))"
                return
                    "CASE WHEN \(cast) IS NULL AND \(terms[0].sql) IS NOT NULL THEN \(limit) ELSE \(order(of: cast)) END"
            }
            return keys.isEmpty ? order : "\(function)(\(order), \(keys.list))"
        }
        return ranges(
            from: bound("least", extent.starts, or: Self.start),
            to: isOpenEnded ? Self.end : bound("greatest", extent.ends, or: Self.end), of: rows)
    }

    /// The table's rows for some input rows, which include all their peers.
    ///
    /// - Parameter context: the other stored rows on which their results depend.
    func computing(from input: String, context: ScratchTable? = nil) -> String {
        let (passed, flag) = (stage.passedColumns, Reach.contextColumn)
        var rows = ["SELECT \(passed.list), false AS \(flag) FROM (\(input))"]
        if let context, reach.carries.count < window.definitions.count {
            rows.append("SELECT \(passed.list), true FROM \(context.name)")
        }
        let items =
            ["\(peerNumber) AS marble_row", flag] + passed
            + window.definitions.map { "\($0.sql) AS \($0.column)" }
        let computed =
            "SELECT \(items.list) FROM (SELECT *, \(tie) AS \(Reach.tieColumn) FROM (\(rows.unionAll)))"
        var source =
            "(SELECT \(stage.key), \(order) AS marble_order, * FROM (\(computed)) WHERE NOT \(flag))"
        guard let context, !reach.carries.isEmpty else {
            return OperatorSQL.select(stage.columns, weight: "1", from: source)
        }
        let carried = (["marble_row"] + reach.carries.keys.sorted()).map {
            "arg_max_null(\($0), marble_order || \([OrderTerm("marble_row")].sortKey)) AS \(Reach.carried($0))"
        }
        source +=
            " LEFT JOIN (SELECT marble_key, \(carried.list) FROM \(context.name) GROUP BY marble_key) USING (marble_key)"
        return OperatorSQL.select(
            stage.columns.map { column in
                reach.carries[column].map { "CAST(\($0) AS \(plan.type(of: column))) AS \(column)" }
                    ?? column
            }, weight: "1", from: source)
    }

    /// It counts from 0. It shares the sorting of the running functions, so that even of identical rows, the last has their last result.
    private var peerNumber: String {
        guard !window.isArrangement else {
            return "row_number() OVER (PARTITION BY \((window.keys + [order]).list)) - 1"
        }
        let keys = window.keys + (reach.carries.isEmpty ? [] : [Reach.contextColumn])
        let clauses = keys.clause("PARTITION BY") + window.order.clause("ORDER BY")
        return "row_number() OVER (\(clauses), \(Reach.tieColumn)) - rank() OVER (\(clauses))"
    }

    /// Computed columns come first and descend, so that the row which starts a session precedes its peers.
    private var tie: String {
        let lookup = Lookup(plan: plan, node: window.input, keys: [])
        let others = plan.identity(of: stage.passedColumns).filter {
            !(window.keys + terms.map(\.sql)).contains($0)
        }.map {
            let stored = lookup.stored(.init(expression: $0, values: $0, matchesNulls: true))
            return OrderTerm(
                $0, isDescending: $0.isColumn && stored?.expression.isColumn != true,
                hasNullsFirst: true)
        }
        return (others.filter(\.isDescending) + others.filter { !$0.isDescending }).sortKey
    }
}
