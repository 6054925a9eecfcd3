package import MarbleArrow

/// The query of an `UPDATE`: a table's rows, with new values in place of some columns.
package struct SQLReplacement: Sendable, Equatable {
    /// Up to this many, `* REPLACE` is faster than a list of all columns.
    private static let starredCountMax: Int = 32

    /// The statement's `WITH`, and a space.
    var prefix: String
    /// What the statement calls the table.
    var alias: String
    var columns: [String]
    /// For each of `columns`, `(value) AS column`.
    var items: [String]
    /// What follows `FROM`.
    var source: String

    var query: String {
        "\(prefix)SELECT \(alias).* REPLACE (\(items.joined(separator: ", "))) FROM \(source)"
    }

    /// The same query without the star, which DuckDB binds in time proportional to columns times replacements.
    ///
    /// Nil if that gains nothing, or if DuckDB has to report an unknown or repeated column.
    package func query(listing schema: ArrowSchema) -> String? {
        guard columns.count > Self.starredCountMax, schema.hasDistinctSQLNames else { return nil }
        let assigned = Set<[UInt8]>(columns.map(\.sqlKey))
        let kept: [String] = schema.fields.filter { !assigned.contains($0.name.sqlKey) }
            .map { "\(alias).\($0.name.sqlName)" }
        guard kept.count + columns.count == schema.fields.count else { return nil }
        // The values stay in their order, which gives each `?` its number.
        let values: String =
            "\(prefix)SELECT \((items + kept).joined(separator: ", ")) FROM \(source)"
        let names: String = schema.fields.map(\.name.sqlName).joined(separator: ", ")
        return "SELECT \(names) FROM (\(values))"
    }
}
