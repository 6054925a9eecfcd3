/// Rows for one table, as a part of ``MarbleDatabase/writeTables(_:truncate:positions:batchByteCount:)``.
public struct MarbleWrite: Sendable {
    /// What the rows do to the table.
    #if hasAttribute(nonexhaustive)
        @nonexhaustive(warn)
    #endif
    public enum Operation: String, Sendable {
        /// Each row replaces any existing row with the same key.
        case upsert
        /// The commit fails if a key already exists.
        case insert
        /// Deletes the rows that have the same keys. Other columns are ignored.
        case delete
    }

    let table: String
    let operation: Operation
    var rows: ArrowRecordBatch

    /// Creates a write of a batch to an existing table.
    public init(_ batch: ArrowRecordBatch, to table: String, operation: Operation = .upsert) {
        (self.rows, self.table, self.operation) = (batch, table, operation)
    }

    /// Creates a write of values to an existing table. Throws if they can't be encoded as rows.
    public init<Row: Codable>(
        _ rows: [Row], to table: String, operation: Operation = .upsert
    ) throws(MarbleDatabaseError) {
        self.init(try MarbleDatabase.batch(rows, table), to: table, operation: operation)
    }
}

/// A compare-and-set of a named position, such as a consumer's offset.
public struct MarblePositionChange: Sendable, Hashable {
    /// The position's name, which follows the rules for table names.
    public var name: String
    /// The value that the position must have; `nil` if it must not exist.
    public var expected: String?
    /// The new value; `nil` removes the position.
    public var value: String?

    /// Creates a change from an expected value to a new value.
    public init(_ name: String, from expected: String?, to value: String?) {
        (self.name, self.expected, self.value) = (name, expected, value)
    }
}
