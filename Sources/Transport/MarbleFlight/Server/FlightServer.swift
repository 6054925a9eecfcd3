public import Logging
import MarbleEnvironment
import NIOConcurrencyHelpers
public import NIOCore
public import NIOPosix

/// A server for `arrow.flight.protocol.FlightService`.
///
/// ```swift
/// let server = FlightServer(
///     configuration: .init(host: "localhost", port: 5001), service: MyService())
/// try await server.start()
/// …
/// await server.stop(gracefully: .seconds(30))
/// ```
///
/// The same port also serves plain HTTP/1.1 and HTTP/2 requests. `POST /api/flight/do_action` with
/// `{"type": "…", "body": …}` performs one of the service's actions and responds with JSON, and
/// `GET` serves ``FlightServerConfiguration/resources``.
public final class FlightServer: Sendable {
    private enum Phase { case idle, starting, running, stopped }

    private struct State {
        var phase = Phase.idle
        var listeners: [any Channel] = []
        var diversion: ConnectionDiversion?
    }

    private let configuration: FlightServerConfiguration
    private let eventLoopGroup: any EventLoopGroup
    private let logger: Logger
    private let state = NIOLockedValueBox(State())
    private let connections: ServerConnections
    private let counterValues = NIOLockedValueBox(FlightServerCounters())
    private let pipeline: ServerPipeline
    /// Starts the calls that need no credentials.
    let localAcceptor: ServerCallAcceptor
    private let tls: ServerTLS?
    private let authentication: ServerAuthentication?
    private let budget: BufferBudget
    private let metrics: FlightMetrics

    /// Creates a server that isn't listening yet.
    public init(
        configuration: FlightServerConfiguration, service: some FlightService,
        eventLoopGroup: any EventLoopGroup = MultiThreadedEventLoopGroup.singleton,
        logger: Logger = Logger(label: "marble.flight.server")
    ) {
        self.configuration = configuration
        self.eventLoopGroup = eventLoopGroup
        self.logger = logger
        self.connections = ServerConnections(configuration)
        self.budget = BufferBudget(byteCountMax: configuration.partialMessagesByteCountMax)
        self.metrics = FlightMetrics(server: configuration.metricsFactory)
        let authentication = configuration.authenticator.map {
            [counterValues, metrics] authenticator in
            ServerAuthentication(
                authenticator, counters: counterValues, metrics: metrics, logger: logger)
        }
        self.authentication = authentication
        let limits = FlightStreamLimits(
            messageByteCountMax: configuration.messageByteCountMax,
            writeHighWatermark: configuration.writeHighWatermark,
            writeLowWatermark: configuration.writeLowWatermark, budget: budget,
            metrics: metrics, tracing: FlightTracing(),
            messageTimeout: TimeAmount(configuration.messageTimeout),
            memory: configuration.account.map { ServerMemory($0, service: service) })
        let makeAcceptor = { [counterValues] (authentication: ServerAuthentication?) in
            ServerCallAcceptor(
                service: service, health: configuration.health, limits: limits,
                compression: configuration.compression,
                headerListByteCountMax: configuration.headerListByteCountMax,
                authentication: authentication, middleware: configuration.middleware,
                counters: counterValues)
        }
        let acceptor = makeAcceptor(authentication)
        localAcceptor = authentication == nil ? acceptor : makeAcceptor(nil)
        self.tls = configuration.tls.map { [metrics] tls in
            ServerTLS(
                tls, otherProtocols: configuration.guest.map { [$0.alpnName] } ?? [],
                metrics: metrics, logger: logger)
        }
        self.pipeline = ServerPipeline(
            configuration: configuration, acceptor: acceptor,
            routes: HTTPRoutes(
                configuration, acceptor: acceptor, budget: budget, connections: connections,
                metrics: metrics, authentication: authentication),
            tls: tls, counters: counterValues, logger: logger)
    }

    /// The port that the server listens on, or `nil` if it isn't running or listens on a Unix
    /// domain socket.
    public var boundPort: Int? {
        state.withLockedValue { $0.listeners.first?.localAddress?.port }
    }

    /// The server's current connection and call statistics.
    public var counters: FlightServerCounters {
        var counters = counterValues.withLockedValue { $0 }
        counters.connectionsOpen = connections.count
        counters.connectionsMax = connections.limits.ordinaryMax
        counters.partialMessageByteCount = budget.usedByteCount
        return counters
    }

    /// Starts listening.
    /// - Throws: ``FlightError`` if the address can't be bound or a TLS file can't be used. The
    ///   message identifies the address or file, the cause, and the remedy.
    public func start() async throws(FlightError) {
        let isFirst = state.withLockedValue { state in
            guard state.phase == .idle else { return false }
            state.phase = .starting
            return true
        }
        guard isFirst else {
            throw FlightError(
                .failedPrecondition, "the server was already started; create a new server")
        }
        do {
            try await tls?.start(on: eventLoopGroup.next())
            fitConnections()
            let listeners: [any Channel]
            if let path = configuration.unixSocketPath {
                listeners = [
                    try await UnixSocketListener(bootstrap: bootstrap(), path: path).bind()
                ]
            } else {
                listeners = try await ServerListeners(
                    bootstrap: bootstrap(), host: configuration.host, port: configuration.port
                ).bind()
            }
            state.withLockedValue {
                $0.listeners = listeners
                $0.phase = .running
            }
        } catch {
            tls?.stop()
            state.withLockedValue { $0.phase = .idle }
            throw error
        }
    }

    /// The host that the server listens on.
    package var host: String { configuration.host }

    /// The time that a new connection has for its first request.
    package var handshakeTimeout: TimeAmount { TimeAmount(configuration.handshakeTimeout) }

    /// Makes a running server listen on a further address.
    package func listen(host: String, port: Int) async throws(FlightError) {
        let listeners = try await ServerListeners(bootstrap: bootstrap(), host: host, port: port)
            .bind()
        let isRunning = state.withLockedValue { state in
            if state.phase == .running { state.listeners += listeners }
            return state.phase == .running
        }
        guard !isRunning else { return }
        for listener in listeners { try? await listener.close() }
    }

    /// Makes the server's sockets accept another protocol as well.
    package func divert(_ diversion: ConnectionDiversion) {
        state.withLockedValue { $0.diversion = diversion }
    }

    /// Whether a connection has completed TLS and authenticated a call with the role `peer`, as far as the server requires
    /// these. Call it on the channel's event loop.
    package func isPeer(_ channel: any Channel) -> Bool {
        let pipeline = channel.pipeline.syncOperations
        guard let connection = try? pipeline.handler(type: FlightConnectionHandler.self) else {
            return false
        }
        return configuration.authenticator == nil || connection.authentication?.role == .peer
    }

    /// Limits the connections to what the process's limit of open files allows.
    private func fitConnections() {
        let fileLimit = OpenFiles.limit
        let limits = ConnectionLimits(
            configuration, fileLimit: fileLimit, openFileCount: OpenFiles.count ?? 0)
        connections.limits = limits
        metrics.limited(connectionsMax: limits.ordinaryMax)
        guard limits.ordinaryMax < configuration.connectionsMax else { return }
        logger.notice(
            "the limit of open files (ulimit -n) allows fewer connections than are configured",
            metadata: [
                "connections": "\(limits.ordinaryMax)", "files": "\(fileLimit)",
                "configured": "\(configuration.connectionsMax)",
            ])
    }

    /// Stops listening, sends GOAWAY to all clients, waits for their calls to finish, and closes
    /// the connections.
    /// - Parameter gracePeriod: How long open calls may continue before they are terminated.
    public func stop(gracefully gracePeriod: Duration = .zero) async {
        let (listeners, wasRunning) = state.withLockedValue { state in
            defer { state.phase = .stopped }
            return (state.listeners, state.phase == .running)
        }
        connections.close()
        configuration.health.end()
        tls?.stop()
        for listener in listeners { try? await listener.close() }
        if wasRunning, let path = configuration.unixSocketPath { UnixSocketListener.remove(path) }
        for connection in connections.all {
            connection.pipeline.fireUserInboundEventTriggered(ChannelShouldQuiesceEvent())
        }
        let cutOff = eventLoopGroup.next().scheduleTask(in: TimeAmount(gracePeriod)) {
            for connection in self.connections.all {
                connection.close(promise: nil)
            }
        }
        await connectionsClosed()
        cutOff.cancel()
    }

    /// The former name of `stop(gracefully:)`.
    @available(*, deprecated, renamed: "stop(gracefully:)")
    public func shutdown(gracefully gracePeriod: Duration = .zero) async {
        await stop(gracefully: gracePeriod)
    }

    /// Waits until the server was stopped and its connections are closed.
    func waitForEnd() async {
        for listener in state.withLockedValue({ $0.listeners }) {
            await listener.closeFuture.completed()
        }
        await connectionsClosed()
    }

    private func connectionsClosed() async {
        for connection in connections.all {
            await connection.closeFuture.completed()
        }
    }

    private func bootstrap() -> ServerBootstrap {
        ServerBootstrap(group: eventLoopGroup)
            .serverChannelOption(.backlog, value: 1024)
            .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
            .serverChannelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    try channel.pipeline.syncOperations.addHandler(
                        AcceptFailureHandler { self.refuse() })
                }
            }
            .childChannelOption(.tcpOption(.tcp_nodelay), value: 1)
            .childChannelOption(
                .recvAllocator, value: FlightSocket.receiveAllocator
            )
            .childChannelOption(.writeBufferWaterMark, value: FlightSocket.writeWatermark)
            .childChannelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    self.limitReceiveBuffer(of: channel)
                    try self.accept(channel, self.state.withLockedValue { $0.diversion })
                }
            }
    }

    /// Serves a connection. Call it on the channel's event loop, before the channel becomes active.
    package func accept(_ channel: any Channel) throws {
        try accept(channel, nil)
    }

    private func accept(_ channel: any Channel, _ diversion: ConnectionDiversion?) throws {
        let reserved: ReservedConnection?
        switch connections.admit(channel) {
        case .refused:
            refuse()
            return channel.close(promise: nil)
        case .reserved(let connection):
            warnOfLimit()
            reserved = connection
            channel.eventLoop.scheduleTask(in: TimeAmount(configuration.handshakeTimeout)) {
                if connection.isOverLimit, connection.isUnused { channel.close(promise: nil) }
            }
        case .ordinary:
            reserved = nil
        }
        counterValues.withLockedValue { $0.connectionsAccepted += 1 }
        metrics.connectionOpened()
        channel.closeFuture.whenComplete { _ in
            self.metrics.connectionClosed()
            self.connections.remove(channel)
        }
        try pipeline.begin(channel, reserved)
        let detector = try channel.pipeline.syncOperations.handler(type: ProtocolDetector.self)
        if let guest = configuration.guest {
            detector.guest = ConnectionDiversion(preface: guest.preface) { [self] channel in
                try guest.accept(
                    GuestConnection(
                        channel, of: pipeline, reserved: reserved,
                        authentication: authentication))
            }
        }
        guard let diversion else { return }
        detector.diversion = ConnectionDiversion(preface: diversion.preface) { channel in
            // It carries a connection that is admitted separately, and that is closed unless a peer uses it.
            reserved?.keepForPeer()
            try diversion.accept(channel)
        }
    }

    /// An idle connection keeps its last receive buffer, so only a few connections get one that can grow to a megabyte.
    private func limitReceiveBuffer(of channel: any Channel) {
        guard let account = configuration.account,
            connections.count > account.limitByteCount / (8 << 20)
        else { return }
        try? channel.syncOptions?.setOption(
            .recvAllocator,
            value: AdaptiveRecvByteBufferAllocator(minimum: 2048, initial: 4096, maximum: 32 << 10))
    }

    private func refuse() {
        counterValues.withLockedValue { $0.connectionsRefused += 1 }
        metrics.connectionFailed()
        warnOfLimit()
    }

    /// Logs that clients are refused, at most once a minute.
    private func warnOfLimit() {
        guard connections.isWarningDue() else { return }
        logger.warning(
            "clients are refused because the connection limit is reached; close some connections, or raise the limit of open files (ulimit -n)",
            metadata: [
                "connections": "\(connections.count)",
                "connections_max": "\(connections.limits.ordinaryMax)",
                "files": "\(OpenFiles.count ?? 0)", "files_max": "\(OpenFiles.limit)",
            ])
    }
}

extension EventLoopFuture<Void> {
    /// Waits until the future has succeeded or failed.
    func completed() async {
        await withCheckedContinuation { continuation in
            whenComplete { _ in continuation.resume() }
        }
    }
}
