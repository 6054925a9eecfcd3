/// Reads the statements about sources and sinks. Its errors never quote the statement, which may have a misplaced password.
struct ConnectorReader {
    let input: DefinitionCursor

    private static let page: String = "see docs/usage/connectors.md"

    private var tokens: SQLTokens { input.tokens }

    /// Nil for any other statement.
    func read() throws(SQLError) -> SQLConnectorChange? {
        if tokens.areWords(0, ["CREATE", "OR", "REPLACE"]), tokens.isWord(3, "SOURCE", "SINK") {
            throw .unsupported(
                "CREATE OR REPLACE of a source or sink",
                "change its options with ALTER … SET, or drop it first")
        }
        guard tokens.isWord(0, "CREATE", "ALTER", "DROP"), tokens.isWord(1, "SOURCE", "SINK") else {
            return nil
        }
        guard !tokens.isUnbalanced else {
            throw .syntax("the statement has an unbalanced quote, comment or parenthesis")
        }
        input.position = 2
        let (isSource, creates) = (tokens.isWord(1, "SOURCE"), tokens.isWord(0, "CREATE"))
        let isConditional = creates ? input.skip("IF", "NOT", "EXISTS") : input.skip("IF", "EXISTS")
        let name = try input.takeParts("the name of a \(isSource ? "source" : "sink")").joined(
            separator: ".")
        let (action, form): (SQLConnectorChange.Action?, String)
        if creates, isSource {
            action = try source()
            form = "FROM POSTGRES (option = value, …), or FROM KAFKA (option = value, …) INTO table"
        } else if creates {
            (action, form) = (
                try sink(), "FROM table INTO POSTGRES (option = value, …), or the same INTO KAFKA"
            )
        } else if tokens.isWord(0, "ALTER") {
            (action, form) = (
                try alteration(),
                "PAUSE, RESUME, RECOPY, SET (option = value, …) or RESET (option, …)"
            )
        } else {
            (action, form) = (.drop(isForced: input.skip("FORCE")), "nothing but FORCE")
        }
        guard let action, input.isAtEnd else {
            throw .syntax(
                "expected \(form) after the name in \(tokens.text(0..<2).uppercased()); \(Self.page)"
            )
        }
        return SQLConnectorChange(
            isSource: isSource, name: name, isConditional: isConditional, action: action)
    }

    /// Replaces `SHOW CREATE SOURCE` and `SHOW CREATE SINK` with a query of `marble.connectors`.
    static func showingCreation(in tokens: SQLTokens) -> SQLTokens {
        guard tokens.areWords(0, ["SHOW", "CREATE"]), tokens.isWord(2, "SOURCE", "SINK"),
            let (parts, end) = tokens.dottedName(at: 3), end == tokens.tokens.count
        else { return tokens }
        let (role, name) = (
            tokens.isWord(2, "SOURCE") ? "source" : "sink", parts.joined(separator: ".")
        )
        let missing =
            "there is no \(role) \"\(name)\", or the caller doesn't administer the whole cluster"
        return tokens.replacing([
            (
                0..<end,
                "SELECT CASE WHEN count(*) = 0 THEN error(\(missing.sqlText)) ELSE min(statement) END AS statement FROM marble.connectors WHERE role = '\(role)' AND lower(name) = lower(\(name.sqlText))"
            )
        ])
    }

    private func source() throws(SQLError) -> SQLConnectorChange.Action? {
        guard input.skip("FROM"), let system = takeSystem(), let options = try takeOptions() else {
            return nil
        }
        guard system == "kafka" else {
            return .create(system: system, table: nil, options: options)
        }
        guard input.skip("INTO") else { return nil }
        let parts = try input.takeTableName()
        let known = try input.path.existing(parts)
        let table =
            input.path.catalog?.hasRelation(known) == true ? known : try input.path.created(parts)
        return .create(system: system, table: table, options: options)
    }

    private func sink() throws(SQLError) -> SQLConnectorChange.Action? {
        guard input.skip("FROM"), case let table = try input.takeTable(), input.skip("INTO"),
            let system = takeSystem()
        else { return nil }
        return try takeOptions().map { .create(system: system, table: table, options: $0) }
    }

    private func alteration() throws(SQLError) -> SQLConnectorChange.Action? {
        if input.skip("PAUSE") { return .pause }
        if input.skip("RESUME") { return .resume }
        if input.skip("RECOPY") { return .recopy }
        if input.skip("SET") { return try takeOptions().map { .set($0) } }
        guard input.skip("RESET") else { return nil }
        let names = try input.takeNames { _ in "expected the names of options after RESET" }
        return names.isEmpty ? nil : .set(Dictionary(names.map { ($0.lowercased(), nil) }) { $1 })
    }

    private func takeSystem() -> String? {
        input.skip("POSTGRES") || input.skip("POSTGRESQL")
            ? "postgres" : input.skip("KAFKA") ? "kafka" : nil
    }

    private func takeOptions() throws(SQLError) -> [String: SQLConnectorChange.Value]? {
        guard let list = input.takeGroup(), !list.isEmpty else { return nil }
        var options: [String: SQLConnectorChange.Value] = [:]
        for item in tokens.items(list, depth: 1) {
            guard !item.isEmpty, let name = tokens.name(item.lowerBound)?.lowercased(),
                let value = item.count == 1
                    ? .text("true")
                    : tokens.isSymbol(item.lowerBound + 1, "=") ? value(item.dropFirst(2)) : nil
            else {
                throw .syntax(
                    "expected an option of the form name = 'value' or name = SECRET name; \(Self.page)"
                )
            }
            guard options.updateValue(value, forKey: name) == nil else {
                throw .syntax("the option \(name) occurs twice")
            }
        }
        return options
    }

    private func value(_ range: Range<Int>) -> SQLConnectorChange.Value? {
        guard let first = range.first else { return nil }
        if range.count == 2, tokens.isWord(first, "SECRET") {
            return tokens.name(first + 1).map { .secret($0) }
        }
        if let text = tokens.anyString(range) { return .text(text) }
        let text = tokens.text(range)
        if tokens.isWord(first, "TRUE", "FALSE"), range.count == 1 {
            return .text(text.lowercased())
        }
        return UInt64(text) != nil
            || range.count == 1 && tokens.word(first) != nil && !tokens.isWord(first, "NULL")
            ? .text(text) : nil
    }
}
