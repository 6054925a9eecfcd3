/// A table that only one refresh sees. Its last column is a weight: 1 for a new row, −1 for a removed one, or 0.
package struct ScratchTable: Sendable {
    package let name: String
    let rowCount: Int
    let insertedCount: Int
    let removedCount: Int
    let columnsWithNulls: Set<String>

    package init(
        name: String, rowCount: Int, insertedCount: Int, removedCount: Int,
        columnsWithNulls: Set<String>
    ) {
        (self.name, self.rowCount, self.columnsWithNulls) = (name, rowCount, columnsWithNulls)
        (self.insertedCount, self.removedCount) = (insertedCount, removedCount)
    }

    /// New rows of a source, whose number isn't known.
    package init(inserting query: String) {
        self.init(
            name: "(\(query))", rowCount: .max, insertedCount: .max, removedCount: 0,
            columnsWithNulls: [])
    }

    var sql: String { "SELECT * FROM \(name)" }
}

/// The snapshot on which a refresh runs its queries. They see the refresh's earlier writes.
package protocol Workspace {
    /// Nil if a source has no changes. They have its used columns, `"marble:time"` and `"marble:weight"`.
    func changes(of table: String) throws -> ScratchTable?

    /// See `TextQuery`.
    func texts(of query: String) async throws -> [[String?]]

    func store(_ query: String) async throws -> ScratchTable

    /// Removes and adds rows.
    func apply(_ changes: ScratchTable, to table: String) async throws

    /// Adds the weighted rows of a query, without storing them first.
    func insert(_ query: String, into table: String) async throws

    /// Replaces all rows of a table. The query sees the earlier ones.
    func replace(_ table: String, with query: String) async throws

    /// The same for a table with a primary key, which the query doesn't read.
    func replace(_ table: String, with query: String, key: [String]) async throws
}
