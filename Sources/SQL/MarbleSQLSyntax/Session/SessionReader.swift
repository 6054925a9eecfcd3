/// Finds the reader of a statement about a session or a stream. Such a statement encloses any query as text, which is translated
/// when it runs.
struct SessionReader<Objects: SQLOwnObjects> {
    let dialect: SQLDialect
    let objects: Objects

    /// Nil for any other statement, including those that the dialect lacks.
    func read(_ tokens: SQLTokens) throws(SQLError) -> StatementTree? {
        let hasConnectionState = dialect.vocabulary != nil
        if tokens.isWord(0, "SELECT") {
            return hasConnectionState
                ? SQLSettingStatement(select: tokens).map(StatementTree.configuration) : nil
        }
        var reader = SessionStatementReader(tokens, dialect: dialect)
        if let statement = try reader.read() { return .session(statement) }
        if tokens.isWord(0, "SET", "RESET", "SHOW", "USE") {
            return try SettingReader(tokens, dialect: dialect).read()
        }
        guard hasConnectionState else { return nil }
        if tokens.tokens.isEmpty, !tokens.isUnbalanced { return .empty }
        if tokens.isWord(0, "SUBSCRIBE") { return .subscribe(try SQLSubscribe(respelled(tokens))) }
        guard tokens.isWord(0, "COPY") else { return nil }
        var copy = try SQLCopy(respelled(tokens))
        if case .fromQuery = copy.transfer,
            let open = tokens.tokens.indices.first(where: { tokens.isSymbol($0, "(") }),
            let close = tokens.closing(open)
        {
            let query = tokens[open + 1..<close]
            copy.transfer =
                query.firstWord == "SUBSCRIBE"
                ? .fromSubscription(try SQLSubscribe(respelled(query.tokens)))
                : .fromQuery(query.description)
        }
        return .copy(copy)
    }

    /// The statement with this server's names of schemas, and with plain strings.
    private func respelled(_ tokens: SQLTokens) -> SQLTokens {
        guard !tokens.isUnbalanced else { return tokens }
        return PostgresSpellings.replacingEscapes(
            in: SchemaAliases(tokens, database: dialect.database, objects: objects).resolved)
    }
}
