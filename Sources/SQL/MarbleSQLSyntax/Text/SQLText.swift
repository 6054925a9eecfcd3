/// A statement, or an expression or query in it. Its meaning is left to DuckDB, and other modules can't read its tokens.
package struct SQLText: Sendable, Equatable, CustomStringConvertible {
    /// The statement that it is a part of.
    let whole: SQLTokens
    /// Nil for the whole statement, including the comments around it.
    private let part: Range<Int>?

    /// Tokenizes a text.
    package init(_ sql: String) { self.init(SQLTokens(sql)) }

    init(_ whole: SQLTokens, _ part: Range<Int>? = nil) { (self.whole, self.part) = (whole, part) }

    var range: Range<Int> { part ?? whole.tokens.indices }
    /// Its own tokens, numbered from 0.
    var tokens: SQLTokens { part.map { SQLTokens(whole, $0) } ?? whole }

    package var description: String { part.map(whole.text) ?? whole.text(replacing: []) }

    package static func == (left: SQLText, right: SQLText) -> Bool {
        left.description.utf8.elementsEqual(right.description.utf8)
    }

    /// In capitals; nil if it begins with another token.
    package var firstWord: String? { range.first.flatMap(whole.word) }

    /// Its identifiers and keywords, without quotes.
    package var names: [String] { range.compactMap(whole.name) }

    /// The names before its parentheses, in lowercase.
    package var calledFunctions: [String] {
        range.compactMap { whole.isSymbol($0 + 1, "(") ? whole.name($0)?.lowercased() : nil }
    }

    /// The outermost queries in parentheses.
    package var subqueries: [SQLText] {
        let tokens = tokens
        return tokens.subqueries.map { tokens[$0] }
    }

    package var parenthesized: String { whole.isParenthesized(range) ? description : "(\(self))" }

    var isDefault: Bool { range.count == 1 && whole.isWord(range.lowerBound, "DEFAULT") }

    /// The text with its parameters `$3`, `$5`… as `$1`, `$2`…, because DuckDB's library allows no gaps, and their former numbers.
    package func numberingParameters() -> (text: SQLText, numbers: [Int]) {
        let tokens = tokens
        let sites = tokens.tokens.indices.compactMap { position in
            tokens.parameter(position).flatMap { Int($0) }.map { (position, $0) }
        }
        let numbers = Set(sites.map(\.1)).sorted()
        let renumbered = Dictionary(uniqueKeysWithValues: zip(numbers, 1...))
        let replacements = sites.map { ($0..<$0 + 1, "$\(renumbered[$1] ?? 1)") }
        return (SQLText(tokens.replacing(replacements)), numbers)
    }

    /// Tokenizes a stored expression. Nil if it could end the parentheses or the statement around it.
    package init?(expression: String) {
        let tokens = SQLTokens(expression, keepsEnd: true)
        guard !tokens.isUnbalanced,
            !tokens.tokens.indices.contains(where: { tokens.isSymbol($0, ";") })
        else { return nil }
        self = tokens[tokens.tokens.indices]
    }
}
