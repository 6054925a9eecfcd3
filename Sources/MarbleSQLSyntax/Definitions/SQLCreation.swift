/// A `CREATE TABLE`: `text` makes the temporary table.
package struct SQLCreation: Sendable, Equatable {
    package var table: String
    package var ifNotExists = false
    package var isReplacing = false
    package var text: String
    /// The query whose rows it gets, for `AS`.
    package var reads: String?
    /// Nil for an ordinary table. It isn't part of `text`.
    package var partitionKey: SQLPartitionKey?
    /// They aren't part of `text` either.
    package var options: [SQLTableOption] = []
    /// The names of its `CHECK` and `UNIQUE` constraints in order, which DuckDB discards; empty for one without a name.
    package var checkNames: [String] = []
    package var uniqueNames: [String] = []
    package var primaryKeyName: String = ""
    package var declarations: SQLDeclarations = SQLDeclarations()
}

/// The partition key that a `CREATE TABLE` or `ALTER TABLE` specifies.
package enum SQLPartitionKey: Sendable, Equatable {
    /// `*`, for a table without a primary key.
    case keyless
    /// Column names as the statement spells them, without quotes.
    case columns([String])
}
