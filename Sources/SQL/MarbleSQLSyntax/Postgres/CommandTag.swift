/// How PostgreSQL's protocol names a completed statement.
package struct CommandTag: Sendable, Equatable {
    package let words: String
    /// Whether the number of rows follows the words.
    package let isCounted: Bool

    package init(_ words: String, isCounted: Bool = false) {
        (self.words, self.isCounted) = (words, isCounted)
    }

    package init(of sql: SQLText) {
        let tokens = sql.tokens
        let verbs = ["SELECT", "INSERT", "UPDATE", "DELETE", "MERGE", "FROM", "VALUES"]
        let verb = tokens.word(tokens.isWord(0, "WITH") ? tokens.first(verbs) ?? 0 : 0) ?? ""
        let all = tokens.isWord(tokens.tokens.count - 1, "ALL") ? " ALL" : ""
        switch verb {
        case "INSERT": self.init("INSERT 0", isCounted: true)
        case "UPDATE", "DELETE", "MERGE", "COPY", "FETCH", "MOVE": self.init(verb, isCounted: true)
        case "CREATE", "ALTER", "DROP", "REFRESH": self = Self.definition(verb, tokens)
        case "TRUNCATE": self.init("TRUNCATE TABLE")
        case "START": self.init("START TRANSACTION")
        case "END": self.init("COMMIT")
        case "ABORT": self.init("ROLLBACK")
        case "SET" where tokens.isWord(1, "CONSTRAINTS"): self.init("SET CONSTRAINTS")
        case "USE": self.init("SET")
        case "DECLARE": self.init("DECLARE CURSOR")
        case "CLOSE": self.init("CLOSE CURSOR" + all)
        case "DEALLOCATE": self.init(verb + all)
        case "DISCARD":
            self.init("DISCARD \(tokens.isWord(1, "TEMPORARY") ? "TEMP" : tokens.word(1) ?? "")")
        case "BEGIN", "COMMIT", "ROLLBACK", "SAVEPOINT", "RELEASE", "SET", "RESET", "SHOW",
            "EXPLAIN", "PREPARE", "UNLISTEN", "VACUUM", "ANALYZE":
            self.init(verb)
        default: self.init("SELECT", isCounted: true)
        }
    }

    private static func definition(_ verb: String, _ tokens: SQLTokens) -> CommandTag {
        var position = 1
        while tokens.isWord(
            position, "OR", "REPLACE", "GLOBAL", "LOCAL", "TEMP", "TEMPORARY", "UNLOGGED", "UNIQUE",
            "RECURSIVE")
        {
            position += 1
        }
        let kind = tokens.word(position) ?? ""
        if verb == "CREATE", kind == "TABLE", tokens.first(["AS"]) != nil {
            return CommandTag("SELECT", isCounted: true)
        }
        return CommandTag("\(verb) \(kind == "MATERIALIZED" ? "MATERIALIZED VIEW" : kind)")
    }
}
