/// Reads `SET`, `RESET`, `SHOW` and `USE`. The dialects share the grammar, and differ in their settings and in the form of values.
struct SettingReader {
    private enum Scope { case session, local, global }

    /// A `SET` or `RESET`, up to its value.
    private struct Assignment {
        /// In lowercase.
        let name: String
        let scope: Scope
        /// Whether the cursor is at a value, rather than after `DEFAULT` or a `RESET`.
        let hasValue: Bool
        /// The statement up to the name.
        let head: String
    }

    private static let phrases: [(words: [String], name: String)] = [
        (["TIME", "ZONE"], "timezone"), (["SESSION", "AUTHORIZATION"], "session_authorization"),
        (["TRANSACTION", "ISOLATION", "LEVEL"], "transaction_isolation"),
    ]
    private static let synonyms: [String: String] = [
        "schema": "search_path", "names": "client_encoding",
    ]

    private let input: DefinitionCursor
    /// The configuration parameters of a connection that has them.
    private let parameters: Set<String>?

    private var tokens: SQLTokens { input.tokens }

    init(_ tokens: SQLTokens, dialect: SQLDialect) {
        parameters = dialect.vocabulary?.settings
        input = DefinitionCursor(
            parameters == nil ? tokens : PostgresSpellings.replacingEscapes(in: tokens),
            path: SQLSearchPath())
    }

    /// Nil for any other statement, such as `SHOW TABLES`, and for a setting that the dialect lacks.
    func read() throws(SQLError) -> StatementTree? {
        guard !tokens.isUnbalanced else { return nil }
        if input.skip("USE") {
            let name = try usedSchema(input.takeParts("the name of a schema"))
            try input.expectEnd(of: "USE")
            return parameters == nil
                ? .setting(.use([name]))
                : .configuration(.set("search_path", items: [name], isLocal: false))
        }
        if input.skip("SHOW") {
            guard let parameters, let name = takeName(), input.isAtEnd,
                name == "all" || parameters.contains(name) || name.contains(".")
            else { return nil }
            return .configuration(.show(name == "all" ? nil : name))
        }
        guard let assignment = try takeAssignment() else { return nil }
        guard parameters != nil, assignment.scope != .global else {
            return try sessionChange(assignment).map(StatementTree.setting)
        }
        let name = Self.synonyms[assignment.name] ?? assignment.name
        if tokens.isWord(0, "RESET") { return .configuration(.reset(name == "all" ? nil : name)) }
        let items = try assignment.hasValue ? items(of: name) : nil
        return .configuration(.set(name, items: items, isLocal: assignment.scope == .local))
    }

    private func takeName() -> String? {
        Self.phrases.first { tokens.skip($0.words, at: &input.position) }?.name
            ?? (try? input.takeParts("a name"))?.joined(separator: ".").lowercased()
    }

    private func takeAssignment() throws(SQLError) -> Assignment? {
        let isSet = input.skip("SET")
        guard isSet || input.skip("RESET") else { return nil }
        // Any keyword can begin an application's own name, such as `session.user_id`.
        var isKeyword: Bool { !tokens.isSymbol(input.position + 1, ".") }
        let scope: Scope =
            !isKeyword
            ? .session : input.skip("GLOBAL") ? .global : input.skip("LOCAL") ? .local : .session
        if isKeyword, !tokens.isWord(input.position + 1, "AUTHORIZATION") {
            _ = input.skip("SESSION")
        }
        let isOther =
            input.isAt("VARIABLE")
            || isSet && input.isAt("TRANSACTION", "CHARACTERISTICS", "CONSTRAINTS")
        guard !isKeyword || !isOther, let name = takeName()
        else { return nil }
        let head = tokens.text(0..<input.position)
        if isSet { _ = input.skip(symbol: "=") || input.skip("TO") }
        let hasValue =
            isSet && !input.skip("DEFAULT") && !(name == "timezone" && input.skip("LOCAL"))
        guard hasValue || input.isAtEnd else {
            throw .syntax("expected the end of the statement at \(input.rest)")
        }
        return Assignment(name: name, scope: scope, hasValue: hasValue, head: head)
    }

    // MARK: PostgreSQL's values

    private func items(of name: String) throws(SQLError) -> [String] {
        if name == "timezone", input.skip("INTERVAL"), let offset = tokens.string(input.position) {
            return ["INTERVAL \(offset)"]
        }
        return try tokens.items(input.rest.range).map { item throws(SQLError) in
            guard let value = SQLSettingStatement.constant(item, in: tokens) else {
                throw .syntax("the value of \(name) must be a string, a name or a number")
            }
            return value
        }
    }

    // MARK: DuckDB's values

    private func sessionChange(_ assignment: Assignment) throws(SQLError) -> SQLSessionChange? {
        func requireSession(_ remedy: String) throws(SQLError) {
            guard assignment.scope == .session else { throw .unsupported(assignment.head, remedy) }
        }
        switch assignment.name {
        case "schema", "search_path":
            guard assignment.scope == .session else { return nil }
            return .use(try assignment.hasValue ? schemas(isList: assignment.name != "schema") : [])
        case "timezone":
            try requireSession("a time zone belongs to a session; use SET TimeZone")
            return .setTimeZone(expression: try assignment.hasValue ? timeZone() : nil)
        case ViewWaitSetting.name:
            try requireSession("the setting belongs to a session; use SET wait_for_views")
            return .setWaitForViews(try assignment.hasValue ? waitsForViews() : false)
        default: return nil
        }
    }

    private func waitsForViews() throws(SQLError) -> Bool {
        guard input.rest.range.count == 1,
            let value = ViewWaitSetting.value(
                of: tokens.string(input.position) ?? input.rest.description)
        else { throw .syntax("wait_for_views must be true or false") }
        return value
    }

    private func timeZone() throws(SQLError) -> String {
        guard !input.isAtEnd, tokens.subqueries.isEmpty, !tokens.beginsQuery(input.position) else {
            throw .syntax("expected the name of a time zone, such as 'Europe/Berlin'")
        }
        let name = input.rest.range.count == 1 ? input.takeName() : nil
        return name?.sqlText ?? input.rest.description
    }

    /// The rest of the statement: names, or a string that has them.
    private func schemas(isList: Bool) throws(SQLError) -> [String] {
        let literal = input.rest.range.count == 1 ? tokens.string(input.position) : nil
        let list = tokens.content(of: input.rest.range, literal: literal)
        if literal != nil, list.tokens.isEmpty { return [] }
        let items = list.items(list.tokens.indices)
        return try items.map { (item) throws(SQLError) in
            guard isList || items.count == 1, !list.isUnbalanced,
                let (parts, end) = list.dottedName(at: item.lowerBound), end == item.upperBound
            else {
                throw .syntax(
                    isList ? "search_path takes a list of schemas" : "SET schema takes one schema")
            }
            return try usedSchema(parts)
        }
    }

    /// The schema that `s` or `memory.s` names.
    static func schema(_ parts: [String]) throws(SQLError) -> String {
        let qualifiers = parts.dropLast().map(\.sqlKey)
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
            ? SQLSearchPath.defaultSchema : try Self.schema(parts)
    }
}
