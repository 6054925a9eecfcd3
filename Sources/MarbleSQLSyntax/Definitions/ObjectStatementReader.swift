/// Reads the statements about schemas, views and the session's settings.
struct ObjectStatementReader {
    let tokens: SQLTokens
    let path: SQLSearchPath
    var position: Int = 0
    private var end: Int { tokens.tokens.count }

    /// Nil for any other statement.
    mutating func read() throws(SQLError) -> SQLObjectChange? {
        if skip("CREATE") { return try create() }
        if skip("DROP", "SCHEMA") {
            let ifExists: Bool = skip("IF", "EXISTS")
            let name: String = try schema(try takeParts(of: "schema"))
            let isCascading: Bool = try takeDropBehavior(of: "DROP SCHEMA")
            return .dropSchema(name, ifExists: ifExists, isCascading: isCascading)
        }
        if skip("DROP", "VIEW") {
            let ifExists: Bool = skip("IF", "EXISTS")
            let name: String = try path.existing(try takeParts(of: "view"))
            let isCascading: Bool = try takeDropBehavior(of: "DROP VIEW")
            return .dropView(name, ifExists: ifExists, isCascading: isCascading)
        }
        if skip("DROP", "MATERIALIZED", "VIEW") {
            let ifExists: Bool = skip("IF", "EXISTS")
            let name: String = try path.droppedMaterializedView(try takeParts(of: "view"))
            return .dropMaterializedView(
                name, ifExists: ifExists,
                isCascading: try takeDropBehavior(of: "DROP MATERIALIZED VIEW"))
        }
        if skip("REFRESH", "MATERIALIZED", "VIEW") {
            // A refresh never blocks readers.
            if tokens.name(position + 1) != nil { _ = skip("CONCURRENTLY") }
            let name: String = try path.existing(try takeParts(of: "view"))
            _ = skip("WITH", "DATA")
            try expectEnd(of: "REFRESH MATERIALIZED VIEW")
            return .refreshMaterializedView(name)
        }
        if skip("ALTER", "VIEW") { return try alterView() }
        if skip("USE") {
            let name: String = try usedSchema(try takeParts(of: "schema"))
            try expectEnd(of: "USE")
            return .use([name])
        }
        return tokens.isWord(0, "SET", "RESET") ? try setting() : nil
    }

    private mutating func create() throws(SQLError) -> SQLObjectChange? {
        let isReplacing: Bool = skip("OR", "REPLACE")
        if skip("SCHEMA") {
            let ifExists: SQLObjectChange.IfExists = try takeIfExists(isReplacing: isReplacing)
            let name: String = try schema(try takeParts(of: "schema"))
            try expectEnd(of: "CREATE SCHEMA")
            return .createSchema(name, ifExists)
        }
        let isTemporary: Bool = tokens.takeTemporary(at: &position)
        if skip("MATERIALIZED", "VIEW") {
            guard !isTemporary else {
                throw .unsupported("a temporary materialized view", "omit TEMPORARY")
            }
            return try createMaterializedView(isReplacing: isReplacing)
        }
        if skip("SECURE", "VIEW") {
            throw .unsupported(
                "CREATE SECURE VIEW", "a view runs with the permissions of its reader")
        }
        let isRecursive: Bool = skip("RECURSIVE")
        guard skip("VIEW") else { return nil }
        let ifExists: SQLObjectChange.IfExists = try takeIfExists(isReplacing: isReplacing)
        let parts: [String] = try takeParts(of: "view")
        let aliases: [String] = try takeAliases()
        guard skip("AS") else {
            throw tokens.isWord(position, "WITH")
                ? .unsupported("CREATE VIEW with options", "omit WITH (…)")
                : .syntax("expected AS and a query after the name in CREATE VIEW")
        }
        guard tokens.beginsQuery(position) || tokens.isSymbol(position, "(") else {
            throw .syntax("expected a query after AS in CREATE VIEW")
        }
        guard !tokens.areWords(end - 2, ["CHECK", "OPTION"]) else {
            throw .unsupported("WITH CHECK OPTION", "views are read-only")
        }
        var query: String = tokens.text(position..<end)
        if isRecursive {
            guard !aliases.isEmpty else {
                throw .syntax("CREATE RECURSIVE VIEW needs a list of columns after the name")
            }
            let name: String = (parts.last ?? "").sqlName
            let list: String = aliases.map(\.sqlName).joined(separator: ", ")
            query = "WITH RECURSIVE \(name)(\(list)) AS (\(query)) SELECT \(list) FROM \(name)"
        }
        let name: String = try path.created(parts, isTemporary: isTemporary)
        return .createView(SQLView(name: name, aliases: aliases, query: query), ifExists)
    }

    private mutating func createMaterializedView(isReplacing: Bool) throws(SQLError)
        -> SQLObjectChange
    {
        let ifExists: SQLObjectChange.IfExists = try takeIfExists(isReplacing: isReplacing)
        let name: String = try path.created(try takeParts(of: "view"))
        let aliases: [String] = try takeAliases()
        let (key, options): (SQLPartitionKey?, [SQLTableOption]) = try TableClauses(tokens: tokens)
            .take(at: &position, among: SQLMaterializedView.optionNames)
        guard skip("AS"), tokens.beginsQuery(position) || tokens.isSymbol(position, "(") else {
            throw .syntax("expected AS and a query after the name in CREATE MATERIALIZED VIEW")
        }
        guard !tokens.areWords(end - 3, ["WITH", "NO", "DATA"]) else {
            throw .unsupported("WITH NO DATA", "a materialized view is filled when it is created")
        }
        let query: String = tokens.text(
            position..<(tokens.areWords(end - 2, ["WITH", "DATA"]) ? end - 2 : end))
        return .createMaterializedView(
            try SQLMaterializedView(
                SQLView(name: name, aliases: aliases, query: query), key: key, options: options),
            ifExists)
    }

    private mutating func alterView() throws(SQLError) -> SQLObjectChange {
        let ifExists: Bool = skip("IF", "EXISTS")
        let name: String = try path.existing(try takeParts(of: "view"))
        guard skip("RENAME", "TO") else {
            throw .unsupported(
                "ALTER VIEW … \(tokens.text(position..<end))",
                "ALTER VIEW can only rename the view; use CREATE OR REPLACE VIEW for other changes")
        }
        let other: String = try path.renamed(name, to: try takeParts(of: "view"))
        try expectEnd(of: "ALTER VIEW … RENAME TO")
        return .renameView(name, to: other, ifExists: ifExists)
    }

    /// `SET` or `RESET` of `schema`, `search_path` or `TimeZone`; nil for another setting.
    private mutating func setting() throws(SQLError) -> SQLObjectChange? {
        position = 1
        if let change = try timeZoneSetting() { return change }
        position = 1
        _ = skip("SESSION")
        let isList: Bool = skip("SEARCH_PATH")
        guard isList || skip("SCHEMA") else { return nil }
        if tokens.isWord(0, "SET") {
            if tokens.isSymbol(position, "=") || tokens.isWord(position, "TO") { position += 1 }
            guard skip("DEFAULT") else { return .use(try takeSchemas(isList: isList)) }
        }
        try expectEnd(of: "resetting the schema")
        return .use([])
    }

    /// What follows `SET` or `RESET`; nil for another setting.
    private mutating func timeZoneSetting() throws(SQLError) -> SQLObjectChange? {
        let hasOtherScope: Bool = skip("GLOBAL") || skip("LOCAL")
        if !hasOtherScope { _ = skip("SESSION") }
        let isStandard: Bool = skip("TIME", "ZONE")
        if !isStandard {
            guard tokens.name(position)?.sqlKey == "timezone".sqlKey else { return nil }
            position += 1
        }
        guard !hasOtherScope else {
            throw .unsupported(
                tokens.text(0..<position), "a time zone belongs to a session; use SET TimeZone")
        }
        let isSet: Bool = tokens.isWord(0, "SET")
        if isSet, !isStandard {
            guard tokens.isSymbol(position, "=") || tokens.isWord(position, "TO") else {
                throw .syntax("expected = or TO after SET TimeZone")
            }
            position += 1
        }
        if !isSet || skip("DEFAULT") || isStandard && skip("LOCAL") {
            try expectEnd(of: "resetting the time zone")
            return .setTimeZone(expression: nil)
        }
        guard position < end, tokens.subqueries.isEmpty, !tokens.beginsQuery(position) else {
            throw .syntax("expected the name of a time zone, such as 'Europe/Berlin'")
        }
        let name: String? = position + 1 == end ? tokens.name(position) : nil
        return .setTimeZone(expression: name?.sqlText ?? tokens.text(position..<end))
    }

    /// The rest of the statement: names, or a string that has them.
    private func takeSchemas(isList: Bool) throws(SQLError) -> [String] {
        let literal: String? = position + 1 == end ? tokens.string(position) : nil
        let list = tokens.content(of: position..<end, literal: literal)
        if literal != nil, list.tokens.isEmpty { return [] }
        let items: [Range<Int>] = list.items(0..<list.tokens.count)
        var schemas: [String] = []
        for item in items {
            guard isList || items.count == 1, !list.isUnbalanced,
                let (parts, end) = list.dottedName(at: item.lowerBound), end == item.upperBound
            else {
                throw .syntax(
                    isList ? "search_path takes a list of schemas" : "SET schema takes one schema")
            }
            schemas.append(try usedSchema(parts))
        }
        return schemas
    }

    // MARK: Parts

    private mutating func skip(_ words: String...) -> Bool { tokens.skip(words, at: &position) }

    private mutating func takeParts(of kind: String) throws(SQLError) -> [String] {
        guard let (parts, end) = tokens.dottedName(at: position) else {
            throw .syntax("expected the name of a \(kind)")
        }
        position = end
        return parts
    }

    /// `s` or `memory.s`.
    private func schema(_ parts: [String]) throws(SQLError) -> String {
        let qualifiers: [[UInt8]] = parts.dropLast().map(\.sqlKey)
        guard let name = parts.last,
            qualifiers.isEmpty || qualifiers == [SQLSearchPath.catalogName.sqlKey]
        else {
            throw .unsupported(
                "the schema \"\(parts.joined(separator: "."))\"",
                "all schemas are directly in the catalog \(SQLSearchPath.catalogName)")
        }
        return name
    }

    /// The same, or the catalog alone.
    private func usedSchema(_ parts: [String]) throws(SQLError) -> String {
        guard parts.first?.sqlKey != SQLSearchPath.temporaryName.sqlKey else {
            throw .unsupported("temp as the default schema", "use CREATE TEMPORARY TABLE")
        }
        return parts.map(\.sqlKey) == [SQLSearchPath.catalogName.sqlKey]
            ? SQLSearchPath.defaultSchema : try schema(parts)
    }

    private mutating func takeIfExists(isReplacing: Bool) throws(SQLError)
        -> SQLObjectChange.IfExists
    {
        guard skip("IF", "NOT", "EXISTS") else { return isReplacing ? .replace : .fail }
        guard !isReplacing else { throw .syntax("OR REPLACE can't be combined with IF NOT EXISTS") }
        return .keep
    }

    private mutating func takeAliases() throws(SQLError) -> [String] {
        guard tokens.isSymbol(position, "("), let close = tokens.closing(position) else {
            return []
        }
        let aliases: [String] = try tokens.names(between: position, and: close) { _ in
            SQLError.syntax("expected a list of column names after the name in CREATE VIEW")
        }
        position = close + 1
        return aliases
    }

    /// Takes the end of a `DROP`, and returns whether it has `CASCADE`.
    private mutating func takeDropBehavior(of statement: String) throws(SQLError) -> Bool {
        let isCascading: Bool = skip("CASCADE")
        if !isCascading { _ = skip("RESTRICT") }
        try expectEnd(of: statement)
        return isCascading
    }

    private func expectEnd(of statement: String) throws(SQLError) {
        guard position < end else { return }
        throw .unsupported(
            "\(statement) with \(tokens.text(position..<end))", "end the statement before that")
    }
}

extension SQLTokens {
    /// Steps over `[LOCAL] TEMP` or `[LOCAL] TEMPORARY`, and returns whether it was there.
    func takeTemporary(at position: inout Int) -> Bool {
        let word: Int = isWord(position, "LOCAL") ? position + 1 : position
        guard isWord(word, "TEMP", "TEMPORARY") else { return false }
        position = word + 1
        return true
    }
}
