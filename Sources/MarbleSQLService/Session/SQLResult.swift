package import MarbleArrow
internal import MarbleFlight
package import NIOCore

/// A part of a query's result, in the form in which it was produced. The first part has the schema.
package enum SQLResultPart: Sendable {
    /// The node has the whole result, so the next part or the end follows these two at once.
    case schema(ArrowSchema), rows(ArrowRecordBatch)
    /// An Arrow IPC message of the SQL process. The last one has a summary in JSON.
    case encoded(header: ByteBuffer, body: ByteBuffer, summary: ByteBuffer)

    init(_ data: FlightData) {
        self = .encoded(header: data.dataHeader, body: data.dataBody, summary: data.appMetadata)
    }
}

/// What a statement has done.
package struct SQLOutcome: Sendable {
    /// How many rows a change or a commit has written.
    package var rowCount: Int64 = 0
    /// The result of `RETURNING`.
    package var rows: ArrowRecordBatch?
    /// The transaction that `BEGIN` has opened.
    package var transaction: String?
}
