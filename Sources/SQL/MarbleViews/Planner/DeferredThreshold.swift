/// A dynamic filter's threshold that can fail, although no row may reach its comparison, as in a branch of `CASE`.
///
/// The plan computes it with `TRY`. While it fails, a further join passes its inputs to all rows, and those that reach the comparison
/// compute it again. At other times, that join's right row doesn't change, so the join reads no old rows.
struct DeferredThreshold {
    /// The threshold's value, which is null after an error.
    let column: Column
    private let sql: String
    /// The operator with the threshold's row.
    private let row: Node
    /// The inputs as a list of strings, which any stage can store. It is null unless the threshold fails.
    private let failedInputs: Column
    private let builder: PlanBuilder

    /// Adds the threshold to the columns of its row. Returns nil, and adds nothing, if it should be computed directly.
    init?(_ threshold: Syntax, on row: inout Node, by builder: PlanBuilder) async throws {
        guard let expression = try await FallibleExpression(threshold, by: builder) else {
            return nil
        }
        let inputs = expression.sql.columns.map { "CAST(\($0) AS VARCHAR)" }
        // Even null has a hash, so the hash distinguishes an error from a missing value.
        let columns = try await builder.define(
            [
                "TRY(\(expression.catchable))",
                "CASE WHEN TRY(hash(\(expression.catchable))) IS NULL THEN [\(inputs.list)] END",
            ], on: &row)
        column = columns[0]
        failedInputs = columns[1]
        sql = expression.sql
        self.row = row
        self.builder = builder
    }

    /// Adds the join to an operator, and returns an expression that equals a comparison, but raises the threshold's error.
    ///
    /// - Parameter outer: the operator's columns by which the threshold is correlated.
    func checking(_ comparison: String, on node: inout Node, by outer: [Column]) throws -> String {
        var right = row
        let renamed = try builder.rename(outer + [failedInputs], of: &right)
        let list = builder.newColumn(builder.plan.type(of: failedInputs))
        let join = Join(
            left: node, right: right, isOuter: false,
            keys: zip(outer, renamed).map { Join.Key(left: $0, right: $1, matchesNulls: true) },
            threshold: Threshold(result: Definition(column: list, sql: renamed[outer.count])))
        node = try builder.add(.join(join: join), columns: builder.plan[node].columns + [list])
        let inputs = sql.columns.enumerated().map {
            ($1, "CAST(\(list)[\($0 + 1)] AS \(builder.plan.type(of: $1)))")
        }
        let repetition = sql.substituting(Dictionary(uniqueKeysWithValues: inputs))
        return "CASE WHEN \(list) IS NULL THEN \(comparison) ELSE hash(\(repetition)) = 0 END"
    }
}
