internal import MarbleJSON

/// A constant that is added to a time or a number, or subtracted from it.
struct Offset {
    let sql: String
    /// Nil if subtracting exactly undoes adding. Otherwise, as with months and with days in a time zone, an interval beyond the error.
    let slack: String?
    /// Whether the arithmetic is that of floating-point numbers.
    private(set) var isRounded: Bool = false

    /// Nil unless an expression is such a constant for a column.
    init?(_ expression: Syntax, for column: Column, by builder: PlanBuilder) async throws {
        guard !expression.contains("COLUMN_REF", "SUBQUERY") else { return nil }
        try await self.init(builder.binder.text(of: [expression])[0], for: column, by: builder)
    }

    /// The same for the text of a constant.
    init?(_ text: String, for column: Column, by builder: PlanBuilder) async throws {
        let own = try await builder.newColumns(for: [text])[0]
        let plan = builder.plan
        isRounded =
            plan.type(of: column) == "DOUBLE"
            && (plan.isExactNumber(own) || plan.type(of: own) == "DOUBLE")
        if isRounded || plan.isExactNumber(column) && plan.isExactNumber(own) {
            (sql, slack) = ("(\(text))", nil)
            return
        }
        if plan.type(of: column) == "DATE", plan.isInteger(own) {
            (sql, slack) = ("CAST(\(text) AS INTEGER)", nil)
            return
        }
        guard plan.isTime(column), ["INTERVAL", "VARCHAR"].contains(plan.type(of: own)) else {
            return nil
        }
        sql = "CAST(\(text) AS INTERVAL)"
        // Arithmetic drops nanoseconds.
        let query = """
            SELECT CASE WHEN i IS NULL THEN '' WHEN year(i) <> 0 OR month(i) <> 0 THEN '120 hours' \
            WHEN \(!builder.isUTC) AND abs(epoch(i)) >= 22 * 3600 THEN '25 hours' \
            WHEN \(plan.type(of: column).contains("_NS")) THEN '1 millisecond' END FROM (SELECT TRY_\(sql) AS i)
            """
        let interval = try await builder.binder.value(of: query)
        guard interval != "" else { return nil }
        slack = interval.map { "INTERVAL \($0.quotedText)" }
    }

    /// A bound of the sum or the difference with a value, which is null if it overflows.
    func bound(_ value: String, adding: Bool, isUpper: Bool) -> String {
        guard !isRounded else {
            let bound =
                "\(value) \(adding ? "+" : "-") \(sql) \(isUpper ? "+" : "-") (abs(\(value)) + abs(\(sql))) * 1e-14"
            return "CASE WHEN isfinite(\(bound)) THEN \(bound) END"
        }
        return
            "TRY(\(value) \(adding ? "+" : "-") \(sql)\(slack.map { " \(isUpper ? "+" : "-") \($0)" } ?? ""))"
    }
}
