/// Turns `WATERMARK FOR column AS column - interval` into the table options that it stands for.
enum WatermarkClause {
    /// The same statement with options in the place of the clause.
    static func replaced(in tokens: SQLTokens) throws(SQLError) -> SQLTokens {
        guard tokens.isWord(0, "CREATE", "ALTER"), !tokens.isUnbalanced else { return tokens }
        let starts = tokens.tokens.indices.filter {
            tokens.isWord($0, "WATERMARK") && tokens.isWord($0 + 1, "FOR")
                && tokens.tokens[$0].depth <= 1
        }
        guard let start = starts.first, let table = tokens.first(["TABLE"]), table <= 5 else {
            return tokens
        }
        guard starts.count == 1 else { throw .syntax("a table can have only one watermark") }
        if tokens.isWord(0, "ALTER") {
            guard tokens.isWord(start - 1, "ADD", "MODIFY") else { return tokens }
            let clause = start..<tokens.tokens.count
            return tokens.replacing([
                (start - 1..<clause.upperBound, "SET (\(try options(clause, in: tokens)))")
            ])
        }
        guard let open = (0..<start).last(where: { tokens.tokens[$0].depth == 0 }),
            let close = tokens.closing(open),
            case let items = tokens.outermostItems(in: open + 1..<close), items.count > 1,
            let item = items.first(where: { $0.lowerBound == start })
        else { return tokens }
        let removed = item == items[0] ? start..<item.upperBound + 1 : start - 1..<item.upperBound
        return tokens.replacing([
            (removed, " "), (close..<close + 1, ") WITH (\(try options(item, in: tokens))) "),
        ])
    }

    private static func options(_ clause: Range<Int>, in tokens: SQLTokens) throws(SQLError)
        -> String
    {
        var value = clause.dropFirst(4)
        while tokens.isParenthesized(value) { value = value.dropFirst().dropLast() }
        let delay =
            value.count == 1
            ? 0
            : tokens.isSymbol(value.lowerBound + 1, "-")
                ? IntervalLiteral.microseconds(value.dropFirst(2), in: tokens) : nil
        guard let column = tokens.name(clause.lowerBound + 2),
            tokens.isWord(clause.lowerBound + 3, "AS"), !value.isEmpty,
            tokens.name(value.lowerBound)?.sqlKey == column.sqlKey, let delay, delay >= 0,
            delay.isMultiple(of: 1000)
        else {
            throw .syntax(
                "expected WATERMARK FOR column AS column - INTERVAL '5' SECOND, with a delay in whole milliseconds; see \(StreamingSyntax.watermarksPage)"
            )
        }
        let units: [(name: String, size: Int64)] = [
            ("days", 86_400_000_000), ("hours", 3_600_000_000), ("minutes", 60_000_000),
            ("seconds", 1_000_000),
        ]
        let unit =
            delay == 0
            ? units[3] : units.first { delay.isMultiple(of: $0.size) } ?? ("milliseconds", 1000)
        let text = "\(delay / unit.size) \(unit.name.dropLast(delay == unit.size ? 1 : 0))"
        return "watermark_column = \(column.sqlText), watermark_delay = \(text.sqlText)"
    }
}
