/// Reads what DuckDB doesn't report of column definitions, and refuses the clauses that a MarbleDB table wouldn't enforce.
struct ColumnClauses {
    let tokens: SQLTokens

    /// All are reserved words, so none can be a name without quotes.
    private static let refusals: [String: (name: String, remedy: String)] = [
        "COLLATE": ("COLLATE for a column", "specify the collation where values are compared"),

        "REFERENCES": (
            "FOREIGN KEY (REFERENCES) in this place", "use ADD FOREIGN KEY … NOT ENFORCED"
        ),
        "USING": ("USING for a column", "omit the clause"),
    ]

    /// DuckDB's functions that return another value for each row.
    private static let volatileFunctions: Set = Set(
        [
            "random", "uuid", "uuidv4", "uuidv7", "gen_random_uuid", "setseed", "nextval",
        ].map(\.sqlKey))

    /// - Parameter depth: the nesting of the definitions; deeper tokens belong to types and expressions.
    func check(_ range: Range<Int>, depth: Int) throws(SQLError) {
        for position in range where tokens.tokens[position].depth == depth {
            guard case .word(let word) = tokens.tokens[position].kind,
                let refusal = Self.refusals[word]
            else { continue }
            throw .unsupported(refusal.name, refusal.remedy)
        }

    }

    /// The names of a kind of constraint in the definitions of a `CREATE TABLE`, in order; empty for one without a name.
    func names(of keyword: String, in range: Range<Int>) -> [String] {
        range.filter { tokens.tokens[$0].depth == 1 && tokens.isWord($0, keyword) }.map {
            tokens.isWord($0 - 2, "CONSTRAINT") ? tokens.name($0 - 1) ?? "" : ""
        }
    }

    /// The definitions in their parentheses, without the table's name before columns: DuckDB knows the table by another name.
    func text(_ range: Range<Int>, table: String) -> String {
        let keys: Set<[UInt8]> = [
            table.sqlKey, String(table.split(separator: ".").last ?? "").sqlKey,
        ]
        let named: [Int] = range.filter { tokens.name($0).map { keys.contains($0.sqlKey) } == true }
        // A column with the table's name may be a struct.
        guard
            !named.contains(where: {
                tokens.tokens[$0].depth == 1 && !tokens.isWord($0 - 1, "CONSTRAINT")
            })
        else {
            return tokens.text(range)
        }
        var pieces: [String] = []
        var start: Int = range.lowerBound
        for position in named
        where tokens.isSymbol(position + 1, ".") && !tokens.isSymbol(position - 1, ".") {
            pieces.append(tokens.text(start..<position))
            start = position + 2
        }
        return (pieces + [tokens.text(start..<range.upperBound)]).joined(separator: " ")
    }

    /// The first of some functions that is called.
    private func call(of functions: Set<[UInt8]>, in range: Range<Int>) -> String? {
        range.lazy.filter { tokens.isSymbol($0 + 1, "(") }.compactMap { tokens.name($0) }
            .first { functions.contains($0.sqlKey) }
    }

    /// Whether an expression has another value for each row.
    func isVolatile(_ range: Range<Int>) -> Bool {
        call(of: Self.volatileFunctions, in: range) != nil
    }
}
