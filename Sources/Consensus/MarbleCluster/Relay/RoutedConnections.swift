internal import MarbleFlight
internal import MarbleNetwork
internal import NIOConcurrencyHelpers
internal import NIOCore

/// Opens each connection on its peer's current route, and retires it when that route changes. Safe to use from any thread.
final class RoutedConnections: Sendable {
    private struct State {
        /// By endpoint.
        var tunnels: [String: TunnelConnector] = [:]
        var connections: [UInt64: (endpoint: String, channel: EventLoopPromise<any Channel>)] = [:]
        var lastID: UInt64 = 0
    }

    private let state = NIOLockedValueBox(State())

    /// Call it on the request's event loop.
    func connect(
        _ request: FlightConnectRequest, mayRelay: Bool,
        directly: (FlightConnectRequest) -> EventLoopFuture<any Channel>
    ) -> EventLoopFuture<any Channel> {
        let endpoint: String = PathAddress(host: request.host, port: request.port).description
        let channel = request.eventLoop.makePromise(of: (any Channel).self)
        let (tunnel, id): (TunnelConnector?, UInt64) = state.withLockedValue { state in
            state.lastID += 1
            state.connections[state.lastID] = (endpoint, channel)
            return (mayRelay ? state.tunnels[endpoint] : nil, state.lastID)
        }
        channel.futureResult.flatMap(\.closeFuture).whenComplete { [state] _ in
            state.withLockedValue { $0.connections[id] = nil }
        }
        let attempt: EventLoopFuture<any Channel> = tunnel?.connect(request) ?? directly(request)
        attempt.cascade(to: channel)
        channel.futureResult.whenFailure { _ in attempt.whenSuccess { $0.close(promise: nil) } }
        return channel.futureResult
    }

    /// Changes a peer's route; nil is the direct one.
    ///
    /// - Parameter hasFailed: Ends the calls on the previous route, which would otherwise wait for their keepalive.
    func route(_ peer: Endpoint, through tunnel: TunnelConnector?, hasFailed: Bool) {
        let endpoint: String = peer.description
        let retired: [EventLoopPromise<any Channel>] = state.withLockedValue { state in
            state.tunnels[endpoint] = tunnel
            return state.connections.values.filter { $0.endpoint == endpoint }.map(\.channel)
        }
        let error = FlightError(.unavailable, "the route to \(endpoint) has changed")
        for connection in retired {
            if hasFailed { connection.fail(error) }
            connection.futureResult.whenSuccess { channel in
                guard hasFailed else { return Self.drain(channel) }
                channel.pipeline.fireErrorCaught(error)
                // Below TLS, which would wait for the peer to confirm the shutdown.
                channel._channelCore.close0(error: error, mode: .all, promise: nil)
            }
        }
    }

    private static func drain(_ channel: any Channel) {
        // A connection that isn't established has sent no call.
        if !FlightConnectRequest.drain(channel) { channel.close(promise: nil) }
    }
}
