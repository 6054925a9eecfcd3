/// Writes the queries for the table of an aggregate or a window. Its primary key encodes the group, or the partition and a row number.
package struct StageSQL {
    let plan: ViewPlan
    let node: Node
    var computesReserves: Bool = true

    package static func all(of plan: ViewPlan) -> [StageSQL] {
        plan.stages.map { StageSQL(plan: plan, node: $0) }
    }

    /// Whether refreshes read ranges of its primary key, which only a table without partitions has in one place.
    package var isOrdered: Bool {
        if case .window(let window) = plan[node].kind {
            window.reach != nil
        } else {
            plan[node].session != nil
        }
    }

    package var primaryKey: [String] {
        guard plan[node].hasStage else { return [] }
        guard !isOrdered else { return ["marble_key", "marble_order", "marble_row"] }
        guard case .window(let window) = plan[node].kind,
            window.limit != 1 || !window.definitions[0].sql.hasPrefix("row_number")
        else { return ["marble_key"] }
        return ["marble_key", "marble_row"]
    }

    /// A query without rows that has the table's columns.
    package var definition: String {
        let key: [String] = zip(
            ["''"] + (isOrdered ? [OrderedSQL.start] : []) + ["CAST(0 AS BIGINT)"], primaryKey
        ).map { "\($0) AS \($1)" }
        return
            "SELECT \((key + plan[node].columns.map { "\(plan.null(like: $0)) AS \($0)" }).list) WHERE false"
    }

    /// Its queries return exhausted reserves, and so need far less memory for each group; nil if the stage has no reserves.
    var lean: StageSQL? {
        guard computesReserves, case .aggregate(_, _, let states) = plan[node].kind,
            states.contains(where: { $0.merge == .reserve })
        else { return nil }
        return StageSQL(plan: plan, node: node, computesReserves: false)
    }

    var columns: [Column] { primaryKey + plan[node].columns }
    var keys: [Column] { plan[node].stageKeys ?? [] }

    /// It admits nulls, and is equal for the values that SQL equates. Times come first, so recent groups are stored together.
    var key: String { "hex(\(sortKey)) AS marble_key" }

    private var sortKey: String {
        let terms: [String] = (keys.filter(plan.isTime) + keys.filter { !plan.isTime($0) }).map {
            plan.type(of: $0) == "INTERVAL" ? "normalized_interval(\($0))" : $0
        }
        return terms.map { OrderTerm($0) }.sortKey
    }

    /// Stores the table's rows for a whole input, and returns their name.
    ///
    /// DuckDB spills only up to a multiple of its memory. Beyond that, each query computes one hash partition of the keys.
    func build(from input: String, in workspace: any BuildWorkspace) async throws -> String {
        try await workspace.store(computing(from: input)) {
            let partitioned: [[String]] = (keys.isEmpty ? [] : [8, 64]).map { count in
                (0..<count).map {
                    (lean ?? self).computing(
                        from: OperatorSQL.filtering(
                            input, by: ["hash(\(sortKey)) % \(count) = \($0)"]))
                }
            }
            return (lean.map { [[$0.computing(from: input)]] } ?? []) + partitioned
        }
    }

    /// The table's rows for all rows of some groups or partitions.
    ///
    /// - Parameter large: the reserves that `ReserveBudget` has granted.
    func computing(from input: String, large: [Column] = []) -> String {
        if let ordered = OrderedSQL(node, in: plan) { return ordered.computing(from: input) }
        if let sessions = SessionSQL(node, in: plan) { return sessions.computing(from: input) }
        var (items, clauses): ([String], String) = (primaryKey.isEmpty ? [] : [key], "")
        switch plan[node].kind {
        case .aggregate(_, _, let states):
            items += keys
            for state in states {
                let call =
                    state.merge == .reserve
                    ? "\(StateFunction.mergeReserves)(\(self.call(of: state, large: large)), NULL, NULL, count(*))"
                    : state.call
                items.append("\(call) AS \(state.column)")
            }
            clauses = keys.clause("GROUP BY")
        case .window(let window):
            items +=
                primaryKey.dropFirst().map { "\(window.rowNumber) AS \($0)" } + passedColumns
                + window.definitions.map { "\($0.sql) AS \($0.column)" }
            // With a plain comparison, DuckDB keeps a heap for each partition, which is slower for many partitions and spills badly.
            let rank: String = (keys.isEmpty ? "" : "abs") + "(\(window.definitions[0].column))"
            clauses = window.limit.map { " QUALIFY \(rank) <= \($0)" } ?? ""
        default: break
        }
        return OperatorSQL.select(items, weight: "1", from: "(\(input))") + clauses
    }

    /// The key and one reserve of each group, for some of its rows.
    func refilling(_ reserve: AggregateState, from input: String, large: [Column]) -> String {
        OperatorSQL.select(
            [key, "\(call(of: reserve, large: large)) AS \(reserve.column)"], weight: "1",
            from: "(\(input))") + keys.clause("GROUP BY")
    }

    private func call(of state: AggregateState, large: [Column]) -> String {
        guard computesReserves || state.merge != .reserve else {
            // Only a refill replaces an exhausted reserve, so it needs no direction.
            return "unhex('0\(Reserve.truncatedFlag)')"
        }
        guard large.contains(state.column) else { return state.call }
        return state.call.replacing(
            "(", with: StateFunction.refilledSuffix + "(", maxReplacements: 1)
    }

    /// The partitions of a top-N that may need a row that isn't stored. No such row precedes the last stored one.
    ///
    /// - Parameter rows: the stored rows with the weight −1, and the known current ones with 1.
    func depleted(_ window: Window, rows: String) -> String {
        let (partition, limit): (String, Int) = (keys.clause("PARTITION BY"), window.limit ?? .max)
        let count: String =
            "count(\(window.definitions[0].sql.hasPrefix("dense_rank") ? "DISTINCT " : "")marble_place)"
        let placed: String =
            "SELECT *, dense_rank() OVER (\(partition)\(window.order.clause("ORDER BY"))) AS marble_place FROM (\(rows))"
        return OperatorSQL.select(
            keys, weight: "1",
            from:
                "(SELECT * RENAME (marble_w AS marble_side) FROM (\(placed)) QUALIFY marble_place <= max(CASE WHEN marble_w < 0 THEN marble_place END) OVER (\(partition)))"
        )
            + "\(keys.clause("GROUP BY")) HAVING \(count) FILTER (marble_side < 0) >= \(limit) AND \(count) FILTER (marble_side > 0) < \(limit)"
    }

    /// The columns of a window's input that it stores.
    var passedColumns: [Column] {
        plan[node].columns.filter(plan[plan[node].inputs[0]].columns.contains)
    }

    /// The groups or partitions that some rows belong to, possibly repeated.
    func groups(of rows: ScratchTable) -> String {
        OperatorSQL.select([key] + keys, weight: "1", from: keys.isEmpty ? "(SELECT 1)" : rows.name)
            + (rows.isSmall ? "" : keys.clause("GROUP BY"))
    }

    /// For each group of a change, the states of its new rows, and those of its removed rows.
    func partial(
        _ change: String, states: [AggregateState], hasRemovals: Bool, large: [Column] = []
    ) -> String {
        let isWeighted = hasRemovals || keys.isEmpty
        // DuckDB knows the range of the sign, unlike that of the weight. Keys of a small range then need no hash table.
        return OperatorSQL.select(
            [key] + keys + states.map { "\(call(of: $0, large: large)) AS \($0.column)" },
            weight: isWeighted ? "marble_sign" : "1",
            from:
                "(SELECT *, CASE WHEN marble_w > 0 THEN 1 ELSE -1 END AS marble_sign FROM (\(change)))"
        )
            + (keys + (isWeighted ? ["marble_sign"] : [])).clause("GROUP BY")
    }

    /// Turns the results of `partial` for several sets of rows, without their `marble_key`, into its result for all of them.
    func combining(_ partials: String, states: [AggregateState]) -> String {
        OperatorSQL.select([key] + keys + states.map(combining), from: partials)
            + (keys + ["marble_w"]).clause("GROUP BY")
    }

    /// The item of a select list that aggregates the values of a state for several sets of rows.
    func combining(_ state: AggregateState) -> String {
        let (value, function) = (state.column, state.merge?.rawValue ?? "")
        func folding(_ call: String) -> String {
            "list_reduce(list(\(value)), lambda marble_a, marble_b: \(call))"
        }
        let combined =
            switch state.merge {
            case .exactSum, .bitSet, .floatSum: "sum(\(value))"
            // Such a state is only kept where there is one set.
            case nil: "first(\(value))"
            case .quantiles: folding("\(StateFunction.mergeQuantiles)(marble_a, marble_b, NULL)")
            case .min, .max: "\(function)(\(value))"
            case .argMin, .argMax: "(\(function)([\(value)], \(state.extreme ?? "")))[1]"
            case .unroundedSum: folding("\(StateFunction.mergeSums)(marble_a, marble_b, NULL)")
            // The row count only limits the entries, which the merge with the stored state does later.
            case .reserve:
                folding("\(StateFunction.mergeReserves)(marble_a, marble_b, NULL, \(1 << 30))")
            }
        return "CAST(\(combined) AS \(plan.type(of: value))) AS \(value)"
    }

    /// The new rows of the table for partial and stored states. A group that must be recomputed has the weight 0.
    func merging(_ partial: String, with old: String, states: [AggregateState], hasRemovals: Bool)
        -> String
    {
        let added: String = hasRemovals ? " FILTER (marble_w > 0)" : ""
        var (merged, losses): ([String], [String]) = ([], [])
        for state in states {
            let (value, function): (String, String) = (state.column, state.merge?.rawValue ?? "")
            let sides = [2, 1, -1].map { "any_value(\(value)) FILTER (marble_w = \($0))" }.list
            switch state.merge {
            case .unroundedSum: merged.append("\(StateFunction.mergeSums)(\(sides))")
            case .quantiles: merged.append("\(StateFunction.mergeQuantiles)(\(sides))")
            case .reserve:
                merged.append(
                    "\(StateFunction.mergeReserves)(\(sides), CAST(\(merged[0]) AS BIGINT))")
            case .exactSum, .bitSet, nil:
                merged.append(
                    hasRemovals
                        ? "sum(CASE WHEN marble_w > 0 THEN \(value) ELSE -\(value) END)"
                        : "sum(\(value))")
            case .floatSum:
                merged.append("sum(\(value))")
                losses.append("count(\(value)) FILTER (marble_w < 0) > 0")
            case .min, .max:
                merged.append("\(function)(\(value))")
                let extreme = "\(function)(\(value))"
                // A new row with the same value keeps the extreme, unless another state depends on the row that has it,
                // or equal values can differ, as 0.0 and −0.0 do.
                let replaced =
                    states.contains { $0.extreme == value }
                        || ["FLOAT", "DOUBLE", "INTERVAL"].contains(where: {
                            plan.type(of: value).contains($0)
                        })
                    ? "" : " AND \(extreme) IS DISTINCT FROM \(extreme) FILTER (marble_w = 1)"
                losses.append(
                    "\(extreme) IS NOT NULL AND \(extreme) IS NOT DISTINCT FROM \(extreme) FILTER (marble_w < 0)\(replaced)"
                )
            case .argMin, .argMax:
                // In a list, a null result isn't skipped.
                merged.append("(\(function)([\(value)], \(state.extreme ?? ""))\(added))[1]")
            }
        }
        let rows = [
            OperatorSQL.select(columns, weight: "2", from: old),
            OperatorSQL.select(columns, from: partial),
        ]
        return OperatorSQL.select(
            ["marble_key"] + keys
                + zip(merged, states).map {
                    "CAST(\($0) AS \(plan.type(of: $1.column))) AS \($1.column)"
                },
            weight: hasRemovals ? "NOT (\(losses.disjunction))" : "1", from: "(\(rows.unionAll))")
            + (["marble_key"] + keys).clause("GROUP BY")
            + (keys.isEmpty || !hasRemovals ? "" : " HAVING \(merged[0]) > 0")
    }
}
