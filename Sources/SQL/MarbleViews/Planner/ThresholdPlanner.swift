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

    /// Whether it is a candidate that can be evaluated for all rows, before a join or outside a `CASE`. A computed operand could fail for
    /// some of those, so it moves only if the comparison reads the clock, and has no other plan. See `DeferredOperand`.
    func canMove(_ node: Syntax) -> Bool {
        func isSafe(_ operand: Syntax) -> Bool {
            operand.category == "SUBQUERY" || !operand.contains("SUBQUERY")
                || ["+", "-", "*", "/"].contains(operand.function)
                    && operand.arguments.allSatisfy(isSafe)
        }
        return isCandidate(node)
            && (node.readsClock
                || Comparison.all(in: node).allSatisfy { own in
                    Self.oriented(own).map { $0.left.name != nil && isSafe($0.right) } ?? false
                })
    }

    /// Filters an operator's rows by a candidate. Returns false if its types rule that out.
    func filter(_ node: inout Node, by condition: Syntax) async throws -> Bool {
        guard let rest = try await plan(condition, on: &node, filters: true) else { return false }
        try builder.filter(&node, by: rest.map { Conjunct(sql: $0) })
        return true
    }

    /// Replaces the candidates within some expressions with columns. Whatever can fail for a row stays in the candidate's place.
    func lift(_ all: [Syntax], on node: inout Node) async throws -> [Syntax] {
        var parts: [Syntax] = []
        var values: [Syntax] = []
        for part in all.parts(where: canMove) {
            guard let terms = try await plan(part, on: &node, filters: false) else { continue }
            parts.append(part)
            values.append(try await builder.binder.parse(expression: terms.conjunction))
        }
        return try await joinClock(
            for: all.map { $0.replacing(parts, withExpressions: values) }, on: &node)
    }

    /// Provides the clock for its other uses, each of which recomputes all rows: the date to any rows, and the time only to a few.
    private func joinClock(for all: [Syntax], on node: inout Node) async throws -> [Syntax] {
        let needed = all.flatMap(\.references).distinct.filter {
            Clock(rawValue: $0) != nil && !builder.plan[node].columns.contains($0)
        }
        guard !needed.isEmpty,
            needed == [Clock.date.rawValue] || PlanAccess(builder.plan).scans(node).isEmpty
        else { return all }
        var clock = try builder.add(.clock, columns: needed)
        let columns = try builder.rename(needed, of: &clock)
        node = try await query.joins.inner([node, clock], on: [])
        return all.map { $0.replacing(needed.map { Syntax(column: $0) }, with: columns) }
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
            var comparisons = dynamic.filter { $0.left == operand }
            var deferred: DeferredOperand?
            if !filters {
                let lifted = try await expressions.lift([operand], on: &node)[0]
                deferred = try await DeferredOperand(lifted, on: &node, by: builder)
                for position in comparisons.indices {
                    comparisons[position].left =
                        deferred.map { Syntax(column: $0.column) } ?? lifted
                }
            }
            guard let planned = try await join(node, by: comparisons, defersErrors: !filters) else {
                return nil
            }
            dynamic.removeAll { $0.left == operand }
            var join = planned.join
            let columns = builder.plan[join.left].columns
            guard !filters else {
                node = try builder.add(.join(join: join), columns: columns)
                continue
            }
            let result = Definition(
                column: builder.newColumn("BOOLEAN"), sql: join.conditions.conjunction)
            (join.threshold, join.conditions) = (Threshold(result: result), [])
            node = try builder.add(.join(join: join), columns: columns + [result.column])
            var term = deferred?.checking(result.column) ?? result.column
            for threshold in planned.thresholds {
                term = try threshold.checking(term, on: &node, by: join.keys.map(\.left))
            }
            terms.append(term)
        }
        given = node
        return terms
    }

    /// - Parameter comparisons: have the same left operand.
    /// - Returns: also the thresholds whose errors the caller must raise.
    private func join(_ input: Node, by comparisons: [Comparison], defersErrors: Bool) async throws
        -> (join: Join, thresholds: [DeferredThreshold])?
    {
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
        var limits = try await expressions.lift(comparisons.map(\.right), on: &right)
        var thresholds: [DeferredThreshold] = []
        for position in limits.indices where defersErrors {
            guard
                let deferred = try await DeferredThreshold(
                    limits[position], on: &right, by: builder)
            else { continue }
            limits[position] = Syntax(column: deferred.column)
            thresholds.append(deferred)
        }
        var values = try await expressions.define(limits, on: &right)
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
        return (join, thresholds)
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

    /// Nil unless it compares the distance between the clock and a row's value with a constant.
    private static func age(in comparison: Comparison) -> Difference? {
        guard let difference = Difference(comparison), !difference.isAbsolute,
            oriented(
                Comparison(left: difference.minuend, sign: .equal, right: difference.subtrahend))
                != nil
        else { return nil }
        return difference
    }

    /// Such a comparison, solved for the row's value; nil if the two could differ.
    private func solved(_ comparison: Comparison) async throws -> Comparison? {
        guard let age = Self.age(in: comparison) else { return nil }
        let isPast = age.minuend.readsClock
        var texts = try await builder.binder.text(
            of: isPast ? [age.subtrahend, age.minuend] : [age.minuend, age.subtrahend])
        var limit = try await builder.binder.text(of: [age.limit])[0]
        guard let type = try await builder.commonType(of: builder.newColumns(for: texts)) else {
            return nil
        }
        if case .boundaries = age.measure {
            guard let unit = age.unit else { return nil }
            texts = texts.map { "date_diff('\(unit)', CAST('2000-01-01' AS \(type)), \($0))" }
        } else {
            if age.measure == .seconds { limit = "to_seconds(CAST(\(limit) AS DOUBLE))" }
            // Subtracting NaN gives the greatest number, but no epoch is NaN.
            guard let offset = try await Offset(limit, for: builder.newColumn(type), by: builder),
                offset.slack == nil,
                !offset.isRounded
                    || Difference.operand(ofEpoch: isPast ? age.subtrahend : age.minuend) != nil
            else { return nil }
            (texts[1], limit) = ("CAST(\(texts[1]) AS \(type))", offset.sql)
        }
        return try await Comparison(
            left: builder.binder.parse(expression: texts[0]),
            sign: isPast ? age.sign.reversed : age.sign,
            right: builder.binder.parse(expression: "\(texts[1]) \(isPast ? "-" : "+") (\(limit))"))
    }
}
