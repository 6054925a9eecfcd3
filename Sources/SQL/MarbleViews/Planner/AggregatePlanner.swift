internal import MarbleJSON

/// Expresses aggregate calls by states that changes can be merged into, if all of them have such states.
struct AggregatePlanner {
    private enum Function: String {
        case count, sum, avg, min, max, first, last
        case argMin = "arg_min", argMax = "arg_max"
        case estimate = "approx_count_distinct"
        case quantile = "approx_quantile"
        /// Any `Statistic`.
        case statistic = ""

        var isDescending: Bool { [.max, .argMax, .last].contains(self) }
        /// Whether it returns one argument at the extreme of another.
        var selectsRow: Bool { [.argMin, .argMax, .first, .last].contains(self) }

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
        var statistic: Statistic?
        /// For a quantile: its fraction, or a list of them.
        var fraction: String?
        var hasReserve: Bool = false
        var range: AggregateState.Range?

        /// Whether it aggregates the rows of a grouping of its own.
        var hasBranch: Bool { isDistinct || function == .estimate }

        /// Its arguments, of which the last is null for a row that doesn't count, and then the column of its range.
        var inputs: [String] {
            func value(_ own: String, requiring others: [Column]) -> String {
                let conditions = [filter].compactMap(\.self) + others.map { "\($0) IS NOT NULL" }
                return conditions.isEmpty
                    ? own : "CASE WHEN \(conditions.conjunction) THEN \(own) END"
            }
            guard function != .statistic else {
                return arguments.map { own in value(own, requiring: arguments.filter { $0 != own })
                }
            }
            let results = Array(arguments.dropLast())
            let keepsNulls = function == .first || function == .last
            return results + [value(arguments.last ?? "true", requiring: keepsNulls ? [] : results)]
                + [range?.column].compactMap(\.self)
        }
    }

    private static let logical: Set<String> = ["bool_and", "bool_or", "count_if", "countif"]
    /// For one grouping. Each takes `Reserve.byteCountMax` for every group while DuckDB aggregates.
    private static let reserveCountMax: Int = 32
    /// Each `Statistic` expands to several states and a long expression. With more of them, groups are recomputed.
    private static let statisticCountMax: Int = 256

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
        let functions: [Function] = lifted.compactMap(Self.function).filter {
            $0 == .quantile
                ? expressions.query.functions.usesVersion3
                : expressions.query.functions.usesVersion2 || $0 != .statistic && $0 != .estimate
        }
        guard functions.count == lifted.count, query.functions.isIncremental,
            functions.count(where: { $0 == .statistic }) <= Self.statisticCountMax
        else {
            calls = nil
            return
        }
        var columns: ArraySlice<Column> = try await expressions.define(
            lifted.flatMap {
                Self.values(of: $0) + $0.orders.compactMap { $0["expression"] }
                    + ["filter"].compactMap($0.child)
            }, on: &node)[...]
        for (call, function) in zip(lifted, functions) {
            var arguments: [Column] = Self.values(of: call).map { _ in columns.removeFirst() }
            let order: [Column] = call.orders.map { _ in columns.removeFirst() }
            let type: String = builder.plan.type(of: arguments.first ?? "")
            let isSum: Bool = function == .sum || function == .avg
            let terms = zip(order, call.orders).compactMap { OrderTerm(parsing: $0 + $1.direction) }
            let range = range(of: function, arguments: arguments, order: terms.first)
            if function == .sum && type == "BOOLEAN" {
                arguments = try await builder.define(
                    ["CAST(\(arguments[0]) AS INTEGER)"], on: &node)
            } else if (isSum || function == .quantile) && Self.sumMerge(of: type) == nil
                || Self.logical.contains(call.function) && type != "BOOLEAN"
                || function == .statistic
                    && arguments.contains(where: {
                        Self.sumMerge(of: builder.plan.type(of: $0)) == nil
                    })
                || !order.allSatisfy(builder.plan.isPlainlyOrdered)
            {
                calls = nil
            } else if !order.isEmpty {
                arguments += try await builder.define([terms.sortKey], on: &node)
            }
            let filter: Column? = call.child("filter").map { _ in columns.removeFirst() }
            let fraction =
                function == .quantile
                ? try await builder.binder.text(of: [call.arguments[1]])[0] : nil
            calls?.append(
                Call(
                    function: function, arguments: arguments, filter: filter,
                    isDistinct: call.flag("distinct")
                        && (isSum || function == .count || function == .statistic
                            || function == .quantile),
                    statistic: Statistic(function: call.function), fraction: fraction, range: range)
            )
        }
    }

    /// The arguments of a call that differ from row to row.
    private static func values(of call: Syntax) -> [Syntax] {
        function(of: call) == .quantile ? Array(call.arguments.prefix(1)) : call.arguments
    }

    private func range(of function: Function, arguments: [Column], order: OrderTerm?)
        -> AggregateState.Range?
    {
        guard let column = order?.sql ?? arguments.last,
            builder.plan.isTime(column) || builder.plan.isExactNumber(column)
                || ["FLOAT", "DOUBLE"].contains(builder.plan.type(of: column))
        else { return nil }
        return AggregateState.Range(
            column: column, isDescending: function.isDescending != (order?.isDescending ?? false),
            hasNullsFirst: order.map { $0.hasNullsFirst != function.isDescending } ?? false)
    }

    /// The calls for one grouping; nil if its groups are recomputed.
    private func calls(by keys: [Column], isOfSessions: Bool) async -> [Call]? {
        // A session has no further grouping, and is recomputed after any removal.
        guard !isOfSessions else {
            return calls?.contains(where: \.hasBranch) == true
                ? nil
                : calls?.map { call in
                    var own = call
                    own.range = nil
                    return own
                }
        }
        let sketchCount = calls?.count { $0.function == .estimate } ?? 0
        // Sketches must leave room for the stages that the query can't do without.
        guard
            sketchCount == 0
                || builder.plan.stages.count + SketchPlanner.stageCount * sketchCount
                    <= PlanPruner.stageCountMax / 2
        else { return nil }
        guard var calls else { return nil }
        let extremes = calls.indices.filter {
            (calls[$0].function.selectsRow || [.min, .max].contains(calls[$0].function))
                && calls[$0].arguments.allSatisfy { ReserveValue.supports($0, in: builder.plan) }
        }
        // A short bucket bounds its groups, and a rollup's ingestion matters more than its corrections.
        if query.functions.usesVersion2, !extremes.isEmpty,
            await !ShortBucket.isAmong(keys, in: builder.plan, binder: builder.binder)
        {
            for position in extremes.prefix(Self.reserveCountMax) {
                calls[position].hasReserve = true
            }
        }
        for position in calls.indices where !calls[position].hasReserve {
            calls[position].range = nil
        }
        return calls
    }

    private static func function(of call: Syntax) -> Function? {
        if let count = Statistic(function: call.function)?.argumentCount {
            return call.orders.isEmpty && call.arguments.count == count
                && (count == 1 || !call.flag("distinct")) ? .statistic : nil
        }
        guard let function = Function(rawValue: call.function) ?? Function.synonyms[call.function],
            call.orders.isEmpty || [.first, .last].contains(function) && !call.flag("distinct")
        else { return nil }
        let count: Int = [.argMin, .argMax, .quantile].contains(function) ? 2 : 1
        return call.arguments.count == count || function == .count && !call.flag("distinct")
            ? function : nil
    }

    private static func sumMerge(of type: String) -> AggregateState.Merge? {
        if ["FLOAT", "DOUBLE"].contains(type) { return .floatSum }
        return type.hasPrefix("DECIMAL") || type.hasSuffix("INTEGER")
            || type.hasSuffix("INT") && type != "UHUGEINT" ? .exactSum : nil
    }

    /// A group that is recomputed gets exact quantiles, because DuckDB's approximation lacks the error bound of a `QuantileSketch`.
    private func recomputing(_ call: String, as column: Column) -> String {
        let name = "\(Function.quantile.rawValue)("
        guard query.functions.usesVersion3, query.functions.isIncremental,
            call.lowercased().hasPrefix(name)
        else { return call }
        return
            "CAST(quantile_disc(\(call.dropFirst(name.count)) AS \(builder.plan.type(of: column)))"
    }

    /// Groups an operator's rows, and returns an expression for each call.
    func plan(_ node: inout Node, by own: [Column], session: Session? = nil) async throws
        -> [String]
    {
        let keys: [Column] = (query.domain + own).distinct
        var (states, values): ([AggregateState], [String]) = ([], [])
        if let calls = await calls(by: keys, isOfSessions: session != nil) {
            let all = zip(calls, try await inputs(of: calls, on: &node, by: keys))
            for (call, inputs) in all {
                let value = try await value(of: call, inputs, &states)
                values.append(value)
                guard call.hasReserve else { continue }
                let results = all.filter { $0.0.hasReserve && $0.0.function.selectsRow }
                addReserve(to: value, of: call, inputs, results: results.map { $0.1[0] }, &states)
            }
        } else {
            values = try await builder.newColumns(for: texts)
            states = zip(values, texts).map {
                AggregateState(column: $0, call: recomputing($1, as: $0))
            }
        }
        let count: Column = try builder.group(&node, by: keys, states: states, session: session)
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
        let plain: [String] = calls.flatMap { $0.hasBranch ? ["NULL"] : $0.inputs }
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
        for value in calls.filter({ $0.function == .estimate }).map({ $0.inputs[0] }).distinct {
            var branch = node
            let weight = try await SketchPlanner(builder: builder).registers(
                of: value, on: &branch, by: keys)
            let expressions = calls.flatMap { call in
                call.inputs.map { call.function == .estimate && $0 == value ? weight : "NULL" }
            }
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

    /// - Parameter results: those of all calls that select a row. Their hash makes these calls agree among tied rows.
    private func addReserve(
        to column: Column, of call: Call, _ inputs: [Column], results: [Column],
        _ states: inout [AggregateState]
    ) {
        let plan = builder.plan
        guard let owner = states.firstIndex(where: { $0.column == column && $0.reserve == nil })
        else { return }
        // The encoding of a value depends on its type. A stage stores a UUID as a string.
        func cast(_ input: Column, like state: Column) -> String {
            let type = plan.type(of: state)
            return "CAST(\(input) AS \(type == "UUID" ? "VARCHAR" : type))"
        }
        var arguments = [cast(inputs[0], like: column)]
        if let extreme = states[owner].extreme {
            let hash = "hash(\(results.distinct.map { cast($0, like: $0) }.list))"
            arguments = [cast(inputs[1], like: extreme), hash] + arguments
        }
        let name = StateFunction.reserve(
            isDescending: call.function.isDescending, hasResult: call.function.selectsRow)
        var reserve = AggregateState(
            column: builder.newColumn("BLOB"), call: "\(name)(\(arguments.list))", merge: .reserve,
            range: call.range)
        reserve.range?.column = inputs[inputs.count - 1]
        states[owner].reserve = reserve.column
        states.append(reserve)
    }

    /// Adds the states that a call needs.
    private func value(of own: Call, _ inputs: [Column], _ states: inout [AggregateState])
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
        func value(of statistic: Statistic) async throws -> String {
            let count = try await state("count(\(inputs[0]))", .exactSum)
            return statistic.value(of: inputs, count: count) { call in
                if let known = states.first(where: { $0.call == call }) { return known.column }
                let column = builder.newColumn("BLOB")
                states.append(AggregateState(column: column, call: call, merge: .unroundedSum))
                return column
            }
        }
        let (function, type) = (own.function, builder.plan.type(of: inputs[0]))
        let (extreme, selection): (AggregateState.Merge, AggregateState.Merge) =
            function.isDescending ? (.max, .argMax) : (.min, .argMin)
        switch function {
        case .count: return try await state("count(\(inputs[0]))", .exactSum)
        case .min, .max: return try await state("\(extreme.rawValue)(\(inputs[0]))", extreme)
        case .argMin, .argMax, .first, .last:
            let (name, result, key) = (selection.rawValue, inputs[0], inputs[1])
            let best = try await state("\(extreme.rawValue)(\(key))", extreme)
            guard function == .first || function == .last else {
                return try await state("\(name)(\(result), \(key))", selection, extreme: best)
            }
            // A list is never null, so no row is skipped. Release 0.4.0 also needs it to merge the state.
            let list = "\(name)([\(result)], \(key))"
            return own.hasReserve
                ? try await state(list + "[1]", selection, extreme: best)
                : try await state(list, selection, extreme: best) + "[1]"
        case .quantile:
            let call = "\(StateFunction.quantiles)(CAST(\(inputs[0]) AS DOUBLE))"
            if !states.contains(where: { $0.call == call }) {
                states.append(
                    AggregateState(column: builder.newColumn("BLOB"), call: call, merge: .quantiles)
                )
            }
            return try await SketchPlanner(builder: builder).quantile(
                own.fraction ?? "", of: inputs[0], sketch: state(call, .quantiles))
        case .estimate:
            return try await SketchPlanner.estimate(
                count: state("count(\(inputs[0]))", .exactSum),
                sum: state("sum(\(inputs[0]))", .exactSum))
        case .sum, .avg, .statistic:
            if let statistic = own.statistic { return try await value(of: statistic) }
            if query.functions.usesVersion2, Self.sumMerge(of: type) == .floatSum {
                return try await value(of: function == .sum ? .sum : .mean)
            }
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
