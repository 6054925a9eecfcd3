/// A short query that reads one table once, divided so that the node can apply its comparisons, and DuckDB the rest.
package struct SQLTableQuery: Sendable {
    /// A comparison of a column with literals or parameters.
    package struct Comparison: Sendable {
        package enum Kind: Codable, Sendable, Equatable {
            /// By `=`, `<`, `<=`, `>` or `>=`.
            case sign(String)
            case between
            case oneOf
        }

        /// As the query writes it, without its qualifier.
        package let column: String
        package let kind: Kind
        package let values: [SQLLiteral]
    }

    /// One of the conditions that `WHERE` joins by `AND`.
    package struct Conjunct: Sendable {
        package let text: String
        /// Nil for any other condition.
        package let comparison: Comparison?
    }

    /// The stored name.
    package let table: String
    /// The text before the table's name.
    package let head: String
    package let conjuncts: [Conjunct]
    package let columnUse: SQLColumnUse
    /// Whether it has `LIMIT` or `FETCH`, and so may not need all rows that meet its condition.
    package let isLimited: Bool
    /// The table's alias, as SQL.
    private let alias: String
    /// The clauses after the condition.
    private let clauses: String

    private static let byteCountMax: Int = 4096
    private static let laterClauses: [String] = [
        "GROUP", "HAVING", "WINDOW", "QUALIFY", "ORDER", "LIMIT", "OFFSET", "FETCH",
    ]
    /// These functions depend on the statement's text, or need a connection that serves only that statement.
    private static let contextFunctions: Set<String> = [
        "current_query", "current_schema", "current_schemas", "nextval", "setseed",
    ]

    /// Nil for any other statement, and for one with a parameter outside of its comparisons.
    package init?(_ sql: SQLResolvedText) {
        let tokens = sql.tokens
        let end = tokens.tokens.count
        guard tokens.isWord(0, "SELECT"), !tokens.isUnbalanced,
            tokens.tokens[end - 1].range.upperBound <= Self.byteCountMax,
            let from = tokens.first(["FROM"]), Self.isSelfContained(tokens)
        else { return nil }
        let clauseStart = tokens.first(Self.laterClauses, from: from) ?? end
        let sourceEnd = min(tokens.first(["WHERE"], from: from) ?? end, clauseStart)
        guard let (table, alias) = Self.source(from + 1..<sourceEnd, in: tokens),
            !tokens.hasParameter(in: 0..<sourceEnd), !tokens.hasParameter(in: clauseStart..<end)
        else { return nil }
        let ranges =
            sourceEnd == clauseStart ? [] : tokens.conjuncts(of: sourceEnd + 1..<clauseStart)
        var reader = SQLLiteralReader(tokens)
        var conjuncts: [Conjunct] = []
        for range in ranges {
            reader.move(to: tokens[range])
            let comparison = reader.takeComparison(qualifier: alias.unquotedName)
            guard !range.isEmpty, comparison != nil || !tokens.hasParameter(in: range) else {
                return nil
            }
            conjuncts.append(Conjunct(text: tokens.text(range), comparison: comparison))
        }
        (self.table, self.alias, self.conjuncts) = (table, alias, conjuncts)
        (head, clauses) = (tokens.text(0..<from + 1), tokens.text(clauseStart..<end))
        columnUse = SQLColumnUse(by: [tokens[0..<from], tokens[sourceEnd..<end]], alias: alias)
        isLimited = tokens.first(["LIMIT", "FETCH"], from: clauseStart) != nil
    }

    /// The text after the table's name, with only some of the conjuncts.
    package func tail(keeping kept: [Conjunct]) -> String {
        let condition = kept.isEmpty ? "" : "WHERE " + kept.map(\.text).joined(separator: " AND ")
        return "AS \(alias) \(condition) \(clauses)"
    }

    /// Whether it is one `SELECT` that needs nothing but its table's rows. A sample is drawn before the condition applies.
    private static func isSelfContained(_ tokens: SQLTokens) -> Bool {
        tokens.subqueries.isEmpty
            && CatalogVocabulary.macros(in: tokens.text(replacing: [])).isEmpty
            && tokens.first(["UNION", "EXCEPT", "INTERSECT", "USING", "TABLESAMPLE"]) == nil
            && !tokens.tokens.indices.contains {
                tokens.isSymbol($0, ";")
                    || tokens.name($0).map { contextFunctions.contains($0.lowercased()) } == true
            }
    }

    /// Reads `table [[AS] alias]`.
    private static func source(_ range: Range<Int>, in tokens: SQLTokens)
        -> (table: String, alias: String)?
    {
        guard let last = range.last, range.allSatisfy(tokens.isIdentifier),
            range.count < 3 || range.count == 3 && tokens.isWord(last - 1, "AS"),
            let table = tokens.name(range.lowerBound)
        else { return nil }
        return (table, tokens.text(last..<last + 1))
    }
}

extension SQLTokens {
    fileprivate func hasParameter(in range: Range<Int>) -> Bool {
        range.contains { isSymbol($0, "?") || parameter($0) != nil }
    }

    /// The operands of a condition's outermost `AND`s, also of those in parentheses.
    fileprivate func conjuncts(of range: Range<Int>) -> [Range<Int>] {
        guard let operands = operandsOfAnd(in: range) else { return [range] }
        return operands.flatMap { operand in
            let inner = operand.dropFirst().dropLast()
            return isParenthesized(operand) && operandsOfAnd(in: inner) != nil
                ? conjuncts(of: inner) : [operand]
        }
    }

    /// Nil if something may bind less tightly than `AND`, as `OR` and the arrow of a lambda do.
    private func operandsOfAnd(in range: Range<Int>) -> [Range<Int>]? {
        var (operands, start, openBetweenCount): ([Range<Int>], Int, Int) = (
            [], range.lowerBound, 0
        )
        for position in range where tokens[position].depth == tokens[range.lowerBound].depth {
            if isWord(position, "OR", "CASE", "LAMBDA") || isSymbol(position, ",")
                || isSymbol(position, "-") && isSymbol(position + 1, ">")
                || isWord(position, "AND", "BETWEEN") && isLabel(position)
            {
                return nil
            }
            if isWord(position, "BETWEEN") { openBetweenCount += 1 }
            guard isWord(position, "AND") else { continue }
            if openBetweenCount > 0 {
                openBetweenCount -= 1
            } else {
                operands.append(start..<position)
                start = position + 1
            }
        }
        return operands + [start..<range.upperBound]
    }
}

extension SQLLiteralReader {
    /// Nil unless all remaining tokens are one comparison.
    fileprivate mutating func takeComparison(qualifier: String) -> SQLTableQuery.Comparison? {
        guard var column = takeName() else { return nil }
        if take(".") {
            guard column.sqlKey == qualifier.sqlKey, let name = takeName() else { return nil }
            column = name
        }
        let kind: SQLTableQuery.Comparison.Kind
        var values: [SQLLiteral?]
        if take("BETWEEN") {
            (kind, values) = (.between, [takeLiteral()])
            values.append(take("AND") ? takeLiteral() : nil)
        } else if take("IN") {
            (kind, values) = (.oneOf, takeRow() ?? [nil])
        } else {
            guard let sign = takeSign() else { return nil }
            (kind, values) = (.sign(sign), [takeLiteral()])
        }
        guard isAtEnd, !values.contains(nil) else { return nil }
        return SQLTableQuery.Comparison(
            column: column, kind: kind, values: values.compactMap(\.self))
    }
}
