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
            matches = try await inner([domain, matches], on: joining.map { $0.renaming(names) })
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

    /// The distinct values of some columns, under new names.
    func domain(_ columns: [Column], of node: Node) throws -> (node: Node, columns: [Column]) {
        var domain = try distinct(columns, of: node)
        let renamed = try builder.rename(columns, of: &domain)
        return (domain, renamed)
    }

    /// The same under their own names. Subqueries of the same rows share the stage.
    func distinct(_ columns: [Column], of node: Node) throws -> Node {
        var domain = node
        while let input = preservedInput(of: domain),
            columns.allSatisfy(plan[input].columns.contains)
        { domain = input }
        if case .aggregate(_, columns, let states) = plan[domain].kind, plan[domain].session == nil,
            states.count == 1,
            !columns.isEmpty
        {
            return domain
        }
        if let known = plan.operators.firstIndex(where: {
            guard case .aggregate(domain, columns, let states) = $0.kind else { return false }
            return states.count == 1
        }) {
            domain = known
        } else {
            try builder.group(&domain, by: columns)
        }
        return domain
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
        (join.leftBounds, join.rightBounds) = (
            bounds(conditions, of: left, by: right), bounds(conditions, of: right, by: left)
        )
        return try builder.add(
            .join(join: join), columns: plan[join.left].columns + plan[join.right].columns)
    }

    /// The bounds that one operator's rows set for a column of another. Two limits are better than one, and times than numbers.
    private func bounds(_ conditions: [Conjunct], of node: Node, by other: Node) -> Bounds? {
        let all = conditions.flatMap(\.ranges).filter {
            covers([node], $0.column) && $0.operands.allSatisfy(plan[other].columns.contains)
        }
        func score(_ bounds: Bounds) -> Int {
            (bounds.isNarrow ? 2 : 0) + (plan.isTime(bounds.column) ? 1 : 0)
        }
        return all.map(\.column).map { column in
            let own = all.filter { $0.column == column }
            return Bounds(
                column: column, low: own.compactMap(\.low).first, high: own.compactMap(\.high).first
            )
        }.filter { score($0) > 0 }.max { score($0) < score($1) }
    }

    func asOf(_ left: Node, _ right: Node, on conditions: [Conjunct], isOuter: Bool) async throws
        -> Node
    {
        let others = conditions.filter { key($0, left, right) == nil }
        guard others.count == 1, let (one, sign, other) = others[0].inequality,
            let order = key(.equal(one, other), left, right)
        else {
            throw UnsupportedConstruct(
                "an ASOF JOIN with conditions beyond equalities and one inequality")
        }
        var (left, right) = (left, right)
        var pairs = try await keys(conditions + [.equal(one, other)], &left, &right)
        // Sort keys depend on the type.
        for (position, pair) in pairs.enumerated()
        where plan.type(of: pair.left) != plan.type(of: pair.right) {
            if position < pairs.count - 1, plan.isExact(pair.left, pair.right) { continue }
            guard let type = try await builder.commonType(of: [pair.left, pair.right]) else {
                throw UnsupportedConstruct(
                    "an ASOF JOIN of \(plan.type(of: pair.left)) with \(plan.type(of: pair.right)) without a cast"
                )
            }
            pairs[position].left = try await builder.cast([pair.left], to: type, on: &left)[0]
            pairs[position].right = try await builder.cast([pair.right], to: type, on: &right)[0]
        }
        let last = pairs.removeLast()
        guard plan.isPlainlyOrdered(last.right) else {
            throw UnsupportedConstruct("an ASOF JOIN by the type \(plan.type(of: last.right))")
        }
        let asOf = AsOf(
            left: last.left, sign: order.left == one ? sign : sign.reversed, right: last.right)
        let window = Window.arrangement(
            of: right, keys: pairs.map(\.right),
            order: [asOf.right + (asOf.sign.isGreater ? "" : " DESC")])
        right = try builder.add(.window(window: window), columns: plan[right].columns)
        let join = Join(
            left: left, right: right, isOuter: isOuter, keys: pairs,
            leftBounds: Bounds(column: asOf.left), asOf: asOf)
        return try builder.add(.join(join: join), columns: plan[left].columns + plan[right].columns)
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
