/// An `INSERT`.
package struct SQLInsert: Sendable, Equatable {
    /// The statement's `WITH` and a space, or nothing.
    var prefix: String
    package var table: String
    /// What else the statement calls the table, as it is written.
    package var alias: String?
    /// The columns that it names; nil for all.
    package var columns: [String]?
    package var isByName: Bool
    package var overridesIdentity: Bool
    /// `VALUES …`, `DEFAULT VALUES` or a query.
    var source: SQLText
    /// The rows, if they are nothing but literals.
    package var values: SQLLiteralRows?
    /// Whether rows may take the place of those with their keys.
    package var isReplacing: Bool
    /// Whether rows whose keys exist are left out.
    package var isIgnoring: Bool
    /// The `ON CONFLICT` that says so, or how such rows are updated.
    package var conflict: SQLConflictClause?
    package var returning: SQLText?

    package var isDefaultValues: Bool {
        source.whole.areWords(source.range.lowerBound, ["DEFAULT", "VALUES"])
    }

    /// The query for its rows; nil for `DEFAULT VALUES`.
    package var reads: String? {
        guard !isDefaultValues else { return nil }
        let (tokens, start) = (source.whole, source.range.lowerBound)
        // A query can't have two WITH clauses in a row.
        let hasOwnPrefix = tokens.isWord(start, "WITH") || tokens.isSymbol(start, "(")
        return prefix + (hasOwnPrefix && !prefix.isEmpty ? "FROM (\(source))" : "\(source)")
    }

    /// A plain insert of the same rows into another table.
    package func text(into target: String) -> String {
        "\(prefix)INSERT INTO \(target) \(columnList)\(source)"
    }

    /// Whether each row has `DEFAULT` at a position.
    package func hasOnlyDefaults(at position: Int) -> Bool {
        valueRows?.allSatisfy { row in
            source.whole.items(row.dropFirst().dropLast(), depth: 1).dropFirst(position).first
                .map { source.whole[$0].isDefault } ?? false
        } ?? false
    }

    var columnList: String {
        (isByName ? "BY NAME " : "") + (columns.map { "(\($0.sqlList)) " } ?? "")
    }

    /// The rows with their parentheses; nil unless the source is nothing but `VALUES`.
    var valueRows: [Range<Int>]? {
        let tokens = source.whole
        guard tokens.isWord(source.range.lowerBound, "VALUES") else { return nil }
        let rows = tokens.items(source.range.dropFirst())
        return rows.allSatisfy(tokens.isParenthesized) ? rows : nil
    }
}
