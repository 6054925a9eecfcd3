internal import MarbleArrow
internal import MarbleFlight
internal import MarbleSQLSyntax
internal import NIOCore

/// Writes the batches of one or more results of the same columns.
struct ResultWriter {
    /// The node holds a few messages for each client that doesn't read, and gRPC's libraries refuse more than 4 MiB.
    private static let messageByteCountMax = 512 << 10

    private let writer: FlightWriter<FlightData>
    private var encoder: FlightBatchEncoder?
    private var rowCount = 0

    init(_ writer: FlightWriter<FlightData>) { self.writer = writer }

    mutating func begin(_ schema: ArrowSchema) async throws {
        guard encoder == nil else { return }
        let encoder = FlightBatchEncoder(schema: schema)
        self.encoder = encoder
        try await writer.gather(encoder.begin())
    }

    /// A short result leaves together with the end of the call, so that the node wakes once.
    mutating func write(_ batches: [ArrowRecordBatch], isFollowed: Bool) async throws {
        for part in batches.flatMap({ $0.parts(byteCountMax: Self.messageByteCountMax) }) {
            rowCount += part.rowCount
            for message in try encoder?.encode(part) ?? [] {
                try await writer.write(message, isFollowed: isFollowed)
            }
        }
    }

    /// Sends the `SQLSummary` of a statement that has read some tables, by their stored names.
    mutating func finish(index: UInt64, tables: [String]) async throws {
        guard let schema = encoder?.schema else { return }
        let summary = try ByteBuffer(
            json: SQLSummary(
                index: index, rows: rowCount, tables: tables.map(SystemTableName.shown)))
        for message in try encoder?.encode(.empty(schema), appMetadata: summary) ?? [] {
            try await writer.gather(message)
        }
    }
}
