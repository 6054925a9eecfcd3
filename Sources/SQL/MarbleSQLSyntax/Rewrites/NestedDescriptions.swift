/// Evaluates the `DESCRIBE` subqueries of a statement that also reads rows.
///
/// A name can't be both the empty table that `DESCRIBE` needs and the view that has the rows. The descriptions are therefore
/// stored first, while the connection has the empty tables.
package enum NestedDescriptions {
    /// The statement with the stored results in place of its descriptions.
    ///
    /// - Parameter run: runs a statement, and returns whether it has succeeded.
    package static func evaluate(in sql: SQLText, by run: (String) -> Bool) -> SQLText {
        let tokens = sql.tokens
        guard !tokens.isUnbalanced else { return sql }
        let names = TableReferences(tokens, from: 0)
        var replacements: [(range: Range<Int>, text: String)] = []
        for open in tokens.tokens.indices where open >= replacements.last?.range.upperBound ?? 0 {
            guard tokens.isSymbol(open, "("), tokens.isWord(open + 1, "DESCRIBE", "DESC", "SHOW"),
                !tokens.isWord(open + 2, "TABLES", "ALL"), let close = tokens.closing(open)
            else { continue }
            let range: Range<Int> = open + 1..<close
            let needsStatement: Bool = range.contains { position in
                tokens.name(position).map { names.isCommonTable([$0], at: open) } ?? false
            }
            let table: String = "marble_description_\(replacements.count)"
            // One with a parameter or an error stays in the statement.
            guard !needsStatement,
                run("CREATE TEMP TABLE \(table) AS FROM (\(tokens.text(range)))")
            else { continue }
            replacements.append((range, "FROM \(table)"))
        }
        return SQLText(tokens.replacing(replacements))
    }
}
