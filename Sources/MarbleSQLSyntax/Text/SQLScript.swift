/// A text with several statements.
package struct SQLScript: Sendable {
    /// What stands between semicolons, without what is empty.
    package private(set) var statements: [String] = []
    /// Whether the text ends with a semicolon, so that no statement goes on.
    package private(set) var isComplete = false

    package init(_ text: String) {
        let tokens = SQLTokens(text, keepsEnd: true)
        var start = 0
        for (position, token) in tokens.tokens.enumerated() where token.kind == .symbol(";") {
            if position > start { statements.append(tokens.text(start..<position)) }
            start = position + 1
        }
        isComplete = start == tokens.tokens.count && start > 0
        if !isComplete, start < tokens.tokens.count {
            statements.append(tokens.text(start..<tokens.tokens.count))
        }
    }
}
