internal import MarbleQuery

/// The words of a statement's text: as far as it takes to see what it changes, and to put other words in their places.
/// What the words mean is for DuckDB.
struct SQLTokens {
    enum Kind: Equatable {
        /// Anything without quotes: keywords, names, numbers; in capitals.
        case word(String)
        /// A name in double quotes, without them.
        case name(String)
        case text
        case symbol(Character)
    }

    /// A long statement has millions of these, so a token stores only offsets. Its first byte determines its kind.
    struct Token {
        fileprivate let start: UInt32
        /// The byte count; or, negated, the position of the token that closes this one.
        fileprivate var extent: Int32
        fileprivate let level: UInt32

        /// Where it stands among the text's bytes.
        var range: Range<Int> { Int(start)..<Int(start) + max(Int(extent), 1) }
        /// In how many parentheses, brackets and braces.
        var depth: Int { Int(level) }
        /// For one that opens: the position of the token that closes it.
        var closing: Int? { extent < 0 ? -Int(extent) : nil }
    }

    typealias Replacement = (range: Range<Int>, text: String)

    /// The tokens of a longer text are counted first, because a growing array briefly needs twice its memory.
    private static let uncountedByteCountMax: Int = 64 << 10

    private var bytes: [UInt8] = []
    /// The same bytes if they were read from one string, which then needn't be copied again.
    private var original: String?
    private(set) var tokens: [Token] = []
    /// The positions of the parentheses that are open.
    private var open: [Int] = []
    private var isMalformed: Bool = false

    /// Whether a quote, comment or parenthesis is left open, or a parenthesis is closed too often.
    var isUnbalanced: Bool { isMalformed || !open.isEmpty }

    /// - Parameter keepsEnd: whether to keep semicolons at the beginning and the end, which a single statement doesn't need.
    init(_ sql: String, keepsEnd: Bool = false) {
        original = sql
        read(sql, keepsStart: keepsEnd)
        while !keepsEnd, isSymbol(tokens.count - 1, ";") { tokens.removeLast() }
    }

    /// Ranges of another text's tokens, separated by spaces, without reading them again.
    init(_ whole: SQLTokens, joining ranges: [Range<Int>]) {
        isMalformed = whole.isUnbalanced
        tokens.reserveCapacity(ranges.reduce(0) { $0 + $1.count })
        for range in ranges where !range.isEmpty {
            if !bytes.isEmpty { bytes.append(UInt8(ascii: " ")) }
            copy(range, of: whole, in: whole.span(range))
        }
    }

    init(_ whole: SQLTokens, _ range: Range<Int>) { self.init(whole, joining: [range]) }

    subscript(range: Range<Int>) -> SQLText { SQLText(self, range) }

    /// The result of a rewrite, for which only the new texts are read. The ranges must not overlap or be empty.
    func replacing(_ replacements: [Replacement]) -> SQLTokens {
        guard !replacements.isEmpty else { return self }
        var result = SQLTokens(self, joining: [])
        let addedCount = replacements.reduce(0) { $0 + $1.text.utf8.count }
        result.bytes.reserveCapacity(bytes.count + addedCount)
        result.tokens.reserveCapacity(tokens.count + min(addedCount, 16 * replacements.count))
        var (position, offset) = (0, 0)
        for (range, text) in replacements.sorted(by: { $0.range.lowerBound < $1.range.lowerBound })
        {
            result.copy(position..<range.lowerBound, of: self, in: offset..<span(range).lowerBound)
            result.read(text, keepsStart: true)
            (position, offset) = (range.upperBound, span(range).upperBound)
        }
        result.copy(position..<tokens.count, of: self, in: offset..<bytes.count)
        return result
    }

    /// The text of tokens, with everything between them.
    func text(_ range: Range<Int>) -> String { String(decoding: bytes[span(range)], as: UTF8.self) }

    /// The offsets of that text.
    private func span(_ range: Range<Int>) -> Range<Int> {
        (tokens[range].first?.range.lowerBound ?? 0)..<(tokens[range].last?.range.upperBound ?? 0)
    }

    /// The whole text, with other texts in place of some ranges of tokens. The ranges ascend, and none is empty.
    func text(replacing replacements: [Replacement]) -> String {
        if replacements.isEmpty { return original ?? String(decoding: bytes, as: UTF8.self) }
        var text: [UInt8] = []
        text.reserveCapacity(replacements.reduce(bytes.count) { $0 + $1.text.utf8.count })
        var start: Int = 0
        for (range, replacement) in replacements {
            text += bytes[start..<tokens[range.lowerBound].range.lowerBound]
            text += replacement.utf8
            start = tokens[range.upperBound - 1].range.upperBound
        }
        text += bytes[start...]
        return String(decoding: text, as: UTF8.self)
    }

    func kind(_ position: Int) -> Kind {
        if let word = word(position) { return .word(word) }
        if isText(position) { return .text }
        return name(position).map(Kind.name)
            ?? .symbol(Character(Unicode.Scalar(firstByte(position))))
    }

    /// Zero if there is no such token.
    private func firstByte(_ position: Int) -> UInt8 {
        position >= 0 && position < tokens.count ? bytes[Int(tokens[position].start)] : 0
    }

    /// Whether a token is a string or a parameter with a dollar sign.
    func isText(_ position: Int) -> Bool {
        firstByte(position) == UInt8(ascii: "'") || firstByte(position) == UInt8(ascii: "$")
    }

    @inline(__always)
    func isSymbol(_ position: Int, _ symbol: Character) -> Bool {
        firstByte(position) == symbol.utf8.first
    }

    /// Whether a token is a keyword or an identifier, and not a number. It is faster than reading the name.
    func isIdentifier(_ position: Int) -> Bool {
        firstByte(position) == UInt8(ascii: "\"")
            || firstByte(position) > UInt8(ascii: "9") && isAnyWord(position)
    }

    private func isAnyWord(_ position: Int) -> Bool {
        let byte = firstByte(position)
        return (byte | 0x20) &- 0x61 < 26 || byte &- 0x30 < 10 || byte == 0x5F || byte >= 0x80
    }

    /// The unquoted word at a position, in capitals; nil for any other token.
    func word(_ position: Int) -> String? {
        guard isAnyWord(position) else { return nil }
        let range = tokens[position].range
        return String(unsafeUninitializedCapacity: range.count) { capitals in
            for offset in range { capitals[offset - range.lowerBound] = bytes[offset].capital }
            return range.count
        }
    }

    /// Whether a token is a word, which is given in capitals, or a symbol.
    func isSpelled(_ position: Int, _ text: String) -> Bool {
        position >= 0 && position < tokens.count && bytes.spells(text, in: tokens[position].range)
    }

    func isWord(_ position: Int, _ words: String...) -> Bool {
        isAnyWord(position) && words.contains { isSpelled(position, $0) }
    }

    func areWords(_ position: Int, _ words: [String]) -> Bool {
        words.enumerated().allSatisfy { isWord(position + $0.offset, $0.element) }
    }

    /// Steps over a sequence of words, and returns whether it was there.
    func skip(_ words: [String], at position: inout Int) -> Bool {
        guard areWords(position, words) else { return false }
        position += words.count
        return true
    }

    /// The identifier at a position, without quotes; nil for any other token.
    func name(_ position: Int) -> String? {
        if isAnyWord(position) {
            return String(decoding: bytes[tokens[position].range], as: UTF8.self)
        }
        return firstByte(position) == UInt8(ascii: "\"")
            ? String(unquoting: bytes[tokens[position].range]) : nil
    }

    /// The content of the plain string literal at a position; nil for any other token.
    func string(_ position: Int) -> String? {
        guard firstByte(position) == UInt8(ascii: "'"), !isUnbalanced, !hasEscapePrefix(position)
        else { return nil }
        return String(unquoting: bytes[tokens[position].range])
    }

    /// The content of a range that is one string literal: plain, between dollar tags, or after `E` without backslashes.
    func anyString(_ range: Range<Int>) -> String? {
        guard let last = range.last, isText(last), !isUnbalanced else { return nil }
        let literal: ArraySlice<UInt8> = bytes[tokens[last].range]
        guard literal.first == UInt8(ascii: "$") else {
            guard range.count == 2, hasEscapePrefix(last),
                !literal.contains(UInt8(ascii: "\\"))
            else { return range.count == 1 ? string(last) : nil }
            return String(unquoting: literal)
        }
        guard range.count == 1, let end = literal.dropFirst().firstIndex(of: UInt8(ascii: "$"))
        else { return nil }
        let (tag, rest): (ArraySlice<UInt8>, ArraySlice<UInt8>) = (
            literal[...end], literal[(end + 1)...]
        )
        return rest.suffix(tag.count) == tag
            ? String(decoding: rest.dropLast(tag.count), as: UTF8.self) : nil
    }

    /// The tokens of an argument, or of the string literal that it is.
    func content(of range: Range<Int>, literal: String?) -> SQLTokens {
        literal.map { SQLTokens($0) } ?? SQLTokens(self, range)
    }

    /// What follows the dollar sign of a parameter; nil for any other token.
    func parameter(_ position: Int) -> String? {
        let own = bytes[tokens[position].range]
        guard isText(position), own.count > 1,
            own.lastIndex(of: UInt8(ascii: "$")) == own.startIndex
        else { return nil }
        return String(decoding: own.dropFirst(), as: UTF8.self)
    }

    private func hasEscapePrefix(_ position: Int) -> Bool {
        isWord(position - 1, "E")
            && tokens[position - 1].range.upperBound == tokens[position].range.lowerBound
    }

    /// The position of the token that closes the parenthesis at a position.
    func closing(_ position: Int) -> Int? { tokens[position].closing }

    /// Whether a range is one pair of parentheses with something between them.
    func isParenthesized(_ range: Range<Int>) -> Bool {
        range.count > 2 && isSymbol(range.lowerBound, "(")
            && closing(range.lowerBound) == range.upperBound - 1
    }

    /// The items of a comma-separated list whose commas are at a depth.
    func items(_ range: Range<Int>, depth: Int = 0) -> [Range<Int>] {
        var items: [Range<Int>] = []
        var start = range.lowerBound
        for position in range
        where isSymbol(position, ",") && tokens[position].depth == depth {
            items.append(start..<position)
            start = position + 1
        }
        // DuckDB accepts a trailing comma.
        return start == range.upperBound && !items.isEmpty
            ? items : items + [start..<range.upperBound]
    }

    /// The names in a list between two parentheses.
    ///
    /// - Parameter refusal: gets the text of an item that isn't a name.
    func names<Failure: Error>(
        between open: Int, and close: Int, refusal: (String) -> Failure
    ) throws(Failure) -> [String] {
        var names: [String] = []
        for item in items(open + 1..<close, depth: tokens[open].depth + 1) {
            guard item.count == 1, let name = name(item.lowerBound) else {
                throw refusal(text(item))
            }
            names.append(name)
        }
        return names
    }

    /// Whether a query begins at a position.
    func beginsQuery(_ position: Int) -> Bool {
        isWord(
            position, "SELECT", "FROM", "WITH", "TABLE", "PIVOT", "PIVOT_WIDER", "UNPIVOT",
            "PIVOT_LONGER", "DESCRIBE", "DESC", "SHOW", "SUMMARIZE")
            || isWord(position, "VALUES") && isSymbol(position + 1, "(")
    }

    /// The outermost queries in parentheses, without the parentheses.
    var subqueries: [Range<Int>] {
        var found: [Range<Int>] = []
        var position = 0
        while position < tokens.count {
            defer { position += 1 }
            guard isSymbol(position, "(") else { continue }
            // `((SELECT …) UNION SELECT …)`
            let isSetOperation =
                isSymbol(position + 1, "(")
                && closing(position + 1).map {
                    isWord($0 + 1, "UNION", "INTERSECT", "EXCEPT", "ORDER", "LIMIT", "OFFSET")
                } == true
            guard beginsQuery(position + 1) || isSetOperation, let end = closing(position) else {
                continue
            }
            found.append(position + 1..<end)
            position = end
        }
        return found
    }

    /// The first of the keywords, from a position on, that is outside all parentheses.
    func first(_ words: [String], from start: Int = 0) -> Int? {
        tokens.indices.dropFirst(start).first { position in
            guard tokens[position].depth == 0, isAnyWord(position),
                words.contains(where: { isSpelled(position, $0) }),
                !isLabel(position)
            else { return false }
            // `IS DISTINCT FROM` is an operator.
            return !(isWord(position, "FROM") && isWord(position - 1, "DISTINCT"))
        }
    }

    /// Whether a word is a name by its place, even if it is reserved: `t.order`, `1 AS limit`.
    func isLabel(_ position: Int) -> Bool {
        // `AS` can be a label too. The longest such sequence is `t.as AS as`.
        var start: Int = position
        while position - start < 3, isWord(start - 1, "AS") { start -= 1 }
        return followsDot(start) == (position - start).isMultiple(of: 2)
    }

    private func followsDot(_ position: Int) -> Bool {
        guard isSymbol(position - 1, ".") else { return false }
        // `1. FROM t` ends a number.
        return word(position - 2)?.first?.isNumber != true
    }

    // MARK: Reading

    /// Appends a text and its tokens.
    private mutating func read(_ text: String, keepsStart: Bool) {
        let (new, offset) = (Array(text.utf8), bytes.count)
        var lexer = SQLLexer(new, dialect: .statement)
        if bytes.capacity > 0 {
            bytes += new
        } else {
            bytes = new
            let isLong = new.count > Self.uncountedByteCountMax
            tokens.reserveCapacity(
                isLong ? sequence(state: lexer) { $0.next() }.count { _ in true } : new.count / 3)
        }
        while let lexeme = lexer.next() {
            // DuckDB reports an unterminated dollar quote.
            if !lexeme.isWellFormed, lexeme.kind != .dollar { isMalformed = true }
            guard lexeme.kind != .comment,
                keepsStart || !tokens.isEmpty || new[lexeme.range.lowerBound] != UInt8(ascii: ";")
            else { continue }
            append(lexeme.range, movedBy: offset)
        }
    }

    /// Appends a span of another text's bytes, and the tokens in it.
    private mutating func copy(_ range: Range<Int>, of other: SQLTokens, in span: Range<Int>) {
        let offset = bytes.count - span.lowerBound
        bytes += other.bytes[span]
        for token in other.tokens[range] { append(token.range, movedBy: offset) }
    }

    private mutating func append(_ range: Range<Int>, movedBy offset: Int) {
        let range = range.lowerBound + offset..<range.upperBound + offset
        // No message is this long, but a rewrite could be.
        guard range.upperBound <= Int32.max else { return isMalformed = true }
        var depth = open.count
        switch Unicode.Scalar(bytes[range.lowerBound]) {
        case "(", "[", "{": open.append(tokens.count)
        case ")", "]", "}":
            if let opening = open.popLast() {
                (tokens[opening].extent, depth) = (-Int32(tokens.count), depth - 1)
            } else {
                isMalformed = true
            }
        default: break
        }
        tokens.append(
            Token(start: UInt32(range.lowerBound), extent: Int32(range.count), level: UInt32(depth))
        )
    }
}

extension [UInt8] {
    /// Whether a range has a text in any case.
    @inline(__always)
    func spells(_ capitals: String, in range: Range<Int>) -> Bool {
        guard capitals.utf8.count == range.count else { return false }
        var offset = range.lowerBound
        for byte in capitals.utf8 {
            guard byte == self[offset].capital else { return false }
            offset += 1
        }
        return true
    }
}

extension UInt8 {
    fileprivate var capital: UInt8 { self &- 0x61 < 26 ? self - 0x20 : self }
}
