internal import MarbleQuery

/// Divides a text as PostgreSQL's lexer does. The last token marks the end.
struct Tokens: Sendable {
    enum Kind: UInt8 {
        case word, quotedName, number, string, parameter, `operator`, punctuation, end
    }

    /// A long statement has millions of these, so a token stores only offsets.
    struct Token {
        let kind: Kind
        let start: Int32
        var end: Int32
        /// For an opening parenthesis or bracket, this is the position of the closing one.
        var closing: Int32 = 0
    }

    let bytes: [UInt8]
    private(set) var all: [Token] = []
    /// This is false if a quote, comment or parenthesis is left open.
    private(set) var isWellFormed: Bool = true

    private static let operatorBytes: [UInt8] = Array("+-*/<>=~!@#%^&|?".utf8)
    /// An operator can end with a sign only if it has one of these.
    private static let uncommonBytes: [UInt8] = Array("~!@#%^&|?".utf8)

    init(_ text: String) {
        bytes = Array(text.utf8)
        var lexer = SQLLexer(bytes, dialect: .statement)
        var open: [Int] = []
        var consumed: Int = 0
        while let lexeme = lexer.next() {
            isWellFormed = isWellFormed && lexeme.isWellFormed
            guard lexeme.kind != .comment, lexeme.range.lowerBound >= consumed else { continue }
            var (kind, range) = classify(lexeme)
            // A prefix such as `E` belongs to its string.
            if lexeme.kind == .string, let last = all.last, last.kind == .word,
                last.end == range.lowerBound, last.end - last.start == 1
            {
                range = Int(all.removeLast().start)..<range.upperBound
            }
            if kind == .punctuation {
                switch Unicode.Scalar(bytes[range.lowerBound]) {
                case "(", "[", "{": open.append(all.count)
                case ")", "]", "}":
                    guard let opening = open.popLast() else {
                        isWellFormed = false
                        break
                    }
                    all[opening].closing = Int32(all.count)
                default: break
                }
            }
            all.append(
                Token(kind: kind, start: Int32(range.lowerBound), end: Int32(range.upperBound)))
            consumed = range.upperBound
        }
        isWellFormed = isWellFormed && open.isEmpty
        all.append(Token(kind: .end, start: Int32(bytes.count), end: Int32(bytes.count)))
    }

    private func byte(_ offset: Int) -> UInt8 { offset < bytes.count ? bytes[offset] : 0 }
    private func isDigit(_ offset: Int) -> Bool { byte(offset) &- 0x30 < 10 }

    /// Extends a lexeme to the whole number or operator that it begins.
    private func classify(_ lexeme: SQLLexer.Lexeme) -> (Kind, Range<Int>) {
        let start: Int = lexeme.range.lowerBound
        switch lexeme.kind {
        case .word, .comment: return (.word, lexeme.range)
        case .quotedName: return (.quotedName, lexeme.range)
        case .string: return (.string, lexeme.range)
        case .dollar: return (isDigit(start + 1) ? .parameter : .string, lexeme.range)
        case .number: return (.number, start..<max(endOfNumber(start), lexeme.range.upperBound))
        case .symbol: break
        }
        switch (Unicode.Scalar(byte(start)), Unicode.Scalar(byte(start + 1))) {
        case (".", "0"..."9"): return (.number, start..<endOfNumber(start))
        case (":", ":"), (":", "="), ("=", ">"): return (.punctuation, start..<start + 2)
        case ("(", _), (")", _), (",", _): return (.punctuation, lexeme.range)
        default:
            guard Self.operatorBytes.contains(byte(start)) else {
                return (.punctuation, lexeme.range)
            }
            return (.operator, start..<endOfOperator(start))
        }
    }

    /// Letters that follow stay in the token, which then is no valid number.
    private func endOfNumber(_ start: Int) -> Int {
        var end: Int = start
        func skipDigitsAndLetters() {
            while isDigit(end) || (byte(end) | 0x20) &- 0x61 < 26 || byte(end) == 0x5F { end += 1 }
        }
        skipDigitsAndLetters()
        if byte(end) == 0x2E {
            end += 1
            skipDigitsAndLetters()
        }
        if byte(end - 1) | 0x20 == 0x65, byte(end) == 0x2B || byte(end) == 0x2D, isDigit(end + 1) {
            end += 1
            skipDigitsAndLetters()
        }
        return end
    }

    private func endOfOperator(_ start: Int) -> Int {
        var end: Int = start + 1
        func beginsComment(_ offset: Int) -> Bool {
            byte(offset) == 0x2D && byte(offset + 1) == 0x2D
                || byte(offset) == 0x2F && byte(offset + 1) == 0x2A
        }
        // No operator is longer, and a long run of signs must not be scanned again for each of them.
        while end < start + 8, Self.operatorBytes.contains(byte(end)), !beginsComment(end) {
            end += 1
        }
        guard !bytes[start..<end].contains(where: Self.uncommonBytes.contains) else { return end }
        while end > start + 1, byte(end - 1) == 0x2B || byte(end - 1) == 0x2D { end -= 1 }
        return end
    }

    subscript(position: Int) -> Token { all[min(max(position, 0), all.count - 1)] }

    private func span(_ position: Int) -> ArraySlice<UInt8> {
        bytes[Int(self[position].start)..<Int(self[position].end)]
    }

    func written(_ position: Int) -> String { String(decoding: span(position), as: UTF8.self) }

    /// Returns a word in lowercase, or a symbol. It is empty for names in quotes and for values.
    func key(_ position: Int) -> String {
        switch self[position].kind {
        case .word, .operator, .punctuation: Self.folded(span(position))
        case .quotedName, .number, .string, .parameter, .end: ""
        }
    }

    static func folded(_ word: ArraySlice<UInt8>) -> String {
        String(unsafeUninitializedCapacity: word.count) { buffer in
            for (index, byte) in word.enumerated() {
                buffer[index] = byte &- 0x41 < 26 ? byte + 0x20 : byte
            }
            return word.count
        }
    }

    /// Returns an identifier as PostgreSQL stores it.
    func name(_ position: Int) -> String? {
        switch self[position].kind {
        case .word: key(position)
        case .quotedName: String(unquoting: span(position))
        default: nil
        }
    }

    /// Returns the content of a string, or nil if that has escape sequences.
    func string(_ position: Int) -> String? {
        guard self[position].kind == .string else { return nil }
        let own: ArraySlice<UInt8> = span(position)
        switch Unicode.Scalar(own[own.startIndex]) {
        case "'": return String(unquoting: own)
        case "e", "E": return own.contains(0x5C) ? nil : String(unquoting: own.dropFirst())
        case "$":
            let tagCount: Int = own.dropFirst().prefix { $0 != 0x24 }.count + 2
            return String(decoding: own.dropFirst(tagCount).dropLast(tagCount), as: UTF8.self)
        default: return nil
        }
    }

    /// Returns the position after a token, and after all that it encloses.
    func after(_ position: Int) -> Int { max(position, Int(self[position].closing)) + 1 }
}

extension String {
    var quotedName: String { quoted(with: 0x22) }
    var quotedText: String { quoted(with: 0x27) }
}
