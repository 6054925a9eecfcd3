internal import MarbleJSON

/// Plans dynamic filters: comparisons of a row's value with one that changes, because it reads the clock or a scalar subquery.
struct ThresholdPlanner {
    let expressions: ExpressionPlanner

    private var query: QueryPlanner { expressions.query }
    private var builder: PlanBuilder { query.builder }

    /// Whether a resolved expression has the form of one.
    func isCandidate(_ node: Syntax) -> Bool {
        query.functions.usesVersion2
            && Comparison.all(in: node).contains {
                Self.oriented($0) != nil || Self.age(in: $0) != nil
            }
    }

    /// Filters an operator's rows by a candidate. Returns false if its types rule that out.
    func filter(_ node: inout Node, by condition: Syntax) async throws -> Bool {
        guard let rest = try await plan(condition, on: &node, filters: true) else { return false }
        try builder.filter(&node, by: rest.map { Conjunct(sql: $0) })
        return true
    }

    /// Replaces the candidates within some expressions with columns.
    func lift(_ all: [Syntax], on node: inout Node) async throws -> [Syntax] {
        var (parts, columns): ([Syntax], [Column]) = ([], [])
        // An operand that `CASE` protects from bad rows would lose that protection, so it is computed only if nothing else works.
        for part in all.parts(where: isCandidate)
        where part.readsClock
            || Comparison.all(in: part).allSatisfy({ Self.oriented($0)?.left.name != nil })
        {
            guard let terms = try await plan(part, on: &node, filters: false) else { continue }
            parts.append(part)
            columns += try await builder.define(
                [terms.count == 1 ? terms[0] : terms.conjunction], on: &node)
        }
        return all.map { $0.replacing(parts, with: columns) }
    }

    /// Returns the conditions that are left to evaluate; nil if it has changed nothing.
    private func plan(_ condition: Syntax, on given: inout Node, filters: Bool) async throws
        -> [String]?
    {
        var (node, terms, dynamic): (Node, [String], [Comparison]) = (given, [], [])
        for comparison in Comparison.all(in: condition) {
            if let oriented = Self.oriented(comparison) {
                dynamic.append(oriented)
            } else if let solved = try await solved(comparison) {
                dynamic.append(solved)
            } else {
                let texts = try await builder.binder.text(
                    of: expressions.lift([comparison.left, comparison.right], on: &node))
                terms.append("(\(texts[0])) \(comparison.sign.rawValue) (\(texts[1]))")
            }
        }
        while let operand = dynamic.first?.left {
            guard var join = try await join(node, by: dynamic.filter { $0.left == operand }) else {
                return nil
            }
            dynamic.removeAll { $0.left == operand }
            var columns = builder.plan[join.left].columns
            if !filters {
                let result = Definition(
                    column: builder.newColumn("BOOLEAN"), sql: join.conditions.conjunction)
                (join.threshold, join.conditions) = (Threshold(result: result), [])
                columns.append(result.column)
                terms.append(result.column)
            }
            node = try builder.add(.join(join: join), columns: columns)
        }
        given = node
        return terms
    }

    /// - Parameter comparisons: have the same left operand.
    private func join(_ input: Node, by comparisons: [Comparison]) async throws -> Join? {
        var outer: [Column] = []
        for own in comparisons {
            outer += try await query.columns(of: own.right, in: expressions.scope)
        }
        outer = outer.distinct
        var (left, right) = (
            input,
            try await scalarRow(
                for: outer, of: input, readsClock: comparisons.contains(where: \.right.readsClock))
        )
        var column = try await expressions.define([comparisons[0].left], on: &left)[0]
        var values = try await expressions.define(comparisons.map(\.right), on: &right)
        if !values.allSatisfy({ builder.isComparable(column, with: $0) }) {
            guard let type = try await builder.commonType(of: [column] + values) else { return nil }
            column = try await builder.cast([column], to: type, on: &left)[0]
            values = try await builder.cast(values, to: type, on: &right)
        }
        guard builder.plan.isPlainlyOrdered(column) else { return nil }
        let renamed = try builder.rename(outer + values, of: &right)
        var join = Join(
            left: left, right: right, isOuter: false,
            keys: zip(outer, renamed).map { Join.Key(left: $0, right: $1, matchesNulls: true) },
            leftBounds: Bounds(column: column), threshold: Threshold())
        for (own, value) in zip(comparisons, renamed.dropFirst(outer.count)) {
            join.conditions.append("\(column) \(own.sign.rawValue) \(value)")
            if !own.sign.isLess { join.leftBounds?.low = value }
            if !own.sign.isGreater { join.leftBounds?.high = value }
        }
        return join
    }

    /// An operator with exactly one row for each value of the outer columns that the subqueries read.
    private func scalarRow(for outer: [Column], of input: Node, readsClock: Bool) async throws
        -> Node
    {
        var parts =
            readsClock ? [try builder.add(.clock, columns: Clock.allCases.map(\.rawValue))] : []
        if !outer.isEmpty { parts.append(try query.joins.distinct(outer, of: input)) }
        return try await query.joins.inner(parts, on: [])
    }

    /// The comparison with the row's value on the left, and the changing one on the right.
    private static func oriented(_ comparison: Comparison) -> Comparison? {
        // The value of a subquery that must equal the row's is a join key.
        [comparison, comparison.reversed].first {
            isOfRow($0.left) && $0.right.references.allSatisfy { Clock(rawValue: $0) != nil }
                && ($0.right.readsClock || $0.sign != .equal && $0.right.contains("SUBQUERY"))
        }
    }

    private static func isOfRow(_ operand: Syntax) -> Bool {
        // Other names are the parameters of a lambda.
        !operand.references.isEmpty && operand.references.allSatisfy(\.isColumn)
            && !operand.readsClock
            && operand.parts(where: FunctionCatalog.expands).isEmpty
    }

    /// The comparison in the form `now() - time < constant`, or with the operands of the difference exchanged.
    private static func age(in comparison: Comparison) -> Comparison? {
        [comparison, comparison.reversed].first {
            let operands = $0.left.arguments
            return $0.left.function == "-" && operands.count == 2
                && !$0.right.contains("COLUMN_REF", "SUBQUERY") && !$0.left.contains("SUBQUERY")
                && oriented(Comparison(left: operands[0], sign: .equal, right: operands[1])) != nil
        }
    }

    /// Such a comparison, solved for the row's value; nil if the two could differ.
    private func solved(_ given: Comparison) async throws -> Comparison? {
        guard let comparison = Self.age(in: given) else { return nil }
        let operands = comparison.left.arguments
        let clock = operands[0].readsClock ? 0 : 1
        let texts = try await builder.binder.text(of: operands)
        let columns = try await builder.newColumns(for: texts)
        guard
            builder.isComparable(columns[1 - clock], with: columns[clock])
                || builder.plan.isTime(columns[1 - clock]),
            let offset = try await Offset(comparison.right, for: columns[clock], by: builder),
            offset.slack == nil,
            let value = try await builder.binder.parse(
                "SELECT (\(texts[clock])) \(clock == 0 ? "-" : "+") \(offset.sql)"
            ).list("select_list").first
        else { return nil }
        return Comparison(
            left: operands[1 - clock],
            sign: clock == 0 ? comparison.sign.reversed : comparison.sign, right: value)
    }
}
