import MarbleArrow

/// Takes a condition's text apart into tokens.
struct ConditionLexer {
    private let text: ConditionText
    private var offset = 0
    private var parameterCount = 0
    /// Whether parameters are `$1` rather than `?`; nil before the first one.
    private var parametersHaveNumbers: Bool?

    /// All tokens of a text; the last one is its end.
    static func tokens(of text: ConditionText) throws(QueryError) -> [ConditionToken] {
        var lexer = ConditionLexer(text: text)
        var tokens: [ConditionToken] = []
        repeat {
            lexer.skipSpace()
            let start = lexer.offset
            let kind = try lexer.next()
            tokens.append(ConditionToken(kind: kind, range: start..<lexer.offset))
        } while tokens.last?.kind != .end
        return tokens
    }

    private init(text: ConditionText) {
        self.text = text
    }

    /// The byte that lies so many behind the next one; zero behind the end.
    private func byte(_ distance: Int = 0) -> UInt8 {
        let index = offset + distance
        return index < text.bytes.count ? text.bytes[index] : 0
    }

    private mutating func skipSpace() {
        while offset < text.bytes.count, byte() == 0x20 || 0x09...0x0D ~= byte() { offset += 1 }
    }

    private mutating func next() throws(QueryError) -> ConditionToken.Kind {
        guard offset < text.bytes.count else { return .end }
        let first = byte()
        switch first {
        case UInt8(ascii: "'"): return .text(try quoted("string"))
        case UInt8(ascii: "\""): return .name(try name())
        case UInt8(ascii: "?"):
            offset += 1
            return try parameter(nil, at: offset - 1)
        case UInt8(ascii: "$"): return try numberedParameter()
        case UInt8(ascii: "x"), UInt8(ascii: "X"):
            if byte(1) == UInt8(ascii: "'") { return .bytes(try binary()) }
        case UInt8(ascii: ".") where byte(1).isDigit: return .number(try number())
        case _ where first.isDigit: return .number(try number())
        default: break
        }
        if let word = word() {
            let keyword = ConditionToken.Keyword(rawValue: word.lowercased())
            return keyword.map { .keyword($0) } ?? .word(word)
        }
        return try symbol()
    }

    // MARK: Words

    private mutating func word() -> String? {
        let start = offset
        while let length = letterLength(isFirst: offset == start) { offset += length }
        return offset > start ? text.string(start..<offset) : nil
    }

    /// How many bytes the next character has if it can be part of a word, else nil.
    private func letterLength(isFirst: Bool) -> Int? {
        let first = byte()
        if first < 0x80 {
            let isLetter = first.isLetter || first == UInt8(ascii: "_")
            return isLetter || !isFirst && (first.isDigit || first == UInt8(ascii: "$")) ? 1 : nil
        }
        let (scalar, length) = character()
        let properties = scalar.properties
        return (isFirst ? properties.isXIDStart : properties.isXIDContinue) ? length : nil
    }

    /// The next character, which isn't ASCII.
    private func character() -> (scalar: Unicode.Scalar, length: Int) {
        let length = byte() >= 0xF0 ? 4 : byte() >= 0xE0 ? 3 : 2
        let end = min(offset + length, text.bytes.count)
        let scalar = text.string(offset..<end).unicodeScalars.first
        return (scalar ?? "\u{FFFD}", end - offset)
    }

    private mutating func name() throws(QueryError) -> String {
        let start = offset
        let name = try quoted("name")
        guard !name.isEmpty else {
            throw text.error(
                at: start,
                "a quoted name can't be empty; write an empty string in single quotes: ''")
        }
        return name
    }

    // MARK: Literals

    /// What stands between two quotes like the next byte; two of them inside are one.
    private mutating func quoted(_ what: String) throws(QueryError) -> String {
        let start = offset
        let quote = byte()
        var content: [UInt8] = []
        offset += 1
        while offset < text.bytes.count {
            if byte() == quote {
                guard byte(1) == quote else {
                    offset += 1
                    return String(decoding: content, as: UTF8.self)
                }
                offset += 1
            }
            content.append(byte())
            offset += 1
        }
        let mark = quote == UInt8(ascii: "'") ? "'" : "\""
        throw text.error(
            at: start,
            "this \(what) is not terminated; close it with \(mark), and double each \(mark) in it"
        )
    }

    private mutating func binary() throws(QueryError) -> [UInt8] {
        let start = offset
        offset += 1
        let digits = try quoted("binary")
        guard let bytes = BinaryText.bytes(hexadecimal: digits) else {
            throw text.error(
                at: start, "x'…' requires pairs of hexadecimal digits, such as x'00FF'")
        }
        return bytes
    }

    private mutating func number() throws(QueryError) -> String {
        let start = offset
        skipDigits()
        if byte() == UInt8(ascii: ".") {
            offset += 1
            skipDigits()
        }
        if byte() | 0x20 == UInt8(ascii: "e") {
            let hasSign = byte(1) == UInt8(ascii: "+") || byte(1) == UInt8(ascii: "-")
            if byte(hasSign ? 2 : 1).isDigit {
                offset += hasSign ? 2 : 1
                skipDigits()
            }
        }
        if letterLength(isFirst: false) != nil || byte() == UInt8(ascii: ".") {
            throw text.error(
                at: start,
                "this is not a valid number; put names that begin with a digit in double quotes")
        }
        return text.string(start..<offset)
    }

    private mutating func skipDigits() {
        while byte().isDigit { offset += 1 }
    }

    // MARK: Parameters

    private mutating func numberedParameter() throws(QueryError) -> ConditionToken.Kind {
        let start = offset
        offset += 1
        skipDigits()
        guard let number = Int(text.string(start + 1..<offset)), number > 0 else {
            throw text.error(at: start, "write parameters as $1, $2 and so on, or as ?")
        }
        return try parameter(number, at: start)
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

    private mutating func symbol() throws(QueryError) -> ConditionToken.Kind {
        let start = offset
        let (first, second) = (byte(), byte(1))
        switch (first, second) {
        case (UInt8(ascii: "<"), UInt8(ascii: ">")), (UInt8(ascii: "!"), UInt8(ascii: "=")):
            offset += 2
            return .order([.less, .greater])
        case (UInt8(ascii: "<"), UInt8(ascii: "=")):
            offset += 2
            return .order([.less, .equal])
        case (UInt8(ascii: ">"), UInt8(ascii: "=")):
            offset += 2
            return .order([.greater, .equal])
        case (UInt8(ascii: "="), UInt8(ascii: "=")):
            throw text.error(at: start, "write = to compare, not ==")
        case (UInt8(ascii: "-"), UInt8(ascii: "-")), (UInt8(ascii: "/"), UInt8(ascii: "*")):
            throw text.error(at: start, "a condition can't have comments")
        default: break
        }
        offset += 1
        switch first {
        case UInt8(ascii: "<"): return .order(.less)
        case UInt8(ascii: ">"): return .order(.greater)
        case UInt8(ascii: "="): return .order(.equal)
        case UInt8(ascii: "("): return .leftParenthesis
        case UInt8(ascii: ")"): return .rightParenthesis
        case UInt8(ascii: ","): return .comma
        case UInt8(ascii: "."): return .point
        case UInt8(ascii: "+"): return .plus
        case UInt8(ascii: "-"): return .minus
        default:
            offset = start
            throw text.error(at: start, unknownSymbol(first))
        }
    }

    private func unknownSymbol(_ first: UInt8) -> String {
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
            let scalar = first < 0x80 ? Unicode.Scalar(first) : character().scalar
            let code = String(scalar.value, radix: 16, uppercase: true)
            return
                "a character (U+\(String(repeating: "0", count: max(0, 4 - code.count)))\(code)) "
                + "that is not valid here; use straight single quotes for strings and double quotes for names"
        }
    }
}
