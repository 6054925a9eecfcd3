package import MarbleFlight

/// What a SQL process runs. Work in one role can neither starve nor crash work in another.
package enum SQLProcessRole: String, Sendable, CaseIterable {
    case queries, refreshes
    /// Statements whose text or parameters alone may exhaust the memory.
    case oversized
}

/// A signal from the node, as one byte on the standard input of its SQL process.
package enum SQLProcessSignal: UInt8, Sendable {
    case retired = 1
    case reinstated = 2
}

/// Identifies a call to a SQL process and its client. It is sent as a header.
package struct SQLCall: Sendable {
    /// Returns once the work of a cancelled call has ended.
    package static let awaitEndAction: String = "await_end"
    /// Does the same for work that DuckDB can't interrupt, and first gives its slot to other statements.
    package static let abandonAction: String = "abandon"
    private static let header: String = "marble-call"

    /// Later calls have higher IDs.
    package var id: Int = 0
    /// A hash of the client's user, or else of its host.
    package var caller: Int = 0
    /// A hash of the client's address and port.
    package var connection: Int = 0
    package var isOperator: Bool = false

    package init() {}

    init(_ context: FlightCallContext) throws(FlightError) {
        let numbers =
            context.metadata.first(Self.header)?.utf8.split(separator: UInt8(ascii: " "))
            .compactMap { Int(Substring($0)) } ?? []
        guard numbers.count == 4 else {
            throw FlightError(.invalidArgument, "the call lacks the header \(Self.header)")
        }
        (id, caller, connection, isOperator) = (numbers[0], numbers[1], numbers[2], numbers[3] == 1)
    }

    package var options: FlightCallOptions {
        FlightCallOptions(metadata: [
            Self.header: "\(id) \(caller) \(connection) \(isOperator ? 1 : 0)"
        ])
    }
}

/// The node's access to a SQL process, for exactly one call.
package struct SQLChannel: Sendable {
    private let client: FlightClient
    private let call: SQLCall

    package init(_ client: FlightClient, for call: SQLCall) {
        (self.client, self.call) = (client, call)
    }

    package func doGet(_ ticket: FlightTicket) async throws(FlightError) -> FlightReader<FlightData>
    {
        try await client.doGet(ticket, options: call.options)
    }

    package func doAction(_ action: FlightAction) async throws(FlightError) -> [FlightResult] {
        try await client.doAction(action, options: call.options)
    }

    package func doExchange() -> FlightClientStream<FlightData, FlightData> {
        client.doExchange(options: call.options)
    }
}
