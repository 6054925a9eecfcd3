/// Finds ranges of a column: exactly in an arrangement, and elsewhere by conditions with literals, which let a scan skip batches.
struct RangeFinder {
    let sql: OperatorSQL
    let workspace: any Workspace

    /// Further ranges are merged with their neighbors.
    private static let rangeCountMax: Int = 32

    private var plan: ViewPlan { sql.plan }

    /// The rows of a lookup that `isOrdered`.
    func rows(_ lookup: Lookup, keys: ScratchTable) async throws -> String {
        guard let ordered = OrderedSQL(lookup.node, in: plan) else {
            preconditionFailure("only an arrangement is ordered")
        }
        var items = ordered.window.keys.compactMap { column in
            lookup.keys.first { $0.expression == column }.map {
                "TRY_CAST(\($0.values) AS \(plan.type(of: column))) AS \(column)"
            }
        }
        var required = lookup.keys.filter { !$0.matchesNulls }.map(\.values)
        var (low, high) = (
            ordered.order(of: "marble_low"),
            "\(ordered.order(of: "marble_high")) || \(OrderedSQL.end)"
        )
        if let asOf = lookup.asOf {
            items += ["\(asOf.left) AS marble_low", "\(asOf.left) AS marble_high"]
            required.append(asOf.left)
            if asOf.sign.isStrict { high = low } else { low = high }
        } else if let bounds = lookup.bounds {
            (items, required) = (items + self.items(of: bounds), required + bounds.operands)
            // Nulls sort last, so a missing upper bound needs no such case.
            low = "CASE WHEN marble_low IS NULL THEN \(OrderedSQL.start) ELSE \(low) END"
        }
        let sought = "SELECT \(items.list) FROM (\(Self.withoutNulls(in: required, of: keys.sql)))"
        let found = try await OrderedRun(ordered: ordered, sql: sql, workspace: workspace).rows(
            in: ordered.ranges(from: low, to: high, of: sought), before: lookup.asOf == nil ? 0 : 1)
        return OperatorSQL.select(plan[lookup.node].columns, weight: "1", from: found.name)
    }

    /// The rows within one limit of a lookup without keys; nil unless its table is arranged by that column alone.
    func rows(limitedBy lookup: Lookup) async throws -> String? {
        guard lookup.keys.isEmpty, let table = lookup.table,
            let limit = lookup.limits.first(where: { $0.ranges.allSatisfy { $0.low != nil } })
                ?? lookup.limits.first, !limit.ranges.isEmpty,
            let column = lookup.stored(limit.key)?.expression,
            case let stored = Lookup(
                plan: plan, node: table, keys: [],
                bounds: Bounds(column: column, low: "marble_start", high: "marble_end")),
            stored.isOrdered
        else { return nil }
        let null = plan.null(like: column)
        let values = limit.ranges.map { "(\($0 ?? null), \($1 ?? null))" }
        let ranges = try await workspace.store(
            OperatorSQL.select(
                ["*"], weight: "1",
                from: "(VALUES \(values.list)) AS ranges(marble_start, marble_end)"))
        return sql.projecting(try await rows(stored, keys: ranges), of: table, to: lookup.node)
    }

    /// It admits at least the rows within the bounds of one of some others.
    func limit(_ bounds: Bounds, of rows: String, isFew: Bool) async throws -> Lookup.Limit {
        var ranges =
            "SELECT \(items(of: bounds).list) FROM (\(Self.withoutNulls(in: bounds.operands, of: rows)))"
        if !isFew {
            // Changes cluster, as new and expired rows do. Parts of equal width leave out the gaps between the clusters.
            let value = "coalesce(marble_low, marble_high)"
            let number =
                plan.isTime(bounds.column)
                ? "epoch(\(value))" : "TRY_CAST(CAST(\(value) AS VARCHAR) AS DOUBLE)"
            ranges = """
                SELECT min(marble_low) AS marble_low, max(marble_high) AS marble_high FROM (SELECT *, \
                floor((n - min(n) OVER ()) / (max(n) OVER () - min(n) OVER () + 1) * \(Self.rangeCountMax)) AS part \
                FROM (SELECT *, \(number) AS n FROM (\(ranges)))) GROUP BY part, marble_low IS NULL, marble_high IS NULL
                """
        }
        return try await limit(bounds.column, to: ranges)
    }

    /// It admits the rows that currently pass a dynamic filter; nil for any other join.
    func limit(ofThreshold join: Join) async throws -> Lookup.Limit? {
        guard let bounds = join.passedBounds else { return nil }
        return try await limit(bounds, of: sql.rows(of: join.right), isFew: true)
    }

    /// A condition that admits the rows of some time buckets.
    func buckets(of key: Lookup.Key, in keys: ScratchTable) async throws -> String {
        let ranges = """
            SELECT min(v) AS marble_low, max(v) AS marble_high FROM (SELECT v, ntile(\(Self.rangeCountMax)) OVER (ORDER BY v) AS part \
            FROM (SELECT DISTINCT \(key.values) AS v FROM \(keys.name) WHERE v IS NOT NULL)) GROUP BY part
            """
        let nulls =
            keys.columnsWithNulls.contains(key.values) ? ["(\(key.expression)) IS NULL"] : []
        var limit = try await limit(key.values, to: ranges)
        limit.key = key
        return ([limit.sql] + nulls).disjunction
    }

    private func limit(_ column: Column, to query: String) async throws -> Lookup.Limit {
        func literal(_ text: String?) -> String? {
            // The text of a query ends at a zero byte.
            guard let text, !text.utf8.contains(0) else { return nil }
            return "CAST(\(text.quotedText) AS \(plan.type(of: column)))"
        }
        let rows = try await workspace.texts(
            of: "SELECT CAST(marble_low AS VARCHAR), CAST(marble_high AS VARCHAR) FROM (\(query))")
        return Lookup.Limit(column, ranges: rows.map { (literal($0[0]), literal($0[1])) })
    }

    /// A conversion may round a bound, but never past a value of the column's type.
    private func items(of bounds: Bounds) -> [String] {
        [(bounds.low, "marble_low"), (bounds.high, "marble_high")].map {
            "TRY_CAST(\($0 ?? "NULL") AS \(plan.type(of: bounds.column))) AS \($1)"
        }
    }

    private static func withoutNulls(in columns: [Column], of rows: String) -> String {
        OperatorSQL.filtering(rows, by: columns.map { "\($0) IS NOT NULL" })
    }
}
