internal import NIOCore

/// An `EXPLAIN`, divided into its own words and the statement that it explains.
package struct SQLExplanation: Sendable, Equatable {
    /// `EXPLAIN` with its options.
    package let words: String
    package let statement: String
    /// Whether the statement runs.
    package let isAnalyzed: Bool
    private let format: Format

    private enum Format { case text, json, other }

    /// Nil for any other statement, and for one that explains an `EXPLAIN`.
    package init?(_ written: String, resolved: SQLResolvedText) {
        guard resolved.tokens.isWord(0, "EXPLAIN") else { return nil }
        let tokens: SQLTokens = resolved.isRewritten ? SQLTokens(written) : resolved.tokens
        let start: Int = Self.start(ofStatementIn: tokens)
        guard start < tokens.tokens.count, !tokens.isWord(start, "EXPLAIN") else { return nil }
        words = tokens.text(0..<start)
        statement = tokens.text(start..<tokens.tokens.count)
        // DuckDB disregards a value after the option.
        isAnalyzed = (1..<start).contains { tokens.isWord($0, "ANALYZE", "ANALYSE") }
        let name: String? = (1..<start).last { tokens.isWord($0, "FORMAT") }
            .map { tokens.text($0 + 1..<min($0 + 2, start)).lowercased().filter(\.isLetter) }
        format = name == "json" ? .json : ["text", "default", nil].contains(name) ? .text : .other
    }

    /// DuckDB's plan with a report about its scans, unless the format has no place for text.
    package func adding(_ scans: String, to plan: String) -> String {
        switch format {
        case .text: return "\(plan)\n\(scans)"
        case .json:
            guard let end = plan.lastIndex(of: "}"), let value = try? ByteBuffer(json: scans)
            else { return plan }
            return "\(plan[..<end]), \"scans\": \(String(buffer: value))\n\(plan[end...])"
        case .other: return plan
        }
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
