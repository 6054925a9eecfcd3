/// Where the operands and the items of select lists are in a statement.
struct ExpressionOutline {
    struct Item {
        /// Without the alias.
        let range: Range<Int>
        let hasAlias: Bool
        /// Whether its query supplies the values of a comparison.
        let isCompared: Bool
    }

    /// For each token, where the operand begins that ends with it: a name, literal, call, subscript or cast.
    private(set) var starts: [Int] = []
    /// For each token, the position of the name that PostgreSQL gives that operand as a column.
    private(set) var labels: [Int?] = []
    /// For each closing parenthesis, the opening one.
    private(set) var openings: [Int: Int] = [:]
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
        for position in tokens.tokens.indices {
            if let close = tokens.closing(position) { openings[close] = position }
            let (start, label) = operand(endingAt: position, in: tokens)
            starts.append(start)
            labels.append(label)
        }
        for position in tokens.tokens.indices where tokens.isWord(position, "SELECT") {
            if !tokens.isLabel(position) { readList(after: position, in: tokens) }
        }
    }

    private func operand(endingAt last: Int, in tokens: SQLTokens) -> (start: Int, label: Int?) {
        if let open = openings[last] {
            let continues =
                tokens.name(open - 1) != nil
                ? !Self.operators.contains(tokens.word(open - 1) ?? "")
                : tokens.isSymbol(open, "[") && openings[open - 1] != nil
            guard continues else { return (open, nil) }
            return (starts[open - 1], tokens.isWord(open - 1, "CAST") ? nil : labels[open - 1])
        }
        let isName = tokens.name(last)?.first.map { !$0.isNumber } == true
        if last > 2, tokens.isCast(last - 2) { return (starts[last - 3], labels[last - 3] ?? last) }
        if last > 1, tokens.isSymbol(last - 1, ".") {
            let isOfType = tokens.isCast(last - 4) && labels[last - 2] != last - 2
            return (starts[last - 2], isOfType ? labels[last - 2] : isName ? last : nil)
        }
        let isEscaped = tokens.isText(last) && tokens.isWord(last - 1, "E")
        return (isEscaped ? last - 1 : last, isName ? last : nil)
    }

    private mutating func readList(after select: Int, in tokens: SQLTokens) {
        let isCompared = tokens.isWord(select - 2, "IN", "ANY") || tokens.isSymbol(select - 2, "=")
        var start = select + (tokens.isWord(select + 1, "DISTINCT") ? 2 : 1)
        var position = start
        while true {
            let isEnd =
                position >= tokens.tokens.count || openings[position] != nil
                || Self.listEnds.contains(tokens.word(position) ?? "") && !tokens.isLabel(position)
            if isEnd || tokens.isSymbol(position, ",") {
                let aliasCount = tokens.isWord(position - 2, "AS") ? 2 : 1
                if let last = [position - 1, position - 1 - aliasCount]
                    .first(where: { $0 >= start && starts[$0] == start })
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
