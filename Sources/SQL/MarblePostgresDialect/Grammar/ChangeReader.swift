/// Reads `INSERT`, `UPDATE`, `DELETE` and `MERGE`.
struct ChangeReader {
    let cursor: Cursor
    let scope: Scope

    private var expressions: ExpressionReader { ExpressionReader(cursor: cursor, scope: scope) }
    private var from: FromReader { FromReader(cursor: cursor, scope: scope) }
    private var conversions: Conversions { Conversions(cursor: cursor) }

    /// Returns the columns of `RETURNING`.
    func read() throws -> [OutputColumn]? {
        let verb: String = cursor.key
        cursor.position += 1
        _ = cursor.take("into") || cursor.take("from")
        cursor.take("only")
        let (name, outline) = try from.table(isTarget: true)
        let alias: String? = try cursor.alias(before: ["set", "values", "overriding", "by"])
        let target = Scope.Relation(name: alias ?? name, outline: outline)
        var input = FromReader.Input()
        if verb == "insert" { try readInsertion(into: target) }
        scope.relations.append(target)
        input.columns = outline == nil ? nil : target.operands
        switch verb {
        case "insert": try readConflict(in: target)
        case "update":
            let start: Int = cursor.position
            skipAssignments()
            if cursor.take("from") { input = input.followed(by: try from.readList()) }
            let end: Int = cursor.position
            cursor.position = start
            try readAssignments(to: target)
            guard cursor.position == end || cursor.key == "from" else { throw cursor.unexpected }
            cursor.position = end
        case "delete": if cursor.take("using") { input = input.followed(by: try from.readList()) }
        default: try readMerge(into: target)
        }
        if cursor.take("where") { try expressions.readFilter() }
        guard cursor.take("returning") else { return [] }
        return try SelectReader(cursor: cursor, scope: scope).readItems(
            of: input, namesColumns: true, isGrouped: false)
    }

    private func skipAssignments() {
        cursor.skip(to: ["from", "where", "returning"])
        while cursor.key == "from", cursor.peek(-1) == "distinct" {
            cursor.position += 1
            cursor.skip(to: ["from", "where", "returning"])
        }
    }

    private func assign(_ operand: Operand, to type: ValueType?) throws {
        cursor.commit(try conversions.assigned(operand, to: type ?? .other))
    }

    /// Reads the list of columns, and their values.
    private func readInsertion(into target: Scope.Relation) throws {
        var types: [ValueType?] = target.outline?.columns.map(\.type) ?? []
        if cursor.key == "(", !cursor.beginsQuery(at: cursor.position + 1) {
            types = try cursor.nameList().map { target.column($0)?.type }
        }
        if cursor.take("overriding") { cursor.position += 2 }
        if cursor.take("default", "values") { return }
        guard cursor.take("values") else { return try readQuery(for: types) }
        // A long list is not kept in memory.
        repeat {
            try cursor.parenthesized {
                var index: Int = 0
                repeat {
                    let type: ValueType? = index < types.count ? types[index] : nil
                    index += 1
                    if isAtPlainValue(of: type) {
                        cursor.position += 1
                    } else {
                        try assign(expressions.read(), to: type)
                    }
                } while cursor.take(",")
            }
        } while cursor.take(",")
    }

    /// Reads a query whose rows are inserted into columns of some types.
    private func readQuery(for types: [ValueType?]) throws {
        let start: Int = cursor.position
        let columns: [OutputColumn] =
            try QueryReader(cursor: cursor, outer: scope).read(namesColumns: false) ?? []
        guard cursor.isWhole, columns.count <= types.count else { return }
        // A conversion within the select list would change what the query sorts or compares.
        let comparesRows: Bool = (start..<cursor.position).contains {
            ["order", "distinct"].contains(cursor.tokens.key($0))
        }
        let names: [String] = columns.indices.map { "marble_\($0)" }
        var items: [String] = names
        for (index, column) in columns.enumerated() {
            let (source, type): (Operand, ValueType) = (column.sources[0], types[index] ?? .other)
            if column.sources.count == 1, !source.range.isEmpty,
                !comparesRows || source.type.is(.unknown)
            {
                try assign(source, to: type)
                continue
            }
            let value = Operand(
                column.type, text: names[index], form: .column(nil, name: names[index]))
            guard try !type.is(.text) || conversions.special(value, to: type) != nil else {
                continue
            }
            items[index] = cursor.sql(try conversions.assigned(value, to: type))
        }
        guard items != names else { return }
        cursor.draft.insert(" SELECT \(items.joined(separator: ", ")) FROM (", before: start)
        cursor.draft.insert(
            ") AS marble_rows(\(names.joined(separator: ", ")))", before: cursor.position)
    }

    /// Whether the value is one token that DuckDB stores as PostgreSQL does.
    private func isAtPlainValue(of type: ValueType?) -> Bool {
        let isPlain: Bool =
            switch cursor.kind {
            case .number: type?.is(.text) != true
            case .string: type?.is(.bool, .date, .timestamp, .timestamptz) != true
            default: false
            }
        return isPlain && [",", ")"].contains(cursor.peek())
    }

    private func readAssignments(to target: Scope.Relation) throws {
        try cursor.expect("set")
        repeat {
            let isList: Bool = cursor.key == "("
            let names: [String] =
                isList ? try cursor.nameList() : [try cursor.dottedName().last ?? ""]
            try cursor.expect("=")
            let value: Operand = try expressions.read()
            for (name, operand) in zip(names, isList ? value.fields ?? [] : [value]) {
                try assign(operand, to: target.column(name)?.type)
            }
        } while cursor.take(",")
    }

    private func readConflict(in target: Scope.Relation) throws {
        guard cursor.take("on", "conflict") else { return }
        if cursor.key == "(" { _ = try cursor.nameList() }
        cursor.skip(to: ["do"])
        guard !cursor.take("do", "nothing") else { return }
        guard cursor.take("do", "update") else { throw cursor.unexpected }
        try from.add(target.outline, as: "excluded")
        try readAssignments(to: target)
    }

    private func readMerge(into target: Scope.Relation) throws {
        try cursor.expect("using")
        _ = try from.read()
        try cursor.expect("on")
        try expressions.readFilter()
        while cursor.take("when") {
            cursor.skip(to: ["and", "then"])
            if cursor.take("and") { try expressions.readFilter() }
            try cursor.expect("then")
            if cursor.take("update") {
                try readAssignments(to: target)
            } else if cursor.take("insert") {
                try readInsertion(into: target)
            } else if !cursor.take("delete"), !cursor.take("do", "nothing") {
                throw cursor.unexpected
            }
        }
    }
}
