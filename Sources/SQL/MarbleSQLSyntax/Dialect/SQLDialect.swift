/// The language in which a client writes its statements. The SQL service runs and stores only DuckDB's.
package enum SQLDialect: Sendable {
    case duckdb
    /// DuckDB's, with the spellings and the catalog that PostgreSQL's drivers and tools rely on.
    case postgresSpellings(CatalogVocabulary, database: String)

    /// The steps that turn a statement into DuckDB's dialect, in their order.
    ///
    /// Between the two lists, literals and parameters are respelled according to their types. Only the SQL service can find those; see `ValueSites`.
    var passes: (beforeValues: [DialectPass], afterValues: [TypeNamePass]) {
        switch self {
        case .duckdb: ([], [])
        case .postgresSpellings:
            (
                [
                    .sessionValues, .fillFactor, .definitions, .schemaAliases, .catalog,
                    .escapeStrings,
                    .quantifiedLists, .insertCasts, .floats, .likeEscapes,
                ], [.numerics, .typeAliases]
            )
        }
    }

    /// Nil unless the client's connection has PostgreSQL's catalog, configuration parameters, cursors and streams.
    var vocabulary: CatalogVocabulary? {
        switch self {
        case .duckdb: nil
        case .postgresSpellings(let vocabulary, _): vocabulary
        }
    }

    /// Whether the client speaks PostgreSQL's protocol.
    package var isPostgres: Bool { vocabulary != nil }

    /// Whether a name may be that of a relation in PostgreSQL's catalog.
    package func hasCatalogRelation(_ parts: [String]) -> Bool {
        parts.dropLast().last.map { $0 == "pg_catalog" || $0 == "information_schema" }
            ?? (vocabulary?.relations.contains(parts.last ?? "") == true)
    }

    /// The name that the client uses for the catalog.
    var database: String {
        switch self {
        case .duckdb: SQLSearchPath.catalogName
        case .postgresSpellings(_, let database): database
        }
    }
}

/// One step of a translation. It applies to every kind of statement, so that an expression means the same wherever it stands.
enum DialectPass: Sendable {
    /// Refuses a definition that would store `current_user` and the like, for which only a query has the session's values.
    case sessionValues
    /// Removes pgbench's `WITH (fillfactor = …)`.
    case fillFactor
    /// Replaces `serial`, `ONLY` and `USING btree`.
    case definitions
    /// Replaces `public`, `pg_temp` and the name of the database.
    case schemaAliases
    /// Replaces the relations, functions and types of `pg_catalog`.
    case catalog
    /// Replaces `E'…'` by a plain string.
    case escapeStrings
    /// Spells `= ANY (ARRAY[…])` in a way that DuckDB accepts in a check.
    case quantifiedLists
    /// Keeps SQLAlchemy's casts of inserted values to `numeric` from rounding them.
    case insertCasts
    /// Gives `float` eight bytes.
    case floats
    /// Lets a backslash escape in a pattern.
    case likeEscapes
}

/// A step that replaces names of types, once the casts of values have been read.
struct TypeNamePass: Sendable {
    /// Gives `numeric` a precision and a scale.
    static let numerics: TypeNamePass = TypeNamePass(
        mayChange: TypeDefaults.mayHaveNumerics, apply: TypeDefaults.wideningNumerics)
    /// Replaces `jsonb` and `varbit`.
    static let typeAliases: TypeNamePass = TypeNamePass(
        mayChange: PostgresSpellings.mayHaveAliases, apply: PostgresSpellings.replacingAliases)

    /// False if the pass can be skipped, which saves reading the text again.
    let mayChange: @Sendable (SQLTokens) -> Bool
    let apply: @Sendable (SQLTokens) -> SQLTokens
}
