/// What a client is told about the translation of its statement, once that has succeeded.
package struct DialectNotices: Sendable {
    package var notices: [String] = []
    package var warnings: [String] = []

    package init() {}
}

/// Runs the passes of a dialect, from tokens to tokens. It pauses at `DialectPass.values`.
package struct SQLTranslation {
    /// The passes that remain once the values are edited.
    struct Remainder {
        fileprivate let passes: [DialectPass]

        func applied(to sql: String) -> String {
            guard !passes.isEmpty else { return sql }
            return passes.reduce(SQLTokens(sql)) { SQLTranslation.respelling($0, by: $1) }.text(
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
        for pass in passes.prefix(while: { $0 != .values }) {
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
                tokens = SQLTokens(
                    CatalogRewriter.rewritten(tokens, vocabulary: vocabulary, objects: objects))
            case .escapeStrings, .quantifiedLists, .insertCasts, .floats, .likeEscapes, .values,
                .numerics,
                .typeAliases:
                tokens = Self.respelling(tokens, by: pass)
            }
        }
        if passes.contains(.numerics), tokens.isWord(0, "CREATE", "ALTER") {
            notices.warnings = TypeDefaults.warnings(for: tokens)
        }
        // An edit of a value adds no name of a type that these passes would replace.
        let later = passes.drop { $0 != .values }.filter { Self.mayChange(tokens, by: $0) }
        (self.tokens, self.notices, remainder) = (tokens, notices, Remainder(passes: later))
    }

    /// Applies a pass that needs nothing but the tokens.
    private static func respelling(_ tokens: SQLTokens, by pass: DialectPass) -> SQLTokens {
        switch pass {
        case .escapeStrings: PostgresSpellings.replacingEscapes(in: tokens)
        case .quantifiedLists: QuantifiedLists.replaced(in: tokens)
        case .insertCasts: PostgresSpellings.wideningInsertCasts(in: tokens)
        case .floats: TypeDefaults.wideningFloats(in: tokens)
        case .likeEscapes: LikePatterns(tokens).escaped
        case .numerics: TypeDefaults.wideningNumerics(in: tokens)
        case .typeAliases: PostgresSpellings.replacingAliases(in: tokens)
        case .sessionValues, .fillFactor, .definitions, .schemaAliases, .catalog, .values:
            preconditionFailure(
                "the pass needs more than the tokens, so it must precede the values")
        }
    }

    /// False if a pass after the values can be skipped, which saves reading the text again.
    private static func mayChange(_ tokens: SQLTokens, by pass: DialectPass) -> Bool {
        switch pass {
        case .values: false
        case .sessionValues, .fillFactor, .definitions, .schemaAliases, .catalog, .escapeStrings,
            .quantifiedLists, .insertCasts, .floats, .likeEscapes:
            true
        case .numerics: TypeDefaults.mayHaveNumerics(tokens)
        case .typeAliases: PostgresSpellings.mayHaveAliases(tokens)
        }
    }
}
