/// Searches for the rows that have passed one filter on the time since the last refresh, but no longer do.
struct AgingProbe {
    let join: Join
    private let sql: OperatorSQL
    private let workspace: any Workspace
    private let bounds: Bounds
    /// The items of `FROM` with the comparison's limits, at the old and at the new time.
    private let limits: (old: String, new: String)

    private var plan: ViewPlan { sql.plan }
    private var passes: String { "((\(join.conditions.conjunction)) IS TRUE)" }

    /// Nil for any other operator.
    init?(_ node: Node, old: OperatorSQL, new: OperatorSQL, in workspace: any Workspace) {
        guard case .join(let join) = new.plan[node].kind,
            let bounds = new.plan.clockBounds(of: join)
        else { return nil }
        func limits(by sql: OperatorSQL) -> String {
            "(SELECT \(sql.plan[join.right].columns.list) FROM (\(sql.rows(of: join.right))))"
        }
        (sql, self.workspace, self.join, self.bounds) = (new, workspace, join, bounds)
        self.limits = (limits(by: old), limits(by: new))
    }

    /// - Parameters:
    ///   - change: that of the comparison's input.
    ///   - earlier: the comparisons that precede it in the plan.
    func findsRows(in change: ScratchTable?, after earlier: [AgingProbe]) async throws -> Bool {
        var queries: [String] = []
        let columns = plan[join.left].columns
        if let change, bounds.low != nil, change.insertedCount > 0 {
            queries.append(
                rows(columns, of: change.sql, "marble_w > 0 AND marble_passed AND NOT \(passes)"))
        }
        if let change, bounds.high != nil, change.removedCount > 0 {
            let admitted = rows(
                columns, of: change.sql, "marble_w < 0 AND NOT marble_passed AND \(passes)")
            for other in earlier
            where other.bounds.low != nil && columns.contains(other.bounds.column) {
                queries.append(
                    other.rows([other.bounds.column], of: admitted, "NOT \(other.passes)"))
            }
        }
        if let overtaken = try await overtakenRows() { queries.append(overtaken) }
        guard !queries.isEmpty else { return false }
        let union = queries.map { "SELECT 'x' FROM (\($0))" }.unionAll
        return try await !workspace.texts(of: "SELECT * FROM (\(union)) LIMIT 1").joined().isEmpty
    }

    /// The query of the rows that a range with two ends has passed completely; nil if it hasn't moved that far.
    private func overtakenRows() async throws -> String? {
        guard let low = bounds.low, let high = bounds.high else { return nil }
        let type = plan.type(of: bounds.column)
        let gap = try await workspace.store(
            OperatorSQL.select(
                [
                    "TRY_CAST(marble_high AS \(type)) AS marble_start",
                    "TRY_CAST(\(low) AS \(type)) AS marble_end",
                ], weight: "1",
                from:
                    "(SELECT \(low) AS marble_low, \(high) AS marble_high FROM \(limits.old)), \(limits.new) WHERE marble_low < \(low) AND marble_high <= \(low)"
            ))
        guard gap.rowCount > 0 else { return nil }
        var lookup = Lookup(leftOf: join, in: plan)
        lookup.bounds = Bounds(column: bounds.column, low: "marble_start", high: "marble_end")
        return rows(
            plan[join.left].columns,
            of: try await RowFinder(sql: sql, workspace: workspace).rows(lookup, keys: gap),
            "NOT marble_passed AND NOT \(passes) AND \(bounds.column) BETWEEN marble_high AND \(low)"
        )
    }

    /// The condition has the limits at the new time, and `marble_passed` and `marble_high` at the old one.
    private func rows(_ columns: [Column], of input: String, _ condition: String) -> String {
        let old = OperatorSQL.select(
            columns + ["\(passes) AS marble_passed", "\(bounds.high ?? "NULL") AS marble_high"],
            from: "(\(input)), \(limits.old)")
        return OperatorSQL.select(columns, from: "(\(old)), \(limits.new) WHERE \(condition)")
    }
}
