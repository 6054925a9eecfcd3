/// The constructs through which DuckDB passes no type to a parameter: `CASE`, lists, `coalesce` and its kin, and set operations.
///
/// A literal that stands alone in one of these gets its type from a parameter that stands in for the whole construct.
struct LiteralSurroundings {
    /// What replaces a construct in the statement that is described.
    struct StandIn {
        /// The tokens that the parameter replaces.
        let range: Range<Int>
        /// The text around the parameter.
        var before: String = ""
        var after: String = ""
        /// The tokens that are omitted.
        var omitted: Range<Int>?
    }

    /// A query, a bracket or a `CASE`.
    private struct Scope {
        let start: Int
        let isCase: Bool
        /// The number of set operators so far.
        var branch: Int = 0
    }

    private let text: SQLTokens
    /// For each literal, the scopes around it, from the outside inward.
    private var scopes: [Int: [Scope]] = [:]
    /// The position of the `END` of each `CASE`.
    private var caseEnds: [Int: Int] = [:]
    /// The positions of the set operators in each scope.
    private var setOperators: [Int: [Int]] = [:]

    /// - Parameter literals: the positions of the literals whose stand-ins will be requested.
    init(_ text: SQLTokens, literals: Set<Int>) {
        self.text = text
        var open = [Scope(start: -1, isCase: false)]
        for position in text.tokens.indices {
            let inner = open[open.count - 1]
            if text.closing(position) != nil {
                open.append(Scope(start: position, isCase: false))
            } else if open.count > 1, !inner.isCase, text.closing(inner.start) == position {
                open.removeLast()
            } else if literals.contains(position) {
                scopes[position] = open
            } else if text.isLabel(position) {
                continue
            } else if text.isWord(position, "CASE") {
                open.append(Scope(start: position, isCase: true))
            } else if inner.isCase, text.isWord(position, "END") {
                caseEnds[open.removeLast().start] = position
            } else if text.isWord(position, "UNION", "INTERSECT", "EXCEPT") {
                setOperators[inner.start, default: []].append(position)
                open[open.count - 1].branch += 1
            }
        }
    }

    /// Nil unless the literal stands alone in such a construct.
    func standIn(for literal: Int) -> StandIn? {
        var (range, around) = (literal..<literal + 1, scopes[literal] ?? [])
        var isEnclosed = false
        while let scope = around.last, let outer = construct(scope, of: range) {
            isEnclosed =
                isEnclosed || outer.count > range.count + 2 || text.isSymbol(scope.start, "[")
            range = outer
            around.removeLast()
        }
        return standIn(forItem: range, in: around) ?? (isEnclosed ? StandIn(range: range) : nil)
    }

    /// The tokens of a scope's construct, if a range is one of its alternatives or items.
    private func construct(_ scope: Scope, of range: Range<Int>) -> Range<Int>? {
        let (before, after, start) = (range.lowerBound - 1, range.upperBound, scope.start)
        if scope.isCase {
            guard text.isWord(before, "THEN", "ELSE"), text.isWord(after, "WHEN", "ELSE", "END")
            else { return nil }
            return caseEnds[start].map { start..<$0 + 1 }
        }
        guard start >= 0, let close = text.closing(start),
            before == start || text.isSymbol(before, ","),
            after == close || text.isSymbol(after, ",")
        else { return nil }
        if text.isWord(start - 1, "ARRAY", "COALESCE", "GREATEST", "LEAST", "NULLIF") {
            return start - 1..<close + 1
        }
        let isOperand =
            !text.isIdentifier(start - 1) && !text.isSymbol(start - 1, ")")
            || text.isWord(start - 1, "SELECT", "THEN", "ELSE")
        // A comma before a parenthesis may separate the rows of `VALUES`.
        let isGroup = before == start && after == close && !text.isSymbol(start - 1, ",")
        return isOperand && (isGroup || text.isSymbol(start, "[")) ? start..<close + 1 : nil
    }

    /// For a whole item of a select list in a branch of a set operation.
    private func standIn(forItem item: Range<Int>, in around: [Scope]) -> StandIn? {
        // A branch may have parentheses of its own.
        guard
            let scope = around.suffix(2).last(where: { setOperators[$0.start] != nil }),
            let operators = setOperators[scope.start]
        else { return nil }
        let end = scope.start < 0 ? text.tokens.count : text.closing(scope.start) ?? 0
        func branch(_ index: Int) -> Range<Int> {
            (index == 0 ? scope.start : operators[index - 1])
                + 1..<(index < operators.count
                ? operators[index] : end)
        }
        let ownIndex = scope.branch
        guard let column = select(in: branch(ownIndex))?.items.firstIndex(of: item) else {
            return nil
        }
        // A long chain repeats its branches, so the first and the last few decide.
        let candidates = Set([0, 1, 2, operators.count - 1, operators.count]).sorted()
        for index in candidates where index != ownIndex && index <= operators.count {
            guard let other = select(in: branch(index)) else { continue }
            let value = other.items.indices.contains(column) ? other.items[column] : 0..<0
            let isUntyped =
                value.count == 1
                && (text.string(value.lowerBound) != nil || text.isWord(value.lowerBound, "NULL"))
            guard !isUntyped else { continue }
            let query = SQLTokens(text, other.query)
            let parameters = query.tokens.indices.filter { query.parameter($0) != nil }
            let source = query.text(replacing: parameters.map { ($0..<$0 + 1, "NULL") })
            return StandIn(
                range: item, before: "(SELECT coalesce(",
                after: ", #\(column + 1)) FROM (\(source)))")
        }
        // The branches have only literals, so the place of the whole result decides.
        guard let first = select(in: branch(0)), first.items.indices.contains(column) else {
            return nil
        }
        return StandIn(range: first.items[column], omitted: operators[0]..<end)
    }

    /// The `SELECT` that ends a branch, and its items without their aliases.
    private func select(in branch: Range<Int>) -> (query: Range<Int>, items: [Range<Int>])? {
        var outer = text.outermost(in: branch)
        if !outer.contains(where: { text.isWord($0, "SELECT") }),
            let open = outer.last(where: { text.isSymbol($0, "(") && text.beginsQuery($0 + 1) }),
            let close = text.closing(open)
        {
            outer = text.outermost(in: open + 1..<close)
        }
        guard let start = outer.first(where: { text.isWord($0, "SELECT") }), let last = outer.last
        else { return nil }
        func clause(_ words: [String]) -> Int? {
            outer.first { $0 > start && !text.isLabel($0) && words.contains(text.word($0) ?? "") }
        }
        let end = clause(["ORDER", "LIMIT", "RETURNING"]) ?? (text.closing(last) ?? last) + 1
        let first = start + (text.isWord(start + 1, "DISTINCT", "ALL") ? 2 : 1)
        let listEnd = min(clause(["FROM", "WHERE"]) ?? end, end)
        guard first < listEnd else { return nil }
        let items = text.items(first..<listEnd, depth: text.tokens[start].depth).map { item in
            if text.isWord(item.upperBound - 2, "AS") { return item.dropLast(2) }
            let hasAlias = item.count == 2 && text.isText(item.lowerBound)
            return hasAlias ? item.dropLast() : item
        }
        return (start..<end, items)
    }
}
