import Dispatch
import MarbleArrow
import MarbleFlight
import MarbleSQLProcess
import NIOCore
import Testing

/// Rows that a client reads from a server.
@Suite(.timeLimit(.minutes(1)))
struct RemoteRowsTests {
    private static let rows = {
        var rows = ArrowRecordBatchBuilder(schema: ArrowSchema([ArrowField("a", .int64)]))
        rows.columns[0].append(.int(7))
        return rows.finish()
    }()

    /// Names a file in place of rows, and then sends some.
    private struct Service: FlightService {
        func doGet(
            _ ticket: FlightTicket, writer: FlightWriter<FlightData>, context: FlightCallContext
        ) async throws {
            var batches = try await writer.begin(rows.schema)
            let place = try ByteBuffer(message: SQLStoredRows(path: "/missing", columns: [0]))
            try await writer.write(FlightData(appMetadata: place))
            try await batches.write(rows)
        }
    }

    @Test func `a server can't have its client read a file`() async throws {
        let server = FlightServer(
            configuration: FlightServerConfiguration(host: "127.0.0.1", port: 0),
            service: Service())
        try await server.start()
        let port = try #require(server.boundPort)
        let client = FlightClient(
            configuration: FlightClientConfiguration(host: "127.0.0.1", port: port))
        let remote = SQLRemoteRows(
            FlightTicket(ByteBuffer()), schema: Self.rows.schema, name: "t", client: client)
        let result = await withCheckedContinuation { continuation in
            // It blocks.
            DispatchQueue.global().async {
                continuation.resume(
                    returning: Result { () -> Int? in
                        guard case .rows(let rows)? = try remote.read([0]).next() else {
                            return nil
                        }
                        return rows.rowCount
                    })
            }
        }
        await client.close()
        await server.stop()
        #expect(try result.get() == 1)
    }
}
