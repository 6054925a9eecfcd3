/// The types that keep fewer digits in DuckDB than in PostgreSQL if they have no precision.
enum TypeDefaults {
    /// No decimal type is unbounded. Scales add up in a product, and this one leaves 20 integer digits in that of two values.
    private static let numeric: String = "DECIMAL(38, 9)"
    private static let numericNames: Set<String> = ["NUMERIC", "DECIMAL", "DEC"]

    /// Replaces `float` in a client's text. In the casts that are added later, that name stands for four bytes.
    static func wideningFloats(in text: SQLTokens) -> SQLTokens {
        text.replacing(
            bareTypes(named: ["FLOAT"], in: text).map {
                (range: $0.range, text: text.spaced("DOUBLE", at: $0.range))
            })
    }

    static func mayHaveNumerics(_ text: SQLTokens) -> Bool { has(numericNames, text) }

    /// Replaces `numeric`, after the casts of literals have got their own digits. A parameter gets its own when it is bound.
    static func wideningNumerics(in text: SQLTokens) -> SQLTokens {
        var replacements: [SQLTokens.Replacement] = []
        for (range, _) in bareTypes(named: numericNames, in: text) {
            let value: Int = range.lowerBound - (text.isCast(range.lowerBound - 2) ? 3 : 2)
            guard value < 0 || text.parameter(value) == nil, text.string(range.upperBound) == nil
            else { continue }
            replacements.append((range, text.spaced(numeric, at: range)))
        }
        return text.replacing(replacements)
    }

    /// The warnings about the columns of a client's definition that would store other values in PostgreSQL.
    static func warnings(for text: SQLTokens) -> [String] {
        var warnings: [String] = bareTypes(named: numericNames, in: text).compactMap { $0.column }
            .map {
                "column \"\($0)\" is a \(numeric), and rounds values to 9 decimals; to keep more, declare its precision and scale"
            }
        var limited: [String] = []
        for case (let range, let column?) in SQLTypeReferences(text).references {
            let last: Int = range.upperBound - 1
            let end: Int = last + (text.isWord(last + 1, "VARYING") ? 2 : 1)
            if text.isWord(last, "VARCHAR", "CHAR", "CHARACTER", "BPCHAR"), text.isSymbol(end, "(")
            {
                limited.append("\"\(column)\"")
            }
        }
        if !limited.isEmpty {
            warnings.append(
                "the declared length of \(limited.joined(separator: ", ")) neither limits nor pads values; to limit them, add a CHECK constraint"
            )
        }
        return warnings
    }

    private static func has(_ names: Set<String>, _ text: SQLTokens) -> Bool {
        text.tokens.indices.contains {
            text.isIdentifier($0) && names.contains(PostgresSpellings.typeName(at: $0, in: text))
        }
    }

    /// The uses of some built-in types that have no modifier.
    private static func bareTypes(named names: Set<String>, in text: SQLTokens)
        -> [(range: Range<Int>, column: String?)]
    {
        guard !text.isUnbalanced, has(names, text) else { return [] }
        return SQLTypeReferences(text).references.filter { range, _ in
            let first: String = PostgresSpellings.typeName(at: range.lowerBound, in: text)
            let last: String = PostgresSpellings.typeName(at: range.upperBound - 1, in: text)
            guard names.contains(last), range.count == 1 || first == "PG_CATALOG" else {
                return false
            }
            return !text.isSymbol(range.upperBound, "(")
                && !text.isWord(range.lowerBound - 1, "CONSTRAINT")
        }
    }
}
