internal import MarbleJSON

/// The result of a query. Its operator also has the columns of the query's domain.
struct Relation {
    var node: Node
    var columns: [Column]
    var names: [String]
    /// Whether it has at most one row for each value of the domain.
    var isSingle: Bool = false

    /// With other names for its first columns. As in DuckDB, a repeated name gets a number.
    func aliased(_ aliases: [String]) -> Relation {
        var taken: Set<[UInt8]> = []
        let unique: [String] = (aliases.prefix(names.count) + names.dropFirst(aliases.count)).map {
            given in
            var (name, number): (String, Int) = (given, 0)
            while !taken.insert(name.folded).inserted {
                number += 1
                name = "\(given)_\(number)"
            }
            return name
        }
        return Relation(node: node, columns: columns, names: unique)
    }
}

/// Plans a query with its common table expressions, set operations and limits.
struct QueryPlanner {
    let builder: PlanBuilder
    let functions: FunctionCatalog
    /// Returns the stored name of a table.
    let tableName: (String) -> String?
    var views: [[UInt8]: Relation] = [:]
    var commonTables: [[UInt8]: Relation] = [:]
    var correlation: Correlation?

    /// Every grouping and ranking within a correlated subquery has these further keys.
    var domain: [Column] { correlation?.domain?.columns ?? [] }
    var joins: JoinPlanner { JoinPlanner(builder: builder) }

    func scope(_ entries: [Scope.Entry]) -> Scope {
        Scope(functions: functions, entries: entries, correlation: correlation)
    }

    func plan(_ query: Syntax) async throws -> Relation {
        var planner: QueryPlanner = self
        planner.correlation = nil
        for entry in query["cte_map"]?.list("map") ?? [] {
            let definition: Syntax = entry["value"] ?? .null
            planner.commonTables[entry.text("key").folded] = try await planner.plan(
                definition.query
            ).aliased(definition.texts("aliases"))
        }
        planner.correlation = correlation
        switch query.type {
        case "SELECT_NODE": return try await SelectPlanner(query: planner, select: query).plan()
        case "SET_OPERATION_NODE": return try await planner.plan(setOperation: query)
        default:
            throw UnsupportedConstruct(
                query.type == "RECURSIVE_CTE_NODE" ? "WITH RECURSIVE" : query.type)
        }
    }

    /// Plans a subquery that may use the columns of some rows.
    ///
    /// - Parameter outer: returns rows with the columns that it uses, if there are any.
    /// - Returns: also the conditions that join it with those rows.
    func plan(subquery: Syntax, in scope: Scope, of outer: ([Column]) async throws -> Node)
        async throws
        -> (relation: Relation, links: [Conjunct])
    {
        var planner: QueryPlanner = self
        let correlation: Correlation = Correlation(scope)
        planner.correlation = correlation
        let first: Relation = try await planner.plan(subquery)
        guard !correlation.used.isEmpty else { return (first, []) }
        correlation.domain = try await joins.domain(correlation.used, of: outer(correlation.used))
        return (
            try await planner.plan(subquery),
            zip(correlation.used, planner.domain).map { .equal($0, $1, matchesNulls: true) }
        )
    }

    /// The columns that a resolved expression and its subqueries read.
    func columns(of expression: Syntax, in scope: Scope) async throws -> [Column] {
        var planner: QueryPlanner = self
        let correlation: Correlation = Correlation(scope)
        planner.correlation = correlation
        var open: [Syntax] = expression.subqueries
        while let subquery = open.popLast() {
            _ = try await planner.plan(subquery.query)
            open += subquery.child("child")?.subqueries ?? []
        }
        return correlation.used
            + expression.references.filter { $0.isColumn && Clock(rawValue: $0) == nil }
    }

    private func plan(setOperation query: Syntax) async throws -> Relation {
        var branches: [Relation] = []
        for child in ["left", "right"].compactMap(query.child) + query.list("children") {
            branches.append(try await plan(child))
        }
        let (kind, isAll): (String, Bool) = (query.text("setop_type"), query.flag("setop_all"))
        var names: [String] = branches[0].names
        if kind == "UNION_BY_NAME" {
            for name in branches.flatMap(\.names)
            where !names.contains(where: { $0.folded == name.folded }) { names.append(name) }
            for (position, branch) in branches.enumerated() {
                branches[position].columns = names.map { name in
                    zip(branch.names, branch.columns).first { $0.0.folded == name.folded }?.1
                        ?? "NULL"
                }
            }
        }
        var (node, columns): (Node, [Column]) = try await builder.union(
            branches.enumerated().map { ($1.node, $1.columns + [$0 == 0 ? "true" : "NULL"]) },
            keeping: domain)
        let first: AggregateState = AggregateState(
            column: builder.newColumn("BIGINT"), call: "count(\(columns.removeLast()))",
            merge: .exactSum)
        if kind.hasPrefix("UNION") {
            if !isAll { try builder.group(&node, by: domain + columns) }
        } else {
            guard branches.count == 2 else {
                throw UnsupportedConstruct("\(kind) of more than two queries")
            }
            let (left, right): (String, String) = (
                first.column,
                "(\(try builder.group(&node, by: domain + columns, states: [first])) - \(first.column))"
            )
            let count: String =
                kind == "INTERSECT"
                ? "least(\(left), \(right))" : isAll ? "\(left) - \(right)" : "1 - \(right)"
            try builder.filter(&node, by: [Conjunct(sql: "\(count) > 0")])
            let copies: [String] = isAll ? ["unnest(range(\(count)))"] : []
            _ = try await builder.define(copies, on: &node, expanding: copies)
        }
        let modifiers: Modifiers = try Modifiers(query)
        let scope: Scope = scope(zip(names, columns).map { Scope.Entry(name: $0, column: $1) })
        let terms: [(expression: Syntax, direction: String)] = try modifiers.order(
            items: columns.map { Syntax(column: $0) }, named: names, in: scope)
        let order: [Column] = try await ExpressionPlanner(query: self, scope: scope).define(
            terms.map(\.expression), on: &node)
        return try await modifiers.limit(
            Relation(node: node, columns: columns, names: names),
            by: zip(order, terms).map { $0 + $1.direction }, in: self)
    }
}
