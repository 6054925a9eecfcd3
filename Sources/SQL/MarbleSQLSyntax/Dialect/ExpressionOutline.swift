/// Where the operands and the items of select lists are in a statement.
struct ExpressionOutline {
    struct Item {
        /// Without the alias.
        let range: Range<Int>
        let hasAlias: Bool
        /// Whether its query supplies the values of a comparison.
        let isCompared: Bool
    }

    /// Positions of tokens; -1 stands for none.
    private struct Compound {
        let last: Int32
        let start: Int32
        let label: Int32
        /// The parenthesis that the last token closes.
        let opening: Int32
    }

    private let tokens: SQLTokens
    /// The operands of several tokens, in the order of their last tokens. A long list of values must take little memory.
    private var compounds: [Compound] = []
    /// The items that are a single operand, by the position of its last token.
    private(set) var items: [Int: Item] = [:]

    private static let operators: Set<String> = [
        "SELECT", "WHERE", "AND", "OR", "NOT", "ON", "WHEN", "THEN", "ELSE", "BY", "IN", "DISTINCT",
        "HAVING", "CASE", "LIKE", "FROM", "COLUMNS",
    ]
    private static let listEnds: Set<String> = [
        "FROM", "WHERE", "GROUP", "ORDER", "LIMIT", "UNION", "INTERSECT", "EXCEPT", "SELECT",
    ]

    init(_ tokens: SQLTokens) {
        self.tokens = tokens
        var unclosed: [Int] = []
        for position in tokens.tokens.indices {
            let open = unclosed.last.flatMap(tokens.closing) == position ? unclosed.popLast() : nil
            if tokens.closing(position) != nil { unclosed.append(position) }
            guard let (start, label) = operand(endingAt: position, opening: open) else { continue }
            compounds.append(
                Compound(
                    last: Int32(position), start: Int32(start), label: Int32(label ?? -1),
                    opening: Int32(open ?? -1)))
        }
        for position in tokens.tokens.indices where tokens.isWord(position, "SELECT") {
            if !tokens.isLabel(position) { readList(after: position) }
        }
    }

    /// Where the operand begins that ends with a token: a name, literal, call, subscript or cast.
    func start(at last: Int) -> Int { compound(at: last).map { Int($0.start) } ?? last }

    /// The position of the name that PostgreSQL gives that operand as a column.
    func label(at last: Int) -> Int? {
        guard let compound = compound(at: last) else { return isName(last) ? last : nil }
        return compound.label < 0 ? nil : Int(compound.label)
    }

    /// Nil unless the token closes a parenthesis.
    func opening(of close: Int) -> Int? {
        compound(at: close).flatMap { $0.opening < 0 ? nil : Int($0.opening) }
    }

    private func compound(at last: Int) -> Compound? {
        var range = compounds.indices
        while !range.isEmpty {
            let middle = range.lowerBound + range.count / 2
            if compounds[middle].last == last { return compounds[middle] }
            range =
                compounds[middle].last < last
                ? middle + 1..<range.upperBound : range.lowerBound..<middle
        }
        return nil
    }

    private func isName(_ position: Int) -> Bool { tokens.name(position)?.first?.isNumber == false }

    /// Nil if the operand is only that token.
    private func operand(endingAt last: Int, opening open: Int?) -> (start: Int, label: Int?)? {
        if let open {
            let continues =
                tokens.name(open - 1) != nil
                ? !Self.operators.contains(tokens.word(open - 1) ?? "")
                : tokens.isSymbol(open, "[") && opening(of: open - 1) != nil
            guard continues else { return (open, nil) }
            return (
                start(at: open - 1), tokens.isWord(open - 1, "CAST") ? nil : label(at: open - 1)
            )
        }
        if last > 2, tokens.isCast(last - 2) {
            return (start(at: last - 3), label(at: last - 3) ?? last)
        }
        if last > 1, tokens.isSymbol(last - 1, ".") {
            let isOfType = tokens.isCast(last - 4) && label(at: last - 2) != last - 2
            return (start(at: last - 2), isOfType ? label(at: last - 2) : isName(last) ? last : nil)
        }
        let isEscaped = tokens.isText(last) && tokens.isWord(last - 1, "E")
        return isEscaped ? (last - 1, nil) : nil
    }

    private mutating func readList(after select: Int) {
        let isCompared = tokens.isWord(select - 2, "IN", "ANY") || tokens.isSymbol(select - 2, "=")
        var start = select + (tokens.isWord(select + 1, "DISTINCT") ? 2 : 1)
        var position = start
        while true {
            let isEnd =
                position >= tokens.tokens.count || opening(of: position) != nil
                || Self.listEnds.contains(tokens.word(position) ?? "") && !tokens.isLabel(position)
            if isEnd || tokens.isSymbol(position, ",") {
                let aliasCount = tokens.isWord(position - 2, "AS") ? 2 : 1
                if let last = [position - 1, position - 1 - aliasCount]
                    .first(where: { $0 >= start && self.start(at: $0) == start })
                {
                    items[last] = Item(
                        range: start..<last + 1, hasAlias: last < position - 1,
                        isCompared: isCompared)
                }
                if isEnd { return }
                start = position + 1
            }
            position = (tokens.closing(position) ?? position) + 1
        }
    }
}

extension SQLTokens {
    /// Whether `::` begins at a position.
    func isCast(_ position: Int) -> Bool { isSymbol(position, ":") && isSymbol(position + 1, ":") }
}
