/// Finds the queries and expressions in `CREATE` and `ALTER`. The SQL service parses the rest.
struct DefinitionReader {
    let cursor: Cursor

    private static let constraintWords: Set<String> = Keywords.words(
        "constraint primary unique check foreign like exclude watermark")
    /// A name follows each of these.
    private static let namePrefixes: Set<String> = Keywords.words(
        "( , column add drop alter rename to exists for as table view index on")
    private static let kinds: Set<String> = Keywords.words(
        "table view index schema type sequence source sink")

    func read() throws {
        let isCreation: Bool = cursor.key == "create"
        cursor.skip(to: Self.kinds)
        let kind: String = cursor.key
        guard kind == "table" || kind == "view" && isCreation else {
            // The options of a connector can name objects of other systems.
            return kind == "source" || kind == "sink"
                ? () : respellNames(0..<cursor.tokens.all.count)
        }
        cursor.position += 1
        _ = cursor.take("if", "not", "exists") || cursor.take("if", "exists")
        cursor.take("only")
        let parts: [String] = try cursor.dottedName()
        let start: Int = cursor.position
        if isCreation { cursor.skip(to: ["as"]) } else { cursor.skip(to: []) }
        respellNames(start..<cursor.position)
        if isCreation, cursor.take("as") {
            _ = try QueryReader(cursor: cursor, outer: nil).read(namesColumns: true)
            guard cursor.isAtEnd || cursor.isAtEmit || cursor.key == "with" else {
                throw cursor.unexpected
            }
            return
        }
        cursor.position = start
        guard !isCreation || cursor.take("(") else { return }
        var table: RelationOutline? =
            isCreation
            ? RelationOutline(columns: [])
            : cursor.catalog.table(named: parts)
                ?? cursor.catalog.describe(
                    "SELECT * FROM \(parts.map(\.quotedName).joined(separator: "."))",
                    isRequired: false)
        // A check can name a column that is defined after it.
        var items: [(start: Int, type: ValueType?)] = []
        repeat {
            let type: ValueType? = try readColumn(of: &table, isCreation: isCreation)
            items.append((cursor.position, type))
            cursor.skip(to: [","])
        } while cursor.take(",")
        let scope = Scope(parent: nil)
        scope.relations = [Scope.Relation(name: parts.last, outline: table)]
        for (start, type) in items {
            cursor.position = start
            try readExpressions(of: type, in: scope)
        }
    }

    /// Folds unquoted names to lowercase, and quotes those that only DuckDB reserves.
    private func respellNames(_ range: Range<Int>) {
        for position in range where cursor.tokens[position].kind == .word {
            let key: String = cursor.tokens.key(position)
            if key == "lambda", (2...6).contains(where: { cursor.tokens.key(position + $0) == ":" })
            {
                continue
            }
            if key == "unpack", cursor.tokens.key(position + 1) == "(" { continue }
            if !Keywords.duckDBOnly.contains(key)
                || Self.namePrefixes.contains(cursor.tokens.key(position - 1))
            {
                cursor.respellName(at: position)
            }
        }
    }

    /// Reads the beginning of an item that defines or alters a column, and returns the column's type.
    private func readColumn(of table: inout RelationOutline?, isCreation: Bool) throws -> ValueType?
    {
        if !isCreation, cursor.take("alter") {
            cursor.take("column")
            let name: String = try cursor.name()
            if cursor.take("type") || cursor.take("set", "data", "type") {
                return try readType()
            }
            return table?.columns.first { $0.name == name }?.type
        }
        guard isCreation || cursor.take("add"), !cursor.isAtClose,
            !Self.constraintWords.contains(cursor.key)
                || cursor.key == "watermark" && cursor.peek() != "for"
        else { return nil }
        if !isCreation { cursor.take("column") }
        cursor.take("if", "not", "exists")
        let name: String = try cursor.name()
        let isTyped: Bool = !cursor.isAt("generated", "as", ",", ")")
        let type: ValueType = isTyped ? try readType() : .other
        table?.columns.append((name, type))
        return type
    }

    /// Times have six decimals by default, and DuckDB refuses to be told so. It has only 0, 3 and 6 for timestamps.
    private func readType() throws -> ValueType {
        let name = try TypeName(on: cursor)
        guard cursor.isWhole, let digits = name.modifiers.first,
            name.type.element.is(.time, .timetz, .timestamp, .timestamptz, .interval)
        else { return name.type }
        if digits == 6 {
            cursor.draft.replace(name.modifierRange, with: " ")
        } else if name.type.base != .timestamp || digits % 3 != 0 {
            throw DialectError.unsupported(
                "columns of type \(name.label)(\(digits))", "omit the precision")
        }
        return name.type
    }

    private func readExpressions(of type: ValueType?, in scope: Scope) throws {
        let expressions = ExpressionReader(cursor: cursor, scope: scope)
        func readValue(_ precedence: ExpressionReader.Precedence) throws {
            cursor.commit(
                try Conversions(cursor: cursor).assigned(
                    expressions.read(precedence), to: type ?? .other))
        }
        while !cursor.isAtClose, cursor.key != "," {
            if cursor.take("check", "(") {
                _ = try expressions.read()
                try cursor.expect(")")
            } else if let _ = type, cursor.take("as", "(") {
                try readValue(.or)
                try cursor.expect(")")
            } else if cursor.key == "default", !["by", "drop"].contains(cursor.peek(-1)),
                type != nil,
                cursor.peek(-2) != "delete", cursor.peek(-2) != "update"
            {
                cursor.position += 1
                try readValue(.is)
            } else if type != nil, cursor.take("using") {
                try readValue(.or)
            } else {
                cursor.skip()
            }
        }
    }
}
