internal import MarbleQuery

/// Decides whether a statement of the default dialect has anything to translate. Most have not, and must not be slowed down.
enum Additions {
    private static let words: Set<String> = RuleBook.additions.union(Keywords.duckDBOnly).union([
        "symmetric", "unnest",
    ])

    static func mayApply(to text: String) -> Bool {
        let bytes: [UInt8] = Array(text.utf8)
        var lexer = SQLLexer(bytes, dialect: .statement)
        var previous: String = ""
        while let lexeme = lexer.next() {
            let end: Int = lexeme.range.upperBound
            switch lexeme.kind {
            case .word:
                let word: String = Tokens.folded(bytes[lexeme.range])
                if words.contains(word), word != "by" || previous != "group" && previous != "order"
                {
                    return true
                }
                if word == "any" || word == "all", previous.hasSuffix("like") { return true }
                previous = word
            case .symbol:
                switch Unicode.Scalar(bytes[end - 1]) {
                case "#", "?", "@", "~": return true
                // The sign of a number is the most common use.
                case "-" where end < bytes.count && bytes[end] &- 0x30 >= 10: return true
                default: break
                }
            default: break
            }
        }
        return false
    }
}
