import MarbleArrow
import MarbleQuery

/// The tokens of a SQL expression that a table stores: a `CHECK` or a `DEFAULT`.
///
/// It accepts only text that stays one expression when it is put in parentheses, and that reads no table. Replicas read it when
/// they apply a command, so a text that is accepted must keep its tokens in later releases.
package struct RowExpression: Sendable {
    /// Why a text isn't such an expression, as the predicate of a sentence.
    package struct Flaw: Error {
        package var text: String
    }

    enum Token: Sendable, Equatable {
        /// A keyword or a name without quotes, with its ASCII letters in lowercase.
        case word(String)
        case quotedName(String)
        case string(String)
        case number(String)
        case symbol(Character)
    }

    private let bytes: [UInt8]
    private(set) var tokens: [Token] = []
    private(set) var ranges: [Range<Int>] = []

    /// Words that an operand can follow. None is a column's name without quotes.
    private static let operators: Set<String> = [
        "and", "or", "not", "in", "between", "case", "when", "then", "else", "like", "ilike",
        "glob", "to", "escape", "from", "for", "zone", "placing", "both", "leading", "trailing",
        "is", "as", "distinct", "interval", "collate",
    ]
    /// Words that no operand follows, although they aren't one.
    private static let beforeKeyword: Set<String> = ["is", "as", "collate"]
    private static let constants: Set<String> = ["null", "true", "false"]
    private static let queryWords: Set<String> = [
        "select", "table", "pivot", "unpivot", "pivot_wider", "pivot_longer", "describe", "show",
        "summarize",
    ]

    package init(_ text: String) throws(Flaw) {
        bytes = Array(text.utf8)
        var lexer = SQLLexer(bytes, dialect: .storedExpression)
        while let lexeme = lexer.next() {
            tokens.append(try token(for: lexeme))
            ranges.append(lexeme.range)
        }
        try checkShape()
    }

    /// Whether a word occurs without quotes.
    func has(_ word: String) -> Bool { tokens.contains(.word(word)) }

    var hasLambda: Bool { has("lambda") && tokens.contains(.symbol(":")) }

    /// For a call with at least one argument.
    func argumentCount(ofCallAt position: Int) -> Int {
        var (depth, count): (Int, Int) = (0, 1)
        for case .symbol(let symbol) in tokens.dropFirst(position + 1) {
            depth += "([{".contains(symbol) ? 1 : ")]}".contains(symbol) ? -1 : 0
            if depth == 0 { break }
            if depth == 1, symbol == "," { count += 1 }
        }
        return count
    }

    /// The columns that its tokens suggest, in the order of their first use. `ParsedCheck` has the exact ones.
    func columns(among names: [String]) -> [String] {
        var found: [String] = []
        for position in tokens.indices {
            guard let name = column(at: position, among: names), !found.contains(name) else {
                continue
            }
            found.append(name)
        }
        return found
    }

    /// The column that a token refers to; nil for any other token.
    func column(at position: Int, among names: [String]) -> String? {
        operandName(at: position).flatMap { Self.index(of: $0, among: names) }.map { names[$0] }
    }

    /// Which of some columns a name stands for.
    static func index(of name: String, among names: [String]) -> Int? {
        let key: [UInt8] = folded(name.utf8)
        return names.firstIndex { $0.exact == name.exact }
            ?? names.firstIndex { folded($0.utf8) == key }
    }

    /// A word or a quoted name; nil for any other token.
    func name(at position: Int) -> String? {
        switch token(position) {
        case .word(let name)?, .quotedName(let name)?: name
        default: nil
        }
    }

    /// The text with other names for columns.
    ///
    /// - Parameter names: each column that it refers to, with its new name.
    func renaming(_ names: [(old: String, new: String)]) -> String {
        let old: [String] = names.map(\.old)
        return text(
            replacing: tokens.indices.compactMap { position in
                guard let column = column(at: position, among: old),
                    let new = names.first(where: { $0.old == column })?.new,
                    new.exact != column.exact
                else { return nil }
                return (position, Self.quoted(new))
            })
    }

    /// The text with other texts in place of some tokens, whose positions ascend.
    func text(replacing replacements: [(Int, String)]) -> String {
        var text: [UInt8] = []
        var start: Int = 0
        for (position, replacement) in replacements {
            text += bytes[start..<ranges[position].lowerBound]
            text += replacement.utf8
            start = ranges[position].upperBound
        }
        return String(decoding: text + bytes[start...], as: UTF8.self)
    }

    /// A name in double quotes, or a string in single ones.
    static func quoted(_ name: String, by mark: Unicode.Scalar = "\"") -> String {
        let quote = UInt8(ascii: mark)
        let content: [UInt8] = name.utf8.flatMap { $0 == quote ? [$0, $0] : [$0] }
        return String(decoding: [quote] + content + [quote], as: UTF8.self)
    }

    /// A name as SQL compares it: only ASCII letters have a case.
    static func folded(_ name: some Sequence<UInt8>) -> [UInt8] {
        name.map { (UInt8(ascii: "A")...UInt8(ascii: "Z")).contains($0) ? $0 | 0x20 : $0 }
    }

    /// Nil beyond either end.
    func token(_ position: Int) -> Token? {
        tokens.indices.contains(position) ? tokens[position] : nil
    }

    /// A name that stands where a column can, unlike a function, a type, a field, an argument's name or a unit of time.
    private func operandName(at position: Int) -> String? {
        let name: String
        switch token(position) {
        case .quotedName(let quoted)?: name = quoted
        case .word(let word)?
        where !Self.operators.contains(word) && !Self.constants.contains(word):
            name = word
        default: return nil
        }
        switch token(position - 1) {
        case nil: break
        case .symbol("(")?: if token(position - 2) == .word("extract") { return nil }
        case .symbol(":")?: if token(position - 2) == .symbol(":") { return nil }
        case .symbol(let symbol)?: if ".)]}".contains(symbol) { return nil }
        case .word(let word)?:
            if !Self.operators.contains(word) || Self.beforeKeyword.contains(word) { return nil }
        default: return nil
        }
        switch (token(position + 1), token(position + 2)) {
        case (.symbol("(")?, _), (.string?, _), (.symbol(":")?, .symbol("=")?),
            (.symbol("=")?, .symbol(">")?):
            return nil
        default: return name
        }
    }

    // MARK: Reading

    private func token(for lexeme: SQLLexer.Lexeme) throws(Flaw) -> Token {
        let (start, text): (Int, ArraySlice<UInt8>) = (lexeme.range.lowerBound, bytes[lexeme.range])
        switch (lexeme.kind, Unicode.Scalar(bytes[start])) {
        case (.comment, _): throw Flaw(text: "can't contain a comment")
        case (.symbol, ";"): throw Flaw(text: "can't contain a semicolon")
        case (.symbol, "?"), (.symbol, "#"), (.dollar, _):
            throw Flaw(text: "can't contain parameters, column numbers or dollar-quoted strings")
        case (.symbol, let symbol): return .symbol(Character(symbol))
        case (.number, _): return .number(String(decoding: text, as: UTF8.self))
        case (.word, _): return .word(String(decoding: Self.folded(text), as: UTF8.self))
        case (.quotedName, _), (.string, _):
            guard lexeme.isWellFormed else { throw Flaw(text: "has an unterminated quote") }
            guard lexeme.kind == .string else { return .quotedName(String(unquoting: text)) }
            guard
                start == 0 || bytes[start - 1] | 0x20 != UInt8(ascii: "e")
                    || !text.contains(UInt8(ascii: "\\"))
            else { throw Flaw(text: "can't contain a string with backslash escapes") }
            return .string(String(unquoting: text))
        }
    }

    private func checkShape() throws(Flaw) {
        guard !tokens.isEmpty else { throw Flaw(text: "is empty") }
        guard !bytes.contains(0) else { throw Flaw(text: "can't contain a null character") }
        let unbalanced = Flaw(text: "has unbalanced parentheses")
        var closers: [Character] = []
        for (position, current) in tokens.enumerated() {
            switch current {
            case .symbol("("): closers.append(")")
            case .symbol("["): closers.append("]")
            case .symbol("{"): closers.append("}")
            case .symbol(let symbol) where ")]}".contains(symbol):
                guard closers.popLast() == symbol else { throw unbalanced }
            case .symbol(",") where closers.isEmpty: throw Flaw(text: "must be one expression")
            case .word(let word) where beginsQuery(word, at: position):
                throw Flaw(text: "can't contain a subquery")
            case .word("columns") where token(position + 1) == .symbol("("):
                throw Flaw(text: "can't contain COLUMNS(…)")
            default: break
            }
        }
        guard closers.isEmpty else { throw unbalanced }
    }

    private func beginsQuery(_ word: String, at position: Int) -> Bool {
        guard token(position - 1) ?? .symbol("(") == .symbol("(") else { return false }
        return Self.queryWords.contains(word) || word == "with" || word == "desc"
            || word == "from" && token(position - 2) != .word("trim")
            || word == "values" && token(position + 1) == .symbol("(")
    }
}
