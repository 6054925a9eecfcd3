internal import MarbleArrow
package import MarbleDB
internal import MarbleFlight
package import MarbleSQL
internal import NIOCore

/// Divides a query that only filters and projects a distributed table into one endpoint per shard.
///
/// Each ticket has the whole statement, which DuckDB then runs on that shard of a pinned snapshot. Clients must opt in, because
/// many programs read only the first endpoint of a flight.
struct QueryEndpoints: Sendable {
    let sql: SQLService

    /// The request header with the maximum number of endpoints.
    private static let header = "marble-endpoints"

    /// The flight of a query; nil if the client accepts only one endpoint, or the query can't be divided.
    func info(
        _ statement: ParsedStatement, _ ticket: SQLTicket, _ descriptor: FlightDescriptor,
        _ context: FlightCallContext
    ) async throws -> FlightInfo? {
        let countMax = try ticket.endpointCountMax ?? Self.endpointCountMax(in: context.metadata)
        // A transaction's changes and a session's names are only on this node.
        guard countMax > 1, statement.change == .query, ticket.transaction == nil,
            ticket.parameters?.rowCount ?? 1 == 1, sql.host.database.isDistributed,
            sql.session == nil
        else { return nil }
        try await sql.host.linearize()
        let statement: ParsedStatement = try sql.parser(in: ticket.transaction).current(
            statement, ticket, in: nil)
        var request = try SQLRequest(sql: statement.text, parameters: ticket.parameters)
        guard statement.names.views.isEmpty, var scan = try await scan(for: request),
            !isPointRead(statement, ticket, of: scan.table)
        else { return nil }
        // A statement that DuckDB refuses must not leave a pin behind.
        _ = try await sql.describer.describe(statement, ticket)
        scan.endpointCountMax = countMax
        guard let endpoints = try await sql.host.shardEndpoints(scan, context),
            let first = endpoints.first
        else { return nil }
        // The table may have been altered before it was pinned.
        let schema = try await sql.engine.describe(request, from: .endpoint(first.request)).schema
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
        return try SQLTicket.endpointCount(Int64(text), subject: "the header \(header)")
    }

    /// The scan that has all rows that a query needs; nil unless it only filters and projects a distributed table.
    private func scan(for request: SQLRequest) async throws -> ScanRequest? {
        let database = sql.host.database
        guard let found = try await sql.engine.rowwiseScan(of: request),
            let table = try? sql.table(found.table), database.isDistributed(table: table.name)
        else { return nil }
        var scan = ScanRequest(table: table.name)
        scan.isUnordered = true
        scan.condition = found.condition
        // The condition only rules out shards.
        if (try? database.schema(of: scan)) == nil { scan.condition = nil }
        return scan
    }

    /// A lookup by key takes less time than pinning a snapshot.
    private func isPointRead(
        _ statement: ParsedStatement, _ ticket: SQLTicket, of name: String
    ) -> Bool {
        guard let table = try? sql.table(name) else { return false }
        return statement.pointQuery?.request(for: table, ticket.parameters) != nil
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
