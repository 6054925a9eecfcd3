internal import MarbleArrow
internal import MarbleClient
internal import MarbleFlight
internal import MarbleServer

/// A node in this process, whose service takes the calls that others make over the network.
struct EmbeddedNode: DatabaseCalls {
    private let node: MarbleNode
    private let client: FlightClient

    init(_ node: MarbleNode) {
        self.node = node
        client = node.makeLocalClient()
    }

    func get(_ ticket: FlightTicket) async throws(FlightError) -> FlightReader<FlightData> {
        try await client.get(ticket)
    }

    func put(
        _ batch: ArrowRecordBatch, to table: String, options: String
    ) async throws(FlightError) -> [FlightPutResult] {
        try await client.put(batch, to: table, options: options)
    }

    func act(_ type: String, body: String) async throws(FlightError) -> [UInt8] {
        try await client.act(type, body: body)
    }

    func schema(of table: String) async throws(FlightError) -> ArrowSchema {
        try await client.schema(of: table)
    }

    /// Lets the calls that are open finish, and closes the directory.
    func close() async {
        await node.stop()
        await client.close()
    }
}
