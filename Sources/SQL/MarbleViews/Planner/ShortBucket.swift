/// Recognizes the keys that divide timestamps into buckets of at most a day. Only the cost of a refresh depends on the answer.
enum ShortBucket {
    private static let sampledDayCount: Int = 4

    /// A stored timestamp counts as one, but a stored date is often an attribute, such as the day of a signup.
    static func isAmong(_ keys: [Column], in plan: ViewPlan, binder: Binder) async -> Bool {
        for key in keys where plan.isTime(key) {
            let bucket = expression(of: key, in: plan)
            guard let time = bucket.columns.first, plan.type(of: time) != "DATE" else { continue }
            if bucket.isColumn {
                // The width of a bucket that is computed from a number or a string is unknown.
                guard isComputed(time, in: plan) else { return true }
                continue
            }
            let day = "TIMESTAMP '2001-01-09 12:00:00' + to_days(CAST(range AS INTEGER))"
            let days =
                "SELECT CAST(\(day) AS \(plan.type(of: time))) AS \(time) FROM range(\(sampledDayCount))"
            // An expression may fail for times that its table doesn't have.
            let joinsDays = try? await binder.value(
                of: "SELECT count(DISTINCT \(bucket)) < count(\(bucket)) FROM (\(days))")
            if joinsDays != "true" { return true }
        }
        return false
    }

    private static func isComputed(_ column: Column, in plan: ViewPlan) -> Bool {
        plan.operators.contains { step in
            guard case .project(_, let definitions, _) = step.kind else { return false }
            return definitions.contains {
                $0.column == column && !$0.sql.columns.contains(where: plan.isTime)
            }
        }
    }

    /// A key in terms of the first time column from which it is computed.
    private static func expression(of key: Column, in plan: ViewPlan) -> String {
        plan.operators.reversed().reduce(key) { expression, step in
            guard case .project(_, let definitions, _) = step.kind,
                let traced = Lookup.trace(expression, through: definitions),
                traced.columns.allSatisfy(plan.isTime)
            else { return expression }
            return traced
        }
    }
}
