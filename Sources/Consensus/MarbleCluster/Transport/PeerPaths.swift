internal import Logging
internal import MarbleFlight
internal import MarbleNetwork
internal import NIOConcurrencyHelpers
internal import NIOCore

/// Opens multi-path streams to the peers whose greeting lists further addresses, and plain TCP connections to the others.
final class PeerPaths: Sendable {
    /// What a peer's latest greeting says about reaching it.
    private struct Greeting: Equatable {
        let peer: MultipathPeer
        /// `nil` for a greeting that was stored before this node started.
        let start: RaftStart?

        init?(_ addresses: PeerAddresses, start: RaftStart?) {
            let further = addresses.further.compactMap { try? Endpoint($0) }
            guard let endpoint = try? Endpoint(addresses.endpoint), !further.isEmpty else {
                return nil
            }
            peer = MultipathPeer(
                endpoint: addresses.endpoint,
                addresses: ([endpoint] + further).map { PathAddress(host: $0.host, port: $0.port) })
            self.start = start
        }
    }

    /// A connection, which is replaced if the peer turns out to have addresses that it doesn't use.
    private struct Connection {
        let endpoint: String
        /// The greeting that was known when it was dialed.
        let greeting: Greeting?
        let channel: EventLoopFuture<any Channel>
        var isMultipath = false
    }

    private struct State {
        /// By endpoint; only of peers with further addresses.
        var greetings: [String: Greeting] = [:]
        var connections: [UInt64: Connection] = [:]
        var lastConnectionID: UInt64 = 0

        func isOutdated(_ connection: Connection) -> Bool {
            guard let latest = greetings[connection.endpoint] else { return false }
            // After a fallback to plain TCP, the same greeting is no reason to try multi-path again.
            return connection.isMultipath
                ? connection.greeting?.peer != latest.peer : connection.greeting != latest
        }
    }

    /// By then, a connection is established or closed, and a Raft stream on it has been answered.
    private static let drainRetryDelay = TimeAmount.seconds(10)

    let monitor: PathMonitor
    private let alarm = PathAlarm()
    private let state = NIOLockedValueBox(State())
    private let logger: Logger

    init(logger: Logger) {
        self.logger = logger
        monitor = PathMonitor(logger: logger)
    }

    // MARK: Listening

    /// Makes a running server accept subflows on its own port and on the further addresses.
    func listen(
        on addresses: [Endpoint], of endpoint: Endpoint, named name: String, server: FlightServer
    ) async throws(RaftError) {
        let acceptor = MultipathAcceptor(
            endpoint: name,
            server: MultipathAcceptor.Server(
                accept: { [weak server] channel in
                    guard let server else { throw ChannelError.ioOnClosedChannel }
                    try server.accept(channel)
                },
                isAuthenticated: { [weak server] in server?.isPeer($0) ?? false }),
            alarm: alarm, handshakeTimeout: server.handshakeTimeout)
        server.divert(ConnectionDiversion(preface: SubflowRequest.preface, accept: acceptor.accept))
        var listenHostPorts: Set<Int> = [endpoint.port]
        for address in addresses {
            do {
                try await server.listen(host: address.host, port: address.port)
            } catch {
                // As for the endpoint, `listen_host` stands in for an address that a wildcard covers or that is translated.
                guard server.host != endpoint.host else { throw Self.listeningFailed(error) }
                logger.info(
                    "a peer address is served by listen_host",
                    metadata: ["address": "\(address)", "listen_host": "\(server.host)"])
                guard listenHostPorts.insert(address.port).inserted else { continue }
                do {
                    try await server.listen(host: server.host, port: address.port)
                } catch {
                    throw Self.listeningFailed(error)
                }
            }
        }
    }

    private static func listeningFailed(_ error: FlightError) -> RaftError {
        let advice =
            error.code == .invalidArgument
            ? " (as listen_host, if the address belongs to a proxy or NAT gateway)" : ""
        return RaftError(
            .transport, "peer_addresses (--peer-addresses): \(error.message)\(advice)",
            cause: error)
    }

    // MARK: Connecting

    /// Records the addresses that a peer had before this node started. Call it before the peer can greet.
    func restore(_ addresses: PeerAddresses) {
        guard let greeting = Greeting(addresses, start: nil) else { return }
        let key = greeting.peer.addresses[0].description
        state.withLockedValue { state in
            state.greetings[key] = greeting
            monitor.setAddresses(greeting.peer.addresses, of: addresses.endpoint)
        }
    }

    /// Records a peer's addresses, and drains the connections that were dialed without knowing them.
    ///
    /// - Returns: Whether there were such connections.
    func learn(_ hello: RaftHello) -> Bool {
        guard let key = try? Endpoint(hello.endpoint).description else { return false }
        let greeting = PeerAddresses(hello).flatMap { Greeting($0, start: hello.start) }
        let outdated = state.withLockedValue { state in
            state.greetings[key] = greeting
            monitor.setAddresses(greeting?.peer.addresses ?? [], of: hello.endpoint)
            return state.connections.filter { $1.endpoint == key && state.isOutdated($1) }
        }
        for (id, connection) in outdated {
            connection.channel.whenSuccess { channel in
                guard !self.drain(channel, id) else { return }
                channel.eventLoop.scheduleTask(in: Self.drainRetryDelay) { self.drain(channel, id) }
            }
        }
        return !outdated.isEmpty
    }

    /// Drains a connection if it is still outdated. One that isn't established yet stays listed, so that the answer to a greeting
    /// on it replaces it.
    ///
    /// - Returns: `false` if the connection has yet to be drained.
    @discardableResult
    private func drain(_ channel: any Channel, _ id: UInt64) -> Bool {
        let isOutdated = state.withLockedValue { $0.connections[id].map($0.isOutdated) ?? false }
        guard isOutdated else { return true }
        guard FlightConnectRequest.drain(channel) else { return false }
        forget(id)
        return true
    }

    private func forget(_ id: UInt64) {
        state.withLockedValue { $0.connections[id] = nil }
    }

    /// Opens a connection. Call it on the request's event loop.
    func connect(_ request: FlightConnectRequest) -> EventLoopFuture<any Channel> {
        let endpoint = PathAddress(host: request.host, port: request.port).description
        let channel = request.eventLoop.makePromise(of: (any Channel).self)
        // Listed in the same step, so that a greeting that arrives meanwhile finds the connection.
        let (greeting, id) = state.withLockedValue { state in
            let greeting = state.greetings[endpoint]
            state.lastConnectionID += 1
            state.connections[state.lastConnectionID] = Connection(
                endpoint: endpoint, greeting: greeting, channel: channel.futureResult)
            return (greeting, state.lastConnectionID)
        }
        channel.futureResult.flatMap(\.closeFuture).whenComplete { _ in self.forget(id) }
        guard let greeting else {
            channel.completeWith(request.connectOverTCP())
            return channel.futureResult
        }
        let dialer = MultipathDialer(
            to: greeting.peer, timeout: request.timeout, alarm: alarm, monitor: monitor,
            eventLoop: request.eventLoop)
        dialer.connect(request.initialize).always { result in
            guard case .success = result else { return }
            self.state.withLockedValue { $0.connections[id]?.isMultipath = true }
        }.flatMapError { error in
            // The peer may have restarted without further addresses, or as an older release.
            error as? MultipathError == .notSupported
                ? request.connectOverTCP() : request.eventLoop.makeFailedFuture(error)
        }.cascade(to: channel)
        return channel.futureResult
    }
}
