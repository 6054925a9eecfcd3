internal import MarbleQuery

/// Decides whether a statement of the default dialect has anything to translate. Most have not, and must not be slowed down.
enum Additions {
    enum Need {
        case nothing
        /// It has a name or an arrow, whose translation needs no types of calls.
        case syntax
        case types
    }

    private static let words: Set<String> = RuleBook.additions.union(["symmetric", "unnest"])

    static func need(of text: String) -> Need {
        let bytes: [UInt8] = Array(text.utf8)
        var lexer = SQLLexer(bytes, dialect: .statement)
        var (need, previous): (Need, String) = (.nothing, "")
        while let lexeme = lexer.next() {
            let start: Int = lexeme.range.lowerBound
            switch lexeme.kind {
            case .word:
                let word: String = Tokens.folded(bytes[lexeme.range])
                if words.contains(word) { return .types }
                if word == "any" || word == "all", previous.hasSuffix("like") { return .types }
                if Keywords.duckDBOnly.contains(word), word != "by" || previous.isEmpty {
                    need = .syntax
                }
                previous = word
            case .symbol:
                previous = ""
                switch (
                    Unicode.Scalar(bytes[start]),
                    start + 1 < bytes.count ? Unicode.Scalar(bytes[start + 1]) : " "
                ) {
                case ("#", _), ("?", _), ("@", _): return .types
                case ("-", ">"), ("-", " "), ("-", "'"): need = .syntax
                default: break
                }
            default: break
            }
        }
        return need
    }
}
