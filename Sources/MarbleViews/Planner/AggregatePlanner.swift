internal import MarbleJSON

/// Expresses aggregate calls by states that changes can be merged into, if all of them have such states.
struct AggregatePlanner {
    private enum Function: String {
        case count, sum, avg, min, max, first, last
        case argMin = "arg_min", argMax = "arg_max"

        static let synonyms: [String: Function] = [
            "count_star": .count, "mean": .avg, "bool_and": .min, "bool_or": .max,
            "any_value": .min, "count_if": .sum, "countif": .sum,
            "argmin": .argMin, "min_by": .argMin, "argmax": .argMax, "max_by": .argMax,
        ]
    }

    /// A call that ignores nulls.
    private struct Call {
        var function: Function
        var arguments: [Column]
        var filter: Column?
        var isDistinct: Bool

        /// Its arguments, of which the last is null for a row that doesn't count.
        var inputs: [String] {
            let conditions: [String] =
                [filter].compactMap(\.self) + arguments.dropLast().map { "\($0) IS NOT NULL" }
            let last: String = arguments.last ?? "true"
            return arguments.dropLast() + [
                conditions.isEmpty ? last : "CASE WHEN \(conditions.conjunction) THEN \(last) END"
            ]
        }
    }

    private static let logical: Set<String> = ["bool_and", "bool_or", "count_if", "countif"]

    private let query: QueryPlanner
    private let texts: [String]
    /// Nil if groups are recomputed.
    private var calls: [Call]? = []

    private var builder: PlanBuilder { query.builder }

    /// Adds the arguments of resolved calls to an operator.
    init(_ resolved: [Syntax], on node: inout Node, _ expressions: ExpressionPlanner) async throws {
        query = expressions.query
        let lifted: [Syntax] = try await expressions.lift(resolved, on: &node)
        texts = try await query.builder.binder.text(of: lifted)
        for (call, text) in zip(lifted, texts) {
            if FunctionCatalog.orderDependent.contains(call.function),
                call.orders.isEmpty, query.functions.isIncremental
            {
                throw UnsupportedConstruct("\(call.function)() without ORDER BY")
            }
            if !text.columns.isEmpty, text.columns.allSatisfy(query.domain.contains) {
                throw UnsupportedConstruct(
                    "\(call.function)() of the outer query within a subquery")
            }
        }
        let functions: [Function] = lifted.compactMap(Self.function)
        guard functions.count == lifted.count, query.functions.isIncremental else {
            calls = nil
            return
        }
        var columns: ArraySlice<Column> = try await expressions.define(
            lifted.flatMap {
                $0.arguments + $0.orders.compactMap { $0["expression"] }
                    + ["filter"].compactMap($0.child)
            }, on: &node)[...]
        for (call, function) in zip(lifted, functions) {
            var arguments: [Column] = call.arguments.map { _ in columns.removeFirst() }
            let order: [Column] = call.orders.map { _ in columns.removeFirst() }
            let type: String = builder.plan.type(of: arguments.first ?? "")
            let isSum: Bool = function == .sum || function == .avg
            if function == .sum && type == "BOOLEAN" {
                arguments = try await builder.define(
                    ["CAST(\(arguments[0]) AS INTEGER)"], on: &node)
            } else if isSum && Self.sumMerge(of: type) == nil
                || Self.logical.contains(call.function) && type != "BOOLEAN"
                || !order.allSatisfy(builder.plan.isPlainlyOrdered)
            {
                calls = nil
            } else if !order.isEmpty {
                // Neither is ever null, so `arg_min` and `arg_max` skip no row.
                arguments = try await builder.define(
                    [
                        "[\(arguments[0])]",
                        zip(order, call.orders).compactMap { OrderTerm(parsing: $0 + $1.direction) }
                            .sortKey,
                    ], on: &node)
            }
            let filter: Column? = call.child("filter").map { _ in columns.removeFirst() }
            calls?.append(
                Call(
                    function: function, arguments: arguments, filter: filter,
                    isDistinct: call.flag("distinct") && (isSum || function == .count)))
        }
    }

    private static func function(of call: Syntax) -> Function? {
        guard let function = Function(rawValue: call.function) ?? Function.synonyms[call.function],
            call.orders.isEmpty || [.first, .last].contains(function) && !call.flag("distinct")
        else { return nil }
        let count: Int = function == .argMin || function == .argMax ? 2 : 1
        return call.arguments.count == count || function == .count && !call.flag("distinct")
            ? function : nil
    }

    private static func sumMerge(of type: String) -> AggregateState.Merge? {
        if ["FLOAT", "DOUBLE"].contains(type) { return .floatSum }
        return type.hasPrefix("DECIMAL") || type.hasSuffix("INTEGER")
            || type.hasSuffix("INT") && type != "UHUGEINT" ? .exactSum : nil
    }

    /// Groups an operator's rows, and returns an expression for each call.
    func plan(_ node: inout Node, by own: [Column]) async throws -> [String] {
        let keys: [Column] = (query.domain + own).distinct
        var (states, values): ([AggregateState], [String]) = ([], [])
        if let calls {
            for (call, inputs) in zip(calls, try await inputs(of: calls, on: &node, by: keys)) {
                values.append(try await value(of: call.function, inputs, &states))
            }
        } else {
            values = try await builder.newColumns(for: texts)
            states = zip(values, texts).map { AggregateState(column: $0, call: $1) }
        }
        let count: Column = try builder.group(&node, by: keys, states: states)
        guard own.isEmpty, let domain = query.correlation?.domain else { return values }
        // Without GROUP BY, a value of the domain that has no rows still has a result.
        let renamed: [Column] = try builder.rename(
            keys, of: &node, keeping: [count] + states.map(\.column))
        node = try await query.joins.left(
            domain.node, node, on: zip(keys, renamed).map { .equal($0, $1, matchesNulls: true) })
        for position in values.indices {
            guard let empty = try await builder.binder.value(of: builder.probe([texts[position]]))
            else { continue }
            values[position] =
                "CASE WHEN \(count) IS NULL THEN \(empty.quotedText) ELSE \(values[position]) END"
        }
        return values
    }

    /// The columns that each call aggregates. The values for `DISTINCT` are further rows, from a grouping of their own.
    private func inputs(of calls: [Call], on node: inout Node, by keys: [Column]) async throws
        -> [[Column]]
    {
        let plain: [String] = calls.flatMap { $0.isDistinct ? ["NULL"] : $0.inputs }
        var branches: [(node: Node, expressions: [String])] = [(node, plain)]
        for argument in calls.filter(\.isDistinct).map({ $0.arguments[0] }).distinct {
            var (branch, states): (Node, [AggregateState]) = (node, [])
            let expressions: [String] = calls.flatMap { call -> [String] in
                guard call.isDistinct, call.arguments == [argument] else {
                    return call.inputs.map { _ in "NULL" }
                }
                guard call.filter != nil else { return [argument] }
                let count: Column = builder.newColumn("BIGINT")
                states.append(
                    AggregateState(
                        column: count, call: "count(\(call.inputs[0]))", merge: .exactSum))
                return ["CASE WHEN \(count) > 0 THEN \(argument) END"]
            }
            try builder.group(&branch, by: keys + [argument], states: states)
            branches.append((branch, expressions))
        }
        var columns: [Column]
        if branches.count > 1 {
            (node, columns) = try await builder.union(branches, keeping: keys)
        } else {
            columns = try await builder.define(plain, on: &node)
        }
        return calls.map { $0.inputs.map { _ in columns.removeFirst() } }
    }

    /// Adds the states that a call needs.
    private func value(of function: Function, _ inputs: [Column], _ states: inout [AggregateState])
        async throws -> String
    {
        func state(_ call: String, _ merge: AggregateState.Merge?, extreme: Column? = nil)
            async throws -> Column
        {
            if let known = states.first(where: { $0.call == call }) { return known.column }
            let column: Column = try await builder.newColumns(for: [call])[0]
            states.append(
                AggregateState(column: column, call: call, merge: merge, extreme: extreme))
            return column
        }
        let (call, type): (String, String) = (
            "\(function.rawValue)(\(inputs.list))", builder.plan.type(of: inputs[0])
        )
        switch function {
        case .count: return try await state(call, .exactSum)
        case .min: return try await state(call, .min)
        case .max: return try await state(call, .max)
        case .argMin:
            return try await state(call, .argMin, extreme: state("min(\(inputs[1]))", .min))
        case .argMax:
            return try await state(call, .argMax, extreme: state("max(\(inputs[1]))", .max))
        case .first: return try await value(of: .argMin, inputs, &states) + "[1]"
        case .last: return try await value(of: .argMax, inputs, &states) + "[1]"
        case .sum, .avg:
            let (count, sum): (Column, Column) = try await (
                state("count(\(inputs[0]))", .exactSum),
                state("sum(\(inputs[0]))", Self.sumMerge(of: type))
            )
            // As in DuckDB, the mean of decimals is rounded only once.
            let mean: String =
                type.hasPrefix("DECIMAL")
                ? "CAST(replace(CAST(\(sum) AS VARCHAR), '.', '') AS DOUBLE) / (\(count) * 1e\(type.drop { $0 != "," }.filter(\.isNumber)))"
                : "CAST(\(sum) AS DOUBLE) / \(count)"
            return "CASE WHEN \(count) > 0 THEN \(function == .sum ? sum : mean) END"
        }
    }
}
