internal import MarbleJSON

/// Plans the clauses of one `SELECT`, in their logical order.
struct SelectPlanner {
    let query: QueryPlanner
    let select: Syntax

    /// The resolved expressions that are evaluated after grouping.
    private struct Outputs {
        var items: [Syntax] = []
        var having: [Syntax] = []
        var qualify: [Syntax] = []
        var distinct: [Syntax] = []
        var order: [Syntax] = []

        var all: [Syntax] { items + having + qualify + distinct + order }

        mutating func replace(_ parts: [Syntax], with columns: [Column]) {
            for list in [\Outputs.items, \.having, \.qualify, \.distinct, \.order] {
                self[keyPath: list] = self[keyPath: list].map { $0.replacing(parts, with: columns) }
            }
        }
    }

    /// An alias can repeat an earlier item, so the size of a select list can grow exponentially.
    private static let itemNodeCountMax: Int = 20_000

    func plan() async throws -> Relation {
        guard select.child("sample") == nil else { throw UnsupportedConstruct("SAMPLE") }
        var from: FromPlanner = FromPlanner(query)
        if let domain = query.correlation?.domain { from.parts = [domain.node] }
        try await from.add(select["from_table"] ?? .null)
        var (scope, outputs): (Scope, Outputs) = (query.scope(from.entries), Outputs())
        let names: [String] = try await resolveItems(&outputs.items, in: &scope)
        if let condition = select.child("where_clause") {
            try await from.filter(by: scope.resolve(condition), in: scope)
        }
        var node: Node = try await from.close()

        let (keys, modifiers): ([Syntax], Modifiers) = try (
            groupKeys(outputs.items, in: scope), Modifiers(select)
        )
        var isGrouped: Bool =
            !keys.isEmpty || !select.list("group_sets").isEmpty || select.child("having") != nil
            || !outputs.items.parts(where: isAggregate).isEmpty
        var grouped: Scope = scope
        grouped.groupKeys = keys
        let terms: [(expression: Syntax, direction: String)] = try modifiers.order(
            items: outputs.items, named: names, in: scope)
        outputs.order = terms.map(\.expression)
        outputs.having = try ["having"].compactMap(select.child).map(grouped.resolve)
        outputs.qualify = try ["qualify"].compactMap(select.child).map(scope.resolve)
        outputs.distinct =
            try modifiers.distinct?.map {
                try Modifiers.resolve($0, items: outputs.items, named: names, in: scope)
            } ?? []

        let expressions: ExpressionPlanner = ExpressionPlanner(query: query, scope: scope)
        isGrouped =
            isGrouped
            || !(outputs.qualify + select.list("modifiers")).parts(where: isAggregate).isEmpty
        if isGrouped {
            try await group(&node, by: keys, &outputs, expressions, sessions: from.sessions)
        }
        for condition in outputs.having { try await expressions.filter(&node, by: condition) }
        let windows: [Syntax] = outputs.all.parts { $0.category == "WINDOW" }
        outputs.replace(
            windows,
            with: try await WindowPlanner(query: query).plan(windows, on: &node, expressions))
        for condition in outputs.qualify { try await expressions.filter(&node, by: condition) }

        let defined: [Column] = try await expressions.define(
            outputs.items + outputs.distinct + outputs.order, on: &node)
        let columns: [Column] = Array(defined.prefix(names.count))
        let order: [String] = zip(defined.suffix(terms.count), terms).map { $0 + $1.direction }
        if !outputs.distinct.isEmpty {
            try WindowPlanner(query: query).keep(
                1, after: 0, of: &node,
                by: Array(defined.dropFirst(names.count).dropLast(terms.count)), order: order)
        } else if modifiers.distinct != nil {
            try query.builder.group(&node, by: query.domain + columns)
        }
        let isSingle: Bool =
            isGrouped && keys.isEmpty && select.list("group_sets").count <= 1
            && outputs.items.parts(where: FunctionCatalog.expands).isEmpty
        return try await modifiers.limit(
            Relation(node: node, columns: columns, names: names, isSingle: isSingle), by: order,
            in: query)
    }

    private func isAggregate(_ node: Syntax) -> Bool {
        query.functions.isAggregate(node) || node.type == "GROUPING_FUNCTION"
    }

    /// Returns their names.
    private func resolveItems(_ items: inout [Syntax], in scope: inout Scope) async throws
        -> [String]
    {
        var names: [String] = []
        for item in select.list("select_list") {
            guard item.category != "STAR" else {
                let expanded: [(name: String, expression: Syntax)] = try scope.expand(item)
                (names, items) = (names + expanded.map(\.name), items + expanded.map(\.expression))
                continue
            }
            let (alias, resolved): (String, Syntax) = (item.text("alias"), try scope.resolve(item))
            var nodeCount: Int = 0
            try resolved.forEachNode { _ in
                nodeCount += 1
                if nodeCount > Self.itemNodeCountMax {
                    throw UnsupportedConstruct("such a large expression")
                }
            }
            if !alias.isEmpty { scope.aliases[alias.folded] = resolved }
            items.append(resolved)
            if let name = alias.isEmpty ? item.texts("column_names").last : alias {
                names.append(name)
            } else {
                names += try await query.builder.binder.text(of: [item])
            }
        }
        return names
    }

    private func groupKeys(_ items: [Syntax], in scope: Scope) throws -> [Syntax] {
        guard select.text("aggregate_handling") != "FORCE_AGGREGATES" else {
            let keys: [Syntax] = items.filter {
                $0.parts(where: isAggregate).isEmpty && $0.contains("COLUMN_REF", "SUBQUERY")
                    && !$0.contains("WINDOW")
            }
            // Whether a subquery becomes a key depends on the columns that it uses.
            guard
                keys.contains(where: { $0.contains("COLUMN_REF") })
                    || keys.isEmpty && !items.parts(where: isAggregate).isEmpty
            else {
                throw UnsupportedConstruct("GROUP BY ALL without a plain group column")
            }
            return keys
        }
        return try select.list("group_expressions").map {
            try $0.integer == nil
                ? scope.resolve($0) : Modifiers.resolve($0, items: items, named: [], in: scope)
        }
    }

    /// Aggregates the rows of each session in the stage of the sessions.
    private func group(
        _ node: inout Node, by sessions: SessionPlanner, calls: [Syntax], _ outputs: inout Outputs,
        _ expressions: ExpressionPlanner
    ) async throws {
        node = sessions.input
        let own = try await query.builder.session(
            of: sessions.session.time, gapMicroseconds: sessions.session.gapMicroseconds)
        let values = try await AggregatePlanner(calls, on: &node, expressions).plan(
            &node, by: sessions.keys, session: own)
        let bounds = [sessions.session.start, sessions.session.end].map { Syntax(column: $0) }
        let columns = try await query.builder.define(values, on: &node)
        outputs.replace(calls, with: columns)
        let references = outputs.all.parts { part in bounds.contains { $0.name == part.name } }
        outputs.replace(
            references,
            with: references.map { $0.name == sessions.session.start ? own.start : own.end })
    }

    /// Each grouping set is an aggregate of its own.
    private func group(
        _ node: inout Node, by keys: [Syntax], _ outputs: inout Outputs,
        _ expressions: ExpressionPlanner, sessions: SessionPlanner?
    ) async throws {
        let (calls, groupings): ([Syntax], [Syntax]) = (
            outputs.all.parts(where: query.functions.isAggregate),
            outputs.all.parts { $0.type == "GROUPING_FUNCTION" }
        )
        if let sessions, node == sessions.relation.node, groupings.isEmpty,
            select.list("group_sets").count <= 1, query.domain.isEmpty,
            case let names = keys.compactMap(\.name), names.count == keys.count,
            sessions.isGrouped(by: names, calls: calls)
        {
            return try await group(&node, by: sessions, calls: calls, &outputs, expressions)
        }
        let keyColumns: [Column] = try await expressions.define(keys, on: &node)
        let planner: AggregatePlanner = try await AggregatePlanner(calls, on: &node, expressions)
        let given: [[Column]] = select.list("group_sets").map {
            ($0.arrayValue ?? []).compactMap(\.integerValue).map { keyColumns[Int($0)] }
        }
        var branches: [(node: Node, expressions: [String])] = []
        for set in given.isEmpty ? [keyColumns] : given {
            var branch: Node = node
            let values: [String] = try await planner.plan(&branch, by: set)
            let masks: [String] = groupings.map { call in
                let mask: Int = call.arguments.reduce(0) { mask, key in
                    mask << 1
                        | (keys.firstIndex(of: key).map { set.contains(keyColumns[$0]) } == true
                            ? 0 : 1)
                }
                return "CAST(\(mask) AS BIGINT)"
            }
            branches.append(
                (
                    branch,
                    values + masks
                        + keyColumns.map {
                            set.contains($0) ? $0 : query.builder.plan.null(like: $0)
                        }
                ))
        }
        let columns: [Column]
        if branches.count > 1 {
            (node, columns) = try await query.builder.union(branches, keeping: query.domain)
        } else {
            node = branches[0].node
            columns = try await query.builder.define(branches[0].expressions, on: &node)
        }
        // A literal that equals a constant key may be an argument that must stay constant.
        let pairs: [(Syntax, Column)] = zip(calls + groupings + keys, columns).filter {
            $0.0.category != "CONSTANT" || branches.count > 1
        }
        outputs.replace(pairs.map(\.0), with: pairs.map(\.1))
    }
}
