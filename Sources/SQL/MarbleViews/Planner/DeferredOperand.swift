/// An operand that a plan computes for all rows, although its query may evaluate it only for some, as in a branch of `CASE`.
///
/// The plan computes it with `TRY`, and again in its original place for the rows without a value. An error therefore occurs for
/// exactly the rows for which the query raises it.
struct DeferredOperand {
    /// The operand's value, which is null after an error.
    let column: Column
    /// An expression that equals the operand wherever `column` is null.
    private let repetition: String

    /// Adds the operand to an operator's columns. Returns nil, and adds nothing, if the operand should be computed directly.
    init?(_ operand: Syntax, on node: inout Node, by builder: PlanBuilder) async throws {
        guard let expression = try await FallibleExpression(operand, by: builder) else {
            return nil
        }
        let sql = expression.sql
        let column = try await builder.define(["TRY(\(expression.catchable))"], on: &node)[0]
        // An arrangement needs the inputs only of the rows without a value. DuckDB has no `CASE` for arrays of a fixed size.
        let inputs = sql.columns.filter { !builder.plan.type(of: $0).contains("[") }
        let kept = try await builder.define(
            inputs.map { "CASE WHEN \(column) IS NULL THEN \($0) END" }, on: &node)
        self.column = column
        repetition = sql.substituting(Dictionary(uniqueKeysWithValues: zip(inputs, kept)))
    }

    /// An expression that equals a comparison of `column`, but raises the operand's error.
    func checking(_ comparison: Column) -> String {
        "coalesce(CASE WHEN \(column) IS NULL THEN (\(repetition)) = \(column) END, \(comparison))"
    }
}
