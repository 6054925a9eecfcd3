internal import MarbleFlight
internal import NIOCore

/// The Flight clients that carry a node's Raft streams. It lives on the group's event loop.
final class PeerClients: @unchecked Sendable {
    // Sendable because references travel to the loop; everything is touched on the loop only.

    private let transport: ArrowFlightTransport
    private let eventLoop: any EventLoop
    /// The clients of the control lanes, by endpoint.
    private var shared: [String: FlightClient] = [:]
    /// The clients that carry tunnels, by the relay's endpoint.
    private var relays: [String: FlightClient] = [:]
    private var closing: [ObjectIdentifier: Task<Void, Never>] = [:]
    private var isStopped = false

    /// The control lane detects a dead peer. The bulk lane's pings wait behind its data.
    private static let bulkKeepaliveTimeoutMin: Duration = .seconds(20)
    private static let bulkConnectTimeoutMin: Duration = .seconds(5)

    init(transport: ArrowFlightTransport, eventLoop: any EventLoop) {
        self.transport = transport
        self.eventLoop = eventLoop
    }

    /// A custom `RaftTransport` has one queue per peer, so a second connection would gain nothing.
    var supportsBulkLane: Bool { transport.usesSockets }

    /// The client for an endpoint's control lane; nil for an invalid endpoint, and after `stop()`.
    func controlClient(for endpoint: String) -> FlightClient? {
        eventLoop.preconditionInEventLoop()
        if let client = shared[endpoint] { return client }
        shared[endpoint] = makeClient(for: endpoint) { _ in }
        return shared[endpoint]
    }

    /// A new client, which the caller passes to `close(_:)` in the end.
    func makeBulkClient(for endpoint: String) -> FlightClient? {
        makeClient(for: endpoint) {
            $0.keepaliveTimeout = max($0.keepaliveTimeout, Self.bulkKeepaliveTimeoutMin)
            $0.connectTimeout = max($0.connectTimeout, Self.bulkConnectTimeoutMin)
        }
    }

    /// The client for tunnels through a member. It is never relayed itself, so a route has one relay at most.
    func relayClient(for endpoint: String) -> FlightClient? {
        if let client = relays[endpoint] { return client }
        relays[endpoint] = makeClient(for: endpoint) {
            $0.connector = DirectConnector(network: transport.network)
        }
        return relays[endpoint]
    }

    /// A new client, which the caller passes to `close(_:)` in the end.
    func makeProbeClient(for endpoint: String, connector: DirectConnector) -> FlightClient? {
        makeClient(for: endpoint) {
            $0.connector = connector
            // `PeerRoutes` decides when a probe has timed out.
            $0.connectTimeout *= 4
        }
    }

    private func makeClient(
        for endpoint: String, _ configure: (inout FlightClientConfiguration) -> Void
    ) -> FlightClient? {
        guard !isStopped, let parsed = try? Endpoint(endpoint) else { return nil }
        var configuration = transport.clientConfiguration(parsed)
        // The link itself pauses between attempts, and not when the peer has called.
        configuration.connectFailuresToPause = .max
        configure(&configuration)
        return FlightClient(
            configuration: configuration, eventLoopGroup: transport.eventLoopGroup,
            logger: transport.clientLogger)
    }

    func close(_ client: FlightClient) {
        let id = ObjectIdentifier(client)
        closing[id] = Task { [self] in
            await client.close()
            try? await eventLoop.submit { self.closing[id] = nil }.get()
        }
    }

    /// Closes the remaining clients, and waits for all of them. From any thread.
    func stop() async {
        let tasks = try? await eventLoop.submit { [self] () -> [Task<Void, Never>] in
            isStopped = true
            for client in shared.values { close(client) }
            for client in relays.values { close(client) }
            (shared, relays) = ([:], [:])
            return Array(closing.values)
        }.get()
        for task in tasks ?? [] { await task.value }
    }
}
