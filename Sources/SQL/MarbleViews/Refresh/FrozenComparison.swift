/// Finds the late rows of a rebuild by comparing the frozen buckets with the query's result.
struct FrozenComparison {
    let sql: OperatorSQL
    let freeze: Freeze
    /// An item of `FROM`.
    let source: String

    /// The functions whose result can depend on the order in which the rows arrive.
    private static let orderDependentFunctions: Set<String> = [
        "any_value", "approx_count_distinct", "approx_quantile", "approx_top_k", "arbitrary",
        "arg_max", "arg_max_null", "arg_max_nulls_last", "arg_min", "arg_min_null",
        "arg_min_nulls_last", "argmax", "argmin", "array_agg", "first", "first_value",
        "group_concat", "json_group_array", "json_group_object", "lag", "last", "last_value",
        "lead", "list", "listagg", "max_by", "min_by", "mode", "nth_value", "ntile",
        "reservoir_quantile", "row_number", "string_agg",
    ]
    /// The relative differences that count as rounding.
    private static let tolerances: [String: String] = ["DOUBLE": "1e-9", "FLOAT": "1e-6"]

    private var plan: ViewPlan { sql.plan }

    /// The query for the first and the last time of the source's rows in the buckets that differ, in microseconds since 1970.
    ///
    /// Rows that only the view has don't count, because frozen buckets are meant to outlive their source. For the same reason,
    /// neither does the bucket at which a cleanup has ended: it follows the emptied buckets, and precedes an intact one.
    ///
    /// - Parameters:
    ///   - isKept: the condition that the rollup retains a row's bucket.
    ///   - suspects: the query for the buckets whose source rows may have changed unnoticed. Only those count among the buckets
    ///     that differ anyway, because they are inherited or their rows expire.
    func lateTimes(stored: String, isKept: String, expiry: BucketExpiry, suspects: String?)
        -> String
    {
        let columns = plan[plan.root].columns
        let bucket = columns[freeze.outputPosition]
        var filters = expiry.sparing(bucket, of: freeze, in: plan)
        if let inherited = freeze.inheritedMicroseconds {
            filters.append("\(bucket) > (\(freeze.firstOpenBucket(at: "\(inherited)", in: plan)))")
        }
        let unstable = unstableColumns
        var (keys, tests) = ([bucket], ["sum(marble_w) > 0"])
        for column in columns where column != bucket && !unstable.contains(column) {
            let type = plan.type(of: column)
            if let tolerance = Self.tolerances[type] {
                let value = "CASE WHEN isfinite(\(column)) THEN \(column) ELSE 0 END"
                tests.append(
                    "sum(marble_w) = 0 AND abs(sum(marble_w * \(value))) > \(tolerance) * sum(abs(\(value))) + 1e-12"
                )
            } else if plan.isGroupable(column),
                !Self.tolerances.keys.contains(where: { type.contains($0) })
            {
                keys.append(column)
            }
        }
        let rows = [
            OperatorSQL.select(columns, weight: "-1", from: "(\(stored))"), sql.rows(of: plan.root),
        ].unionAll
        func groups(where conditions: [String]) -> String {
            """
            SELECT \(bucket), \(tests.joined(separator: " OR ")) AS marble_differs, \
            max(marble_w) > 0 AS marble_computed, min(marble_w) < 0 AS marble_stored \
            FROM (\(rows)) WHERE \(conditions.conjunction) GROUP BY \(keys.list)
            """
        }
        let buckets = """
            SELECT \(bucket) FROM (\(groups(where: filters + [isKept]))) GROUP BY \(bucket) \
            QUALIFY bool_or(marble_differs) AND NOT (bool_or(marble_stored) \
            AND \(bucket) > min(\(bucket)) OVER () \
            AND \(bucket) = min(CASE WHEN bool_or(marble_computed) THEN \(bucket) END) OVER () \
            AND bool_or(bool_or(marble_computed) AND NOT bool_or(marble_differs)) OVER ())
            """
        var found = [buckets]
        if let suspects, expiry.source != nil || freeze.inheritedMicroseconds != nil {
            let others =
                [isKept, "NOT (\(filters.conjunction))"]
                + expiry.ofBuckets.sparing(bucket, of: freeze, in: plan)
            found.append(
                "SELECT \(bucket) FROM (\(groups(where: others))) WHERE marble_differs AND \(bucket) IN (\(suspects))"
            )
        }
        return times(where: "(\(freeze.sourceBucket)) IN (\(found.unionAll))")
    }

    /// The same for the source's rows that meet a condition.
    func times(where condition: String) -> String {
        let times = LateSQL(freeze: freeze, plan: plan).times
        return LateSQL.bounds(of: ["SELECT \(times) FROM \(source) WHERE \(condition)"])
    }

    /// The columns that can differ between two evaluations on the same rows.
    private var unstableColumns: Set<Column> {
        var found: Set<Column> = []
        func inherits(_ expression: String) -> Bool { !found.isDisjoint(with: expression.columns) }
        func isUnstable(_ call: String) -> Bool {
            inherits(call) || call.calls(anyOf: Self.orderDependentFunctions) || call.hasRowsFrame
        }
        for own in plan.operators {
            var added: [Column] = []
            switch own.kind {
            case .project(_, let definitions, _):
                added = definitions.filter { inherits($0.sql) }.map(\.column)
            case .aggregate(_, _, let states):
                added = states.filter { isUnstable($0.call) }.map(\.column)
            case .window(let window) where window.definitions.map(\.sql).contains(where: isUnstable):
                // A filter on its result can choose any of the rows that tie.
                let fixed = window.keys + window.order.flatMap(\.columns)
                added = own.columns.filter { !fixed.contains($0) }
            default: break
            }
            found.formUnion(added)
        }
        return found
    }
}
