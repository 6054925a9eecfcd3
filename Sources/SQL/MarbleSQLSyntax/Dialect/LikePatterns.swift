/// Gives the patterns of `LIKE`, `ILIKE` and their operators PostgreSQL's default escape character, the backslash.
///
/// DuckDB turns a pattern into a range or a substring search only without `ESCAPE`, so the clause is omitted where it has no effect.
package struct LikePatterns {
    private struct Match {
        let operation: Range<Int>
        let pattern: Range<Int>
    }

    /// DuckDB 1.5 accepts `ESCAPE` only after the keywords.
    private static let keywords: [String: String] = [
        "~~": "LIKE", "~~*": "ILIKE", "!~~": "NOT LIKE", "!~~*": "NOT ILIKE",
    ]
    private static let comparisons: Set<String> = ["=", "==", "!=", "<>", "<", "<=", ">", ">="]
    /// The words that continue an operand. A name or another operand follows those of `infixes`.
    private static let suffixes: [[String]] = [
        ["VARYING"], ["PRECISION"], ["WITH", "TIME", "ZONE"], ["WITHOUT", "TIME", "ZONE"],
        ["WITHIN", "GROUP"],
    ]
    private static let infixes: [[String]] = [["COLLATE"], ["OVER"], ["AT", "TIME", "ZONE"]]
    private static let wordsAfterWhere: [String] = [
        "GROUP", "HAVING", "WINDOW", "QUALIFY", "ORDER", "UNION", "EXCEPT", "INTERSECT",
        "RETURNING",
    ]
    private static let escape: WordFilter = WordFilter(["escape"])

    private let text: SQLTokens
    /// The position of each `END`, by that of its `CASE`.
    private var caseEnds: [Int: Int] = [:]
    private var matches: [Match] = []

    init(_ text: SQLTokens) {
        self.text = text
        guard !text.isUnbalanced else { return }
        var cases: [Int] = []
        var operations: [Range<Int>] = []
        for position in text.tokens.indices {
            switch text.kind(position) {
            case .word("CASE") where !text.isLabel(position): cases.append(position)
            case .word("END") where !text.isLabel(position):
                if let start = cases.popLast() { caseEnds[start] = position }
            case .word("LIKE"), .word("ILIKE"):
                if followsOperand(position), !text.isLabel(position) {
                    operations.append(position..<position + 1)
                }
            case .symbol("~"), .symbol("!"):
                guard followsOperand(position), case let signs = symbols(at: position),
                    Self.keywords[text.text(signs)] != nil
                else { continue }
                operations.append(signs)
            default: break
            }
        }
        matches = operations.compactMap { operation in
            pattern(at: operation.upperBound).map { Match(operation: operation, pattern: $0) }
        }
    }

    /// The statement with `ESCAPE '\'` after each pattern that may have a backslash, and lacks the clause.
    var escaped: SQLTokens {
        var edits: [Range<Int>: String] = [:]
        for match in matches {
            let end: Int = match.pattern.upperBound
            guard !text.isWord(end, "ESCAPE"), !match.pattern.allSatisfy(addsNoBackslash) else {
                continue
            }
            if let keyword = Self.keywords[text.text(match.operation)] {
                edits[match.operation] = " \(keyword) "
            }
            edits[end - 1..<end] = text.text(end - 1..<end) + #" ESCAPE '\' "#
        }
        return text.replacing(edits.map { (range: $0.key, text: $0.value) })
    }

    /// An equivalent of a statement for parameters without backslashes, with fewer `ESCAPE` clauses; nil if it needs them all.
    package static func forPlainParameters(_ sql: String) -> String? {
        guard escape.mayOccur(in: sql), case let text = SQLTokens(sql),
            let start = text.first(["WHERE"])
        else { return nil }
        // Elsewhere, the clause can be part of a column's name, or of an expression that must equal a grouping key.
        let limit: Int = text.first(Self.wordsAfterWhere, from: start) ?? text.tokens.count
        let patterns = LikePatterns(text)
        let ends: Set<Int> = Set(
            patterns.matches.compactMap { match -> Int? in
                let end: Int = match.pattern.upperBound
                guard (start..<limit).contains(end), text.isWord(end, "ESCAPE"),
                    text.string(end + 1) == "\\", patterns.pattern(at: end + 1)?.count == 1,
                    match.pattern.allSatisfy({
                        patterns.addsNoBackslash($0) || text.parameter($0) != nil
                    })
                else { return nil }
                return end
            })
        let clauses: [SQLTokens.Replacement] = ends.sorted().map { ($0..<$0 + 2, " ") }
        return clauses.isEmpty ? nil : text.text(replacing: clauses)
    }

    private func addsNoBackslash(_ position: Int) -> Bool {
        switch text.kind(position) {
        case .text: text.string(position)?.utf8.contains(0x5C) == false
        case .symbol(let symbol): "(),|:".contains(symbol)
        case .word("TEXT"), .word("VARCHAR"): text.isCast(position - 2)
        case .word("UPPER"), .word("LOWER"), .word("CONCAT"): text.isSymbol(position + 1, "(")
        case .word, .name: false
        }
    }

    // MARK: Reading

    /// False in `CREATE TABLE t (LIKE u)`, and in DuckDB's `SELECT * LIKE 'a%'`.
    private func followsOperand(_ position: Int) -> Bool {
        guard position > 0, !text.isWord(position - 1, "SELECT") || text.isLabel(position - 1)
        else { return false }
        guard case .symbol(let symbol) = text.kind(position - 1) else { return true }
        return ")]}".contains(symbol)
    }

    /// The symbols of the operator that begins at a position, which may be none.
    private func symbols(at start: Int) -> Range<Int> {
        var end: Int = start
        while end < text.tokens.count, end == start || text.isAdjacent(end),
            case .symbol(let symbol) = text.kind(end), "+-*/<>=~!@#%^&|.".contains(symbol)
        {
            end += 1
        }
        return start..<end
    }

    /// The operands from a position on, with the operators between them that bind more tightly than `LIKE`.
    private func pattern(at start: Int) -> Range<Int>? {
        guard !text.isWord(start, "ANY", "ALL", "SOME") else { return nil }
        var position: Int = start
        while let end = endOfOperand(at: symbols(at: position).upperBound) {
            let signs: Range<Int> = symbols(at: end)
            let name: String = text.text(signs)
            if text.isCast(end) {
                position = end + 2
            } else if let words = Self.infixes.first(where: { text.areWords(end, $0) }) {
                position = end + words.count
            } else if signs.isEmpty || Self.comparisons.contains(name) || Self.keywords[name] != nil
            {
                return start..<end
            } else {
                position = signs.upperBound
            }
        }
        return nil
    }

    /// The position after a name, literal, `CASE` or parenthesis, and after its arguments and subscripts.
    private func endOfOperand(at start: Int) -> Int? {
        guard start < text.tokens.count else { return nil }
        if case .symbol = text.kind(start), text.closing(start) == nil { return nil }
        var end: Int = (caseEnds[start] ?? text.closing(start) ?? start) + 1
        while end < text.tokens.count {
            if let close = text.closing(end) {
                end = close + 1
            } else if text.isText(end)
                || text.isWord(end, "FILTER") && text.isSymbol(end + 1, "(")
            {
                end += 1
            } else if let words = Self.suffixes.first(where: { text.areWords(end, $0) }) {
                end += words.count
            } else {
                break
            }
        }
        return end
    }
}
