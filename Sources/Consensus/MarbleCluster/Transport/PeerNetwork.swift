internal import CoreMetrics
package import Logging
package import MarbleFlight
internal import MarbleNetwork
internal import NIOConcurrencyHelpers
package import NIOCore

/// The network below a node's calls to other nodes: it selects the byte stream of each connection, and knows each peer's zone
/// and link. Safe to use from any thread.
package final class PeerNetwork: FlightConnector {
    private struct State {
        var settings: PeerNetworkSettings
        /// The zones from the peers' greetings, by endpoint.
        var zones: [String: String] = [:]
        /// Set when the network starts, unless `rdma` is off.
        var rdma: PeerRDMA?
    }

    let connections = RoutedConnections()
    private let links = FlightLinkRegistry()
    private let paths: PeerPaths
    private let state: NIOLockedValueBox<State>
    private let eventLoopGroup: any EventLoopGroup
    private let logger: Logger

    /// Creates a network that isn't started.
    package init(
        settings: PeerNetworkSettings, eventLoopGroup: any EventLoopGroup, logger: Logger
    ) {
        state = NIOLockedValueBox(State(settings: settings))
        paths = PeerPaths(logger: logger)
        self.eventLoopGroup = eventLoopGroup
        self.logger = logger
    }

    /// Replaces the settings. Call it before the network is applied to a configuration.
    func adopt(_ settings: PeerNetworkSettings) {
        state.withLockedValue { $0.settings = settings }
    }

    private var linkOptions: FlightLinkOptions {
        var options = FlightLinkOptions()
        options.registry = links
        options.compression =
            switch state.withLockedValue({ $0.settings.compression }) {
            case .auto: .automatic
            case .off: .off
            case .always: .always
            }
        return options
    }

    /// Makes a client connect to peers through this network.
    package func apply(to configuration: inout FlightClientConfiguration) {
        configuration.link = linkOptions
        configuration.connector = self
    }

    /// Makes the node's server negotiate links with peers.
    package func apply(to configuration: inout FlightServerConfiguration) {
        configuration.link = linkOptions
    }

    /// Accepts connections on the further addresses and over RDMA, as the settings require, for a server that has just started.
    func start(
        accepting server: FlightServer, endpoint name: String, metricsFactory: any MetricsFactory
    ) async throws(RaftError) {
        let endpoint = try Endpoint(name)
        let settings = state.withLockedValue { $0.settings }
        if !settings.addresses.isEmpty {
            try await paths.listen(
                on: settings.addresses, of: endpoint, named: name, server: server)
        }
        guard settings.rdma != .off else { return }
        let rdma = PeerRDMA(
            mode: settings.rdma, endpoint: endpoint, eventLoopGroup: eventLoopGroup,
            metricsFactory: metricsFactory, logger: logger)
        state.withLockedValue { $0.rdma = rdma }
        try await rdma.start(accepting: server)
    }

    /// Ends the RDMA connections. The server closes the listeners on the further addresses.
    func stop() async {
        await state.withLockedValue { $0.rdma }?.stop()
    }

    package func connect(_ request: FlightConnectRequest) -> EventLoopFuture<any Channel> {
        connections.connect(request, mayRelay: true, directly: connectDirectly)
    }

    /// Whether connections may use TCP, as those of a relay do.
    var allowsTCP: Bool { state.withLockedValue { $0.settings.rdma != .required } }

    fileprivate func connectDirectly(_ request: FlightConnectRequest) -> EventLoopFuture<
        any Channel
    > {
        guard let rdma = state.withLockedValue({ $0.rdma }) else { return paths.connect(request) }
        return rdma.connect(request) { [paths] in paths.connect(request) }
    }

    /// Returns the peers whose streams should be opened again because RDMA replaces their connections, and forgets them.
    func takeDrainedPeers() -> Set<Endpoint> {
        state.withLockedValue { $0.rdma }?.takeDrainedPeers() ?? []
    }

    /// The health of RDMA; `nil` if `rdma` is off.
    package var rdmaHealth: HealthStatus? { state.withLockedValue { $0.rdma }?.health }

    /// The paths to the peers that have further addresses, including peers that have left the cluster.
    var pathReports: [PeerPathReport] { paths.monitor.statuses.map(PeerPathReport.init) }

    /// Uses the addresses that peers had before this node started, until their greetings replace them.
    func restore(_ addresses: [PeerAddresses]) {
        for peer in addresses { paths.restore(peer) }
    }

    /// Records an accepted greeting or answer of a peer.
    ///
    /// - Returns: Whether the streams to that peer should be opened again, because their connections are being replaced.
    func learn(_ hello: RaftHello) -> Bool {
        state.withLockedValue { $0.zones[hello.endpoint] = hello.zone.isEmpty ? nil : hello.zone }
        return paths.learn(hello)
    }

    /// The zone of the peer at an endpoint; `nil` if it has none or hasn't greeted this node.
    package func zone(of endpoint: String) -> String? {
        state.withLockedValue { $0.zones[endpoint] }
    }

    /// The measurements of the link to a peer; `nil` without a measured connection.
    package func linkEstimate(to endpoint: String) -> FlightLinkEstimate? {
        links.estimate(to: endpoint)
    }

    /// The round-trip time to a peer, without queueing; `nil` without a measured connection.
    package func roundTrip(to endpoint: String) -> Duration? {
        linkEstimate(to: endpoint)?.roundTrip
    }
}

/// Connects without a relay, whatever the peer's route is.
struct DirectConnector: FlightConnector {
    let network: PeerNetwork
    /// Receives whether each attempt has succeeded, on its event loop.
    var observe: @Sendable (Bool) -> Void = { _ in }

    func connect(_ request: FlightConnectRequest) -> EventLoopFuture<any Channel> {
        network.connections.connect(request, mayRelay: false, directly: network.connectDirectly)
            .always { observe((try? $0.get()) != nil) }
    }
}
