import MarbleArrow

/// Turns a condition's lexemes into tokens, and rejects those that conditions lack.
struct ConditionTokenReader {
    private let text: ConditionText
    private var lexer: SQLLexer
    /// The end of the last lexeme.
    private var end: Int = 0
    private var parameterCount = 0
    /// Whether parameters are `$1` rather than `?`; nil before the first one.
    private var parametersHaveNumbers: Bool?

    /// All tokens of a text; the last one is its end.
    static func tokens(of text: ConditionText) throws(QueryError) -> [ConditionToken] {
        var reader = ConditionTokenReader(text: text)
        var tokens: [ConditionToken] = []
        while let lexeme = reader.next() {
            let kind: ConditionToken.Kind = try reader.token(beginningWith: lexeme)
            tokens.append(ConditionToken(kind: kind, range: lexeme.range.lowerBound..<reader.end))
        }
        tokens.append(ConditionToken(kind: .end, range: text.bytes.count..<text.bytes.count))
        return tokens
    }

    private init(text: ConditionText) {
        self.text = text
        lexer = SQLLexer(text.bytes, dialect: .condition)
    }

    private mutating func next() -> SQLLexer.Lexeme? {
        guard let lexeme = lexer.next() else { return nil }
        end = lexeme.range.upperBound
        return lexeme
    }

    private mutating func token(beginningWith lexeme: SQLLexer.Lexeme) throws(QueryError)
        -> ConditionToken.Kind
    {
        let start: Int = lexeme.range.lowerBound
        switch lexeme.kind {
        case .word:
            let word: String = text.string(lexeme.range)
            if lexer.byte() == UInt8(ascii: "'"), word == "x" || word == "X", let digits = next() {
                return .bytes(try binary(digits, at: start))
            }
            let keyword = ConditionToken.Keyword(rawValue: word.lowercased())
            return keyword.map { .keyword($0) } ?? .word(word)
        case .number:
            guard lexeme.isWellFormed else {
                throw text.error(
                    at: start,
                    "this is not a valid number; put names that begin with a digit in double quotes"
                )
            }
            return .number(text.string(lexeme.range))
        case .string: return .text(try content(of: lexeme, "string"))
        case .quotedName:
            let name: String = try content(of: lexeme, "name")
            guard !name.isEmpty else {
                throw text.error(
                    at: start,
                    "a quoted name can't be empty; write an empty string in single quotes: ''")
            }
            return .name(name)
        case .dollar:
            guard let number = Int(text.string(start + 1..<end)), number > 0 else {
                throw text.error(at: start, "write parameters as $1, $2 and so on, or as ?")
            }
            return try parameter(number, at: start)
        case .comment: throw text.error(at: start, "a condition can't have comments")
        case .symbol: return try symbol(at: start)
        }
    }

    // MARK: Literals and parameters

    private func content(of quoted: SQLLexer.Lexeme, _ what: String) throws(QueryError) -> String {
        guard !quoted.isWellFormed else { return String(unquoting: text.bytes[quoted.range]) }
        let mark: String = quoted.kind == .string ? "'" : "\""
        throw text.error(
            at: quoted.range.lowerBound,
            "this \(what) is not terminated; close it with \(mark), and double each \(mark) in it"
        )
    }

    private func binary(_ quoted: SQLLexer.Lexeme, at start: Int) throws(QueryError) -> [UInt8] {
        let digits: String = try content(of: quoted, "binary")
        guard let bytes = BinaryText.bytes(hexadecimal: digits) else {
            throw text.error(
                at: start, "x'…' requires pairs of hexadecimal digits, such as x'00FF'")
        }
        return bytes
    }

    private mutating func parameter(
        _ number: Int?, at start: Int
    ) throws(QueryError) -> ConditionToken.Kind {
        guard parametersHaveNumbers != (number == nil) else {
            throw text.error(at: start, "use either ? or $1 for all parameters, not both")
        }
        parametersHaveNumbers = number != nil
        parameterCount += 1
        return .parameter(number ?? parameterCount)
    }

    // MARK: Symbols

    private mutating func symbol(at start: Int) throws(QueryError) -> ConditionToken.Kind {
        let (first, second): (UInt8, UInt8) = (text.bytes[start], lexer.byte())
        switch (first, second) {
        case (UInt8(ascii: "<"), UInt8(ascii: ">")), (UInt8(ascii: "!"), UInt8(ascii: "=")):
            _ = next()
            return .order([.less, .greater])
        case (UInt8(ascii: "<"), UInt8(ascii: "=")):
            _ = next()
            return .order([.less, .equal])
        case (UInt8(ascii: ">"), UInt8(ascii: "=")):
            _ = next()
            return .order([.greater, .equal])
        case (UInt8(ascii: "="), UInt8(ascii: "=")):
            throw text.error(at: start, "write = to compare, not ==")
        default: break
        }
        switch first {
        case UInt8(ascii: "?"): return try parameter(nil, at: start)
        case UInt8(ascii: "<"): return .order(.less)
        case UInt8(ascii: ">"): return .order(.greater)
        case UInt8(ascii: "="): return .order(.equal)
        case UInt8(ascii: "("): return .leftParenthesis
        case UInt8(ascii: ")"): return .rightParenthesis
        case UInt8(ascii: ","): return .comma
        case UInt8(ascii: "."): return .point
        case UInt8(ascii: "+"): return .plus
        case UInt8(ascii: "-"): return .minus
        default: throw text.error(at: start, unknownSymbol(at: start))
        }
    }

    private func unknownSymbol(at start: Int) -> String {
        let first: UInt8 = text.bytes[start]
        switch first {
        case UInt8(ascii: "&"), UInt8(ascii: "|"), UInt8(ascii: "!"):
            return "use the keywords and, or and not instead of symbols"
        case UInt8(ascii: "`"), UInt8(ascii: "["):
            return "quote names with double quotes, such as \"my column\""
        case UInt8(ascii: "*"), UInt8(ascii: "/"), UInt8(ascii: "%"):
            return "arithmetic is not supported in a condition; compare columns with values"
        case UInt8(ascii: ":"): return "a condition can't convert types with ::"
        case UInt8(ascii: ";"): return "remove the semicolon"
        case 0x21..<0x7F:
            return "\(Character(Unicode.Scalar(first))) is not valid in a condition"
        default:
            let code = String(lexer.scalar(at: start).value, radix: 16, uppercase: true)
            return
                "a character (U+\(String(repeating: "0", count: max(0, 4 - code.count)))\(code)) "
                + "that is not valid here; use straight single quotes for strings and double quotes for names"
        }
    }
}
