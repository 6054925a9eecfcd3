internal import MarbleJSON

/// Plans the items of `FROM`. Inner joins stay open, so that the conditions of `WHERE` can become their keys.
struct FromPlanner {
    let query: QueryPlanner
    var parts: [Node] = []
    var conditions: [Conjunct] = []
    private(set) var entries: [Scope.Entry] = []

    /// The last `SESSION(…)` among the items.
    private(set) var sessions: SessionPlanner?

    private static let listFunctions: Set<String> = ["unnest", "range", "generate_series"]

    private var builder: PlanBuilder { query.builder }

    init(_ query: QueryPlanner) { self.query = query }

    /// Joins all parts into one.
    mutating func close() async throws -> Node {
        (parts, conditions) = ([try await query.joins.inner(parts, on: conditions)], [])
        return parts[0]
    }

    /// Joins the parts that have some columns, and those that conditions connect with them, into the first part. A later condition may
    /// still connect the others.
    private mutating func close(around columns: [Column]) async throws -> Node {
        var (chosen, sought): ([Node], Set<Column>) = ([], Set(columns))
        var own: [Conjunct] = []
        while let position = parts.firstIndex(where: {
            !sought.isDisjoint(with: builder.plan[$0].columns)
        }) {
            let found: [Column] = builder.plan[parts[position]].columns
            chosen.append(parts.remove(at: position))
            own += conditions.filter { $0.sql.columns.contains(where: found.contains) }
            conditions.removeAll { $0.sql.columns.contains(where: found.contains) }
            sought.formUnion(own.flatMap(\.sql.columns))
        }
        parts.insert(try await query.joins.inner(chosen, on: own), at: 0)
        return parts[0]
    }

    /// Applies a resolved condition.
    mutating func filter(by condition: Syntax, in scope: Scope) async throws {
        let expressions: ExpressionPlanner = ExpressionPlanner(query: query, scope: scope)
        conditions += try await builder.conjuncts(
            condition.conjuncts.filter { !$0.contains("SUBQUERY") && !$0.readsClock })
        var others: [Syntax] = []
        for conjunct in condition.conjuncts
        where conjunct.contains("SUBQUERY") || conjunct.readsClock {
            let subqueries: [Syntax] = conjunct.subqueries
            guard conjunct.type == "COMPARE_EQUAL", subqueries.count == 1,
                conjunct.sides.contains(subqueries[0]),
                subqueries[0].text("subquery_type") == "SCALAR"
            else {
                others.append(conjunct)
                continue
            }
            // No row passes without a value, so the subquery is one more part, and its value a key.
            var result: ExpressionPlanner.Scalar = try await expressions.scalar(subqueries[0].query)
            { try await close(around: $0) }
            let value: [Column] = try await builder.define([result.value], on: &result.node)
            parts.append(result.node)
            conditions +=
                try await result.links
                + builder.conjuncts([conjunct.replacing(subqueries, with: value)])
        }
        for conjunct in others {
            if try await filterPart(by: conjunct, expressions) { continue }
            var node: Node = try await close()
            try await expressions.filter(&node, by: conjunct)
            parts = [node]
        }
    }

    /// Applies a dynamic filter before the joins, if it concerns only one part.
    private mutating func filterPart(by condition: Syntax, _ expressions: ExpressionPlanner)
        async throws -> Bool
    {
        let own = condition.references.filter { Clock(rawValue: $0) == nil }
        guard parts.count > 1,
            expressions.thresholds.canMove(condition) || condition.readsClock && !own.isEmpty,
            try await query.columns(of: condition, in: expressions.scope) == own,
            let position = parts.firstIndex(where: {
                own.allSatisfy(builder.plan[$0].columns.contains)
            })
        else { return false }
        var node = parts[position]
        let columns = builder.plan[node].columns
        try builder.filter(
            &node, by: conditions.filter { $0.sql.columns.allSatisfy(columns.contains) })
        conditions.removeAll { $0.sql.columns.allSatisfy(columns.contains) }
        try await expressions.filter(&node, by: condition)
        parts[position] = node
        return true
    }

    mutating func add(_ table: Syntax) async throws {
        guard table.child("sample") == nil, table.child("at_clause") == nil else {
            throw UnsupportedConstruct("SAMPLE or AT")
        }
        switch table.type {
        case "EMPTY": break
        case "BASE_TABLE": try await add(relation(named: table), as: table)
        case "SUBQUERY":
            if let own = try await SessionPlanner(table.query, in: query) {
                sessions = own
                parts.append(own.relation.node)
                return name(own.relation, as: table)
            }
            let (relation, links): (Relation, [Conjunct]) = try await subquery(table)
            try add(relation, as: table, links: links)
            conditions += links
        case "JOIN": try await add(join: table)
        case "EXPRESSION_LIST", "TABLE_FUNCTION": try await add(computed: table)
        case "PIVOT" where !table.list("unpivot_names").isEmpty:
            throw UnsupportedConstruct("UNPIVOT")
        default:
            throw UnsupportedConstruct(
                table.type == "SHOW_REF" ? "DESCRIBE, SHOW or SUMMARIZE" : table.type)
        }
    }

    private mutating func subquery(_ table: Syntax) async throws -> (
        relation: Relation, links: [Conjunct]
    ) {
        let query: QueryPlanner = query
        return try await query.plan(subquery: table.query, in: query.scope(entries)) {
            try await close(around: $0)
        }
    }

    private mutating func add(_ relation: Relation, as table: Syntax, links: [Conjunct] = []) throws
    {
        var own: Relation = relation
        own.columns = try builder.rename(
            relation.columns, of: &own.node, keeping: links.compactMap(\.equality?.right))
        parts.append(own.node)
        name(own, as: table)
    }

    private mutating func name(_ relation: Relation, as table: Syntax) {
        let alias: String =
            [table.text("alias"), table.text("table_name"), table["function"]?.function ?? ""].first
        { !$0.isEmpty } ?? "unnamed_subquery"
        entries += zip(relation.aliased(table.texts("column_name_alias")).names, relation.columns)
            .map { Scope.Entry(table: alias, name: $0, column: $1) }
        // A function's name stays valid if its column is named after the table's alias.
        guard let call = table.child("function"), table.texts("column_name_alias").isEmpty,
            let column = relation.columns.first, let first = relation.names.first,
            first.folded != call.function.folded
        else { return }
        entries.append(
            Scope.Entry(table: alias, name: call.function, column: column, isSynonym: true))
    }

    private func relation(named table: Syntax) async throws -> Relation {
        let (schema, name): (String, String) = (table.text("schema_name"), table.text("table_name"))
        if schema.isEmpty, let common = query.commonTables[name.folded] { return common }
        if let view = query.views[name.folded] { return view }
        guard [[], "main".folded].contains(schema.folded), let stored = query.tableName(name) else {
            throw UnsupportedConstruct("the catalog view \(name)")
        }
        let described: [(name: String, type: String)] = try await builder.binder.describe(
            "SELECT * FROM \(stored.quotedName)")
        let (columns, names): ([Column], [String]) = (
            described.map { builder.newColumn($0.type) }, described.map(\.name)
        )
        return Relation(
            node: try builder.add(
                .source(
                    table: stored, names: Dictionary(uniqueKeysWithValues: zip(columns, names))),
                columns: columns), columns: columns, names: names)
    }

    /// `VALUES`, or a table function.
    private mutating func add(computed table: Syntax) async throws {
        let resolved: Syntax = try table.mappingOperands(query.scope(entries).resolve)
        let call: Syntax? = resolved.child("function")
        if let call, !Self.listFunctions.contains(call.function) {
            throw UnsupportedConstruct("the table function \(call.function)()")
        }
        guard resolved.contains("COLUMN_REF", "SUBQUERY") else {
            let select: String = "SELECT * FROM \(try await builder.binder.text(ofTable: table))"
            let described: [(name: String, type: String)] = try await builder.binder.describe(
                select)
            let columns: [Column] = described.map { builder.newColumn($0.type) }
            let node: Node = try builder.add(
                .constant(sql: "(\(select)) AS marble_constant(\(columns.list))"), columns: columns)
            return try add(
                Relation(node: node, columns: columns, names: described.map(\.name)), as: table)
        }
        guard let call else { throw UnsupportedConstruct("a correlated VALUES") }
        try await expand(call, as: table, keepsEmpty: false)
    }

    /// Repeats each row for the results of a resolved list function.
    private mutating func expand(_ call: Syntax, as table: Syntax, keepsEmpty: Bool) async throws {
        let (scope, isNumbered): (Scope, Bool) = (
            query.scope(entries), table.text("with_ordinality") == "WITH_ORDINALITY"
        )
        guard call.function != "unnest" || call.arguments.count == 1 else {
            throw UnsupportedConstruct("a correlated unnest() with several arguments")
        }
        var node: Node = try await close(around: query.columns(of: call, in: scope))
        let list: Column = try await ExpressionPlanner(query: query, scope: scope).define(
            call.function == "unnest" ? call.arguments : [call], on: &node)[0]
        let items: [String] =
            ["unnest(\(list))"] + (isNumbered ? ["unnest(generate_series(1, len(\(list))))"] : [])
        // Shorter lists are padded with nulls.
        let all: [String] = items + (keepsEmpty ? ["unnest([0])"] : [])
        let columns: [Column] = try await builder.define(all, on: &node, expanding: all)
        parts[0] = node
        // With ordinality, the alias of a correlated function stands for the whole row.
        var columnName: String = call.function
        if !isNumbered { columnName = try await self.columnName(of: call, as: table) }
        name(
            Relation(
                node: node, columns: Array(columns.prefix(items.count)),
                names: [columnName, "ordinality"]), as: table)
    }

    /// DuckDB 2 names a list function's column after the table's alias, as PostgreSQL does. DuckDB 1.5 doesn't.
    private func columnName(of call: Syntax, as table: Syntax) async throws -> String {
        let alias: String = table.text("alias")
        guard !alias.isEmpty, table.texts("column_name_alias").isEmpty else { return call.function }
        let probe: [(name: String, type: String)] = try await builder.binder.describe(
            "SELECT * FROM range(1) AS marble_alias")
        return probe.first?.name == "marble_alias" ? alias : call.function
    }

    // MARK: Joins

    private mutating func add(join: Syntax) async throws {
        let isAsOf =
            join.text("ref_type") == "ASOF"
            && (query.functions.usesVersion2 || !query.functions.isIncremental)
        guard isAsOf || ["REGULAR", "CROSS", "NATURAL"].contains(join.text("ref_type")),
            join.text("alias").isEmpty,
            let left = join.child("left"), let right = join.child("right")
        else {
            throw UnsupportedConstruct(
                join.text("alias").isEmpty ? "\(join.text("ref_type")) JOIN" : "an alias of a join")
        }
        guard join.text("join_type") == "INNER", !isAsOf else {
            var outer: FromPlanner = FromPlanner(query)
            try await outer.add(left)
            try await outer.add(right, by: join)
            parts.append(try await outer.close())
            entries += outer.entries
            return
        }
        let start: Int = entries.count
        try await add(left)
        let middle: Int = entries.count
        try await add(right)
        if let condition = join.child("condition") {
            let scope: Scope = query.scope(Array(entries[start...] + entries[..<start]))
            try await filter(by: scope.resolve(condition), in: scope)
        }
        let pairs: [(left: Int, right: Int)] = sharedColumns(of: join, start..<middle)
        conditions += pairs.map { .equal(entries[$0.left].column, entries[$0.right].column) }
        merge(pairs, into: pairs.map { entries[$0.left].column })
    }

    /// An outer, semi, anti or ASOF join of all parts with a table.
    private mutating func add(_ table: Syntax, by join: Syntax) async throws {
        let (kind, middle, joins): (String, Int, JoinPlanner) = (
            join.text("join_type"), entries.count, query.joins
        )
        if kind == "LEFT", let call = table.child("function"),
            Self.listFunctions.contains(call.function), call.contains("COLUMN_REF"),
            table.child("sample") == nil
        {
            guard let condition = join.child("condition"),
                !condition.contains("COLUMN_REF", "SUBQUERY"),
                try await builder.binder.value(
                    of: builder.binder.text(of: [query.scope([]).resolve(condition)])[0]) == "true"
            else { throw UnsupportedConstruct("LEFT JOIN \(call.function)() without ON true") }
            return try await expand(query.scope(entries).resolve(call), as: table, keepsEmpty: true)
        }
        var (other, conditions): (FromPlanner, [Conjunct]) = (FromPlanner(query), [])
        if table.type == "SUBQUERY", table.child("sample") == nil {
            let relation: Relation
            (relation, conditions) = try await subquery(table)
            try other.add(relation, as: table, links: conditions)
        } else {
            try await other.add(table)
        }
        var (left, right): (Node, Node) = try await (close(), other.close())
        entries += other.entries
        if let condition = try join.child("condition").map(query.scope(entries).resolve) {
            conditions += try await builder.conjuncts(lift(condition, &left, &right).conjuncts)
        }
        let pairs: [(left: Int, right: Int)] = sharedColumns(of: join, 0..<middle)
        let isAsOf = join.text("ref_type") == "ASOF"
        for (own, other) in pairs.map({ (entries[$0.left], entries[$0.right]) }) {
            let isOrder = isAsOf && own.name.folded == join.texts("using_columns").last?.folded
            conditions.append(
                isOrder
                    ? Conjunct(
                        sql: "\(own.column) >= \(other.column)",
                        inequality: (own.column, .atLeast, other.column))
                    : .equal(own.column, other.column))
        }
        var merged: [Column] = pairs.map { entries[kind == "RIGHT" ? $0.right : $0.left].column }
        switch kind {
        case _ where isAsOf:
            guard ["INNER", "LEFT"].contains(kind) else {
                throw UnsupportedConstruct("ASOF \(kind) JOIN")
            }
            parts = [try await joins.asOf(left, right, on: conditions, isOuter: kind == "LEFT")]
        case "LEFT": parts = [try await joins.left(left, right, on: conditions)]
        case "RIGHT": parts = [try await joins.left(right, left, on: conditions)]
        case "FULL", "OUTER":
            var node: Node = try await joins.full(left, right, on: conditions)
            merged = try await builder.define(
                pairs.map {
                    JoinPlanner.coalescing([entries[$0.left].column, entries[$0.right].column])
                },
                on: &node)
            parts = [node]
        case "SEMI", "ANTI":
            parts = [try await joins.semi(left, right, on: conditions, isAnti: kind == "ANTI")]
            return entries.removeSubrange(middle...)
        default: throw UnsupportedConstruct("\(kind) JOIN")
        }
        merge(pairs, into: merged)
    }

    /// Replaces each subquery and each comparison with the clock in a join's resolved condition with columns of the side that it reads.
    private func lift(_ condition: Syntax, _ left: inout Node, _ right: inout Node) async throws
        -> Syntax
    {
        let expressions: ExpressionPlanner = ExpressionPlanner(
            query: query, scope: query.scope(entries))
        var values: [Syntax] = []
        let lifted = [condition].parts {
            $0.category == "SUBQUERY" || $0.readsClock && expressions.thresholds.isCandidate($0)
        }
        for subquery in lifted {
            let used: [Column] = try await query.columns(of: subquery, in: expressions.scope)
            if used.allSatisfy(builder.plan[right].columns.contains) {
                values += try await expressions.lift([subquery], on: &right)
            } else if used.allSatisfy(builder.plan[left].columns.contains) {
                values += try await expressions.lift([subquery], on: &left)
            } else {
                throw UnsupportedConstruct(
                    "a subquery that reads both sides of an outer, semi or anti join")
            }
        }
        return condition.replacing(lifted, withExpressions: values)
    }

    /// The entries that `USING` or `NATURAL` compares, in the order of the left side.
    private func sharedColumns(of join: Syntax, _ left: Range<Int>) -> [(left: Int, right: Int)] {
        let names: [[UInt8]] = join.texts("using_columns").map(\.folded)
        return left.compactMap { position in
            let name: [UInt8] = entries[position].name.folded
            let isImplied: Bool = join.text("ref_type") == "NATURAL" && !entries[position].isSynonym
            guard !entries[position].needsQualifier, names.contains(name) || isImplied
            else { return nil }
            return entries[left.upperBound...].firstIndex {
                !$0.needsQualifier && $0.name.folded == name
            }.map { (position, $0) }
        }
    }

    private mutating func merge(_ pairs: [(left: Int, right: Int)], into columns: [Column]) {
        for position in pairs.flatMap({ [$0.left, $0.right] }) {
            entries[position].needsQualifier = true
        }
        let positions: [Int] = pairs.map { entries[$0.left].isSynonym ? $0.right : $0.left }
        for (position, column) in zip(positions, columns).sorted(by: { $0.0 > $1.0 }) {
            let own: Scope.Entry = entries[position]
            entries.insert(
                Scope.Entry(name: own.name, column: column, isSynonym: own.isSynonym), at: position)
        }
    }
}
