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

    /// - Parameter depth: the nesting of the definitions; deeper tokens belong to types and expressions.
    func check(_ range: Range<Int>, depth: Int) throws(SQLError) {
        for position in range where tokens.tokens[position].depth == depth {
            guard case .word(let word) = tokens.kind(position),
                let refusal = Self.refusals[word]
            else { continue }
            throw .unsupported(refusal.name, refusal.remedy)
        }
    }

    func beginsConstraint(_ position: Int) -> Bool {
        tokens.areWords(position, ["NOT", "NULL"])
            || tokens.isWord(position, "PRIMARY", "UNIQUE", "CHECK", "REFERENCES")
    }

    /// The names of a kind of constraint in the definitions of a `CREATE TABLE`, in order; empty for one without a name.
    func names(of keyword: String, in range: Range<Int>) -> [String] {
        range.filter { tokens.tokens[$0].depth == 1 && tokens.isWord($0, keyword) }.map {
            tokens.isWord($0 - 2, "CONSTRAINT") ? tokens.name($0 - 1) ?? "" : ""
        }
    }

    /// The definitions in their parentheses, without the table's name before columns: DuckDB knows the table by another name.
    func unqualified(_ range: Range<Int>, table: String) -> [SQLText] {
        let keys = [table.sqlKey, String(table.split(separator: ".").last ?? "").sqlKey]
        let named = range.filter { tokens.name($0).map { keys.contains($0.sqlKey) } == true }
        // A column with the table's name may be a struct.
        let isColumn = named.contains {
            tokens.tokens[$0].depth == 1 && !tokens.isWord($0 - 1, "CONSTRAINT")
        }
        let qualifiers = named.filter {
            !isColumn && tokens.isSymbol($0 + 1, ".") && !tokens.isSymbol($0 - 1, ".")
        }
        let starts = [range.lowerBound] + qualifiers.map { $0 + 2 }
        return zip(starts, qualifiers + [range.upperBound]).map { tokens[$0..<$1] }
    }
}
