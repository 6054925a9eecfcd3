/// Recognizes the functions of a time column whose comparisons a scan turns into ranges of that column.
enum TimeBucket {
    /// - Parameter expression: reads one column, and has the type of `result`.
    static func isRange(_ expression: String, result: Column, in plan: ViewPlan) -> Bool {
        !expression.isColumn && plan.isTime(result) && expression.columns.allSatisfy(plan.isTime)
    }
}
