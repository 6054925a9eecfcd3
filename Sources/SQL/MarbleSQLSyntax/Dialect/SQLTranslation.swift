/// What a client is told about the translation of its statement, once that has succeeded.
package struct DialectNotices: Sendable {
    package var notices: [String] = []
    package var warnings: [String] = []

    package init() {}
}

/// Runs the passes of a dialect, from tokens to tokens. It pauses before the values are respelled.
package struct SQLTranslation {
    /// The passes that remain once the values are edited.
    struct Remainder {
        fileprivate let passes: [TypeNamePass]

        func applied(to sql: String) -> String {
            guard !passes.isEmpty else { return sql }
            return passes.reduce(SQLTokens(sql)) { $1.apply($0) }.text(
                replacing: [])
        }
    }

    private(set) var tokens: SQLTokens
    private(set) var notices: DialectNotices = DialectNotices()
    let remainder: Remainder

    package init(_ written: String, from dialect: SQLDialect, objects: some SQLOwnObjects)
        throws(SQLError)
    {
        let passes = dialect.passes
        var (tokens, notices) = (SQLTokens(written), DialectNotices())
        // Most statements have none of the names that the costly passes look for.
        let vocabulary = dialect.vocabulary.flatMap {
            !tokens.isUnbalanced && $0.mayOccur(in: written, database: dialect.database) ? $0 : nil
        }
        for pass in passes.beforeValues {
            switch pass {
            case .sessionValues: try DefinitionSpellings.checkNoSessionValues(in: tokens)
            case .fillFactor:
                guard let rest = DefinitionSpellings.withoutFillFactor(tokens) else { break }
                notices.notices.append("fillfactor is ignored, because tables have no pages")
                tokens = rest
            case .definitions:
                if vocabulary != nil {
                    tokens = DefinitionSpellings.replaced(in: tokens, objects: objects)
                }
            case .schemaAliases:
                guard vocabulary != nil else { break }
                tokens =
                    SchemaAliases(tokens, database: dialect.database, objects: objects).resolved
            case .catalog:
                guard let vocabulary else { break }
                tokens = CatalogRewriter.rewritten(tokens, vocabulary: vocabulary, objects: objects)
            case .escapeStrings: tokens = PostgresSpellings.replacingEscapes(in: tokens)
            case .quantifiedLists: tokens = QuantifiedLists.replaced(in: tokens)
            case .insertCasts: tokens = PostgresSpellings.wideningInsertCasts(in: tokens)
            case .floats: tokens = TypeDefaults.wideningFloats(in: tokens)
            case .likeEscapes: tokens = LikePatterns(tokens).escaped
            }
        }
        if dialect.vocabulary != nil, tokens.isWord(0, "CREATE", "ALTER") {
            notices.warnings = TypeDefaults.warnings(for: tokens)
        }
        // An edit of a value adds no name of a type that these passes would replace.
        let later = passes.afterValues.filter { $0.mayChange(tokens) }
        (self.tokens, self.notices, remainder) = (tokens, notices, Remainder(passes: later))
    }
}
