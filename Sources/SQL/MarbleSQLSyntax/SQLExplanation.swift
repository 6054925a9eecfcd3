/// An `EXPLAIN`, divided into its own words and the statement that it explains.
package struct SQLExplanation: Sendable, Equatable {
    /// `EXPLAIN` with its options. They are checked, so that they can precede a statement of our own.
    package let words: String
    package let statement: SQLText
    /// Whether the statement runs.
    package let isAnalyzed: Bool
    package let format: Format

    package enum Format: Sendable { case text, json, other }

    /// Nil for any other statement, and for one that explains an `EXPLAIN`.
    package init?(_ written: SQLText) throws(SQLError) {
        guard case let tokens = written.tokens, tokens.isWord(0, "EXPLAIN") else { return nil }
        let start: Int = Self.start(ofStatementIn: tokens)
        guard start < tokens.tokens.count, !tokens.isWord(start, "EXPLAIN") else { return nil }
        words = try tokens.plainWords(before: start).map(tokens.text).joined(separator: " ")
        statement = tokens[start..<tokens.tokens.count]
        // DuckDB disregards a value after the option.
        isAnalyzed = (1..<start).contains { tokens.isWord($0, "ANALYZE", "ANALYSE") }
        let name: String? = (1..<start).last { tokens.isWord($0, "FORMAT") }
            .map { tokens.text($0 + 1..<min($0 + 2, start)).lowercased().filter(\.isLetter) }
        format = name == "json" ? .json : ["text", "default", nil].contains(name) ? .text : .other
    }

    /// The position of the first token after `EXPLAIN` and its options; 0 for any other statement.
    static func start(ofStatementIn tokens: SQLTokens) -> Int {
        guard tokens.isWord(0, "EXPLAIN") else { return 0 }
        var start: Int = tokens.isWord(1, "ANALYZE", "ANALYSE") ? 2 : 1
        if tokens.isWord(start, "VERBOSE") { start += 1 }
        guard tokens.isSymbol(start, "("), !tokens.beginsQuery(start + 1),
            !tokens.isSymbol(start + 1, "(")
        else { return start }
        return (tokens.closing(start) ?? tokens.tokens.count - 1) + 1
    }
}
