/// A statement of a PostgreSQL client that reads or changes its session's settings.
package enum SQLSettingStatement: Sendable, Equatable {
    /// The items of the value's list; nil for `DEFAULT`.
    case set(String, items: [String]?, isLocal: Bool)
    /// The name is nil for `ALL`.
    case reset(String?), show(String?)
    /// A `SELECT` of `set_config`, and of nothing else but `current_setting`.
    case select([Call])

    package struct Call: Sendable, Equatable {
        package let column: String
        package let isChange: Bool
        package let arguments: [Argument]
    }

    package enum Argument: Sendable, Equatable {
        case constant(String?)
        /// Numbered from 0.
        case parameter(Int)
    }

    private static let triggers: WordFilter = WordFilter([
        "set", "reset", "show", "use", "set_config",
    ])
    private static let phrases: [(words: [String], name: String)] = [
        (["TIME", "ZONE"], "timezone"), (["SESSION", "AUTHORIZATION"], "session_authorization"),
        (["TRANSACTION", "ISOLATION", "LEVEL"], "transaction_isolation"),
    ]

    /// Nil for any other statement, including those that set a transaction's mode. Names are in lowercase.
    package init?(_ sql: String) throws(SQLError) {
        guard !sql.utf8.prefix(6).lazy.map({ $0 | 0x20 }).elementsEqual("update".utf8),
            Self.triggers.mayOccur(in: sql), case let tokens = SQLTokens(sql), !tokens.isUnbalanced,
            let statement = try Self.read(
                DefinitionCursor(
                    PostgresSpellings.replacingEscapes(in: tokens), path: SQLSearchPath()))
        else { return nil }
        self = statement
    }

    private static func read(_ input: DefinitionCursor) throws(SQLError) -> Self? {
        if input.skip("SELECT") { return calls(in: input.tokens).map(select) }
        if input.skip("SET") { return try assignment(input) }
        if input.isAt("USE"), case .use(let schemas)? = try SettingReader(input: input).read() {
            return .set("search_path", items: schemas, isLocal: false)
        }
        let isShow = input.skip("SHOW")
        guard isShow || input.skip("RESET"), let name = takeName(input), input.isAtEnd else {
            return nil
        }
        if name == "all" { return isShow ? .show(nil) : .reset(nil) }
        return isShow ? .show(name) : .reset(name == "schema" ? "search_path" : name)
    }

    private static func takeName(_ input: DefinitionCursor) -> String? {
        phrases.first { input.tokens.skip($0.words, at: &input.position) }?.name
            ?? (try? input.takeParts("a name"))?.joined(separator: ".").lowercased()
    }

    private static func assignment(_ input: DefinitionCursor) throws(SQLError) -> Self? {
        let (tokens, isLocal) = (input.tokens, input.skip("LOCAL"))
        if !tokens.isWord(input.position + 1, "AUTHORIZATION") { _ = input.skip("SESSION") }
        guard !input.isAt("TRANSACTION", "CHARACTERISTICS", "CONSTRAINTS", "GLOBAL", "VARIABLE"),
            var name = takeName(input)
        else { return nil }
        name = ["schema": "search_path", "names": "client_encoding"][name] ?? name
        _ = input.skip(symbol: "=") || input.skip("TO")
        if input.skip("DEFAULT") || name == "timezone" && input.skip("LOCAL") {
            try input.expectEnd(of: "SET")
            return .set(name, items: nil, isLocal: isLocal)
        }
        if name == "timezone", input.skip("INTERVAL"), let offset = tokens.string(input.position) {
            return .set(name, items: ["INTERVAL \(offset)"], isLocal: isLocal)
        }
        let items = try tokens.items(input.position..<input.end).map { item throws(SQLError) in
            guard let value = constant(item, in: tokens) else {
                throw .syntax("the value of \(name) must be a string, a name or a number")
            }
            return value
        }
        return .set(name, items: items, isLocal: isLocal)
    }

    private static func constant(_ range: Range<Int>, in tokens: SQLTokens) -> String? {
        if let string = tokens.anyString(range) { return string }
        if range.count == 1 {
            return tokens.word(range.lowerBound)?.lowercased() ?? tokens.name(range.lowerBound)
        }
        return Double(tokens.text(range)) == nil ? nil : tokens.text(range)
    }

    private static func calls(in tokens: SQLTokens) -> [Call]? {
        var calls: [Call] = []
        for item in tokens.items(1..<tokens.tokens.count) {
            guard let (parts, open) = tokens.dottedName(at: item.lowerBound),
                let function = parts.last?.lowercased(), tokens.isSymbol(open, "("),
                let close = tokens.closing(open)
            else { return nil }
            let ranges = tokens.outermostItems(in: open + 1..<close)
            let arguments = ranges.compactMap { argument($0, in: tokens) }
            let alias = (close + 1..<item.upperBound).drop { tokens.isWord($0, "AS") }
            guard arguments.count == ranges.count, alias.count <= 1,
                ranges.count == ["set_config": 3, "current_setting": 1][function]
            else { return nil }
            calls.append(
                Call(
                    column: alias.first.flatMap(tokens.name) ?? function,
                    isChange: function == "set_config", arguments: arguments))
        }
        return calls.contains(where: \.isChange) ? calls : nil
    }

    private static func argument(_ range: Range<Int>, in tokens: SQLTokens) -> Argument? {
        let isCast =
            range.count > 3 && tokens.isSymbol(range.upperBound - 2, ":")
            && tokens.isWord(range.upperBound - 1, "TEXT", "VARCHAR", "BOOL", "BOOLEAN")
        let range = range.dropLast(isCast ? 3 : 0)
        if range.count == 1, let first = range.first {
            if let number = tokens.parameter(first).flatMap({ UInt8($0) }), number > 0 {
                return .parameter(Int(number) - 1)
            }
            if tokens.isWord(first, "NULL") { return .constant(nil) }
            if tokens.name(first) != nil, !tokens.isWord(first, "TRUE", "FALSE") { return nil }
        }
        return constant(range, in: tokens).map(Argument.constant)
    }

    /// The names in a value of `search_path`; nil unless it is a list of names.
    package static func schemas(in value: String) -> [String]? {
        let tokens = SQLTokens(value)
        guard !tokens.isUnbalanced else { return nil }
        let items = tokens.items(tokens.tokens.indices).filter { !$0.isEmpty }
        let names = items.compactMap {
            tokens.text($0) == "$user" ? "$user" : $0.count == 1 ? tokens.name($0.lowerBound) : nil
        }
        return names.count == items.count ? names : nil
    }
}
