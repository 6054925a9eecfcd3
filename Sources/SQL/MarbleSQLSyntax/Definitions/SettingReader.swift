/// Reads `USE`, and `SET` or `RESET` of `schema`, `search_path`, `TimeZone` or `wait_for_views`.
struct SettingReader {
    let input: DefinitionCursor
    private var tokens: SQLTokens { input.tokens }

    /// Nil for any other statement or setting.
    func read() throws(SQLError) -> SQLObjectChange? {
        if input.skip("USE") {
            let name = try usedSchema(input.takeParts("the name of a schema"))
            try input.expectEnd(of: "USE")
            return .use([name])
        }
        let isSet = input.skip("SET")
        guard isSet || input.skip("RESET") else { return nil }
        let isForSession = input.skip("SESSION") || !(input.skip("GLOBAL") || input.skip("LOCAL"))
        let isList = input.skip("SEARCH_PATH")
        if isList || input.skip("SCHEMA") {
            return isForSession ? .use(try schemas(isSet: isSet, isList: isList)) : nil
        }
        let isStandard = input.skip("TIME", "ZONE")
        let name = isStandard ? nil : input.takeName()?.sqlKey
        if name == ViewWaitSetting.name.sqlKey {
            guard isForSession else {
                throw .unsupported(
                    tokens.text(0..<input.position),
                    "the setting belongs to a session; use SET wait_for_views")
            }
            return .setWaitForViews(try waitsForViews(isSet: isSet))
        }
        guard isStandard || name == "timezone".sqlKey else { return nil }
        guard isForSession else {
            throw .unsupported(
                tokens.text(0..<input.position),
                "a time zone belongs to a session; use SET TimeZone")
        }
        return .setTimeZone(expression: try timeZone(isSet: isSet, isStandard: isStandard))
    }

    private func skipAssignment() -> Bool { input.skip(symbol: "=") || input.skip("TO") }

    private func waitsForViews(isSet: Bool) throws(SQLError) -> Bool {
        guard !isSet || skipAssignment() else {
            throw .syntax("expected = or TO after SET wait_for_views")
        }
        if !isSet || input.skip("DEFAULT") {
            try input.expectEnd(of: "resetting wait_for_views")
            return false
        }
        guard input.rest.range.count == 1,
            let value = ViewWaitSetting.value(
                of: tokens.string(input.position) ?? input.rest.description)
        else { throw .syntax("wait_for_views must be true or false") }
        return value
    }

    private func timeZone(isSet: Bool, isStandard: Bool) throws(SQLError) -> String? {
        guard !isSet || isStandard || skipAssignment() else {
            throw .syntax("expected = or TO after SET TimeZone")
        }
        if !isSet || input.skip("DEFAULT") || isStandard && input.skip("LOCAL") {
            try input.expectEnd(of: "resetting the time zone")
            return nil
        }
        guard !input.isAtEnd, tokens.subqueries.isEmpty, !tokens.beginsQuery(input.position) else {
            throw .syntax("expected the name of a time zone, such as 'Europe/Berlin'")
        }
        let name = input.rest.range.count == 1 ? input.takeName() : nil
        return name?.sqlText ?? input.rest.description
    }

    /// The rest of the statement: names, or a string that has them.
    private func schemas(isSet: Bool, isList: Bool) throws(SQLError) -> [String] {
        if isSet { _ = skipAssignment() }
        if !isSet || input.skip("DEFAULT") {
            try input.expectEnd(of: "resetting the schema")
            return []
        }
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
