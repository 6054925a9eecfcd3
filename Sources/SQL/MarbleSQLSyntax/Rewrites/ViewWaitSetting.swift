/// The session's setting `wait_for_views`. DuckDB doesn't know it, so its value is written into the statements that read it.
package enum ViewWaitSetting {
    package static let name: String = "wait_for_views"

    /// Nil unless the text is a Boolean value.
    package static func value(of text: String) -> Bool? {
        switch text.lowercased() {
        case "true", "t", "on", "yes", "1": true
        case "false", "f", "off", "no", "0": false
        default: nil
        }
    }

    /// Replaces `SHOW wait_for_views`, unless a table or view has that name, and `current_setting('wait_for_views')`.
    static func resolved(
        in tokens: SQLTokens, from first: Int, path: SQLSearchPath, spellings: inout SQLSpellings
    )
        -> SQLTokens
    {
        if tokens.tokens.count == 2, tokens.isWord(0, "SHOW"),
            tokens.name(1)?.sqlKey == name.sqlKey,
            (try? path.relation([name])).flatMap({ path.catalog?.hasRelation($0.stored) }) != true
        {
            return tokens.replacing([(0..<2, "SELECT \(path.waitsForViews) AS \(name)")])
        }
        var replacements: [SQLTokens.Replacement] = []
        for start in tokens.tokens.indices.dropFirst(first)
        where tokens.isSymbol(start + 1, "(") && tokens.isSymbol(start + 3, ")") {
            guard tokens.isWord(start, "CURRENT_SETTING"), !tokens.isSymbol(start - 1, "."),
                tokens.string(start + 2)?.sqlKey == name.sqlKey
            else { continue }
            // Unlike a plain Boolean value, this one can be recognized in the name of a column.
            let value = "('\"\(name)\"' \(path.waitsForViews ? ">" : "=") '')"
            spellings.add(expression: value, writtenAs: "current_setting('\(name)')")
            replacements.append((start..<start + 4, value))
        }
        return tokens.replacing(replacements)
    }
}
