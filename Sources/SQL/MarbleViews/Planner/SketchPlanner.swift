/// Expresses DuckDB's approximate aggregates by counts and sums, so that rows can also leave them.
struct SketchPlanner {
    let builder: PlanBuilder

    static let stageCount: Int = 2
    private static let bits: String = "\(StateFunction.registerBits)()"
    private static let registerCount: String = "(1 << \(bits))"
    /// The fixed-point number 1 in the weights of registers.
    private static let unit: Int = 1 << 60

    /// Groups an operator's rows by register, and returns the expression for a register's weight, which halves with each rank.
    func registers(of value: String, on node: inout Node, by keys: [Column]) async throws -> String
    {
        let hash = try await builder.define(
            ["CASE WHEN (\(value)) IS NOT NULL THEN hash(\(value)) END"], on: &node)[0]
        let rest =
            "(CAST(\(hash) >> CAST(\(Self.bits) AS UBIGINT) AS BIGINT) | (CAST(1 AS BIGINT) << (64 - \(Self.bits))))"
        // The rank is the position of the lowest set bit.
        let cell = try await builder.define(
            [
                "CAST(\(hash) & CAST(\(Self.registerCount) - 1 AS UBIGINT) AS SMALLINT)",
                "\(rest) & (-\(rest))",
            ], on: &node)
        try builder.group(&node, by: keys + cell)
        // The sum of distinct bits is the set of a register's ranks.
        let ranks = builder.newColumn("BIGINT")
        try builder.group(
            &node, by: keys + [cell[0]],
            states: [
                AggregateState(
                    column: ranks, call: "CAST(sum(\(cell[1])) AS BIGINT)", merge: .bitSet)
            ])
        return "CASE WHEN \(ranks) > 0 THEN \(Self.unit) >> length(bin(\(ranks))) END"
    }

    /// The expression for `approx_quantile`, with the type that DuckDB gives it.
    ///
    /// - Parameter fraction: a constant number, or a list of them.
    func quantile(_ fraction: String, of value: Column, sketch: Column) async throws -> String {
        let type =
            try await builder.binder.describe(
                builder.probe(["approx_quantile(\(value), \(fraction))"])
            ).first?.type ?? "DOUBLE"
        let item = type.hasSuffix("[]") ? String(type.dropLast(2)) : type
        func estimate(_ fraction: String) -> String {
            let number = "\(StateFunction.quantile)(\(sketch), CAST(\(fraction) AS DOUBLE))"
            // The middle of the last bucket can exceed the range of the type.
            return "coalesce(TRY_CAST(\(number) AS \(item)), CAST(\(number) * 0.995 AS \(item)))"
        }
        let result =
            item == type
            ? estimate(fraction)
            : "list_transform(\(fraction), lambda marble_a: \(estimate("marble_a")))"
        return "CASE WHEN octet_length(\(sketch)) > 0 THEN \(result) END"
    }

    /// Ertl's estimator, as in DuckDB, from the number of used registers and the sum of their weights.
    static func estimate(count: Column, sum: Column) -> String {
        let empty = "(1 - \(count) / \(registerCount))"
        // Further terms are below the precision of the sum.
        let sigma = ([empty] + (0..<16).map { "pow(\(empty), \(2 << $0)) * \(1 << $0)" })
            .joined(separator: " + ")
        let divisor = "CAST(\(sum) AS DOUBLE) / \(unit) + \(registerCount) * (\(sigma))"
        return
            "CASE WHEN \(count) > 0 THEN CAST(round(pow(\(registerCount), 2) / ln(4) / (\(divisor))) AS BIGINT) ELSE 0 END"
    }
}
