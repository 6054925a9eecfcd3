/// A summary of a log entry's command, for tools that list the log.
public struct CommandSummary: Sendable, Equatable {
    /// `upsert`, `insert`, `delete`, `create_table`, `drop_table`, `alter_table`, `compact_table`, `pin` or `unpin`.
    public let operation: String
    /// The table's name; nil if the table that was written to no longer exists.
    public let table: String?
    /// The table's ID; nil for commands that name a table.
    public let tableID: UInt64?
    /// The number of rows in a write.
    public let rowCount: Int
    /// The size of the entry, in bytes.
    public let byteCount: Int
}
