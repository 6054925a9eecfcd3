package import MarbleFlight
internal import NIOCore

/// A clients' service that can send the state files of other nodes.
package protocol StateFileRelay: Sendable {
    /// Sends a file that this node doesn't have; returns false if it doesn't relay files for this call.
    func relayFile(
        _ name: String, from offset: UInt64, to writer: FlightWriter<FlightData>,
        _ context: FlightCallContext
    ) async throws -> Bool
}

/// A node's port: what peers call is Raft's, all other calls are the clients' service's.
package struct NodePortService: RefusingService {
    private let peers: PeerService
    private let clients: (any FlightService)?

    /// - Parameter clients: answers all calls that aren't Raft's; nil for a node that has no others.
    package init(transport: ArrowFlightTransport, clients: (any FlightService)?) {
        peers = PeerService(transport: transport)
        self.clients = clients
    }

    /// The service for clients, once the node serves them.
    private func service(_ method: FlightMethod) throws(FlightError) -> any FlightService {
        if peers.transport.isStarting { throw RaftInboundStream.starting }
        guard let clients else {
            throw FlightError(
                .unimplemented,
                "this node serves only Raft traffic and doesn't support \(method.rawValue)")
        }
        return clients
    }

    package func streamDelegate(for call: FlightCall) -> (any FlightStreamDelegate)? {
        if call.method == .doExchange, peers.isCalled(call.metadata) {
            return peers.streamDelegate(for: call)
        }
        return peers.transport.isStarting ? nil : clients?.streamDelegate(for: call)
    }

    package func status(of refusal: FlightError, for call: FlightCall) -> FlightError {
        guard !peers.transport.isStarting, !peers.isCalled(call.metadata) else { return refusal }
        return (clients as? any RefusingService)?.status(of: refusal, for: call) ?? refusal
    }

    package func requiredRole(for method: FlightMethod, metadata: FlightMetadata) -> FlightRole {
        guard !peers.isCalled(metadata) else { return .peer }
        return clients?.requiredRole(for: method, metadata: metadata) ?? method.requiredRole
    }

    package func doAction(
        _ action: FlightAction, writer: FlightWriter<FlightResult>, context: FlightCallContext
    ) async throws {
        if let result = try await peers.doAction(action, context: context) {
            return try await writer.write(result)
        }
        try await service(.doAction).doAction(action, writer: writer, context: context)
    }

    package func doGet(
        _ ticket: FlightTicket, writer: FlightWriter<FlightData>, context: FlightCallContext
    ) async throws {
        if try await relayFile(ticket, to: writer, context) { return }
        guard try await !peers.doGet(ticket, writer: writer, context: context) else { return }
        try await service(.doGet).doGet(ticket, writer: writer, context: context)
    }

    /// A backup reads all files through one node, whereas a peer selects the node itself.
    private func relayFile(
        _ ticket: FlightTicket, to writer: FlightWriter<FlightData>, _ context: FlightCallContext
    ) async throws -> Bool {
        guard let file = StateFileTicket(ticket), !peers.isCalled(context.metadata),
            !peers.transport.isStarting, let receiver = peers.transport.receiver,
            let relay = clients as? any StateFileRelay
        else { return false }
        try context.require(.admin, for: "reading a table's files")
        // Reading past the end only opens the file.
        guard (try? await receiver.readStateFile(file.name, group: file.group, at: .max)) == nil
        else { return false }
        return try await relay.relayFile(file.name, from: file.offset, to: writer, context)
    }

    package func listActions(context: FlightCallContext) async throws -> [FlightActionType] {
        if peers.transport.isStarting { throw RaftInboundStream.starting }
        if context.metadata.first(MessageWire.senderHeader) != nil {
            peers.reportInbox(to: context)
        }
        return (try await clients?.listActions(context: context) ?? []) + PeerService.actions
    }

    package func handshake(
        requests: FlightReader<FlightHandshakeRequest>,
        responses: FlightWriter<FlightHandshakeResponse>, context: FlightCallContext
    ) async throws {
        try await service(.handshake).handshake(
            requests: requests, responses: responses, context: context)
    }

    package func listFlights(
        _ criteria: FlightCriteria, flights: FlightWriter<FlightInfo>, context: FlightCallContext
    ) async throws {
        try await service(.listFlights).listFlights(criteria, flights: flights, context: context)
    }

    package func getFlightInfo(
        _ descriptor: FlightDescriptor, context: FlightCallContext
    ) async throws -> FlightInfo {
        try await service(.getFlightInfo).getFlightInfo(descriptor, context: context)
    }

    package func pollFlightInfo(
        _ descriptor: FlightDescriptor, context: FlightCallContext
    ) async throws -> FlightPollInfo {
        try await service(.pollFlightInfo).pollFlightInfo(descriptor, context: context)
    }

    package func getSchema(
        _ descriptor: FlightDescriptor, context: FlightCallContext
    ) async throws -> FlightSchemaResult {
        try await service(.getSchema).getSchema(descriptor, context: context)
    }

    package func doPut(
        reader: FlightReader<FlightData>, writer: FlightWriter<FlightPutResult>,
        context: FlightCallContext
    ) async throws {
        try await service(.doPut).doPut(reader: reader, writer: writer, context: context)
    }

    package func doExchange(
        reader: FlightReader<FlightData>, writer: FlightWriter<FlightData>,
        context: FlightCallContext
    ) async throws {
        try await service(.doExchange).doExchange(reader: reader, writer: writer, context: context)
    }
}
