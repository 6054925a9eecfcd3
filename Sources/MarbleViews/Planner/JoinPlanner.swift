/// Expresses every kind of join by inner and left joins.
struct JoinPlanner {
    let builder: PlanBuilder

    private var plan: ViewPlan { builder.plan }

    /// Joins operators in an order that avoids cross products, and applies each condition as early as possible.
    func inner(_ given: [Node], on conditions: [Conjunct]) async throws -> Node {
        var (parts, open): ([Node], [Conjunct]) = (given, conditions)
        if parts.isEmpty {
            parts = [try builder.add(.constant(sql: Operator.singleRow), columns: [])]
        }
        func take(within nodes: Node...) -> [Conjunct] {
            defer { open.removeAll { covers(nodes, $0.sql) } }
            return open.filter { covers(nodes, $0.sql) }
        }
        for position in parts.indices {
            let own: [Conjunct] = take(within: parts[position])
            try builder.filter(&parts[position], by: own)
        }
        var node: Node = parts.removeFirst()
        while !parts.isEmpty {
            let next: Node = parts.remove(
                at: parts.firstIndex { part in open.contains { key($0, node, part) != nil } } ?? 0)
            node = try await join(node, next, on: take(within: node, next), isOuter: false)
        }
        try builder.filter(&node, by: open)
        return node
    }

    func left(_ left: Node, _ right: Node, on conditions: [Conjunct]) async throws -> Node {
        var filtered: Node = right
        try builder.filter(&filtered, by: conditions.filter { covers([right], $0.sql) })
        return try await join(
            left, filtered, on: conditions.filter { !covers([right], $0.sql) }, isOuter: true)
    }

    /// The `COALESCE` of two keys is a plain column in each branch, so later joins can look up rows by it.
    func full(_ left: Node, _ right: Node, on conditions: [Conjunct]) async throws -> Node {
        var merged: [(column: Column, left: Column, right: Column)] = []
        for key in conditions.compactMap({ key($0, left, right) }) {
            let own: Column = builder.synonyms[key.left] ?? key.left
            guard plan[left].columns.contains(own), let type = plan.types[key.right],
                type == plan.types[own]
            else { continue }
            let column: Column = builder.newColumn(type)
            builder.synonyms[Self.coalescing(key.left.columns + [key.right])] = column
            merged.append((column, own, key.right))
        }
        let both: [Column] = plan[left].columns + plan[right].columns
        let columns: [Column] = both + merged.map(\.column)
        let joined: Node = try await builder.select(
            both + merged.map(\.left), as: columns, from: self.left(left, right, on: conditions))
        let unmatched: Node = try await builder.select(
            plan[left].columns.map { _ in "NULL" } + plan[right].columns + merged.map(\.right),
            as: columns,
            from: semi(right, left, on: conditions, isAnti: true))
        return try builder.add(.union(inputs: [joined, unmatched]), columns: columns)
    }

    /// As DuckDB prints it.
    static func coalescing(_ columns: [Column]) -> String { "COALESCE(\(columns.list))" }

    func semi(_ left: Node, _ right: Node, on conditions: [Conjunct], isAnti: Bool) async throws
        -> Node
    {
        var node: Node = left
        let mark: Column = try await mark(&node, matching: right, on: conditions)
        try builder.filter(&node, by: [Conjunct(sql: "\(mark) IS \(isAnti ? "" : "NOT ")NULL")])
        return try builder.select(plan[left].columns, as: plan[left].columns, from: node)
    }

    /// Adds a column that is null unless a row has a match. The matches are counted by key, so only the first and the last one of a
    /// key change any row.
    func mark(_ node: inout Node, matching right: Node, on conditions: [Conjunct]) async throws
        -> Column
    {
        var (matches, left): (Node, Node) = (right, node)
        try builder.filter(&matches, by: conditions.filter { covers([right], $0.sql) })
        let joining: [Conjunct] = conditions.filter { !covers([right], $0.sql) }
        var keys: [Join.Key] = try await keys(joining, &left, &matches)
        // A conversion could make several keys of the right side match one row.
        if keys.count < joining.count
            || keys.contains(where: { plan.types[$0.left] != plan.types[$0.right] })
        {
            let outer: [Column] = joining.flatMap(\.sql.columns).distinct.filter(
                plan[node].columns.contains)
            let (domain, columns): (Node, [Column]) = try domain(outer, of: node)
            let names: [Column: String] = Dictionary(uniqueKeysWithValues: zip(outer, columns))
            let renamed: [Conjunct] = joining.map { own in
                Conjunct(
                    sql: own.sql.substituting(names),
                    equality: own.equality.map {
                        ($0.left.substituting(names), $0.right.substituting(names), $0.matchesNulls)
                    })
            }
            matches = try await inner([domain, matches], on: renamed)
            keys = zip(outer, columns).map { Join.Key(left: $0, right: $1, matchesNulls: true) }
        }
        let count: Column = try builder.group(&matches, by: keys.map(\.right))
        if keys.isEmpty { try builder.filter(&matches, by: [Conjunct(sql: "\(count) > 0")]) }
        let columns: [Column] =
            keys.map { builder.newColumn(plan.type(of: $0.right)) } + [builder.newColumn("BOOLEAN")]
        matches = try builder.select(keys.map(\.right) + ["true"], as: columns, from: matches)
        node = try await join(
            left, matches,
            on: zip(keys, columns).map { .equal($0.left, $1, matchesNulls: $0.matchesNulls) },
            isOuter: true)
        return columns[keys.count]
    }

    /// The distinct values of some columns, under new names. Subqueries of the same rows share the stage.
    func domain(_ columns: [Column], of node: Node) throws -> (node: Node, columns: [Column]) {
        var domain: Node = node
        while let input = preservedInput(of: domain),
            columns.allSatisfy(plan[input].columns.contains)
        { domain = input }
        if let known = plan.operators.firstIndex(where: {
            guard case .aggregate(domain, columns, let states) = $0.kind else { return false }
            return states.count == 1
        }) {
            domain = known
        } else {
            try builder.group(&domain, by: columns)
        }
        let renamed: [Column] = try builder.rename(columns, of: &domain)
        return (domain, renamed)
    }

    /// The input of which an operator keeps every row.
    private func preservedInput(of node: Node) -> Node? {
        switch plan[node].kind {
        case .project(let input, let definitions, nil) where !definitions.contains(where: \.expands):
            input
        case .join(let join) where join.isOuter: join.left
        default: nil
        }
    }

    private func join(_ left: Node, _ right: Node, on conditions: [Conjunct], isOuter: Bool)
        async throws -> Node
    {
        var join: Join = Join(
            left: left, right: right, isOuter: isOuter, keys: [],
            conditions: conditions.filter { key($0, left, right) == nil }.map(\.sql))
        join.keys = try await keys(conditions, &join.left, &join.right)
        return try builder.add(
            .join(join: join), columns: plan[join.left].columns + plan[join.right].columns)
    }

    /// The equalities between two operators. Computed operands become columns of those.
    private func keys(_ conditions: [Conjunct], _ left: inout Node, _ right: inout Node)
        async throws -> [Join.Key]
    {
        let found: [Join.Key] = conditions.compactMap { key($0, left, right) }
        let lefts: [Column] = try await builder.define(found.map(\.left), on: &left)
        let rights: [Column] = try await builder.define(found.map(\.right), on: &right)
        return found.indices.map {
            Join.Key(left: lefts[$0], right: rights[$0], matchesNulls: found[$0].matchesNulls)
        }
    }

    private func key(_ conjunct: Conjunct, _ left: Node, _ right: Node) -> Join.Key? {
        guard let (one, other, matchesNulls) = conjunct.equality else { return nil }
        return [(one, other), (other, one)].first { covers([left], $0.0) && covers([right], $0.1) }
            .map { Join.Key(left: $0.0, right: $0.1, matchesNulls: matchesNulls) }
    }

    private func covers(_ nodes: [Node], _ sql: String) -> Bool {
        sql.columns.allSatisfy { column in nodes.contains { plan[$0].columns.contains(column) } }
    }
}
