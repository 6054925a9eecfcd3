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

    struct Token {
        var kind: Kind
        /// Where it stands among the text's bytes.
        var range: Range<Int>
        /// In how many parentheses, brackets and braces.
        var depth: Int
        /// For one that opens: the position of the token that closes it.
        var closing: Int?
    }

    typealias Replacement = (range: Range<Int>, text: String)

    private var bytes: [UInt8] = []
    private(set) var tokens: [Token] = []
    /// The positions of the parentheses that are open.
    private var open: [Int] = []
    private var isMalformed: Bool = false

    /// Whether a quote, comment or parenthesis is left open, or a parenthesis is closed too often.
    var isUnbalanced: Bool { isMalformed || !open.isEmpty }

    /// - Parameter keepsEnd: whether to keep semicolons at the beginning and the end, which a single statement doesn't need.
    init(_ sql: String, keepsEnd: Bool = false) {
        read(sql, keepsStart: keepsEnd)
        while !keepsEnd, tokens.last?.kind == .symbol(";") { tokens.removeLast() }
    }

    /// Ranges of another text's tokens, separated by spaces, without reading them again.
    init(_ whole: SQLTokens, joining ranges: [Range<Int>]) {
        isMalformed = whole.isUnbalanced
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
        var text: [UInt8] = []
        var start: Int = 0
        for (range, replacement) in replacements {
            text += bytes[start..<tokens[range.lowerBound].range.lowerBound]
            text += replacement.utf8
            start = tokens[range.upperBound - 1].range.upperBound
        }
        return String(decoding: text + bytes[start...], as: UTF8.self)
    }

    func isSymbol(_ position: Int, _ symbol: Character) -> Bool {
        tokens.indices.contains(position) && tokens[position].kind == .symbol(symbol)
    }

    /// The unquoted word at a position, in capitals; nil for any other token.
    func word(_ position: Int) -> String? {
        guard tokens.indices.contains(position), case .word(let word) = tokens[position].kind else {
            return nil
        }
        return word
    }

    func isWord(_ position: Int, _ words: String...) -> Bool {
        word(position).map(words.contains) ?? false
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
        guard tokens.indices.contains(position) else { return nil }
        return switch tokens[position].kind {
        case .word: text(position..<position + 1)
        case .name(let quoted): quoted
        case .text, .symbol: nil
        }
    }

    /// The content of the plain string literal at a position; nil for any other token.
    func string(_ position: Int) -> String? {
        guard tokens.indices.contains(position), tokens[position].kind == .text, !isUnbalanced,
            !hasEscapePrefix(position),
            bytes[tokens[position].range.lowerBound] == UInt8(ascii: "'")
        else { return nil }
        return String(unquoting: bytes[tokens[position].range])
    }

    /// The content of a range that is one string literal: plain, between dollar tags, or after `E` without backslashes.
    func anyString(_ range: Range<Int>) -> String? {
        guard let last = range.last, tokens[last].kind == .text, !isUnbalanced else { return nil }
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
        guard tokens[position].kind == .text, own.count > 1,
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
        where tokens[position].kind == .symbol(",") && tokens[position].depth == depth {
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
            guard tokens[position].depth == 0, case .word(let word) = tokens[position].kind,
                !isLabel(position)
            else { return false }
            // `IS DISTINCT FROM` is an operator.
            return words.contains(word) && !(word == "FROM" && isWord(position - 1, "DISTINCT"))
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
        bytes += new
        var lexer = SQLLexer(new, dialect: .statement)
        while let lexeme = lexer.next() {
            // DuckDB reports an unterminated dollar quote.
            if !lexeme.isWellFormed, lexeme.kind != .dollar { isMalformed = true }
            let kind: Kind
            switch lexeme.kind {
            case .comment: continue
            case .string, .dollar: kind = .text
            case .quotedName: kind = .name(String(unquoting: new[lexeme.range]))
            case .word, .number:
                let capitals = new[lexeme.range].map { (0x61...0x7A).contains($0) ? $0 - 0x20 : $0 }
                kind = .word(String(decoding: capitals, as: UTF8.self))
            case .symbol: kind = .symbol(Character(UnicodeScalar(new[lexeme.range.lowerBound])))
            }
            guard keepsStart || !tokens.isEmpty || kind != .symbol(";") else { continue }
            append(kind, at: lexeme.range, movedBy: offset)
        }
    }

    /// Appends a span of another text's bytes, and the tokens in it.
    private mutating func copy(_ range: Range<Int>, of other: SQLTokens, in span: Range<Int>) {
        let offset = bytes.count - span.lowerBound
        bytes += other.bytes[span]
        for token in other.tokens[range] { append(token.kind, at: token.range, movedBy: offset) }
    }

    private mutating func append(_ kind: Kind, at range: Range<Int>, movedBy offset: Int) {
        let range = range.lowerBound + offset..<range.upperBound + offset
        var depth = open.count
        switch Unicode.Scalar(bytes[range.lowerBound]) {
        case "(", "[", "{": open.append(tokens.count)
        case ")", "]", "}":
            if let opening = open.popLast() {
                (tokens[opening].closing, depth) = (tokens.count, depth - 1)
            } else {
                isMalformed = true
            }
        default: break
        }
        tokens.append(Token(kind: kind, range: range, depth: depth))
    }
}
