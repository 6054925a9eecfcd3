internal import MarbleFlight

/// Refuses the clauses of column definitions that DuckDB accepts and that a MarbleDB table wouldn't enforce.
struct ColumnClauses {
    let tokens: SQLTokens

    /// All are reserved words, so none can be a name without quotes.
    private static let refusals: [String: (name: String, remedy: String)] = [
        "COLLATE": ("COLLATE for a column", "specify the collation where values are compared"),
        "CHECK": ("CHECK", constraints), "UNIQUE": ("UNIQUE", constraints),
        "FOREIGN": ("FOREIGN KEY", constraints),
        "REFERENCES": ("FOREIGN KEY (REFERENCES)", constraints),
        "USING": ("USING for a column", "omit the clause"),
        "AS": ("a GENERATED column", "compute the value in queries"),
    ]
    private static let constraints = "the supported constraints are NOT NULL and PRIMARY KEY"

    /// DuckDB's functions that return another value for each row.
    private static let volatileFunctions: Set = Set(
        [
            "random", "uuid", "uuidv4", "uuidv7", "gen_random_uuid", "nextval", "currval", "setval",
            "setseed",
        ].map(\.sqlKey))

    /// - Parameter depth: the nesting of the definitions; deeper tokens belong to types and expressions.
    func check(_ range: Range<Int>, depth: Int) throws(FlightError) {
        for position in range where tokens.tokens[position].depth == depth {
            guard case .word(let word) = tokens.tokens[position].kind,
                let refusal = Self.refusals[word]
            else { continue }
            throw .unsupported(refusal.name, refusal.remedy)
        }
    }

    /// The default of an added column is evaluated once for all existing rows.
    func checkDefault(_ range: Range<Int>) throws(FlightError) {
        for position in range where tokens.isSymbol(position + 1, "(") {
            guard let name = tokens.name(position), Self.volatileFunctions.contains(name.sqlKey)
            else { continue }
            throw .unsupported(
                "ADD COLUMN with the volatile DEFAULT \(name)()",
                "add the column without a default, then fill it with UPDATE")
        }
    }
}
