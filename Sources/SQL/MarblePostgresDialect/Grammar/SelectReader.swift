/// Reads one `SELECT`, up to its `ORDER BY`. It reads `FROM` first, because the select list needs the types of its columns.
struct SelectReader {
    let cursor: Cursor
    let scope: Scope

    private var expressions: ExpressionReader { ExpressionReader(cursor: cursor, scope: scope) }
    private var conversions: Conversions { Conversions(cursor: cursor) }

    func read(namesColumns: Bool) throws -> [OutputColumn]? {
        try cursor.expect("select")
        let start: Int = cursor.position
        skipToClause()
        let listEnd: Int = cursor.position
        if cursor.key == "into" {
            throw DialectError.unsupported("SELECT INTO", "use CREATE TABLE … AS")
        }
        var input = FromReader.Input()
        if cursor.take("from") { input = try FromReader(cursor: cursor, scope: scope).readList() }
        if cursor.take("where") { try expressions.readFilter() }
        let rest: Int = cursor.position
        for relation in scope.relations { relation.used = [] }

        cursor.position = start
        let isGrouped: Bool = cursor.tokens.key(rest) == "group"
        let isDistinct: Bool = cursor.take("distinct")
        let distinctOn: Int? = isDistinct && cursor.take("on") ? cursor.position : nil
        if distinctOn != nil { cursor.skip() } else { cursor.take("all") }
        let columns: [OutputColumn]? = try readItems(
            of: input, namesColumns: namesColumns, isGrouped: isDistinct || isGrouped)
        guard cursor.position == listEnd else { throw cursor.unexpected }
        for column in columns ?? [] {
            if case .column(_, column.name) = column.sources[0].form { continue }
            scope.aliases.insert(column.name)
        }
        if let distinctOn {
            if cursor.isWhole, columns?.contains(where: { $0.sources[0].returnsSet }) == true {
                throw DialectError.unsupported(
                    "DISTINCT ON with a function that returns rows", "use a subquery")
            }
            cursor.position = distinctOn
            _ = try cursor.parenthesized { try cursor.list { try readKey(columns ?? []) } }
        }

        cursor.position = rest
        var keys: [Operand] = []
        if cursor.take("group", "by"), !cursor.take("all") {
            keys = try cursor.list { try readGrouping(columns ?? []) }.compactMap(\.self)
        }
        let keysEnd: Int = cursor.position
        if cursor.take("having") { try expressions.readFilter() }
        if cursor.take("window") {
            _ = try cursor.list {
                _ = try cursor.name()
                try cursor.expect("as")
                try OrderReader(cursor: cursor, scope: scope).readWindow()
            }
        }
        if cursor.take("qualify") { try expressions.readFilter() }
        if cursor.isWhole { try addDependentColumns(to: keys, before: keysEnd) }
        return columns
    }

    private func skipToClause() {
        while !cursor.isAtClose, !cursor.isAtEmit {
            let previous: String = cursor.tokens.key(cursor.position - 1)
            let isInItem: Bool =
                previous == "." || previous == "as" || previous == "within"
                || previous == "distinct" && cursor.key == "from"
            if !isInItem, Keywords.clauses.contains(cursor.key) { return }
            // These follow a query in `INSERT` and `CREATE`.
            if cursor.key == "on" && cursor.peek() == "conflict" { return }
            if cursor.key == "with" && cursor.peek() != "time" && !isInItem { return }
            cursor.skip()
        }
    }

    /// Reads a select list, or that of `RETURNING`.
    func readItems(of input: FromReader.Input, namesColumns: Bool, isGrouped: Bool) throws
        -> [OutputColumn]?
    {
        var columns: [OutputColumn]? = []
        if cursor.key == "from" || cursor.isAtClose {
            // `EXISTS` needs no columns in PostgreSQL.
            if !namesColumns, cursor.isWhole { cursor.draft.insert(" 1", before: cursor.position) }
            return columns
        }
        repeat {
            if let expanded = try readStar(of: input) {
                try cursor.spend(onColumns: expanded?.count)
                if expanded == nil { columns = nil }
                columns? += (expanded ?? []).map {
                    OutputColumn(name: $0.label ?? "", type: $0.type, sources: [$0])
                }
                continue
            }
            let usedTypes: Bool = exchange(&cursor.usesTypes, with: false)
            var operand: Operand = try expressions.read()
            // In the default dialect, only an item that DuckDB would have refused gets PostgreSQL's name.
            let isNamed: Bool = namesColumns && (cursor.isWhole || cursor.usesTypes)
            cursor.usesTypes = cursor.usesTypes || usedTypes
            if isGrouped { operand = cursor.commit(try conversions.grouped(operand)) }
            let alias: String? = try cursor.alias()
            let name: String = alias ?? operand.label ?? "?column?"
            // Lookups and joins of views recognize only plain columns.
            let isPlain: Bool =
                if case .column = operand.form { !operand.type.is(.jsonb) || !isGrouped } else {
                    false
                }
            if alias == nil, isNamed, !isPlain {
                cursor.draft.insert(" AS \(name.quotedName)", before: cursor.position)
            }
            columns?.append(
                OutputColumn(
                    name: name, type: operand.type, sources: [operand],
                    aliasPosition: alias == nil && isNamed && isPlain ? cursor.position : nil))
        } while cursor.take(",")
        return columns
    }

    /// Reads `*` or `t.*`, if that follows, and returns its columns.
    private func readStar(of input: FromReader.Input) throws -> [Operand]?? {
        let start: Int = cursor.position
        var end: Int = start
        while cursor.tokens.name(end) != nil, cursor.tokens.key(end + 1) == "." { end += 2 }
        guard cursor.tokens.key(end) == "*" else { return nil }
        var operands: [Operand]? = input.columns
        if end > start {
            let relation: Scope.Relation? = scope.relation(
                named: try cursor.dottedName().last ?? "")
            operands = relation?.outline == nil ? nil : relation?.operands
        } else if input.isReordered, cursor.isWhole, let operands {
            cursor.draft.replace(start, with: operands.map(cursor.sql).joined(separator: ", "))
        }
        cursor.position = end + 1
        for case .column(let relation?, let name) in (operands ?? []).map(\.form) {
            relation.used.insert(name)
        }
        // These are DuckDB's modifiers.
        while !cursor.isWhole,
            cursor.take("exclude") || cursor.take("replace") || cursor.take("rename")
        {
            cursor.skip()
            operands = nil
        }
        return .some(operands)
    }

    /// Reads an item of `GROUP BY`. It returns nil for one that has several sets.
    private func readGrouping(_ columns: [OutputColumn]) throws -> Operand? {
        let hasSets: Bool =
            cursor.take("grouping", "sets")
            || cursor.peek() == "(" && (cursor.take("rollup") || cursor.take("cube"))
        if cursor.take("(", ")") { return nil }
        guard hasSets else { return try readKey(columns) }
        _ = try cursor.nested {
            try cursor.parenthesized { try cursor.list { try readGrouping(columns) } }
        }
        return nil
    }

    /// A name refers to a relation's column if there is one, and otherwise to one of the result.
    private func readKey(_ columns: [OutputColumn]) throws -> Operand {
        let name: String? = cursor.tokens.name(cursor.position)
        if name.flatMap(scope.relation(withColumn:)) == nil,
            let column = try OrderReader(cursor: cursor, scope: scope, columns: columns)
                .readColumn()
        {
            return column.sources[0]
        }
        return cursor.commit(try conversions.grouped(expressions.read()))
    }

    /// PostgreSQL lets a query read all columns of a table whose primary key it groups by. DuckDB needs them in `GROUP BY`.
    private func addDependentColumns(to keys: [Operand], before end: Int) throws {
        func grouped(of relation: Scope.Relation) -> Set<String> {
            Set(
                keys.compactMap {
                    if case .column(let own, let name) = $0.form, own === relation {
                        name
                    } else {
                        nil
                    }
                })
        }
        let determined: [Scope.Relation] = scope.relations.filter {
            let key: [String] = $0.outline?.primaryKey ?? []
            return !key.isEmpty && key.allSatisfy(grouped(of: $0).contains)
        }
        guard !determined.isEmpty else { return }
        // `ORDER BY` has not been read yet, so each name that follows counts.
        var later: Set<String> = []
        if cursor.key == "order" {
            var position: Int = cursor.position
            while cursor.tokens[position].kind != .end, cursor.tokens.key(position) != ")" {
                let next: Int = cursor.tokens.after(position)
                later.formUnion((position..<next).compactMap(cursor.tokens.name))
                position = next
            }
        }
        for relation in determined {
            let grouped: Set<String> = grouped(of: relation)
            for operand in relation.operands {
                guard let name = operand.label, !grouped.contains(name),
                    relation.used.contains(name) || later.contains(name)
                else { continue }
                cursor.draft.insert(", \(cursor.sql(operand))", before: end)
            }
        }
    }
}
