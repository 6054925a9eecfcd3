/// A search for the rows of an operator that have some keys. It finds the way down to the tables, whose scans can use them.
struct Lookup {
    struct Key {
        /// Of the operator's columns.
        var expression: String
        /// The column with the sought values.
        var values: Column
        var matchesNulls: Bool
    }

    /// A condition with literals on one expression, by which a scan skips batches.
    struct Limit {
        /// Its `values` have the type of the expression.
        var key: Key
        /// Inclusive bounds as literals; nil for no bound.
        let ranges: [(low: String?, high: String?)]

        init(_ column: Column, ranges: [(low: String?, high: String?)] = []) {
            (key, self.ranges) = (
                Key(expression: column, values: column, matchesNulls: false), ranges
            )
        }

        var sql: String {
            ranges.map { low, high in
                [
                    low.map { "(\(key.expression)) >= \($0)" },
                    high.map { "(\(key.expression)) <= \($0)" },
                ].compactMap(\.self).conjunction
            }.disjunction
        }
    }

    enum Route {
        /// The keys can't be passed on. They filter the operator's rows.
        case filter
        /// A key is always null, as in the unmatched rows of a full join.
        case nothing
        /// The operator is applied to the results.
        case inputs([Lookup])
        /// The rows of `first` provide the keys for `second`.
        case join(Join, first: Lookup, second: Lookup)
    }

    let plan: ViewPlan
    let node: Node
    var keys: [Key]
    /// For each sought row, the range of the rows that are needed. It becomes a limit, unless the operator `isOrdered`.
    var bounds: Bounds?
    var limits: [Limit] = []
    /// Set if only the nearest rows are needed.
    var asOf: AsOf?
    /// See `Join.leftKeyMap`.
    var keyMap: Node?

    private static let expressionByteCountMax: Int = 4096

    var route: Route {
        guard !isEmpty, table == nil else { return .filter }
        switch plan[node].kind {
        case .project(let input, let definitions, _):
            if keys.contains(where: {
                !$0.matchesNulls
                    && definitions.byColumn[$0.expression] == plan.null(like: $0.expression)
            }) {
                return .nothing
            }
            var passed = passing(to: input) { key in
                var key = key
                guard let expression = Self.trace(key.expression, through: definitions) else {
                    return nil
                }
                key.expression = expression
                // Another expression could fail for a row that a filter or a join removes.
                return expression.isColumn
                    || TimeBucket.isDerived(expression, result: key.values, in: plan) ? key : nil
            }
            for key in keys where !key.matchesNulls {
                guard let (last, spread) = definitions.byColumn[key.expression]?.hop else {
                    continue
                }
                passed.bounds = Bounds(
                    column: last, low: key.values,
                    high: "\(key.values) + to_microseconds(\(spread))")
            }
            return passed.isEmpty && passed.bounds == nil ? .filter : .inputs([passed])
        case .union(let inputs): return .inputs(inputs.map { passing(to: $0, \.self) })
        case .join(var join):
            let left = passing(to: join.left) {
                $0.expression.columns.allSatisfy(plan[join.left].columns.contains) ? $0 : nil
            }
            let right = passing(to: join.right) {
                join.asOf == nil
                    && $0.expression.columns.allSatisfy(plan[join.right].columns.contains)
                    && !(join.isOuter && ($0.matchesNulls || !$0.expression.isColumn)) ? $0 : nil
            }
            if !left.isEmpty, left.hasRange || !right.hasRange {
                return .join(join, first: left, second: Lookup(rightOf: join, in: plan))
            }
            guard !right.isEmpty else { return .filter }
            join.isOuter = false
            return .join(join, first: right, second: Lookup(leftOf: join, in: plan))
        default: return .filter
        }
    }

    /// With a key map: the search of that, and then the search for the values that it returns.
    var mapped: (first: Lookup, second: Lookup)? {
        guard let keyMap, let column = plan[keyMap].stageKeys?.last else { return nil }
        return (
            Lookup(plan: plan, node: keyMap, keys: keys),
            Lookup(
                plan: plan, node: node,
                keys: [Key(expression: column, values: column, matchesNulls: true)])
        )
    }

    var isEmpty: Bool { keys.isEmpty && limits.isEmpty }
    private var hasRange: Bool { !limits.isEmpty || keys.contains(where: isBucket) }

    /// Whether the operator is an arrangement by the keys and the column of the bounds, in which each range is found exactly.
    var isOrdered: Bool {
        guard case .window(let window) = plan[node].kind, window.isArrangement else { return false }
        return asOf != nil
            || bounds.map { [$0.column] } == window.order
                && window.keys == keys.map(\.expression).distinct
    }

    /// The search of an input by the keys and limits that it has.
    private func passing(to input: Node, _ pass: (Key) -> Key?) -> Lookup {
        var result = Lookup(plan: plan, node: input, keys: keys.compactMap(pass))
        for var limit in limits {
            guard let key = pass(limit.key) else { continue }
            limit.key = key
            result.limits.append(limit)
        }
        return result
    }

    /// The same search, if only some columns of the sought values have nulls. Other keys can pass an outer join.
    func withNulls(in columns: Set<Column>) -> Lookup {
        var result = self
        for (position, key) in keys.enumerated()
        where !columns.contains(key.values) && !plan.isNested(key.values) {
            result.keys[position].matchesNulls = false
        }
        return result
    }

    /// The source or stage that the operator only filters and projects; nil if there is none.
    var table: Node? {
        var node: Node = node
        while case .project(let input, let definitions, _) = plan[node].kind,
            !definitions.contains(where: \.expands)
        { node = input }
        if case .source = plan[node].kind { return node }
        return plan[node].stageKeys == nil ? nil : node
    }

    /// A key in terms of the columns of `table`; nil if it depends on several.
    func stored(_ key: Key) -> Key? {
        var (node, key): (Node, Key) = (node, key)
        while case .project(let input, let definitions, _) = plan[node].kind {
            guard let expression = Self.trace(key.expression, through: definitions) else {
                return nil
            }
            (node, key.expression) = (input, expression)
        }
        return key
    }

    /// Whether a key is a time that is computed from another. A scan turns it into a range.
    func isBucket(_ key: Key) -> Bool {
        TimeBucket.isRange(key.expression, result: key.values, in: plan)
    }

    /// An expression of one column in terms of one column of a projection's input.
    static func trace(_ expression: String, through definitions: [Definition]) -> String? {
        guard !definitions.contains(where: { $0.expands && expression.columns.contains($0.column) })
        else { return nil }
        let traced: String = expression.substituting(definitions.byColumn)
        return traced.columns.count == 1 && traced.utf8.count <= expressionByteCountMax
            ? traced : nil
    }
}

extension Lookup {
    /// The matches of some right rows.
    init(leftOf join: Join, in plan: ViewPlan) {
        self.init(
            plan: plan, node: join.left,
            keys: join.keys.map {
                Key(expression: $0.left, values: $0.right, matchesNulls: $0.matchesNulls)
            }, bounds: join.leftBounds, keyMap: join.leftKeyMap)
    }

    /// The matches of some left rows.
    init(rightOf join: Join, in plan: ViewPlan) {
        self.init(
            plan: plan, node: join.right,
            keys: join.keys.map {
                Key(expression: $0.right, values: $0.left, matchesNulls: $0.matchesNulls)
            }, bounds: join.rightBounds, asOf: join.asOf, keyMap: join.rightKeyMap)
    }

    /// The input of some groups or partitions.
    init(inputOf stage: Node, in plan: ViewPlan) {
        self.init(
            plan: plan, node: plan[stage].inputs[0],
            keys: (plan[stage].stageKeys ?? []).map {
                Key(expression: $0, values: $0, matchesNulls: true)
            })
    }
}
