/// Finds where a statement names tables and views: in queries at any depth, and as the target of a change of rows.
///
/// It follows only as much of DuckDB's grammar as decides that. DuckDB's syntax tree isn't enough, because it exists only for
/// queries, and only in the SQL process.
struct TableReferences {
    struct Reference {
        var range: Range<Int>
        var parts: [String]
        /// Whether the statement changes its rows. A common table expression doesn't hide such a table.
        var isTarget: Bool
        /// Whether it has no alias, and the grammar allows one.
        var takesAlias: Bool
        /// Equal for the tables that are joined with each other.
        var scope: Int
    }

    /// A call of a table function.
    struct Call {
        /// In lowercase.
        var function: String
        /// The value of the argument named `source`, or else the first argument.
        var source: Range<Int>
    }

    /// Where a table's name is due.
    private enum Place {
        case source
        /// After the prefix alias in `FROM x: t`.
        case aliasedSource
        /// After `TABLE`, `DESCRIBE` and the like.
        case bare
        case target
        /// A target whose alias needs `AS`.
        case insertTarget
    }

    private enum Clause {
        /// Commas and `JOIN` precede tables.
        case from
        /// Only `JOIN` does.
        case join
        case other
    }

    /// The statement, or a pair of parentheses in it.
    private struct Level {
        /// Where a query or change may begin: at the start, or after `WITH`.
        var head: Int
        var end: Int
        /// Whether `FROM` begins a clause, unlike in `extract(year FROM t)`.
        var isQuery: Bool = false
        var clause: Clause = .other
        var expected: Place?
        /// What `USING` begins, in `DELETE` and `MERGE`.
        var using: Clause?
        /// Whether commas between parentheses separate the rows of `VALUES`.
        var hasRows: Bool = false
        /// The position at which the current list of joined tables begins.
        var scope: Int = -1
        /// Whether `FROM` joins tables with the target of a change.
        var joinsTarget: Bool = false
    }

    private let tokens: SQLTokens
    private(set) var references: [Reference] = []
    private(set) var calls: [Call] = []
    /// The parts of each name after `SHOW TABLES FROM`.
    private(set) var listedSchemas: [[String]] = []
    /// Where common table expressions are visible, by the `sqlKey` of `t` or of the parts of `recurring.t`.
    private var commonTables: [[[UInt8]]: [Range<Int>]] = [:]
    private var level: Level
    private var outer: [Level] = []

    private static let clauseWords: Set<String> = [
        "WHERE", "GROUP", "HAVING", "WINDOW", "QUALIFY", "ORDER", "LIMIT", "OFFSET", "FETCH",
        "RETURNING", "DO",
    ]
    /// The words that can follow a table's name and aren't its alias.
    static let followingWords: Set<String> = clauseWords.union([
        "JOIN", "INNER", "LEFT", "RIGHT", "FULL", "CROSS", "NATURAL", "POSITIONAL", "ASOF", "SEMI",
        "ANTI", "ON", "USING", "FOR", "UNION", "INTERSECT", "EXCEPT", "SELECT", "TABLESAMPLE",
        "PIVOT", "UNPIVOT", "AT", "WITH",
    ])

    /// - Parameter start: where the query or the change of rows begins.
    init(_ tokens: SQLTokens, from start: Int) {
        self.tokens = tokens
        level = Level(head: start, end: tokens.tokens.count, isQuery: true)
        var position: Int = start
        while position < tokens.tokens.count { position = read(position) }
        commonTables = commonTables.mapValues(Self.merged)
    }

    /// Whether a dotted name stands for a common table expression at a position. As in DuckDB, its catalog doesn't matter.
    func isCommonTable(_ parts: [String], at position: Int) -> Bool {
        guard !commonTables.isEmpty, var ranges = commonTables[parts.suffix(2).map(\.sqlKey)]?[...]
        else {
            return false
        }
        while ranges.count > 1 {
            let middle: Int = ranges.startIndex + ranges.count / 2
            ranges = position < ranges[middle].lowerBound ? ranges[..<middle] : ranges[middle...]
        }
        return ranges.first?.contains(position) ?? false
    }

    /// The same positions, as ascending ranges that don't overlap.
    private static func merged(_ ranges: [Range<Int>]) -> [Range<Int>] {
        ranges.sorted { $0.lowerBound < $1.lowerBound }.reduce(into: []) { merged, range in
            guard let last = merged.last, range.lowerBound <= last.upperBound else {
                return merged.append(range)
            }
            merged[merged.count - 1] = last.lowerBound..<max(last.upperBound, range.upperBound)
        }
    }

    /// Reads at least one token, and returns the position of the next.
    private mutating func read(_ position: Int) -> Int {
        let expected: Place? = level.expected.take()
        let kind: SQLTokens.Kind = tokens.kind(position)
        if case .symbol(let symbol) = kind {
            read(symbol, at: position, isSource: expected == .source || expected == .aliasedSource)
            return position + 1
        }
        if let expected, !tokens.beginsQuery(position) { return readTable(at: position, expected) }
        guard case .word(var word) = kind, position == level.head || !tokens.isLabel(position)
        else { return position + 1 }
        if word.utf8.first ?? 0 <= UInt8(ascii: "9") {
            // A keyword may follow a number without a space, as in `SELECT 1FROM t`.
            guard word.utf8.last ?? 0 > UInt8(ascii: "9") else { return position + 1 }
            word = String(word.drop { $0.isNumber || $0 == "_" })
        }
        return position + read(word, at: position, isExpected: expected != nil)
    }

    private mutating func read(_ symbol: Character, at position: Int, isSource: Bool) {
        if let end = tokens.closing(position) {
            outer.append(level)
            level = Level(head: position + 1, end: end, scope: isSource ? level.scope : position)
            // A subquery, or a join in parentheses.
            if isSource { (level.clause, level.expected) = (.from, .source) }
        } else if position == level.end, let enclosing = outer.popLast() {
            level = enclosing
        } else if level.clause == .from, symbol == "," {
            level.hasRows =
                level.hasRows && tokens.isSymbol(position - 1, ")")
                && tokens.isSymbol(position + 1, "(")
            if !level.hasRows { level.expected = .source }
        }
    }

    /// Reads a keyword, and returns how many tokens that took.
    private mutating func read(_ word: String, at position: Int, isExpected: Bool) -> Int {
        let isHead: Bool = position == level.head
        switch word {
        case "SELECT": (level.isQuery, level.clause) = (true, .other)
        case "UNION", "INTERSECT", "EXCEPT":
            // `x::UNION(a int)` is a type.
            if !tokens.isSymbol(position - 1, ":") {
                (level.isQuery, level.clause) = (true, .other)
            }
        case "FROM" where beginsFromClause(position):
            (level.isQuery, level.clause, level.expected) = (true, .from, .source)
            if !level.joinsTarget { level.scope = position }
        case "JOIN" where level.clause != .other:
            level.expected = .source
            // `JOIN BY (TYPE semi) t`
            if tokens.isWord(position + 1, "BY"), tokens.isSymbol(position + 2, "("),
                tokens.isWord(position + 3, "TYPE"), tokens.isSymbol(position + 5, ")")
            {
                return 6
            }
        case "USING":
            if let clause = level.using.take() {
                (level.clause, level.expected) = (clause, .source)
            }
        case "VALUES" where isExpected: level.hasRows = true
        case "WITH": readCommonTables(at: position)
        case "PIVOT", "PIVOT_WIDER", "UNPIVOT", "PIVOT_LONGER":
            // After a table, it is an operator.
            if isExpected || level.clause == .other {
                (level.clause, level.expected, level.scope) = (.join, .source, position)
            }
        case "TABLE": (level.clause, level.expected) = (.other, .bare)
        case "DESCRIBE", "SHOW", "SUMMARIZE", "DESC":
            guard word != "DESC" || isHead else { break }
            let isListing: Bool =
                word != "SUMMARIZE"
                && tokens.isWord(position + 1, "TABLES", "ALL", "DATABASES", "SCHEMAS", "VARIABLES")
                && !tokens.isSymbol(position + 2, ".")
            (level.isQuery, level.clause) = (!isListing, .other)
            if !isListing { level.expected = .bare }
            if tokens.beginsTableListing(position), tokens.isWord(position + 2, "FROM"),
                let (parts, _) = tokens.dottedName(at: position + 3)
            {
                listedSchemas.append(parts)
            }
        case "INSERT", "UPDATE", "DELETE", "MERGE":
            if isHead, outer.isEmpty { return readChange(word, at: position) }
        default:
            if Self.clauseWords.contains(word) { (level.clause, level.using) = (.other, nil) }
        }
        return 1
    }

    private func beginsFromClause(_ position: Int) -> Bool {
        guard position != level.head || level.isQuery else {
            return !tokens.isWord(position - 2, "TRIM")
        }
        return level.isQuery
            && !(tokens.isWord(position - 1, "DISTINCT")
                && tokens.isWord(position - 2, "IS", "NOT"))
    }

    /// Reads the words before the target of a change, and returns how many there are.
    private mutating func readChange(_ word: String, at position: Int) -> Int {
        let count: Int = word == "UPDATE" ? 1 : tokens.isWord(position + 1, "OR") ? 4 : 2
        guard count == 1 || tokens.isWord(position + count - 1, "INTO", "FROM") else { return 1 }
        level.expected = word == "INSERT" ? .insertTarget : .target
        level.using = word == "DELETE" ? .from : word == "MERGE" ? .join : nil
        level.joinsTarget = word != "INSERT"
        return count
    }

    /// Reads what stands where a table is due, and returns the position after it.
    private mutating func readTable(at position: Int, _ place: Place) -> Int {
        let isTarget: Bool = place == .target || place == .insertTarget
        let hasPrefixAlias: Bool = !isTarget && tokens.isSymbol(position + 1, ":")
        if hasPrefixAlias || tokens.isWord(position, "LATERAL", "ONLY") {
            level.expected = hasPrefixAlias ? .aliasedSource : place
            return position + (hasPrefixAlias ? 2 : 1)
        }
        let literal: (parts: [String], end: Int)? = tokens.string(position).map {
            ([$0], position + 1)
        }
        guard let (parts, end) = tokens.dottedName(at: position) ?? (isTarget ? nil : literal)
        else {
            return position + 1
        }
        if !isTarget, tokens.isSymbol(end, "("), let close = tokens.closing(end) {
            let arguments: [Range<Int>] = tokens.outermostItems(in: end + 1..<close)
            let named: Range<Int>? = arguments.first {
                tokens.name($0.lowerBound)?.sqlKey == "source".sqlKey
                    && (tokens.isSymbol($0.lowerBound + 1, ":")
                        && tokens.isSymbol($0.lowerBound + 2, "=")
                        || tokens.isSymbol($0.lowerBound + 1, "=")
                            && tokens.isSymbol($0.lowerBound + 2, ">"))
            }
            calls.append(
                Call(
                    function: parts.last?.lowercased() ?? "",
                    source: named?.dropFirst(3) ?? arguments[0]))
            return end
        }
        references.append(
            Reference(
                range: position..<end, parts: parts, isTarget: isTarget,
                takesAlias: takesAlias(at: end, place), scope: level.scope))
        return end
    }

    private func takesAlias(at position: Int, _ place: Place) -> Bool {
        guard place != .bare, place != .aliasedSource else { return false }
        // Nothing can refer to the table in `DELETE FROM t`.
        guard position < tokens.tokens.count else { return place == .source }
        switch tokens.kind(position) {
        case .symbol: return true
        case .name, .text: return false
        case .word(let word):
            guard place != .insertTarget else { return word != "AS" }
            return Self.followingWords.contains(word) || place == .target && word == "SET"
                || beginsNearest(position)
        }
    }

    /// Whether `[APPROX | EXACT] NEAREST [count] BY` begins at a position. Elsewhere, these words are names.
    private func beginsNearest(_ position: Int) -> Bool {
        let keyword: Int = position + (tokens.isWord(position, "APPROX", "EXACT") ? 1 : 0)
        let hasCount: Bool = tokens.name(keyword + 1)?.first?.isNumber == true
        return tokens.isWord(keyword, "NEAREST")
            && tokens.isWord(keyword + (hasCount ? 2 : 1), "BY")
    }

    /// Notes the names that a `WITH` defines. Any other use of the word defines none.
    private mutating func readCommonTables(at start: Int) {
        let isRecursive: Bool = tokens.isWord(start + 1, "RECURSIVE")
        var position: Int = start + (isRecursive ? 2 : 1)
        func skipParentheses() -> Range<Int>? {
            guard tokens.isSymbol(position, "("), let close = tokens.closing(position) else {
                return nil
            }
            defer { position = close + 1 }
            return position + 1..<close
        }
        while let name = tokens.name(position) ?? tokens.string(position) {
            position += 1
            _ = skipParentheses()
            if tokens.skip(["USING", "KEY"], at: &position) {
                _ = skipParentheses()
            }
            guard tokens.isWord(position, "AS") else { return }
            repeat { position += 1 } while tokens.isWord(position, "NOT", "MATERIALIZED")
            guard let body = skipParentheses() else { return }
            let visible: Int = isRecursive ? recursion(in: body) : body.upperBound
            commonTables[[name.sqlKey], default: []].append(visible..<max(visible, level.end))
            // The rows of all iterations so far.
            commonTables[["recurring".sqlKey, name.sqlKey], default: []]
                .append(visible..<body.upperBound)
            (level.head, level.isQuery, level.clause) = (position, true, .other)
            guard tokens.isSymbol(position, ",") else { return }
            position += 1
        }
    }

    /// Where a recursive common table expression begins to see itself: at its outermost and last `UNION`. It isn't recursive
    /// if that is `UNION BY NAME`, or if `EXCEPT` follows.
    private func recursion(in body: Range<Int>) -> Int {
        var body: Range<Int> = body
        while let first = body.first, tokens.closing(first) == body.last {
            body = first + 1..<body.upperBound - 1
        }
        let last: Int? = tokens.outermost(in: body).last {
            // `* EXCEPT (c)` omits a column, and `x::UNION(a int)` is a type.
            tokens.isWord($0, "UNION", "EXCEPT") && !tokens.isLabel($0)
                && !tokens.isSymbol($0 - 1, ":")
                && !(tokens.isWord($0, "EXCEPT") && tokens.isSymbol($0 - 1, "*"))
        }
        guard let last, tokens.isWord(last, "UNION"),
            !tokens.isWord(last + (tokens.isWord(last + 1, "ALL", "DISTINCT") ? 2 : 1), "BY")
        else { return body.upperBound }
        return last
    }
}

extension SQLTokens {
    /// Whether `SHOW TABLES` or a synonym begins at a position.
    func beginsTableListing(_ position: Int) -> Bool {
        isWord(position, "SHOW", "DESCRIBE", "DESC") && isWord(position + 1, "TABLES")
            && !isSymbol(position + 2, ".") && !isLabel(position)
    }

    /// The parts of a range between the commas that aren't inside its parentheses or brackets. There is at least one.
    func outermostItems(in range: Range<Int>) -> [Range<Int>] {
        let commas: [Int] = outermost(in: range).filter { isSymbol($0, ",") }
        return zip([range.lowerBound - 1] + commas, commas + [range.upperBound]).map { $0 + 1..<$1 }
    }

    /// The positions in a range that aren't inside its parentheses or brackets. It takes no time for those that are.
    func outermost(in range: Range<Int>) -> [Int] {
        Array(
            sequence(first: range.lowerBound) {
                $0 < range.upperBound ? (closing($0) ?? $0) + 1 : nil
            }
            .prefix { $0 < range.upperBound })
    }
}
