/// Provides the types that a translation cannot derive from the statement.
package protocol DialectCatalog {
    /// Returns the table with a name, or nil if the name has to be described.
    func table(named parts: [String]) -> RelationOutline?

    /// Whether a name belongs to PostgreSQL's catalog.
    func isCatalogRelation(_ parts: [String]) -> Bool

    /// Returns the columns of a query in DuckDB's dialect, or nil if they are unknown.
    ///
    /// - Parameter isRequired: whether the statement must fail if the query is invalid.
    func describe(_ query: String, isRequired: Bool) -> RelationOutline?
}

/// Describes the columns of a table or query.
package struct RelationOutline: Sendable {
    package var columns: [(name: String, type: ValueType)]
    package var primaryKey: [String]

    package init(columns: [(name: String, type: ValueType)], primaryKey: [String] = []) {
        (self.columns, self.primaryKey) = (columns, primaryKey)
    }
}
