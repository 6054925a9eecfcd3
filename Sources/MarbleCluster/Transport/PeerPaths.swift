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
        let start: RaftStart
    }

    /// A TCP connection, which is replaced if the peer turns out to have further addresses.
    private struct PlainConnection {
        let endpoint: String
        /// The greeting that was known when it was dialed. The same greeting is no reason to try multi-path again.
        let greeting: Greeting?
        let channel: EventLoopFuture<any Channel>
    }

    private struct State {
        /// By endpoint; only of peers with further addresses.
        var greetings: [String: Greeting] = [:]
        var plainConnections: [UInt64: PlainConnection] = [:]
        var lastConnectionID: UInt64 = 0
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
                isAuthenticated: { [weak server] in server?.isAuthenticated($0) ?? false }),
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

    /// Records a peer's addresses, and drains the plain connections that were dialed without knowing them.
    ///
    /// - Returns: Whether there were such connections.
    func learn(_ hello: RaftHello) -> Bool {
        guard let endpoint = try? Endpoint(hello.endpoint) else { return false }
        let key = endpoint.description
        let greeting = Self.greeting(hello, from: endpoint)
        let outdated = state.withLockedValue { state in
            state.greetings[key] = greeting
            monitor.setAddresses(greeting?.peer.addresses ?? [], of: hello.endpoint)
            return state.plainConnections.filter {
                greeting != nil && $1.endpoint == key && $1.greeting != greeting
            }
        }
        for (id, connection) in outdated {
            connection.channel.whenSuccess { channel in
                guard !self.drain(channel, id) else { return }
                channel.eventLoop.scheduleTask(in: Self.drainRetryDelay) { self.drain(channel, id) }
            }
        }
        return !outdated.isEmpty
    }

    private static func greeting(_ hello: RaftHello, from endpoint: Endpoint) -> Greeting? {
        let further = hello.addresses.compactMap { try? Endpoint($0) }
        guard !further.isEmpty else { return nil }
        let addresses = ([endpoint] + further).map { PathAddress(host: $0.host, port: $0.port) }
        return Greeting(
            peer: MultipathPeer(endpoint: hello.endpoint, addresses: addresses), start: hello.start)
    }

    /// A connection that isn't established yet stays listed, so that the answer to a greeting on it replaces it.
    @discardableResult
    private func drain(_ channel: any Channel, _ id: UInt64) -> Bool {
        guard FlightConnectRequest.drain(channel) else { return false }
        forget(id)
        return true
    }

    private func forget(_ id: UInt64) {
        state.withLockedValue { $0.plainConnections[id] = nil }
    }

    /// Opens a connection. Call it on the request's event loop.
    func connect(_ request: FlightConnectRequest) -> EventLoopFuture<any Channel> {
        let endpoint = PathAddress(host: request.host, port: request.port).description
        let channel = request.eventLoop.makePromise(of: (any Channel).self)
        // Listed in the same step, so that a greeting that arrives meanwhile finds the connection.
        let (greeting, id) = state.withLockedValue { state in
            let greeting = state.greetings[endpoint]
            state.lastConnectionID += 1
            state.plainConnections[state.lastConnectionID] = PlainConnection(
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
            if case .success = result { self.forget(id) }
        }.flatMapError { error in
            // The peer may have restarted without further addresses, or as an older release.
            error as? MultipathError == .notSupported
                ? request.connectOverTCP() : request.eventLoop.makeFailedFuture(error)
        }.cascade(to: channel)
        return channel.futureResult
    }
}
