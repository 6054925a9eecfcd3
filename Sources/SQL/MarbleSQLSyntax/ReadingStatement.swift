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
        let words = try tokens.plainWords(before: isPragma ? end : start)
        query = isPragma ? nil : start == 0 ? sql.description : tokens.text(start..<end)
        text =
            words.isEmpty ? sql : SQLText(SQLTokens(tokens, joining: words + [words.count..<end]))
    }
}

extension SQLTokens {
    /// A range for each of the first tokens. Refuses the statement unless they are names, plain strings and lists of those.
    func plainWords(before end: Int) throws(SQLError) -> [Range<Int>] {
        for position in 0..<end where name(position) == nil && string(position) == nil {
            guard "(),.".contains(where: { isSymbol(position, $0) }) else {
                throw UnsupportedStatement.error(SQLText(self))
            }
        }
        return (0..<end).map { $0..<$0 + 1 }
    }
}
