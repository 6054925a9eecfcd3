internal import CoreMetrics
public import Logging
public import MarbleFlight
internal import MarbleRaft
internal import NIOConcurrencyHelpers
public import NIOCore
internal import NIOPosix

/// The Arrow Flight transport: clients for the node's peers, and a server on the node's endpoint,
/// which can be shared with the node's own clients.
///
/// Peer messages travel on `DoExchange` streams and `raft.message` actions, in the format of
/// `docs/formats/raft-wire.md`. All other calls are passed to the given service, so a node needs
/// only one port.
public final class ArrowFlightTransport: RaftTransport {
    private struct State {
        /// The peers that were called, as they were named.
        var calledEndpoints: Set<String> = []
        /// The clients for these calls. They are made with the first call, when the configuration for them
        /// is known.
        var clients: FlightClientDirectory?
        var receiver: (any RaftTransportReceiver)?
        var server: FlightServer?
        /// The endpoint is listened on, and clients aren't served yet.
        var isStarting = false
        /// Peers' streams to this node; they end with it.
        var inbound: [ObjectIdentifier: RaftInboundStream] = [:]
        var isStopped = false
        /// The configuration of the Raft server on top, for its timeouts, and for its TLS where this
        /// transport has none of its own.
        var config: RaftClusterConfig?
    }

    /// The endpoint that this transport listens on, which identifies the node to its peers.
    public let localEndpoint: String
    /// The endpoint at which clients reach this node; `nil` means ``localEndpoint``.
    public let advertisedEndpoint: String?
    /// The counters of the transport and its Raft group.
    public let metrics: RaftMetrics
    /// The network below the connections to peers. A transport with a carrier doesn't use it.
    package let network: PeerNetwork
    let metricsFactory: any MetricsFactory
    let eventLoopGroup: any EventLoopGroup
    let logger: Logger
    let clientLogger: Logger
    /// Used where there is no Raft server; the same as the default of `RaftClusterConfig`.
    private static let electionTimeoutDefault = Duration.milliseconds(1500)
    private let service: (any FlightService)?
    let serverConfiguration: FlightServerConfiguration?
    private let peerConfiguration: FlightClientConfiguration?
    /// Carries the calls, where that isn't this transport's sockets.
    private let carrier: MessageCarrier?
    /// Whether endpoints are network addresses, rather than names that only a carrier understands.
    var usesSockets: Bool { carrier == nil }
    var supportsRelays: Bool { usesSockets && network.allowsTCP }
    let relay = RelayService()
    let inbox = TransportInbox(byteCountMax: 64 << 20)
    let messageStreams: MessageStreams = MessageStreams()
    private let state = NIOLockedValueBox(State())
    let transferPace = NIOLockedValueBox(TransferPace())

    /// Creates a transport that isn't listening yet. `RaftServer` starts its transport.
    ///
    /// - Parameters:
    ///   - localEndpoint: The `host:port` to listen on.
    ///   - advertisedEndpoint: The endpoint for clients, if it differs from `localEndpoint`.
    ///   - service: Handles all calls other than Raft's.
    ///   - serverConfiguration: The server's limits, TLS and authenticator; host and port come from
    ///     the endpoint. Calls between nodes require `FlightRole.peer`. Its `metricsFactory` also
    ///     receives the transport and Raft metrics.
    ///   - peerConfiguration: The TLS settings and the `authorization` for calls to peers; host and
    ///     port come from their endpoints.
    ///   - eventLoopGroup: The event loops that run the connections and Raft. The default is SwiftNIO's
    ///     shared group, or without a `service` one loop of it, because waking a second thread costs
    ///     more than several messages.
    ///   - logger: The logger for the server and its calls.
    ///   - clientLogger: The logger for connections to peers; nil to use `logger`.
    public convenience init(
        localEndpoint: String, advertisedEndpoint: String? = nil,
        service: (any FlightService)? = nil,
        serverConfiguration: FlightServerConfiguration? = nil,
        peerConfiguration: FlightClientConfiguration? = nil,
        eventLoopGroup: (any EventLoopGroup)? = nil,
        logger: Logger = Logger(label: "marble.transport"), clientLogger: Logger? = nil
    ) {
        let shared: any EventLoopGroup = MultiThreadedEventLoopGroup.singleton
        let eventLoopGroup = eventLoopGroup ?? (service == nil ? shared.next() : shared)
        self.init(
            localEndpoint: localEndpoint, advertisedEndpoint: advertisedEndpoint, service: service,
            serverConfiguration: serverConfiguration, peerConfiguration: peerConfiguration,
            network: PeerNetwork(
                settings: PeerNetworkSettings(), eventLoopGroup: eventLoopGroup, logger: logger),
            eventLoopGroup: eventLoopGroup, logger: logger, clientLogger: clientLogger)
    }

    /// Creates a transport on a network that the node's other clients share.
    package init(
        localEndpoint: String, advertisedEndpoint: String?, service: (any FlightService)?,
        serverConfiguration: FlightServerConfiguration?,
        peerConfiguration: FlightClientConfiguration?, network: PeerNetwork,
        eventLoopGroup: any EventLoopGroup, logger: Logger, clientLogger: Logger?
    ) {
        self.network = network
        self.localEndpoint = localEndpoint
        self.advertisedEndpoint = advertisedEndpoint
        self.service = service
        self.serverConfiguration = serverConfiguration
        metricsFactory = serverConfiguration?.metricsFactory ?? MetricsSystem.factory
        metrics = RaftMetrics(factory: metricsFactory)
        self.peerConfiguration = peerConfiguration
        self.eventLoopGroup = eventLoopGroup
        self.logger = logger
        self.clientLogger = clientLogger ?? logger
        carrier = nil
    }

    /// Makes a transport without sockets: its calls travel as messages of another one.
    init(over transport: any RaftTransport, localEndpoint: String, logger: Logger) {
        self.localEndpoint = localEndpoint
        advertisedEndpoint = nil
        service = nil
        serverConfiguration = nil
        metricsFactory = MetricsSystem.factory
        metrics = RaftMetrics(factory: metricsFactory)
        peerConfiguration = nil
        eventLoopGroup = MultiThreadedEventLoopGroup.singleton
        self.logger = logger
        clientLogger = logger
        network = PeerNetwork(
            settings: PeerNetworkSettings(), eventLoopGroup: eventLoopGroup, logger: logger)
        carrier = MessageCarrier(transport)
    }

    /// Starts listening.
    ///
    /// - Throws: `RaftError` with code `.transport` if the endpoint can't be bound.
    public func start() async throws {
        let endpoint = try Endpoint(localEndpoint)
        var configuration = serverConfiguration ?? FlightServerConfiguration()
        configuration.host = endpoint.host
        configuration.port = endpoint.port
        if carrier == nil, configuration.tls == nil,
            let tls = state.withLockedValue({ $0.config?.tls })
        {
            configuration.tls = tls.server(onlyPeers: service == nil)
        }
        if usesSockets { network.apply(to: &configuration) }
        let server = FlightServer(
            configuration: configuration,
            service: NodePortService(transport: self, clients: service),
            eventLoopGroup: eventLoopGroup, logger: logger)
        if let carrier {
            carrier.start(server, on: eventLoopGroup)
        } else {
            try await listen(with: server)
        }
        state.withLockedValue { $0.server = server }
    }

    /// Starts a server and the network. If either fails, nothing is left listening.
    package func listen(with server: FlightServer) async throws(RaftError) {
        do {
            try await server.start()
        } catch {
            throw RaftError(.transport, error.message, cause: error)
        }
        do {
            try await network.start(
                accepting: server, endpoint: localEndpoint, metricsFactory: metricsFactory)
        } catch {
            await server.stop()
            await network.stop()
            throw error
        }
    }

    /// Has peers call by a server that the node has started itself, with a ``NodePortService``. It is stopped with the
    /// transport. Clients are refused until there is a Raft server.
    package func use(_ server: FlightServer) {
        state.withLockedValue { state in
            state.server = server
            state.isStarting = true
        }
    }

    /// Stops listening, lets open calls finish, then closes the peer streams and all connections.
    /// Raft keeps running during the grace period, because open calls may depend on it.
    ///
    /// - Parameter gracePeriod: The time allowed for queued messages to be delivered, and for open calls to finish.
    public func stop(gracefully gracePeriod: Duration = .seconds(5)) async {
        let deadline = ContinuousClock.now + gracePeriod
        let server = state.withLockedValue { $0.server.take() }
        async let isClosed: Void? = server?.stop(gracefully: gracePeriod)
        await messageStreams.stop(by: deadline, failure: stopped)
        let (clients, receiver) = state.withLockedValue { state in
            state.isStopped = true
            return (state.clients.take(), state.receiver)
        }
        if let server { await waitForCalls(of: server, until: deadline) }
        await receiver?.closePeerStreams()
        for stream in state.withLockedValue({ Array($0.inbound.values) }) { stream.end() }
        relay.stop()
        _ = await isClosed
        await clients?.close()
        await network.stop()
        await carrier?.stop()
        inbox.close()
        state.withLockedValue { $0.receiver = nil }
    }

    /// Returns when no calls are open but peers' streams and tunnels.
    private func waitForCalls(of server: FlightServer, until deadline: ContinuousClock.Instant)
        async
    {
        while server.counters.callsOpen > state.withLockedValue({ $0.inbound.count })
            + relay.tunnelCount,
            ContinuousClock.now < deadline
        {
            try? await Task.sleep(for: .milliseconds(5))
        }
    }

    // MARK: RaftTransport

    public var messages: RaftTransportMessages { RaftTransportMessages(inbox: inbox) }

    public func receive() -> RaftTransportMessage? { inbox.take() }

    public func send(_ message: ByteBuffer, to endpoint: String) async throws {
        try await messageStreams.outbox(to: endpoint, of: self).send(message)
    }

    /// Creates a pipeline, which sends messages to a peer without waiting for each one. It connects with its first message.
    ///
    /// - Throws: `RaftError` if the endpoint is invalid or the transport has stopped.
    public func pipeline(to endpoint: String) throws(RaftError) -> RaftMessagePipeline {
        try RaftMessagePipeline(to: endpoint, transport: self)
    }

    public func connect(to endpoint: String) async throws {
        try await messageStreams.outbox(to: endpoint, of: self).connect()
    }

    public func disconnect(from endpoint: String) async {
        messageStreams.removeOutbox(to: endpoint)?.close(
            RaftError(FlightError(.cancelled, "this side has disconnected"), peer: endpoint))
        guard let parsed = try? Endpoint(endpoint) else { return }
        let clients = state.withLockedValue { state in
            state.calledEndpoints.remove(endpoint)
            return state.clients
        }
        await clients?.close(FlightAddress(host: parsed.host, port: parsed.port))
    }

    /// The client for calls beside the Raft streams: opaque messages and snapshots.
    func client(_ endpoint: String) throws(RaftError) -> FlightClient {
        let parsed = try Endpoint(endpoint)
        if let carrier {
            let client = carrier.client(endpoint) {
                FlightClient(
                    configuration: clientConfiguration(parsed), eventLoopGroup: eventLoopGroup,
                    logger: clientLogger)
            }
            guard let client else { throw stopped }
            return client
        }
        let directory: FlightClientDirectory? = state.withLockedValue { state in
            guard !state.isStopped else { return nil }
            state.calledEndpoints.insert(endpoint)
            if let clients = state.clients { return clients }
            let clients = makeClients(state.config)
            state.clients = clients
            return clients
        }
        guard
            let client = try? directory?.take(FlightAddress(host: parsed.host, port: parsed.port))
        else { throw stopped }
        return client
    }

    var stopped: RaftError {
        RaftError(.stopped, "the transport of \(localEndpoint) has stopped")
    }

    private func makeClients(_ config: RaftClusterConfig?) -> FlightClientDirectory {
        FlightClientDirectory(
            template: clientConfiguration(nil, config), serversMax: .max,
            eventLoopGroup: eventLoopGroup, logger: clientLogger)
    }

    /// How a peer is called.
    func clientConfiguration(_ peer: Endpoint) -> FlightClientConfiguration {
        clientConfiguration(peer, state.withLockedValue { $0.config })
    }

    private func clientConfiguration(
        _ peer: Endpoint?, _ config: RaftClusterConfig?
    ) -> FlightClientConfiguration {
        var configuration = peerConfiguration ?? FlightClientConfiguration(host: "", port: 0)
        if let peer {
            configuration.host = peer.host
            configuration.port = peer.port
        }
        configuration.metricsFactory = metricsFactory
        if configuration.tls == nil { configuration.tls = config?.tls?.client }
        configuration.setKeepalive(
            electionTimeout: config?.electionTimeout ?? Self.electionTimeoutDefault)
        if usesSockets { network.apply(to: &configuration) }
        if let peer { carrier?.carry(&configuration, to: peer.description) }
        return configuration
    }

    // MARK: The Raft server on top

    /// Takes over the TLS, the times and the network settings of a Raft server's configuration. Before ``start()``.
    func adopt(_ config: RaftClusterConfig) {
        state.withLockedValue { $0.config = config }
        network.adopt(config.network)
        transferPace.withLockedValue { $0.bytesPerSecond = config.transferBytesPerSecond }
    }

    func attach(_ receiver: any RaftTransportReceiver) {
        state.withLockedValue { state in
            state.receiver = receiver
            state.isStarting = receiver is StateFileSource
        }
    }

    var isListening: Bool { state.withLockedValue { $0.server != nil } }

    /// Whether the endpoint is listened on, for peers that lack files perhaps, and clients aren't served yet.
    var isStarting: Bool { state.withLockedValue { $0.isStarting } }

    /// The health of the endpoint and of the connections to peers.
    public var health: [HealthComponent: HealthStatus] {
        var health = receiver?.health ?? [:]
        health[.transport] =
            isListening
            ? .healthy
            : .unhealthy(
                reason: "the transport isn't listening on \(localEndpoint); start the transport")
        return health
    }

    /// The network paths to the members that have further addresses.
    package var paths: [PeerPathReport] {
        let reports = network.pathReports
        guard !reports.isEmpty, let peers = receiver?.health else { return [] }
        let usesRDMA: Bool = network.rdmaHealth != nil
        return reports.filter { report in
            guard let peer = peers[.peer(report.peer)] else { return false }
            // A connection over RDMA neither uses nor probes the paths, so their state is unknown.
            return report.isMeasured || !(usesRDMA && peer.isHealthy)
        }
    }

    /// The connections to the endpoint: how many are open, how many may be, and how many were refused
    /// so far; nil while it isn't listened on.
    package var connections: (open: Int, max: Int, refused: Int)? {
        guard let counters = state.withLockedValue({ $0.server })?.counters else { return nil }
        return (counters.connectionsOpen, counters.connectionsMax, counters.connectionsRefused)
    }

    var receiver: (any RaftTransportReceiver)? { state.withLockedValue { $0.receiver } }

    /// Makes this node's handler for a new stream of a peer; nil once the transport stops.
    func inboundStream(_ stream: FlightStream) -> RaftInboundStream? {
        let inbound = RaftInboundStream(stream, transport: self)
        return state.withLockedValue { state in
            guard !state.isStopped else { return nil }
            state.inbound[ObjectIdentifier(inbound)] = inbound
            return inbound
        }
    }

    func inboundStreamClosed(_ inbound: RaftInboundStream) {
        state.withLockedValue { _ = $0.inbound.removeValue(forKey: ObjectIdentifier(inbound)) }
    }

    /// Ends the streams of those peers for which `reason` gives one.
    func endStreams(_ reason: @escaping @Sendable (RaftNodeID) -> FlightError?) {
        for stream in state.withLockedValue({ Array($0.inbound.values) }) { stream.end(reason) }
    }

    /// Puts opaque messages into the inbox until it is full, and returns their number.
    func deliver(_ payloads: some Sequence<ByteBuffer>, from sender: String) -> Int {
        let (count, byteCount) = inbox.put(payloads, from: sender)
        // Senders name themselves, so only those that this side has called are counted by name.
        let isKnown = state.withLockedValue { $0.calledEndpoints.contains(sender) }
        metrics.peer(isKnown ? sender : "other").received(
            messageCount: count, entryCount: 0, byteCount: byteCount)
        return count
    }
}

/// What gets Raft's calls from a transport: the peers of a Raft server.
protocol RaftTransportReceiver: AnyObject, Sendable {
    /// Checks the hello of a peer, and returns the one to answer with.
    func greet(_ hello: RaftHello) async throws(FlightError) -> RaftHello
    /// A batch from a peer that was greeted; from any thread.
    func received(
        _ batch: RaftBatch, group: RaftGroupID, from peer: RaftNodeID, byteCount: Int)
    /// A part of a snapshot's file.
    func readSnapshot(_ name: SnapshotStore.Name, group: RaftGroupID, at offset: UInt64)
        async throws -> ByteBuffer
    /// A part of a file that a snapshot names.
    func readStateFile(_ name: String, group: RaftGroupID, at offset: UInt64)
        async throws -> ByteBuffer
    /// Takes a new node in, or names the leader, which can.
    func join(_ request: RaftJoin.Request) async throws -> RaftJoin.Reply
    /// Proposes what another node has handed to this one; nil where nodes don't do that.
    func propose(_ payload: ByteBuffer) async -> Result<RaftProposalResult, RaftError>?
    /// Ends the streams to peers, so that a graceful shutdown doesn't wait for them.
    func closePeerStreams() async
    /// The health of the connections to peers.
    var health: [HealthComponent: HealthStatus] { get }
}

extension RaftTransportReceiver {
    func propose(_ payload: ByteBuffer) async -> Result<RaftProposalResult, RaftError>? { nil }
}

/// The names that `docs/formats/raft-wire.md` gives to calls.
enum RaftWire {
    static let pathHead = "raft"
    static let messageAction = "raft.message"
    /// The header by which a call is known as a peer's before its first message.
    static let clusterHeader = "marble-cluster-bin"
    static let snapshotTicketHead = "raft.snapshot"
    static let stateFileTicketHead = "raft.file"
}
