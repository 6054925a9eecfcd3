/// Replaces `= ANY (ARRAY[…])` by `IN (…)`, and `<> ALL (ARRAY[…])` by `NOT IN (…)`, in the definition of a table.
///
/// `pg_dump` writes checks in this way. DuckDB turns those comparisons into subqueries, which it refuses there.
enum QuantifiedLists {
    static func replaced(in tokens: SQLTokens) -> SQLTokens {
        guard tokens.isWord(0, "CREATE", "ALTER"), !tokens.isUnbalanced,
            let kind = tokens.first(["TABLE", "AS"]),
            tokens.isWord(kind, "TABLE")
        else { return tokens }
        var (replacements, position): ([SQLTokens.Replacement], Int) = ([], kind)
        let end = SQLResolvedText.start(of: tokens) ?? tokens.tokens.count
        while position < end {
            let replacement = replacement(ofQuantifierAt: position, in: tokens)
            if let replacement { replacements.append(replacement) }
            position = replacement?.range.upperBound ?? position + 1
        }
        return tokens.replacing(replacements)
    }

    private static func replacement(ofQuantifierAt position: Int, in tokens: SQLTokens) -> SQLTokens
        .Replacement?
    {
        let isAny = tokens.isWord(position, "ANY", "SOME")
        guard isAny || tokens.isWord(position, "ALL"), tokens.isSymbol(position + 1, "("),
            position > 2,
            let close = tokens.closing(position + 1)
        else { return nil }
        let isEqual =
            tokens.isSymbol(position - 1, "=")
            && !"<>!=".contains { tokens.isSymbol(position - 2, $0) }
        guard isAny ? isEqual : ["<>", "!="].contains(tokens.text(position - 2..<position)),
            let items = items(of: position + 2..<close, in: tokens)
        else { return nil }
        return (
            position - (isAny ? 1 : 2)..<close + 1,
            "\(isAny ? "" : " NOT") IN (\(items.joined(separator: ", ")))"
        )
    }

    /// Nil unless the range is a flat array that isn't empty, perhaps with a cast such as `::text[]`.
    private static func items(of range: Range<Int>, in tokens: SQLTokens) -> [String]? {
        var (array, type): (Range<Int>, String?) = (range, nil)
        if let cast = tokens.outermost(in: range).first(where: tokens.isCast) {
            guard cast + 4 < range.upperBound, tokens.isSymbol(range.upperBound - 2, "["),
                tokens.outermost(in: cast + 2..<range.upperBound - 2).allSatisfy({
                    tokens.isIdentifier($0) || tokens.isSymbol($0, ".")
                })
            else { return nil }
            (array, type) = (range.lowerBound..<cast, tokens.text(cast + 2..<range.upperBound - 2))
        }
        if tokens.isParenthesized(array) { array = array.dropFirst().dropLast() }
        guard array.count > 3, tokens.isWord(array.lowerBound, "ARRAY"),
            tokens.isSymbol(array.lowerBound + 1, "["),
            tokens.closing(array.lowerBound + 1) == array.upperBound - 1,
            !array.dropFirst(2).contains(where: { tokens.isSymbol($0, "[") })
        else { return nil }
        return tokens.outermostItems(in: array.lowerBound + 2..<array.upperBound - 1).map { item in
            type.map { "CAST(\(tokens.text(item)) AS \($0))" } ?? tokens.text(item)
        }
    }
}
