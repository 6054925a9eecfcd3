/// Reads the relations of `FROM`, and adds them to a scope.
struct FromReader {
    /// Has the columns for which `*` stands.
    struct Input {
        /// It is nil if they are unknown.
        var columns: [Operand]? = []
        /// Whether a join has merged columns, which PostgreSQL lists first and DuckDB does not.
        var isReordered: Bool = false

        func followed(by other: Input) -> Input {
            Input(
                columns: columns.flatMap { own in other.columns.map { own + $0 } },
                isReordered: isReordered || other.isReordered)
        }
    }

    let cursor: Cursor
    let scope: Scope

    private static let joinWords: Set<String> = Keywords.words(
        "natural cross inner left right full outer asof semi anti positional")
    private static let windowFunctions: Set<String> = ["tumble", "hop", "session"]
    /// Each name of a column is looked up in all of them.
    private static let relationCountMax: Int = 1000

    private var queries: QueryReader { QueryReader(cursor: cursor, outer: scope) }

    func readList() throws -> Input {
        try cursor.list(read).reduce(Input()) {
            try cursor.spend($0.columns?.count ?? 0)
            return $0.followed(by: $1)
        }
    }

    /// Reads a relation, and those that are joined to it.
    func read() throws -> Input {
        let first: Int = scope.relations.count
        var left: Input = try cursor.nested(primary)
        while isAtJoin {
            let isNatural: Bool = cursor.key == "natural"
            let (side, middle): (String, Int) = (
                cursor.peek(isNatural ? 1 : 0), scope.relations.count
            )
            while !cursor.take("join") { cursor.position += 1 }
            let right: Input = try cursor.nested(primary)
            for (index, relation) in scope.relations.enumerated().dropFirst(first)
            where side == "full" || side == (index < middle ? "right" : "left") {
                relation.isOptional = true
            }
            var merged: [String] = []
            if isNatural {
                let names: Set<String> = Set((right.columns ?? []).compactMap(\.label))
                merged = (left.columns ?? []).compactMap(\.label).filter(names.contains)
            } else if cursor.take("using") {
                merged = try cursor.nameList()
            } else if cursor.take("on") {
                try ExpressionReader(cursor: cursor, scope: scope).readFilter()
            }
            try cursor.spend(left.columns?.count ?? 0)
            left = try merging(merged, in: left.followed(by: right))
        }
        return left
    }

    private var isAtJoin: Bool {
        var distance: Int = 0
        while distance < 4, Self.joinWords.contains(cursor.peek(distance)) { distance += 1 }
        return cursor.peek(distance) == "join"
    }

    private func merging(_ names: [String], in input: Input) throws -> Input {
        guard !names.isEmpty, let all = input.columns else { return input }
        try cursor.spend(16 * names.count * all.count)
        let merged: [Operand] = try names.compactMap { name in
            let pair: [Operand] = all.filter { $0.label == name }
            // PostgreSQL gives the merged column the common type, and DuckDB that of one side.
            if cursor.isWhole, pair.count == 2, !pair[0].type.matches(pair[1].type),
                !pair.allSatisfy(\.type.isInteger), !pair.contains(where: { $0.type.is(.other) })
            {
                throw DialectError.unsupported("USING for columns of different types", "use ON")
            }
            if cursor.isWhole, pair.first?.type.is(.jsonb) == true {
                throw DialectError.unsupported("USING for jsonb", "use ON")
            }
            var operand: Operand? = pair.first
            operand?.rewritten = name.quotedName
            return operand
        }
        return Input(
            columns: merged + all.filter { !names.contains($0.label ?? "") }, isReordered: true)
    }

    private func primary() throws -> Input {
        let start: Int = cursor.position
        guard scope.relations.count < Self.relationCountMax else { throw Cursor.tooDeep }
        cursor.take("lateral")
        if cursor.key == "(" {
            guard cursor.beginsQuery(at: cursor.position + 1) else {
                let count: Int = scope.relations.count
                let joined: Input = try cursor.parenthesized(read)
                // Without a join, it is a statement of DuckDB such as `DESCRIBE t`.
                guard scope.relations.count > count + 1 else { throw cursor.unexpected }
                return joined
            }
            let columns: [OutputColumn]? = try queries.subquery(namesColumns: true)
            let alias: Alias = try readAlias()
            return try add(queries.outline(columns, named: alias.columns), as: alias.name)
        }
        if cursor.key == "only" {
            cursor.draft.replace(cursor.position, with: "")
            cursor.position += 1
        }
        let isQualified: Bool = cursor.peek() == "."
        guard cursor.peek(isQualified ? 3 : 1) != "(" else { return try function(from: start) }
        let (name, outline) = try table()
        let alias: Alias = try readAlias()
        if cursor.take("tablesample") {
            _ = try cursor.name()
            cursor.skip()
            if cursor.take("repeatable") { cursor.skip() }
        }
        return try add(outline?.renaming(alias.columns), as: alias.name ?? name)
    }

    /// Reads the name of a table, view or common table.
    ///
    /// - Parameter isTarget: whether the statement changes it, so that it is no common table.
    func table(isTarget: Bool = false) throws -> (name: String, outline: RelationOutline?) {
        let start: Int = cursor.position
        let parts: [String] = try cursor.dottedName()
        let name: String = parts[parts.count - 1]
        if parts.count == 1, !isTarget, let common = scope.commonTable(named: name) {
            return (name, common)
        }
        if let table = cursor.catalog.table(named: parts) {
            cursor.readsTables = true
            return (name, table)
        }
        let isInCatalog: Bool = cursor.catalog.isCatalogRelation(parts)
        if isInCatalog { cursor.readsCatalog = true } else { cursor.readsTables = true }
        guard isInCatalog ? cursor.describesCatalog : cursor.describes else { return (name, nil) }
        let query: String = "SELECT * FROM \(cursor.draft.text(start..<cursor.position))"
        return (name, cursor.catalog.describe(query, isRequired: cursor.isWhole))
    }

    typealias Alias = (name: String?, columns: [String])

    private func readAlias() throws -> Alias {
        guard !isAtJoin, let name = try cursor.alias(before: ["pivot", "unpivot", "at"]) else {
            return (nil, [])
        }
        return (name, cursor.key == "(" ? try cursor.nameList() : [])
    }

    @discardableResult
    func add(_ outline: RelationOutline?, as name: String?) throws -> Input {
        try cursor.spend(onColumns: outline?.columns.count)
        let relation = Scope.Relation(name: name, outline: outline)
        scope.relations.append(relation)
        return Input(columns: outline == nil ? nil : relation.operands)
    }

    private func function(from start: Int) throws -> Input {
        if cursor.key == "table" {
            cursor.position += 1
            let outline: RelationOutline? = try cursor.parenthesized(window)
            return try add(outline, as: readAlias().name)
        }
        if Self.windowFunctions.contains(cursor.key) {
            let name: String = cursor.key
            return try add(window(), as: readAlias().name ?? name)
        }
        let call: Call = try CallReader(cursor: cursor, scope: scope).readCall()
        let hasOrdinality: Bool = cursor.take("with", "ordinality")
        let alias: Alias = try readAlias()
        let rows = FunctionRows(
            cursor: cursor, call: call, alias: alias, hasOrdinality: hasOrdinality)
        let input: Input = try add(
            rows.translate(start..<cursor.position), as: alias.name ?? call.name)
        scope.relations.last?.isFunction =
            cursor.isWhole || RuleBook.additions.contains(call.name) && call.name.hasPrefix("json")
        return input
    }

    /// Reads `TUMBLE`, `HOP` or `SESSION`, whose other arguments are names and constants.
    private func window() throws -> RelationOutline? {
        cursor.position += 1
        return try cursor.parenthesized {
            cursor.take("table")
            var outline: RelationOutline? =
                cursor.key == "("
                ? try queries.outline(queries.subquery(namesColumns: true), named: [])
                : try table().outline
            cursor.skip(to: [","])
            while cursor.tokens.key(cursor.position) == ",",
                outline?.columns.last?.name != "window_end"
            {
                cursor.position += 1
                try cursor.spend(onColumns: outline?.columns.count)
                let name: String? = cursor.tokens.name(
                    cursor.position + (cursor.key == "descriptor" ? 2 : 0))
                if let time = outline?.columns.first(where: {
                    $0.name.lowercased() == name?.lowercased()
                }),
                    time.type.is(.date, .timestamp, .timestamptz)
                {
                    cursor.respellName(at: cursor.position + (cursor.key == "descriptor" ? 2 : 0))
                    outline?.columns += [("window_start", time.type), ("window_end", time.type)]
                }
                cursor.skip(to: [","])
            }
            cursor.skip(to: [])
            outline?.primaryKey = []
            return outline?.columns.last?.name == "window_end" ? outline : nil
        }
    }
}

extension RelationOutline {
    /// Gives the first columns other names.
    func renaming(_ names: [String]) -> RelationOutline {
        guard !names.isEmpty else { return self }
        return RelationOutline(
            columns: columns.enumerated().map { ($0 < names.count ? names[$0] : $1.name, $1.type) })
    }
}
