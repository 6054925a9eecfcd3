/// Refuses the statements that MarbleDB doesn't have, by their names.
package enum UnsupportedStatement {
    private static let supported: String = """
        the statements are SELECT, INSERT, UPDATE, DELETE, MERGE, TRUNCATE, CREATE, ALTER and DROP of tables, views, \
        schemas, indexes, sequences, types, sources and sinks, USE, BEGIN, COMMIT, ROLLBACK, SAVEPOINT, RELEASE, and EXPLAIN of a query or a change of rows
        """

    /// What to do instead, by a statement's first word.
    private static let statementRemedies: [String: String] = byWord([
        (
            ["COPY"],
            "load files with marble import, and write them with marble export, or connect with a PostgreSQL client"
        ),
        (
            ["SUBSCRIBE"],
            "call do_get with the ticket {\"changes\": \"name\"}, or connect with a PostgreSQL client"
        ),
        (
            ["DECLARE", "FETCH", "MOVE", "CLOSE", "DISCARD", "UNLISTEN"],
            "connect with a PostgreSQL client"
        ),
        (["EXPORT", "IMPORT"], "use marble backup and marble restore"),
        (["ATTACH", "DETACH"], oneCatalog),
        (
            ["SET", "RESET"],
            "statements can't change variables, or settings other than schema, search_path, TimeZone and wait_for_views"
        ),
        (["INSTALL", "LOAD"], "statements can't load extensions"),
        (["CHECKPOINT", "VACUUM", "ANALYZE"], "nodes maintain their files automatically"),
        (["GRANT", "REVOKE"], accessList),
        (["LOCK"], noLocks),
        (
            ["FLUSH"],
            "writes to tables are visible at once; for views, use REFRESH MATERIALIZED VIEW or SET wait_for_views"
        ),
        (["CALL"], "use SELECT * FROM the table function"),
        (["COMMENT"], "comments on objects aren't stored"),
        (
            ["PREPARE", "EXECUTE", "DEALLOCATE"],
            "pass parameters with the statement, or use a driver's prepared statements"
        ),
    ])

    /// The same by the kind of object after `CREATE`, `ALTER` or `DROP`.
    private static let objectRemedies: [String: String] = byWord([
        (["MACRO", "FUNCTION", "PROCEDURE"], "write the expression in the statement"),
        (["TRIGGER"], "subscribe to the table's changes instead"),
        (
            ["SOURCE", "SINK", "CONNECTION"],
            "use CREATE SOURCE or CREATE SINK with the server's address; see docs/usage/connectors.md"
        ),
        (["DATABASE"], oneCatalog),
        (["SECRET"], "an operator stores each secret as a file in the nodes' secrets_dir"),
        (["USER", "ROLE"], accessList),
    ])

    private static let noLocks: String =
        "transactions take no locks, so use BEGIN ISOLATION LEVEL SERIALIZABLE instead, and repeat the transaction after a conflict"
    private static let lockStrengths: [[String]] = [
        ["UPDATE"], ["SHARE"], ["NO", "KEY", "UPDATE"], ["KEY", "SHARE"],
    ]
    private static let oneCatalog: String = "a cluster has one catalog, which schemas can divide"
    private static let accessList: String = "permissions are set in the access list and in tokens"

    private static func byWord(_ remedies: [([String], String)]) -> [String: String] {
        Dictionary(
            uniqueKeysWithValues: remedies.flatMap { words, text in words.map { ($0, text) } })
    }

    /// Refuses a statement that its first words rule out, whether or not this version of DuckDB can parse it.
    package static func refusal(of sql: SQLResolvedText) -> SQLError? { refusal(of: sql.tokens) }

    static func refusal(of tokens: SQLTokens) -> SQLError? {
        let (name, remedy) = identify(tokens)
        return remedy.map { .unsupported(name, $0) }
    }

    /// Refuses a clause such as `FOR UPDATE` at a position. Validating reads at the commit would not exclude other clients until then.
    static func checkNoLock(at position: Int, in tokens: SQLTokens) throws(SQLError) {
        guard tokens.word(position) == "FOR", !tokens.isLabel(position),
            let words = lockStrengths.first(where: { tokens.areWords(position + 1, $0) })
        else { return }
        // The word is a name in `[… FOR share IN …]` and `substring(s FOR share)`.
        let end: Int = position + 1 + words.count
        if tokens.isSymbol(end, ")") {
            guard let open = (0..<position).last(where: { tokens.closing($0) == end }),
                tokens.beginsQuery(open + 1)
            else { return }
        } else if end < tokens.tokens.count,
            !tokens.isWord(end, "OF", "NOWAIT", "SKIP", "FOR", "LIMIT", "OFFSET", "FETCH")
        {
            return
        }
        throw .unsupported("FOR \(words.joined(separator: " "))", noLocks)
    }

    /// The refusal of a statement that is neither a query nor a supported change.
    package static func error(_ sql: SQLText) -> SQLError {
        let tokens = sql.tokens
        let isQuery: Bool = tokens.beginsQuery(0) || tokens.isSymbol(0, "(")
        if isQuery,
            tokens.tokens.indices.contains(where: { tokens.isWord($0, "PIVOT", "PIVOT_WIDER") })
        {
            return .unsupported("PIVOT without IN", "list the values with ON column IN (…)")
        }
        let (name, remedy) = identify(tokens)
        return .unsupported(name, remedy ?? supported)
    }

    /// The words that name a statement, and the specific remedy if there is one.
    private static func identify(_ tokens: SQLTokens) -> (name: String, remedy: String?) {
        func word(_ position: Int) -> String { tokens.word(position) ?? "" }
        func name(_ count: Int) -> String {
            tokens.text(0..<min(count, tokens.tokens.count)).uppercased()
        }
        if tokens.areWords(0, ["SET", "TRANSACTION"]) {
            return (name(2), "specify the mode in BEGIN, or connect with a PostgreSQL client")
        }
        guard tokens.isWord(0, "CREATE", "DROP", "ALTER", "PRAGMA", "EXPLAIN") else {
            return (name(1), statementRemedies[word(0)])
        }
        var kind: Int = 1
        while tokens.isWord(
            kind, "OR", "REPLACE", "TEMP", "TEMPORARY", "PERSISTENT", "UNIQUE", "MATERIALIZED",
            "UNLOGGED", "ANALYZE")
        {
            kind += 1
        }
        let isDefinition: Bool = !tokens.isWord(0, "PRAGMA", "EXPLAIN")
        return (
            name(kind + 1),
            isDefinition ? objectRemedies[word(kind)] ?? objectRemedies[word(kind - 1)] : nil
        )
    }
}
