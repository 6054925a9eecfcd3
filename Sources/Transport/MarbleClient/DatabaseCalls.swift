internal import Foundation
package import MarbleFlight
package import NIOCore

/// How a ``MarbleDatabase`` reaches the nodes: over the network, or in the same process.
package protocol DatabaseCalls: Sendable {
    /// Reads what a ticket stands for.
    func get(_ ticket: FlightTicket) async throws(FlightError) -> FlightReader<FlightData>
    /// The same at the nodes that suit the read best. Together, the streams have all rows.
    func get(
        _ ticket: FlightTicket, _ routing: ReadRouting
    ) async throws(FlightError) -> [FlightReader<FlightData>]
    /// Writes a batch, with its options, and returns the answers.
    func put(
        _ batch: ArrowRecordBatch, to table: String, options: String
    ) async throws(FlightError) -> [FlightPutResult]
    /// Carries out an action, and returns its one result.
    func act(_ type: String, body: String) async throws(FlightError) -> [UInt8]
    /// A table's schema.
    func schema(of table: String) async throws(FlightError) -> ArrowSchema
    /// Opens a connection to one node for a transaction, which the caller closes; nil if all calls already reach the same node.
    func connectToOneNode() async throws(FlightError) -> (any DatabaseCalls)?
    /// Ends the calls, and what was opened for them.
    func close() async
}

extension DatabaseCalls {
    package func connectToOneNode() async throws(FlightError) -> (any DatabaseCalls)? { nil }

    package func get(
        _ ticket: FlightTicket, _ routing: ReadRouting
    ) async throws(FlightError) -> [FlightReader<FlightData>] {
        [try await get(ticket)]
    }

    /// All tables that the caller may read.
    ///
    /// - Throws: `FlightError`, or `DecodingError` if the response has another format.
    package func tables() async throws -> [MarbleTable] {
        let json: [UInt8] = try await act("tables", body: "{}")
        return try JSONDecoder().decode(TableList.self, from: Data(json)).tables
    }
}

private struct TableList: Decodable {
    var tables: [MarbleTable]
}

/// Which nodes a read should go to.
package enum ReadRouting: Sendable {
    case anyNode
    /// One that the application has named, because the result depends on the node.
    case configuredNode
    /// A configured node, and another one only if the statement certainly had no effect.
    case atMostOnce
    /// A replica of the rows' shard if the condition is a key lookup, otherwise any node.
    case filter(table: String, condition: String, parameters: [any Encodable & Sendable])
    /// The locations of the endpoints of the table's flight.
    case parallel(table: String)
}

extension FlightClient: DatabaseCalls {
    package func get(
        _ ticket: FlightTicket
    ) async throws(FlightError) -> FlightReader<FlightData> {
        try await doGet(ticket)
    }

    package func put(
        _ batch: ArrowRecordBatch, to table: String, options: String
    ) async throws(FlightError) -> [FlightPutResult] {
        try await put(batch, to: .path([table]), appMetadata: ByteBuffer(string: options))
    }

    package func act(_ type: String, body: String) async throws(FlightError) -> [UInt8] {
        Array(try await result(of: type, ByteBuffer(string: body)).readableBytesView)
    }

    /// Carries out an action, and returns its one result, which is empty if there is none.
    package func result(
        of type: String, _ body: ByteBuffer, timeLimit: Duration? = nil
    ) async throws(FlightError) -> ByteBuffer {
        let results: [FlightResult] = try await doAction(
            FlightAction(type: type, body: body), options: FlightCallOptions(timeout: timeLimit))
        return results.first?.body ?? ByteBuffer()
    }

    package func schema(of table: String) async throws(FlightError) -> ArrowSchema {
        try await getSchema(.path([table])).arrowSchema()
    }
}

extension FlightClusterClient: DatabaseCalls {
    package func connectToOneNode() async throws(FlightError) -> (any DatabaseCalls)? {
        var single: FlightClusterConfiguration = configuration
        single.locations = Array(locationsByHealth.prefix(1))
        return try FlightClusterClient(configuration: single)
    }

    /// The configured locations in random order, the healthy ones first.
    var locationsByHealth: [FlightLocation] {
        let health: [FlightLocation: FlightClientHealth] = health
        let all: [FlightLocation] = configuration.locations.shuffled()
        return all.filter { health[$0]?.problem == nil } + all.filter { health[$0]?.problem != nil }
    }

    package func get(
        _ ticket: FlightTicket
    ) async throws(FlightError) -> FlightReader<FlightData> {
        try await doGet(FlightEndpoint(ticket: ticket))
    }

    package func put(
        _ batch: ArrowRecordBatch, to table: String, options: String
    ) async throws(FlightError) -> [FlightPutResult] {
        try await put(batch, to: .path([table]), appMetadata: ByteBuffer(string: options))
    }

    package func act(_ type: String, body: String) async throws(FlightError) -> [UInt8] {
        try await doAction(FlightAction(type: type, body: ByteBuffer(string: body))).bytes
    }

    package func schema(of table: String) async throws(FlightError) -> ArrowSchema {
        try await getSchema(.path([table])).arrowSchema()
    }
}

extension [FlightResult] {
    fileprivate var bytes: [UInt8] { flatMap { $0.body.readableBytesView } }
}

/// What becomes of calls to a database that was closed.
struct ClosedCalls: DatabaseCalls {
    private static let error = FlightError(
        .failedPrecondition, "the database was closed; reopen it or reconnect")

    func get(_ ticket: FlightTicket) async throws(FlightError) -> FlightReader<FlightData> {
        throw Self.error
    }

    func put(
        _ batch: ArrowRecordBatch, to table: String, options: String
    ) async throws(FlightError) -> [FlightPutResult] {
        throw Self.error
    }

    func act(_ type: String, body: String) async throws(FlightError) -> [UInt8] {
        throw Self.error
    }

    func schema(of table: String) async throws(FlightError) -> ArrowSchema { throw Self.error }

    func close() async {}
}
