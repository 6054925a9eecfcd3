/// Gives the functions of the current time a fixed value in some queries. DuckDB would take the start of their evaluation.
package struct FixedClock {
    /// The value of `now()`.
    private let time: String
    /// In capitals, the clock's keywords that may be the names of columns.
    private let hidden: Set<String>
    /// Whether a query may refer to a column that is named after its expression.
    private let namesExpressions: Bool

    private static let instant: String = "TIMESTAMPTZ"
    /// The types by name. A function has no arguments, and a keyword needs no parentheses.
    private static let functions: [String: String] = [
        "NOW": instant, "GET_CURRENT_TIMESTAMP": instant, "TRANSACTION_TIMESTAMP": instant,
        "TODAY": "DATE", "CURRENT_DATE": "DATE", "CURRENT_LOCALTIMESTAMP": "TIMESTAMP",
    ]
    private static let keywords: [String: String] = [
        "CURRENT_TIMESTAMP": instant, "CURRENT_DATE": "DATE", "LOCALTIMESTAMP": "TIMESTAMP",
    ]

    /// - Parameters:
    ///   - microseconds: the time since 1970.
    ///   - queries: all that are run together.
    ///   - columns: the names of their tables' columns, and their aliases.
    package init(microseconds: Int64, for queries: [String], columns: [String]) {
        time = "make_timestamptz(\(microseconds))"
        var names: Set<String> = Set(columns.map { $0.uppercased() })
        var hasExpression: Bool = false
        for tokens in queries.map({ SQLTokens($0) }) {
            for position in tokens.tokens.indices {
                guard let name = tokens.name(position),
                    tokens.word(position) == nil || tokens.isSymbol(position - 1, ".")
                        || tokens.isWord(position - 1, "AS")
                        || tokens.isSymbol(position + 1, ":") && !tokens.isSymbol(position + 2, ":")
                else { continue }
                names.insert(name.uppercased())
                if name.contains("("), !tokens.isWord(position - 1, "AS") { hasExpression = true }
            }
        }
        (hidden, namesExpressions) = (names, hasExpression)
    }

    /// The names of the query's unnamed columns can change.
    package func applied(to query: String) -> String {
        guard !namesExpressions else { return query }
        let tokens = SQLTokens(query)
        var replacements: [SQLTokens.Replacement] = []
        for position in tokens.tokens.indices where !tokens.isSymbol(position - 1, ".") {
            guard let word = tokens.word(position) else { continue }
            guard tokens.isSymbol(position + 1, "(") else {
                if let type = Self.keywords[word], !hidden.contains(word) {
                    replacements.append((position..<position + 1, " CAST(\(time) AS \(type))"))
                }
                continue
            }
            if let type = Self.functions[word], tokens.isSymbol(position + 2, ")") {
                replacements.append((position..<position + 3, " CAST(\(time) AS \(type))"))
            } else if word == "AGO", let end = tokens.closing(position + 1) {
                replacements.append((position..<position + 2, " (\(time) - CAST("))
                replacements.append((end..<end + 1, " AS INTERVAL))"))
            }
        }
        return tokens.text(
            replacing: replacements.sorted { $0.range.lowerBound < $1.range.lowerBound })
    }
}
