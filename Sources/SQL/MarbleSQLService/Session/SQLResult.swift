package import MarbleArrow
package import MarbleFlight
package import NIOCore

/// A part of a query's result or of an ingestion, in the form in which it was produced. The first part has the schema.
package enum ArrowStreamPart: Sendable {
    /// These have no dictionaries. In a result, the next part or the end follows them at once.
    case schema(ArrowSchema), rows(ArrowRecordBatch)
    /// An Arrow IPC message. The last one from the SQL process has a summary in JSON.
    case encoded(header: ByteBuffer, body: ByteBuffer, summary: ByteBuffer)

    package init(_ data: FlightData) {
        self = .encoded(header: data.dataHeader, body: data.dataBody, summary: data.appMetadata)
    }

    package var isEncoded: Bool { if case .encoded = self { true } else { false } }

    package var message: FlightData {
        switch self {
        case .schema(let schema): FlightData(schema: schema)
        case .rows(let rows): FlightData(batch: rows)
        case .encoded(let header, let body, let summary):
            FlightData(dataHeader: header, appMetadata: summary, dataBody: body)
        }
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
    /// Warnings for the client, although the statement has succeeded.
    package var notices: [String] = []
    /// More urgent than notices, such as those about the failed views that a change has read. A query has them in its schema, as
    /// `ResultNotices`.
    package var warnings: [String] = []
}
