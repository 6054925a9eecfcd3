internal import MarbleArrow
package import MarbleDB
package import MarbleFlight
internal import MarbleSQLProcess
internal import MarbleSQLService
internal import NIOCore

/// Places the endpoints of flights on the nodes that hold their shards.
package protocol EndpointPlanner: Sendable {
    /// Pins a snapshot, and divides a scan of a distributed table by shard. Nil if the scan can't be divided.
    func shardEndpoints(
        _ request: ScanRequest, _ context: FlightCallContext
    ) async throws -> [ShardEndpoint]?

    /// Reports that an endpoint has been read, so that its pin is released after the last one. Doesn't wait.
    func reportRead(ofEndpoint request: ScanRequest, _ context: FlightCallContext)
}

/// A scan of some shards in a pinned snapshot, where to read it, and when the pin expires.
package typealias ShardEndpoint = (
    request: ScanRequest, locations: [FlightLocation], expiration: FlightTimestamp?
)

/// Divides a query that only filters and projects a distributed table into one endpoint per shard.
///
/// Each ticket has the whole statement, which DuckDB then runs on that shard of a pinned snapshot. Clients must opt in, because
/// many programs read only the first endpoint of a flight.
struct QueryEndpoints: Sendable {
    let call: FlightCaller
    let session: SQLSession

    /// The request header with the maximum number of endpoints.
    private static let header = "marble-endpoints"

    /// The flight of a query; nil if the client accepts only one endpoint, or the query can't be divided.
    func info(_ statement: PreparedStatement, _ descriptor: FlightDescriptor, countMax: Int? = nil)
        async throws -> FlightInfo?
    {
        let countMax = try countMax ?? Self.endpointCountMax(in: call.context.metadata)
        guard countMax > 1, let division = try await QueryDivision(statement, in: session) else {
            return nil
        }
        var (request, scan) = (division.request, division.scan)
        scan.endpointCountMax = countMax
        guard let endpoints = try await call.resources.planner.shardEndpoints(scan, call.context),
            let first = endpoints.first
        else { return nil }
        let schema = try await ResultNotices.adding(
            session.viewWarnings(of: statement), to: division.schema(on: first.request))
        return FlightInfo(
            schema: ByteBuffer(encapsulating: schema), descriptor: descriptor,
            endpoints: try endpoints.map { endpoint in
                request.endpoint = endpoint.request.json
                return FlightEndpoint(
                    ticket: FlightSQLCommand.ticket(handle: try ByteBuffer(json: request)),
                    locations: endpoint.locations, expiration: endpoint.expiration)
            }, isOrdered: false)
    }

    private static func endpointCountMax(in metadata: FlightMetadata) throws(FlightError) -> Int {
        guard let text = metadata.first(header) else { return 1 }
        return try TicketRequest.endpointCount(Int64(text), subject: "the header \(header)")
    }
}

extension FlightSQLCommand {
    /// The shards and the pinned snapshot that the ticket of a divided query reads; nil for any other message.
    package var endpointScan: ScanRequest? {
        guard case .statementTicket(let handle) = self else { return nil }
        return try? handle.decoded(SQLRequest.self).endpointScan()
    }
}

extension SQLRequest {
    /// The scan in `endpoint`; nil if there is none.
    func endpointScan() throws(FlightError) -> ScanRequest? {
        guard let endpoint else { return nil }
        let scan = try withStatus { () throws(DatabaseError) in
            try ScanRequest(json: ByteBuffer(string: endpoint))
        }
        guard scan.pinnedIndex != nil, transaction == nil else {
            throw FlightError(.invalidArgument, "the ticket wasn't returned by get_flight_info")
        }
        return scan
    }
}
