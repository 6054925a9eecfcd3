public import MarbleArrow
public import MarbleRaft
public import NIOCore

/// A table's metadata at one point in time.
public struct TableDescription: Sendable {
    /// The table's ID: the log index at which it was created. IDs are never reused.
    public let id: UInt64
    /// The table's name.
    public let name: String
    /// The table's schema.
    public let schema: ArrowSchema
    /// The schema as it was supplied when the table was created, as an unframed Arrow message in
    /// the format of `FlightData.data_header`.
    public let schemaMessage: ByteBuffer
    /// The names of the primary key columns, in key order; empty if the table has no key.
    public let primaryKey: [String]
    /// The columns by which the table is partitioned, in key order. Empty for a partitioned table
    /// without a key, and nil for a table that isn't partitioned.
    public let partitionBy: [String]?
    /// The number of rows.
    public let rowCount: Int
    /// The size of the rows in memory, in bytes, including overwritten rows that are still
    /// retained.
    public let byteCount: Int
    /// The log index of the last change to the table's rows.
    public let changedIndex: RaftIndex
    package var options = TableOptions()

    /// The log index at which the table was created.
    public var createdIndex: RaftIndex { id }
}
