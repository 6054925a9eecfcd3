internal import MarbleJSON

/// Adds operators to a plan. A method with an `inout` node replaces it with the new operator.
final class PlanBuilder {
    let binder: Binder
    /// Whether the view's time zone is UTC, in which every day has 24 hours.
    let isUTC: Bool
    private(set) var plan: ViewPlan = ViewPlan()
    /// Columns that equal an expression, in the operators that have them.
    var synonyms: [String: Column] = [:]

    /// Including those that are discarded.
    private static let operatorCountMax: Int = 2000

    init(_ binder: Binder, isUTC: Bool) { (self.binder, self.isUTC) = (binder, isUTC) }

    func add(_ kind: Operator.Kind, columns: [Column]) throws -> Node {
        guard plan.operators.count < Self.operatorCountMax else {
            throw UnsupportedConstruct.tooLarge
        }
        plan.operators.append(Operator(kind: kind, columns: columns.distinct))
        return plan.root
    }

    func newColumn(_ type: String) -> Column {
        let column: Column = "\(String.columnPrefix)\(plan.types.count)"
        plan.types[column] = type
        return column
    }

    /// A query of some expressions without rows, for their types.
    func probe(_ expressions: [String]) -> String {
        let inputs: [String] = expressions.flatMap(\.columns).distinct.map {
            "\(plan.null(like: $0)) AS \($0)"
        }
        return
            "SELECT \(expressions.enumerated().map { "\($1) AS marble_t\($0)" }.list) FROM (SELECT \((inputs + ["0"]).list)) WHERE false"
    }

    /// A new column for each expression.
    func newColumns(for expressions: [String]) async throws -> [Column] {
        let computed: [String] = expressions.filter { !$0.isColumn && $0 != "NULL" }
        var types: ArraySlice<String> =
            computed.isEmpty ? [] : try await binder.describe(probe(computed)).map(\.type)[...]
        guard types.count == computed.count else {
            throw UnsupportedConstruct("unnest() of a struct")
        }
        return expressions.map {
            newColumn($0.isColumn || $0 == "NULL" ? plan.type(of: $0) : types.removeFirst())
        }
    }

    /// Adds columns to an operator's.
    func define(_ given: [String], on node: inout Node, expanding: [String] = []) async throws
        -> [Column]
    {
        let expressions: [String] = given.map { own in
            synonyms[own].flatMap { plan[node].columns.contains($0) ? $0 : nil } ?? own
        }
        let computed: [String] = expressions.filter { !$0.isColumn }.distinct
        guard !computed.isEmpty else { return expressions }
        let columns: [Column] = try await newColumns(for: computed)
        let definitions: [Definition] = zip(columns, computed).map {
            Definition(column: $0, sql: $1, expands: expanding.contains($1))
        }
        node = try add(
            .project(input: node, definitions: definitions, filter: nil),
            columns: plan[node].columns + columns)
        return expressions.map { own in
            computed.firstIndex { $0.utf8.elementsEqual(own.utf8) }.map { columns[$0] } ?? own
        }
    }

    /// Whether converting a value to the type of a column keeps its order relative to the column's values.
    func isComparable(_ column: Column, with value: Column) -> Bool {
        let types = [column, value].map(plan.type(of:))
        guard types[0] != types[1] else { return plan.isPlainlyOrdered(column) }
        guard plan.isTime(column), plan.isTime(value) else {
            return plan.isExactNumber(column) && plan.isExactNumber(value)
        }
        // Local times repeat when daylight saving time ends.
        return !types.contains { $0.contains("_NS") }
            && (isUTC || types[0] == "DATE" || !types[1].contains("ZONE"))
    }

    /// The type in which DuckDB compares some columns; nil unless all are numbers, or all are times.
    func commonType(of columns: [Column]) async throws -> String? {
        guard
            columns.allSatisfy(plan.isTime)
                || columns.allSatisfy({
                    plan.isExactNumber($0) || ["FLOAT", "DOUBLE"].contains(plan.type(of: $0))
                })
        else { return nil }
        return try await binder.describe(probe(["coalesce(\(columns.list))"])).first?.type
    }

    func cast(_ columns: [Column], to type: String, on node: inout Node) async throws -> [Column] {
        try await define(
            columns.map { plan.type(of: $0) == type ? $0 : "CAST(\($0) AS \(type))" }, on: &node)
    }

    /// An operator with exactly some columns, whose values are cast to their types.
    func select(_ expressions: [String], as columns: [Column], from node: Node) throws -> Node {
        let definitions: [Definition] = zip(columns, expressions).filter { $0 != $1 }.map {
            column, sql in
            Definition(
                column: column,
                sql: plan.types[sql] == plan.types[column]
                    ? sql : "CAST(\(sql) AS \(plan.type(of: column)))")
        }
        return try add(
            .project(input: node, definitions: definitions, filter: nil), columns: columns)
    }

    /// Keeps only some columns, and gives the first ones new names, so that an operator can be joined with itself.
    func rename(_ columns: [Column], of node: inout Node, keeping kept: [Column] = []) throws
        -> [Column]
    {
        let renamed: [Column] = columns.map { newColumn(plan.type(of: $0)) }
        node = try select(columns + kept, as: renamed + kept, from: node)
        return renamed
    }

    /// - Parameter kept: further columns that all branches have.
    func union(_ branches: [(node: Node, expressions: [String])], keeping kept: [Column])
        async throws -> (node: Node, columns: [Column])
    {
        let probes: [String] = branches.map {
            probe(
                $0.expressions.map { $0.isColumn && plan.type(of: $0) == "\"NULL\"" ? "NULL" : $0 })
        }
        let columns: [Column] = try await binder.describe(probes.unionAll).map {
            newColumn($0.type)
        }
        let inputs: [Node] = try branches.map {
            try select($0.expressions + kept, as: columns + kept, from: $0.node)
        }
        return (try add(.union(inputs: inputs), columns: columns + kept), columns)
    }

    /// Groups an operator's rows, and returns the column that counts them.
    @discardableResult
    func group(
        _ node: inout Node, by keys: [Column], states given: [AggregateState] = [],
        session: Session? = nil
    ) throws -> Column {
        let states = (session?.states ?? []) + given
        let count: AggregateState = AggregateState(
            column: newColumn("BIGINT"), call: "count(*)", merge: .exactSum)
        node = try add(
            .aggregate(input: node, keys: keys.distinct, states: [count] + states),
            columns: keys + ([count] + states).map(\.column))
        plan.operators[node].session = session
        return count.column
    }

    func filter(_ node: inout Node, by conjuncts: [Conjunct]) throws {
        var open: [String] = []
        for conjunct in conjuncts {
            if let (column, maximum, isExact) = conjunct.bound,
                let limited = try limiting(node, column, to: maximum)
            {
                node = limited
                if isExact { continue }
            }
            open.append(conjunct.sql)
        }
        guard !open.isEmpty else { return }
        node = try add(
            .project(input: node, definitions: [], filter: open.conjunction),
            columns: plan[node].columns)
    }

    /// A copy of an operator whose ranking stores only its first rows; nil unless the column is a rank.
    private func limiting(_ node: Node, _ column: Column, to maximum: Int) throws -> Node? {
        switch plan[node].kind {
        case .project(let input, let definitions, let filter):
            guard
                let limited = try limiting(
                    input, definitions.byColumn[column] ?? column, to: maximum)
            else { return nil }
            return try add(
                .project(input: limited, definitions: definitions, filter: filter),
                columns: plan[node].columns)
        case .window(var window) where window.isRanking && window.definitions[0].column == column:
            window.keepTop(maximum)
            return try add(.window(window: window), columns: plan[node].columns)
        default: return nil
        }
    }

    /// - Parameter conditions: resolved, and without subqueries.
    func conjuncts(_ conditions: [Syntax]) async throws -> [Conjunct] {
        var conjuncts: [Conjunct] = []
        for (condition, sql) in zip(conditions, try await binder.text(of: conditions)) {
            var conjunct: Conjunct = Conjunct(sql: sql)
            var sides: [Syntax] = ["left", "right", "input", "upper"].compactMap(condition.child)
            if condition.isEquality,
                sides.allSatisfy({ $0.contains("COLUMN_REF") })
            {
                let texts: [String] = try await binder.text(of: sides)
                conjunct.equality = (texts[0], texts[1], condition.type != "COMPARE_EQUAL")
            }
            if case let all = Comparison.all(in: condition), Set(condition.references).count > 1,
                all.contains(where: { $0.sign != .equal })
            {
                let texts = try await binder.text(of: sides)
                if all.count == 1 { conjunct.inequality = (texts[0], all[0].sign, texts[1]) }
                conjunct.ranges = try await BoundsPlanner(builder: self).bounds(of: condition)
            }
            if condition.type.hasPrefix("COMPARE_GREATER") { sides.reverse() }
            if ["COMPARE_EQUAL", "COMPARE_LESS", "COMPARE_GREATER", "COMPARE_BETWEEN"].contains(
                where: condition.type.hasPrefix),
                let column = sides.first?.name, let maximum = sides.last?.integer
            {
                conjunct.bound = (
                    column, maximum,
                    condition.type.hasSuffix("OREQUALTO")
                        || condition.type == "COMPARE_EQUAL" && maximum == 1
                )
            }
            conjuncts.append(conjunct)
        }
        return conjuncts
    }
}

extension UnsupportedConstruct {
    static let tooLarge: UnsupportedConstruct = UnsupportedConstruct(
        "so many joins, unions and subqueries")
}
