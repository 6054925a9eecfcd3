package import MarbleDB
package import MarbleFlight
internal import MarbleSQLProcess
package import NIOCore

/// Has the SQL process run another node's `SQLHolderQuery`. The query passes the allow list like a client's, and sees only the
/// rows that it is given.
package struct HolderQueryRunner: Sendable {
    private let tables: SQLTables
    private let process: any SQLProcessCalling

    package init(tables: SQLTables, process: any SQLProcessCalling) {
        (self.tables, self.process) = (tables, process)
    }

    /// Sends the messages of the result.
    package func run(
        _ statement: ByteBuffer, on scan: ScanRequest, in state: DatabaseState,
        _ send: (FlightData) async throws -> Void
    ) async throws {
        let query: SQLHolderQuery = try statement.decoded(SQLHolderQuery.self)
        var selection = SQLRowSelection(condition: scan.condition)
        selection.isExact = query.isExact
        for parameter in scan.parameters {
            guard case .text(let text) = parameter else {
                throw FlightError(
                    .invalidArgument, "the parameters of a query on shards must be strings")
            }
            selection.parameters.append(text)
        }
        try await tables.exposing(rows: state) { token in
            var request: SQLRequest = try SQLRequest(sql: query.sql, transaction: token)
            (request.timeZone, request.holderQuery) = (query.timeZone, query)
            request.holderSelection = selection
            let ticket: FlightTicket = FlightTicket(try ByteBuffer(message: request))
            let work = SQLWork(request, of: nil, isRefresh: query.isRefresh == true)
            try await process.call(for: work) { client in
                for try await data in try await client.doGet(ticket) { try await send(data) }
            }
        }
    }
}
