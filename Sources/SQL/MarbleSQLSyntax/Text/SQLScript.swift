internal import MarbleQuery

/// A text with several statements.
package struct SQLScript: Sendable {
    /// What stands between semicolons, without what is empty.
    package private(set) var statements: [String] = []
    /// Whether the text ends with a semicolon, so that no statement goes on.
    package private(set) var isComplete = false

    /// Estimates the memory of a text together with its `parts`.
    package static func byteCount(toSplit text: String) -> Int {
        3 * text.utf8.count + 64 * text.utf8.count { $0 == UInt8(ascii: ";") }
    }

    /// The statements of a text, found without storing its tokens. An unbalanced text stays whole, because cutting could hide that.
    package static func parts(of text: String) -> [String] {
        let bytes = Array(text.utf8)
        var lexer = SQLLexer(bytes, dialect: .statement)
        var parts: [String] = []
        var span: Range<Int>?
        var depth = 0
        func cut() {
            guard let part = span.take() else { return }
            parts.append(
                part == bytes.indices ? text : String(decoding: bytes[part], as: UTF8.self))
        }
        while let lexeme = lexer.next() {
            guard lexeme.isWellFormed || lexeme.kind == .dollar, depth >= 0 else { return [text] }
            if lexeme.kind == .comment { continue }
            switch Unicode.Scalar(bytes[lexeme.range.lowerBound]) {
            case ";":
                cut()
                continue
            case "(", "[", "{": depth += 1
            case ")", "]", "}": depth -= 1
            default: break
            }
            span = (span ?? lexeme.range).lowerBound..<lexeme.range.upperBound
        }
        cut()
        return depth == 0 ? parts : [text]
    }

    package init(_ text: String) {
        let tokens = SQLTokens(text, keepsEnd: true)
        var start = 0
        for position in tokens.tokens.indices where tokens.isSymbol(position, ";") {
            if position > start { statements.append(tokens.text(start..<position)) }
            start = position + 1
        }
        isComplete = start == tokens.tokens.count && start > 0
        if !isComplete, start < tokens.tokens.count {
            statements.append(tokens.text(start..<tokens.tokens.count))
        }
    }
}
