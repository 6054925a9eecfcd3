/// A query or `PRAGMA`, possibly after `EXPLAIN`.
package struct ReadingStatement {
    /// What DuckDB is to run. It is put together from the checked parts, so DuckDB can't read it in another way.
    package let text: SQLText
    /// The query in it, which remains to be checked; nil for a `PRAGMA`.
    package let query: String?

    /// - Parameter pragmas: the permitted ones, in lowercase.
    package init(_ sql: SQLText, pragmas: Set<String>) throws(SQLError) {
        let tokens = sql.tokens
        if let refusal = UnsupportedStatement.refusal(of: tokens) { throw refusal }
        let (start, end) = (SQLExplanation.start(ofStatementIn: tokens), tokens.tokens.count)
        let isPragma = tokens.isWord(start, "PRAGMA")
        if isPragma, !pragmas.contains(tokens.name(start + 1)?.lowercased() ?? "") {
            throw UnsupportedStatement.error(sql)
        }
        var words: [String] = []
        for position in 0..<(isPragma ? end : start) {
            guard
                tokens.name(position) != nil || tokens.string(position) != nil
                    || "(),.".contains(where: { tokens.isSymbol(position, $0) })
            else { throw UnsupportedStatement.error(sql) }
            words.append(tokens.text(position..<position + 1))
        }
        query = isPragma ? nil : start == 0 ? sql.description : tokens.text(start..<end)
        text =
            words.isEmpty
            ? sql : SQLText((words + (query.map { [$0] } ?? [])).joined(separator: " "))
    }
}
