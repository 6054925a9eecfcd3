/// Derives the change of a join: the left change with the new right rows, and the old left rows with the right change.
///
/// It may find more old rows than the right change affects. Their terms are empty, or cancel each other.
struct JoinRun {
    private typealias Part = ScratchUnion.Part

    let sql: OperatorSQL
    let workspace: any Workspace
    let node: Node
    let join: Join
    /// The change of the left input.
    let left: ScratchTable?

    private var plan: ViewPlan { sql.plan }
    private var finder: RowFinder { RowFinder(sql: sql, workspace: workspace) }
    private var union: ScratchUnion { ScratchUnion(sql: sql, workspace: workspace) }
    private var rightKeys: [Column] { join.keys.map(\.right).distinct }

    /// The queries whose union is the change.
    ///
    /// - Parameters:
    ///   - right: the change of the right input.
    ///   - counts: that of `Join.counts`.
    func terms(right: ScratchTable?, counts: ScratchTable?) async throws -> (
        queries: [String], hasRemovals: Bool
    ) {
        var terms: [String] = []
        if let left {
            terms.append(sql.joining(left.sql, try await matches(of: left), by: join, as: node))
        }
        var hasRemovals = left?.removedCount ?? 0 > 0
        guard let right else { return (terms, hasRemovals) }
        let further: [String]
        if let asOf = join.asOf {
            further = try await rematching(after: right, by: asOf)
        } else if join.threshold != nil {
            further =
                try await oldLefts(inRanges: crossedRanges(of: right)).map {
                    [sql.joining($0.sql, right.sql, by: join, as: node)]
                } ?? []
        } else if join.isOuter, join.counts == nil {
            further = try await rematching(
                oldLefts(Lookup(leftOf: join, in: plan), keys: right), after: right)
        } else {
            further = try await matching(right, counts: counts)
        }
        if further.count > 1 || further.count == 1 && right.removedCount > 0 { hasRemovals = true }
        return (terms + further, hasRemovals)
    }

    private func matches(of lefts: ScratchTable) async throws -> String {
        try await finder.rows(Lookup(rightOf: join, in: plan), keys: lefts)
    }

    /// Some current rows of an input without those that its change has added, and all that it has removed.
    private func undoing(_ change: ScratchTable, in rows: Part, of input: Node) async throws
        -> ScratchTable
    {
        try await union.remainder(
            of: [rows, Part(table: change, isNegated: true)], as: plan[input].columns)
    }

    /// Nil if there are none.
    private func oldLefts(_ lookup: Lookup, keys: ScratchTable) async throws -> ScratchTable? {
        var rows = try await workspace.store(
            finder.rows(lookup, keys: keys, isExact: !lookup.isOrdered && !lookup.keys.isEmpty))
        if let left, rows.rowCount > 0 || left.removedCount > 0 {
            rows = try await undoing(left, in: Part(table: rows), of: join.left)
        }
        return rows.rowCount > 0 ? rows : nil
    }

    /// - Parameter query: has the right keys, `marble_start` and `marble_end`.
    private func oldLefts(inRanges query: String) async throws -> ScratchTable? {
        let ranges = try await workspace.store(query)
        guard ranges.rowCount > 0 else { return nil }
        var lookup = Lookup(leftOf: join, in: plan)
        lookup.bounds = lookup.bounds.map {
            Bounds(column: $0.column, low: "marble_start", high: "marble_end")
        }
        return try await oldLefts(lookup, keys: ranges)
    }

    /// The matches of the right change, and the unmatched rows of the keys that it adds or removes.
    private func matching(_ right: ScratchTable, counts: ScratchTable?) async throws -> [String] {
        let lookup = Lookup(leftOf: join, in: plan)
        guard left != nil || join.isOuter else {
            return [
                sql.joining(
                    try await finder.rows(lookup, keys: right), right.sql, by: join, as: node)
            ]
        }
        guard let old = try await oldLefts(lookup, keys: right) else { return [] }
        var inner = join
        inner.isOuter = false
        let matched = sql.joining(old.sql, right.sql, by: inner, as: node)
        guard let counts,
            case let keys = try await union.of([Part(table: counts)], as: rightKeys, cancels: true),
            keys.rowCount > 0
        else { return [matched] }
        return [
            matched,
            sql.joining(old.sql, keys.sql, by: inner, as: node, isNegated: true, isUnmatched: true),
        ]
    }

    /// Joins some old left rows with both the new and the old right rows.
    private func rematching(
        _ lefts: ScratchTable?, after right: ScratchTable, neighbors: ScratchTable? = nil
    ) async throws -> [String] {
        guard let lefts else { return [] }
        let new = try await workspace.store(matches(of: lefts))
        var old = [try await undoing(right, in: Part(table: new), of: join.right).sql]
        if let neighbors {
            old.append(
                try await undoing(
                    right, in: Part(table: neighbors, isNegated: true), of: join.right
                ).sql)
        }
        return [
            sql.joining(lefts.sql, new.sql, by: join, as: node),
            sql.joining(lefts.sql, old.unionAll, by: join, as: node, isNegated: true),
        ]
    }

    /// A changed right row affects the left rows up to the next unchanged one. Their old match can be the previous unchanged one.
    private func rematching(after right: ScratchTable, by asOf: AsOf) async throws -> [String] {
        guard let ordered = OrderedSQL(join.right, in: plan) else {
            preconditionFailure("the right input of an ASOF JOIN is arranged")
        }
        let (value, changed) = (asOf.right, "\(right.sql) WHERE \(asOf.right) IS NOT NULL")
        let order = ordered.order(of: value)
        let neighbors = try await OrderedRun(ordered: ordered, sql: sql, workspace: workspace).rows(
            in: ordered.ranges(from: order, to: "\(order) || \(OrderedSQL.end)", of: changed),
            before: 1, after: 1)
        let (columns, first) = (
            (rightKeys + [value]).distinct.list, asOf.sign.isGreater ? "min" : "max"
        )
        let values = """
            SELECT \(columns), bool_or(marble_is_new) AS marble_is_changed FROM (SELECT \(columns), true AS marble_is_new FROM (\(changed)) \
            UNION ALL SELECT \(columns), false FROM \(neighbors.name)) GROUP BY \(columns)
            """
        let (near, far) =
            asOf.sign.isGreater ? ("marble_start", "marble_end") : ("marble_end", "marble_start")
        let ends = """
            SELECT *, \(first)(\(value)) FILTER (NOT marble_is_changed) OVER (\(rightKeys.clause("PARTITION BY")) \
            ORDER BY \(value) \(asOf.sign.isGreater ? "DESC" : "ASC")) AS \(far) FROM (\(values))
            """
        let ranges =
            OperatorSQL.select(
                rightKeys + ["\(first)(\(value)) AS \(near)", far], weight: "1",
                from: "(\(ends)) WHERE marble_is_changed")
            + (rightKeys + [far]).clause("GROUP BY")
        return try await rematching(oldLefts(inRanges: ranges), after: right, neighbors: neighbors)
    }

    /// The ranges between the old and the new value of each threshold. One that comes from or becomes null passes all rows.
    private func crossedRanges(of right: ScratchTable) -> String {
        guard let bounds = join.leftBounds else {
            return OperatorSQL.select(rightKeys, weight: "1", from: right.name)
        }
        let ranges = bounds.operands.map { value in
            OperatorSQL.select(
                rightKeys
                    + [("min", "marble_start"), ("max", "marble_end")].map {
                        "CASE WHEN count(\(value)) = 2 THEN \($0)(\(value)) END AS \($1)"
                    },
                weight: "1", from: right.name) + rightKeys.clause("GROUP BY")
                + " HAVING count(*) = 1 OR count(\(value)) = 1 OR min(\(value)) < max(\(value))"
        }
        // Most steps of the time pass no date.
        let type = plan.type(of: bounds.column)
        let (start, end) = ("TRY_CAST(marble_start AS \(type))", "TRY_CAST(marble_end AS \(type))")
        return ranges.map {
            "SELECT * REPLACE (\(start) AS marble_start, \(end) AS marble_end) FROM (\($0)) WHERE (\(start) = \(end) AND \(start) NOT BETWEEN marble_start AND marble_end) IS NOT TRUE"
        }.unionAll
    }
}
