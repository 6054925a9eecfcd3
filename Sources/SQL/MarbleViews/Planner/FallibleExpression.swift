/// An expression that can fail for plausible values, in the two forms that a plan needs to defer its error.
struct FallibleExpression {
    let sql: String
    /// It fails for the same rows, but can be the argument of `TRY`.
    let catchable: String

    /// Nil if a resolved expression without subqueries should be computed directly.
    init?(_ expression: Syntax, by builder: PlanBuilder) async throws {
        guard expression.category != "COLUMN_REF", expression.contains("COLUMN_REF"),
            expression.parts(where: FunctionCatalog.expands).isEmpty
        else { return nil }
        let sql = try await builder.binder.text(of: [expression])[0]
        let result = try await builder.newColumns(for: [sql])[0]
        // `TRY` would keep a scan from turning a function of a time into a range. Only nanoseconds overflow for plausible times.
        let isRange =
            TimeBucket.isRange(sql, result: result, in: builder.plan)
            && !builder.plan.type(of: result).contains("_NS")
        guard !isRange else { return nil }
        self.sql = sql
        catchable = sql.permitsTry ? sql : try await Self.withoutErrorCalls(expression, by: builder)
    }

    /// A cast to the type of null behaves like `error()`: it fits any context, and fails unless its argument is null.
    private static func withoutErrorCalls(_ expression: Syntax, by builder: PlanBuilder)
        async throws -> String
    {
        let calls = [expression].parts { $0.function == "error" && $0.arguments.count == 1 }
        let placeholders = calls.map { _ in builder.newColumn("\"NULL\"") }
        var casts: [Column: String] = [:]
        for (placeholder, call) in zip(placeholders, calls) {
            let message = try await withoutErrorCalls(call.arguments[0], by: builder)
            casts[placeholder] = "CAST(\(message) AS \"NULL\")"
        }
        return try await builder.binder.text(of: [expression.replacing(calls, with: placeholders)])[
            0
        ].substituting(casts)
    }
}
