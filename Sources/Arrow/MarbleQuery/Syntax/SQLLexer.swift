import MarbleArrow

/// Splits SQL text into lexemes, and skips white space. It accepts any text: each reader rejects what its language lacks.
package struct SQLLexer {
    /// The languages differ in where words, numbers and strings end.
    package enum Dialect: Sendable {
        /// A statement for DuckDB. The point of a number is a symbol.
        case statement
        /// A `CHECK` or `DEFAULT`. Replicas read it when they apply a command, so its rules must never change.
        case storedExpression
        /// The `where` of a ticket.
        case condition
    }

    package enum Kind: Sendable {
        /// A keyword, or a name without quotes.
        case word
        case number
        /// In single quotes.
        case string
        /// In double quotes.
        case quotedName
        /// A parameter such as `$1`, or a string between two tags such as `$$` or `$tag$`.
        case dollar
        case comment
        /// Any other byte.
        case symbol
    }

    package struct Lexeme: Sendable {
        package let kind: Kind
        /// Its bytes, including quotes.
        package let range: Range<Int>
        /// False for an unterminated quote or comment, and for a number of a condition that runs into a word.
        package let isWellFormed: Bool
    }

    private let bytes: [UInt8]
    private let dialect: Dialect
    private var offset: Int = 0
    private var isWellFormed: Bool = true
    /// The end of the last word `E`. A string that begins there has backslash escapes.
    private var escapePrefixEnd: Int?

    /// - Parameter bytes: valid UTF-8.
    package init(_ bytes: [UInt8], dialect: Dialect) {
        self.bytes = bytes
        self.dialect = dialect
    }

    /// Nil at the end of the text.
    package mutating func next() -> Lexeme? {
        while let length = spaceLength() { offset += length }
        guard offset < bytes.count else { return nil }
        let start: Int = offset
        isWellFormed = true
        let kind: Kind = skipLexeme()
        return Lexeme(kind: kind, range: start..<offset, isWellFormed: isWellFormed)
    }

    /// The character that begins at a byte of the text.
    func scalar(at start: Int) -> Unicode.Scalar {
        String(decoding: bytes[start...].prefix(4), as: UTF8.self).unicodeScalars.first
            ?? "\u{FFFD}"
    }

    /// The byte at a distance after the next one; zero beyond the end.
    func byte(_ distance: Int = 0) -> UInt8 {
        offset + distance < bytes.count ? bytes[offset + distance] : 0
    }

    private mutating func skipLexeme() -> Kind {
        let (start, first): (Int, UInt8) = (offset, byte())
        switch first {
        case UInt8(ascii: "'"):
            skipQuoted(hasEscapes: escapePrefixEnd == start)
            return .string
        case UInt8(ascii: "\""):
            skipQuoted(hasEscapes: false)
            return .quotedName
        case UInt8(ascii: "$"):
            skipDollar()
            return .dollar
        case UInt8(ascii: "-") where byte(1) == UInt8(ascii: "-"):
            while offset < bytes.count, byte() != 0x0A, byte() != 0x0D { offset += 1 }
            return .comment
        case UInt8(ascii: "/") where byte(1) == UInt8(ascii: "*"):
            skipBlockComment()
            return .comment
        case _ where first.isDigit,
            UInt8(ascii: ".") where dialect == .condition && byte(1).isDigit:
            skipNumber()
            return .number
        default:
            while let length = letterLength(isFirst: offset == start) { offset += length }
            guard offset > start else {
                offset += 1
                return .symbol
            }
            if dialect == .statement, offset == start + 1, first | 0x20 == UInt8(ascii: "e") {
                escapePrefixEnd = offset
            }
            return .word
        }
    }

    // MARK: Characters

    /// The byte count of the next character if it is white space. DuckDB also reads some non-ASCII characters as spaces.
    private func spaceLength() -> Int? {
        let first: UInt8 = byte()
        guard first >= 0x80 else { return first == 0x20 || 0x09...0x0D ~= first ? 1 : nil }
        guard dialect == .statement else { return nil }
        return switch (first, byte(1), byte(2)) {
        case (0xC2, 0xA0, _): 2
        case (0xE2, 0x80, 0x80...0x8B), (0xE2, 0x80, 0xAF), (0xE2, 0x81, 0x9F...0xA0),
            (0xE3, 0x80, 0x80), (0xEF, 0xBB, 0xBF):
            3
        default: nil
        }
    }

    /// How many of the next bytes belong to a word; nil if the word ends.
    private func letterLength(isFirst: Bool) -> Int? {
        let first: UInt8 = byte()
        guard first >= 0x80 else {
            let isDollar: Bool = first == UInt8(ascii: "$") && dialect != .storedExpression
            return Self.isWordByte(first) || isDollar ? 1 : nil
        }
        guard dialect == .condition else { return spaceLength() == nil ? 1 : nil }
        let character: Unicode.Scalar = scalar(at: offset)
        let properties: Unicode.Scalar.Properties = character.properties
        return (isFirst ? properties.isXIDStart : properties.isXIDContinue)
            ? UTF8.width(character) : nil
    }

    private static func isWordByte(_ byte: UInt8) -> Bool {
        byte >= 0x80 || byte.isLetter || byte.isDigit || byte == UInt8(ascii: "_")
    }

    // MARK: Literals and comments

    private mutating func skipNumber() {
        switch dialect {
        case .statement:
            while Self.isWordByte(byte()), spaceLength() == nil { offset += 1 }
        case .storedExpression:
            while Self.isWordByte(byte()) || byte() == UInt8(ascii: ".") { offset += 1 }
        case .condition:
            skipDigits()
            if byte() == UInt8(ascii: ".") {
                offset += 1
                skipDigits()
            }
            let hasSign: Bool = byte(1) == UInt8(ascii: "+") || byte(1) == UInt8(ascii: "-")
            if byte() | 0x20 == UInt8(ascii: "e"), byte(hasSign ? 2 : 1).isDigit {
                offset += hasSign ? 2 : 1
                skipDigits()
            }
            isWellFormed = letterLength(isFirst: false) == nil && byte() != UInt8(ascii: ".")
        }
    }

    private mutating func skipDigits() {
        while byte().isDigit { offset += 1 }
    }

    /// Two quotes stand for one.
    private mutating func skipQuoted(hasEscapes: Bool) {
        let quote: UInt8 = byte()
        offset += 1
        while offset < bytes.count {
            let current: UInt8 = bytes[offset]
            if current == quote, byte(1) != quote {
                offset += 1
                return
            }
            offset += current == quote || hasEscapes && current == UInt8(ascii: "\\") ? 2 : 1
        }
        (offset, isWellFormed) = (bytes.count, false)
    }

    private mutating func skipDollar() {
        let start: Int = offset
        offset += 1
        guard dialect == .statement else { return skipDigits() }
        while Self.isWordByte(byte()) { offset += 1 }
        guard byte() == UInt8(ascii: "$") else { return }
        let tag: ArraySlice<UInt8> = bytes[start...offset]
        offset += 1
        while offset < bytes.count, !bytes[offset...].starts(with: tag) { offset += 1 }
        isWellFormed = offset < bytes.count
        if isWellFormed { offset += tag.count }
    }

    /// These comments can be nested.
    private mutating func skipBlockComment() {
        var depth: Int = 0
        repeat {
            switch (byte(), byte(1)) {
            case (UInt8(ascii: "/"), UInt8(ascii: "*")): (offset, depth) = (offset + 2, depth + 1)
            case (UInt8(ascii: "*"), UInt8(ascii: "/")): (offset, depth) = (offset + 2, depth - 1)
            default: offset += 1
            }
        } while offset < bytes.count && depth > 0
        isWellFormed = depth == 0
    }
}

extension String {
    /// The content of a quoted identifier or string literal.
    package init(unquoting quoted: ArraySlice<UInt8>) {
        var bytes: [UInt8] = []
        var isAfterQuote: Bool = false
        for byte in quoted.dropFirst().dropLast() {
            if !isAfterQuote { bytes.append(byte) }
            isAfterQuote = !isAfterQuote && byte == quoted.first
        }
        self.init(decoding: bytes, as: UTF8.self)
    }
}
