internal import MarbleJSON

/// Evaluates resolved expressions on an operator's rows, and turns their subqueries into joins.
struct ExpressionPlanner {
    /// The rows of a scalar subquery, its value in them, and the conditions that join them with the outer rows.
    typealias Scalar = (node: Node, value: String, links: [Conjunct])

    let query: QueryPlanner
    let scope: Scope

    private static let comparisons: [String: String] = [
        "COMPARE_EQUAL": "=", "COMPARE_NOTEQUAL": "<>", "COMPARE_LESSTHAN": "<",
        "COMPARE_GREATERTHAN": ">",
        "COMPARE_LESSTHANOREQUALTO": "<=", "COMPARE_GREATERTHANOREQUALTO": ">=",
    ]

    private var builder: PlanBuilder { query.builder }
    var thresholds: ThresholdPlanner { ThresholdPlanner(expressions: self) }

    func define(_ expressions: [Syntax], on node: inout Node) async throws -> [Column] {
        let texts: [String] = try await builder.binder.text(of: lift(expressions, on: &node))
        return try await builder.define(
            texts, on: &node,
            expanding: zip(texts, expressions).filter {
                !$1.parts(where: FunctionCatalog.expands).isEmpty
            }.map(\.0))
    }

    func filter(_ node: inout Node, by condition: Syntax) async throws {
        var conjuncts: [Syntax] = []
        for conjunct in condition.conjuncts {
            if thresholds.isCandidate(conjunct) {
                // Earlier conditions can protect its operand from bad rows.
                let earlier = try await builder.conjuncts(exchange(&conjuncts, with: []))
                try builder.filter(&node, by: earlier)
                if try await thresholds.filter(&node, by: conjunct) { continue }
            }
            conjuncts += try await lift(
                [conjunct], on: &node, needsNull: conjunct.category != "SUBQUERY")
        }
        let conditions: [Conjunct] = try await builder.conjuncts(conjuncts)
        try builder.filter(&node, by: conditions)
    }

    /// Replaces dynamic filters and subqueries with columns.
    ///
    /// - Parameter needsNull: whether an unknown result of `IN` differs from false.
    func lift(_ expressions: [Syntax], on node: inout Node, needsNull: Bool = true) async throws
        -> [Syntax]
    {
        let expressions = try await thresholds.lift(expressions, on: &node)
        let subqueries: [Syntax] = expressions.parts { $0.category == "SUBQUERY" }
        var results: [Syntax] = []
        for var subquery in subqueries {
            let deferred = try await deferOperand(of: &subquery, on: &node)
            let value: String
            switch subquery.text("subquery_type") {
            case "SCALAR":
                let result: Scalar = try await scalar(subquery.query) { [node] _ in node }
                node = try await query.joins.left(node, result.node, on: result.links)
                value = result.value
            case "EXISTS": value = try await "\(mark(subquery.query, on: &node)) IS NOT NULL"
            case "ANY": value = try await any(subquery, on: &node, needsNull: needsNull)
            default: throw UnsupportedConstruct(subquery.text("subquery_type"))
            }
            let column = try await builder.define([value], on: &node)[0]
            if let deferred {
                results.append(
                    try await builder.binder.parse(expression: deferred.checking(column)))
            } else {
                results.append(Syntax(column: column))
            }
        }
        return expressions.map { $0.replacing(subqueries, withExpressions: results) }
    }

    /// DuckDB evaluates the operand of an inequality with `ANY` or `ALL` in its place, but that of `IN` for all rows.
    private func deferOperand(of subquery: inout Syntax, on node: inout Node) async throws
        -> DeferredOperand?
    {
        guard subquery.text("subquery_type") == "ANY",
            !["COMPARE_EQUAL", "COMPARE_NOTEQUAL"].contains(subquery.text("comparison_type")),
            let operand = subquery.child("child")
        else { return nil }
        let lifted = try await lift([operand], on: &node)[0]
        let deferred = try await DeferredOperand(lifted, on: &node, by: builder)
        subquery = subquery.setting("child", deferred.map { Syntax(column: $0.column) } ?? lifted)
        return deferred
    }

    /// Its columns differ from those of the outer rows, even if both read one common table expression.
    private func plan(_ subquery: Syntax, of outer: ([Column]) async throws -> Node) async throws
        -> (
            relation: Relation, links: [Conjunct]
        )
    {
        var (relation, links): (Relation, [Conjunct]) = try await query.plan(
            subquery: subquery, in: scope, of: outer)
        let columns: [Column] = relation.columns
        relation.columns = try builder.rename(
            columns, of: &relation.node, keeping: links.compactMap(\.equality?.right))
        return (relation, links)
    }

    private func mark(_ subquery: Syntax, on node: inout Node) async throws -> Column {
        // A limit has no effect here, except a percentage, which is refused.
        _ = try Modifiers(subquery)
        let modifiers: [Syntax] = subquery.list("modifiers").filter {
            $0.child("offset") != nil || $0.child("limit")?.integer ?? 0 <= 0
        }
        let (relation, links): (Relation, [Conjunct]) = try await plan(
            subquery.setting("modifiers", .array(modifiers))
        ) { [node] _ in node }
        return try await query.joins.mark(&node, matching: relation.node, on: links)
    }

    func scalar(_ subquery: Syntax, of outer: ([Column]) async throws -> Node) async throws
        -> Scalar
    {
        var (relation, links): (Relation, [Conjunct]) = try await plan(subquery, of: outer)
        var value: String = relation.columns[0]
        if !relation.isSingle {
            let only: AggregateState = AggregateState(
                column: builder.newColumn(builder.plan.type(of: value)), call: "min(\(value))",
                merge: .min)
            let count: Column = try builder.group(
                &relation.node, by: links.compactMap(\.equality?.right), states: [only])
            value =
                "CASE WHEN \(count) > 1 THEN error('More than one row returned by a subquery used as an expression') ELSE \(only.column) END"
        }
        return (relation.node, value, links)
    }

    private func any(_ subquery: Syntax, on node: inout Node, needsNull: Bool) async throws
        -> String
    {
        let (relation, links): (Relation, [Conjunct]) = try await plan(subquery.query) { [node] _ in
            node
        }
        let operand: Syntax = subquery["child"] ?? .null
        guard let sign = Self.comparisons[subquery.text("comparison_type")],
            relation.columns.count == 1 || operand.function == "row" && sign == "=" && !needsNull
        else {
            throw UnsupportedConstruct(
                "a comparison of several columns with a subquery, other than a plain IN")
        }
        // A literal must stay one, because it takes the type of the other side.
        let values: [String] = try await builder.binder.text(
            of: lift(relation.columns.count == 1 ? [operand] : operand.arguments, on: &node))
        let comparisons: [Conjunct] = zip(values, relation.columns).map {
            sign == "=" ? .equal($0, $1) : Conjunct(sql: "(\($0)) \(sign) \($1)")
        }
        let match: Column = try await query.joins.mark(
            &node, matching: relation.node, on: links + comparisons)
        guard needsNull else { return "\(match) IS NOT NULL" }
        let null: Column = try await query.joins.mark(
            &node, matching: relation.node,
            on: links + [Conjunct(sql: "\(relation.columns[0]) IS NULL")])
        let some: Column = try await query.joins.mark(&node, matching: relation.node, on: links)
        return
            "CASE WHEN \(match) THEN true WHEN \(null) OR \(some) AND (\(values[0])) IS NULL THEN NULL ELSE false END"
    }
}
