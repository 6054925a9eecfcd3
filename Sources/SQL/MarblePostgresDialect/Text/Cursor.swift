/// Holds the state of one translation: the position in the statement, and the edits so far.
final class Cursor {
    var draft: Draft
    let mode: PostgresTranslation.Mode
    let catalog: any DialectCatalog
    let parameterTypes: [ValueType]
    /// Whether DuckDB is asked for the types of views, and of the functions that have no rules.
    let describes: Bool
    /// Whether it is also asked for those of PostgreSQL's catalog, which takes much longer.
    let describesCatalog: Bool

    var position: Int = 0 { didSet { key = draft.tokens.key(position) } }
    /// This is `Tokens.key` of the current token.
    private(set) var key: String
    /// Whether a rule was applied, so that the result may depend on the types of columns.
    var usesTypes: Bool = false
    /// Whether an addition might have applied if the type of an operand had been described.
    var lacksTypes: Bool = false
    var readsCatalog: Bool = false
    var readsTables: Bool = false
    private var depth: Int = 0
    /// This many bytes may still be copied. Nested constructs that repeat their operands would otherwise grow exponentially.
    private var budget: Int

    /// This bounds the recursion, for which a thread's stack must suffice.
    private static let depthMax: Int = 200

    init(
        _ tokens: Tokens, mode: PostgresTranslation.Mode, catalog: any DialectCatalog,
        parameterTypes: [ValueType], isRepeated: Bool
    ) {
        (draft, key) = (Draft(tokens), tokens.key(0))
        (self.mode, self.catalog) = (mode, catalog)
        self.parameterTypes = parameterTypes
        (describes, describesCatalog) = (mode == .whole || isRepeated, isRepeated)
        budget = 256 * tokens.bytes.count + (64 << 20)
    }

    var tokens: Tokens { _read { yield draft.tokens } }
    var kind: Tokens.Kind { tokens[position].kind }
    var isWhole: Bool { mode == .whole }
    var isAtEnd: Bool { kind == .end || key == ";" }
    /// Whether the statement or the enclosing parenthesis ends here.
    var isAtClose: Bool { isAtEnd || key == ")" }

    func peek(_ distance: Int = 1) -> String { tokens.key(position + distance) }

    func isAt(_ keys: String...) -> Bool { keys.contains(key) }

    /// Steps over a sequence of words or symbols, and returns whether it was there.
    @discardableResult
    func take(_ keys: String...) -> Bool {
        guard key == keys[0], keys.indices.dropFirst().allSatisfy({ peek($0) == keys[$0] }) else {
            return false
        }
        position += keys.count
        return true
    }

    func expect(_ expected: String) throws { guard take(expected) else { throw unexpected } }

    /// Steps over a token, and over all that it encloses.
    func skip() { position = tokens.after(position) }

    /// Steps to the first of some keys, or to the end of the enclosing parenthesis.
    func skip(to keys: Set<String>) {
        while !isAtClose, !keys.contains(key) { skip() }
    }

    var unexpected: DialectError {
        DialectError(
            .syntax,
            kind == .end
                ? "syntax error at end of input"
                : "syntax error at or near \"\(tokens.written(position).prefix(60))\"")
    }

    func list<Item>(_ item: () throws -> Item) rethrows -> [Item] {
        var items: [Item] = []
        repeat { items.append(try item()) } while take(",")
        return items
    }

    func parenthesized<Result>(_ body: () throws -> Result) throws -> Result {
        try expect("(")
        let result: Result = try body()
        try expect(")")
        return result
    }

    func nested<Result>(_ body: () throws -> Result) throws -> Result {
        depth += 1
        defer { depth -= 1 }
        guard depth <= Self.depthMax, budget >= 0 else { throw Self.tooDeep }
        return try body()
    }

    /// Counts some work as the copying of so many bytes, and throws once the budget is used up.
    func spend(_ byteCount: Int = 0) throws {
        budget -= byteCount
        guard budget >= 0 else { throw Self.tooDeep }
    }

    func spend(onColumns count: Int?) throws {
        try spend((count ?? 0) * MemoryLayout<Operand>.stride)
    }

    static let tooDeep: DialectError = DialectError(
        .tooComplex, "the statement is too complex; simplify its expressions")

    // MARK: Names

    /// Reads an identifier, and spells it so that DuckDB reads the same name.
    func name() throws -> String {
        guard let name = tokens.name(position) else { throw unexpected }
        respellName(at: position)
        position += 1
        return name
    }

    func respellName(at position: Int) {
        guard tokens[position].kind == .word, case let name = tokens.key(position) else { return }
        if Keywords.duckDBOnly.contains(name) {
            draft.replace(position, with: (isWhole ? name : tokens.written(position)).quotedName)
        } else if isWhole, name != tokens.written(position) {
            draft.replace(position, with: name)
        }
    }

    func dottedName() throws -> [String] {
        var parts: [String] = [try name()]
        while key == ".", tokens.name(position + 1) != nil {
            position += 1
            parts.append(try name())
        }
        return parts
    }

    func nameList() throws -> [String] { try parenthesized { try list(name) } }

    /// Reads an alias, if there is one.
    ///
    /// - Parameter followers: further words that may follow instead.
    func alias(before followers: Set<String> = []) throws -> String? {
        if take("as") { return try name() }
        let isBare: Bool =
            kind == .word && !Keywords.reserved.contains(key) && !followers.contains(key)
            && !isAtEmit && key != "qualify"
        return isBare || kind == .quotedName ? try name() : nil
    }

    var isAtEmit: Bool { key == "emit" && peek() == "on" }

    /// Whether a query begins at a position.
    func beginsQuery(at start: Int) -> Bool {
        var start: Int = start
        while tokens.key(start) == "(" {
            let next: String = tokens.key(tokens.after(start))
            guard next == ")" || Keywords.clauses.contains(next) && next != "from" else {
                return false
            }
            start += 1
        }
        return ["select", "with", "table"].contains(tokens.key(start))
            || tokens.key(start) == "values" && tokens.key(start + 1) == "("
    }

    // MARK: Operands

    /// The text is empty once the budget is used up, and the translation then fails.
    func sql(_ operand: Operand) -> String {
        guard budget >= 0 else { return "" }
        let text: String = operand.rewritten ?? draft.text(operand.range)
        budget = text.utf8.count > textByteCountMax ? -1 : budget - text.utf8.count
        return text
    }

    var textByteCountMax: Int { 64 * tokens.bytes.count + (1 << 18) }

    /// Returns a text that can stand beside any operator.
    func enclosed(_ operand: Operand) -> String {
        operand.isAtom ? sql(operand) : "(\(sql(operand)))"
    }

    /// Puts an operand's new text into the statement.
    @discardableResult
    func commit(_ operand: Operand) -> Operand {
        guard let text = operand.rewritten, !operand.range.isEmpty else { return operand }
        draft.replace(operand.range, with: text)
        var committed: Operand = operand
        committed.rewritten = nil
        return committed
    }
}
