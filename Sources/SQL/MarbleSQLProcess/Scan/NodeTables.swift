internal import MarbleArrow
internal import MarbleFlight
internal import NIOCore

/// The node whose tables the statements read.
struct NodeTables: Sendable {
    let client: FlightClient
    /// A scan stops reading ahead once it holds so many bytes.
    let aheadByteCountMax: Int
    let files: MappedFiles = MappedFiles()

    /// Has the node keep the tables as they are now.
    func open(_ request: SQLStateRequest) async throws(FlightError) -> SQLState {
        let body = try ByteBuffer(message: request)
        let results = try await client.doAction(
            FlightAction(type: SQLStateRequest.openAction, body: body))
        return try (results.first?.body ?? ByteBuffer()).message(SQLState.self)
    }

    /// Has the node check a table file and start its repair. Throws the node's error if the file is damaged.
    func verify(_ path: String) async throws(FlightError) {
        _ = try await client.doAction(
            FlightAction(type: SQLStoredRows.verifyAction, body: ByteBuffer(string: path)))
    }

    /// Calls one of the actions about a scan.
    func call<Reply: Decodable>(_ action: String, _ request: some Encodable)
        async throws(FlightError)
        -> Reply
    {
        let results: [FlightResult] = try await client.doAction(
            FlightAction(type: action, body: try ByteBuffer(message: request)))
        return try (results.first?.body ?? ByteBuffer()).message(Reply.self)
    }

    func source(_ table: SQLState.Table, of state: SQLState, where condition: String?)
        throws(ArrowError) -> NodeTable
    {
        NodeTable(
            table, schema: try table.decodedSchema(), in: (state.id, state.isLarge),
            selection: SQLRowSelection(condition: condition), node: self)
    }
}
