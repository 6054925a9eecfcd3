/// Refills exhausted reserves from growing ranges beyond the lost extremes. Under expiry, those are the oldest remaining rows.
struct ReserveProbe {
    let run: StageRun
    /// The query of the input's change.
    let change: String

    /// Each range is so many times as wide as the one before.
    private static let growth: Int = 16

    private var plan: ViewPlan { run.sql.plan }

    func refill(_ state: AggregateState, in merged: inout MergedStates) async throws {
        guard let range = state.range, let first = try merged.groups(lacking: state) else { return }
        var lookup = Lookup(inputOf: run.node, in: plan)
        lookup.limits = [.init(range.column)]
        // A stage is ordered by its keys, so each range would read all rows of the groups.
        let skipsRows = PlanAccess(plan).reads(by: lookup).contains {
            if case .source = $0.table { $0.range != nil } else { false }
        }
        guard skipsRows, run.workspace.skipsBatches else { return }
        var (groups, large) = (try await run.workspace.store(first.groups), first.large)
        for bound in try await bounds(of: range, for: groups, keys: lookup.keys) {
            let end = "CAST(\(bound.quotedText) AS \(plan.type(of: range.column)))"
            lookup.limits = [
                .init(range.column, ranges: [range.isDescending ? (end, nil) : (nil, end)])
            ]
            let rows = try await RowFinder(sql: run.sql, workspace: run.workspace).rows(
                lookup, keys: groups, isExact: true)
            let query = run.stage.refilling(
                state, from: OperatorSQL.filtering(rows, by: lookup.limits.map(\.sql)), large: large
            )
            guard let found = try await run.workspace.store(query).rows else { return }
            merged.refill(state, from: found)
            guard let rest = try merged.groups(lacking: state) else { return }
            (groups, large) = (try await run.workspace.store(rest.groups), rest.large)
        }
    }

    /// The ends of the ranges. No result depends on their values.
    private func bounds(
        of range: AggregateState.Range, for groups: ScratchTable, keys: [Lookup.Key]
    )
        async throws -> [String]
    {
        let (column, type) = (range.column, plan.type(of: range.column))
        let (isTime, sign) = (plan.isTime(column), range.isDescending ? "-" : "")
        let number = isTime ? "epoch(\(column))" : "CAST(\(column) AS DOUBLE)"
        let removed = OperatorSQL.matching(
            OperatorSQL.filtering(change, by: ["marble_w < 0"]), keys, in: groups.sql)
        let finite = "(\(sign)\(number)) FILTER (isfinite(\(number)))"
        let lost =
            "SELECT min\(finite) AS edge, max\(finite) AS far, bool_or(\(column) IS NULL) AS has_null FROM (\(removed))"
            + run.stage.keys.clause("GROUP BY")
        // A number has no unit, so the removed values provide the scale.
        let spread = "\(Self.growth) * max(far - edge)"
        let widthMin =
            if isTime { type == "DATE" ? "86400" : "4" } else if plan.isInteger(column) {
                "greatest(\(spread), 1024)"
            } else { "coalesce(nullif(\(spread), 0), max(abs(edge)) / 256)" }
        let items = (0..<(isTime ? 6 : 3)).map { step in
            let end =
                "\(sign)(max(edge) + greatest(max(edge) - min(edge), \(widthMin)) * pow(\(Self.growth), \(step)))"
            let value = isTime ? "to_timestamp(greatest(least(\(end), 9e9), -9e9))" : end
            let local = isTime && !type.contains("ZONE") ? "timezone('UTC', \(value))" : value
            return "CAST(TRY_CAST(\(local) AS \(type)) AS VARCHAR) AS bound\(step)"
        }
        // A group that has lost a null may have another, which no range contains.
        let clause = range.hasNullsFirst ? " HAVING NOT bool_or(has_null)" : ""
        return try await run.workspace.texts(of: "SELECT \(items.list) FROM (\(lost))\(clause)")
            .joined().compactMap(\.self).distinct
    }
}
