/// A `FOREIGN KEY … NOT ENFORCED`. Tables have their stored names.
package struct ForeignKey: Codable, Sendable, Equatable {
    /// Empty in a declaration that leaves the name to the database.
    package var name: String
    package var table: String
    package var columns: [String]
    package var referencedTable: String
    /// Empty in a declaration that means the primary key.
    package var referencedColumns: [String]

    package init(
        name: String, table: String, columns: [String], referencedTable: String,
        referencedColumns: [String]
    ) {
        (self.name, self.table, self.columns) = (name, table, columns)
        (self.referencedTable, self.referencedColumns) = (referencedTable, referencedColumns)
    }
}
