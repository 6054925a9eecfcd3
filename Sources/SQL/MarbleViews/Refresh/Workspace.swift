package import MarbleArrow

/// The snapshot on which a refresh runs its queries. They see the refresh's earlier writes.
package protocol Workspace {
    /// Whether a query's conditions let its scans skip batches.
    var skipsBatches: Bool { get }

    /// Nil if a source has no changes. They have its used columns, `"marble:time"` and `"marble:weight"`.
    func changes(of table: String) -> ScratchTable?

    /// The result of a query whose last column is a weight.
    func store(_ query: String) async throws -> ScratchTable

    /// The same, with a query that replaces the first if DuckDB lacks the memory for that.
    func store(_ query: String, orElse lean: () -> String?) async throws -> ScratchTable

    func store(_ rows: WeightedBatch) async throws -> ScratchTable

    /// Empty for a table without one.
    func primaryKey(of table: String) -> [String]

    /// Some columns of a table.
    func fields(_ names: [String], of table: String) -> [ArrowField]

    /// Some columns of the rows that have some values, by an index of those columns or a primary key among them; nil if only a query can find them.
    ///
    /// - Parameter keys: have the table's names, and may repeat. Those with a null match nothing.
    func rows(withKeys keys: ArrowRecordBatch, of table: String, columns: [String]) async throws
        -> ArrowRecordBatch?

    /// The rows of an ordered stage in some ranges, and some groups of peers before and after each, as removed rows.
    ///
    /// - Parameter ranges: a partition's key, and the lowest and the highest sort key.
    func rows(inRanges ranges: ScratchTable, of table: String, before: Int, after: Int) async throws
        -> ScratchTable

    /// See `TextQuery`.
    func texts(of query: String) async throws -> [[String?]]

    /// Removes and adds rows.
    func apply(_ changes: ScratchTable, to table: String) async throws

    /// Adds the weighted rows of a query, without storing them first.
    func insert(_ query: String, into table: String) async throws
}

/// The snapshot from which a view is built.
package protocol BuildWorkspace {
    /// Stores the result of a query whose last column is a weight, and returns the name of its table.
    func store(_ query: String) async throws -> String

    /// The same, with alternatives to try in order while DuckDB lacks the memory. The queries of each return the rows together.
    func store(_ query: String, orElse alternatives: () -> [[String]]) async throws -> String

    /// Replaces all rows of a table. The query sees the earlier ones.
    func replace(_ table: String, with query: String) async throws

    /// The same for a table with a primary key, which the query doesn't read.
    func replace(_ table: String, with query: String, key: [String]) async throws
}
