/// A query for the row with a key: columns of one table, which are compared with values. DuckDB isn't needed for it.
package struct SQLPointQuery: Sendable {
    package var table: String
    /// Nil for all.
    package var columns: [String]?
    /// The values that columns must have.
    package var values: [(column: String, value: SQLLiteral)] = []

    /// Nil for everything else.
    package init?(_ sql: SQLResolvedText) {
        var reader = SQLLiteralReader(sql.tokens)
        guard reader.take("SELECT") else { return nil }
        if !reader.take("*") {
            var names: [String] = []
            repeat {
                guard let name = reader.takeName() else { return nil }
                names.append(name)
            } while reader.take(",")
            columns = names
        }
        guard reader.take("FROM"), let table = reader.takeTable(), reader.take("WHERE") else {
            return nil
        }
        self.table = table
        guard let values = reader.takeCondition() else { return nil }
        self.values = values
    }

    /// The table whose rows a `SELECT count(*)` counts, and what the result's column is called; nil for everything else.
    package static func countedTable(_ sql: SQLResolvedText) -> (table: String, column: String)? {
        var reader = SQLLiteralReader(sql.tokens)
        guard ["SELECT", "COUNT", "(", "*", ")"].allSatisfy({ reader.take($0) }) else { return nil }
        var column = "count_star()"
        if reader.take("AS") {
            guard let name = reader.takeName() else { return nil }
            column = name
        }
        guard reader.take("FROM"), let table = reader.takeTable(), reader.isAtEnd else {
            return nil
        }
        return (table, column)
    }
}
