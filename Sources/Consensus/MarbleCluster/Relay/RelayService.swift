internal import MarbleFlight
internal import MarbleRaft
internal import NIOConcurrencyHelpers

/// What a node does for members with a broken link: it answers their pings, and accepts their tunnels. Safe to use from any thread.
final class RelayService: Sendable {
    /// What the node's `PeerRouter` has found.
    struct Peers {
        var clusterID: String
        var endpoints: [RaftNodeID: String]
        var routes: PeerRoutes
    }

    private struct State {
        var peers: Peers?
        var tunnels: [ObjectIdentifier: RelayedConnection] = [:]
        var isStopped: Bool = false
    }

    private static let stopping = FlightError(.unavailable, "the relay is shutting down")
    private static let full = FlightError(
        .unavailable,
        "the relay has too many connections; raise its limit of open files (ulimit -n)")
    /// Accepted even if clients use all connections, so that they can't keep members apart.
    private static let reservedTunnelCount: Int = 16
    private let state = NIOLockedValueBox(State())

    func update(_ peers: Peers) { state.withLockedValue { $0.peers = peers } }

    var routes: PeerRoutes { state.withLockedValue { $0.peers?.routes } ?? PeerRoutes() }

    var tunnelCount: Int { state.withLockedValue { $0.tunnels.count } }

    /// Starts a tunnel for a caller that has the role `peer`.
    ///
    /// - Parameter freeConnectionCount: Limits the tunnels, whose sockets would otherwise take the descriptors that the log needs.
    func accept(_ call: FlightCall, freeConnectionCount: Int) -> RelayedConnection {
        let tunnel = RelayedConnection(call.stream) { [state] tunnel in
            state.withLockedValue { $0.tunnels[ObjectIdentifier(tunnel)] = nil }
        }
        let (peers, isStopped): (Peers?, Bool) = state.withLockedValue { state in
            state.tunnels[ObjectIdentifier(tunnel)] = tunnel
            return (state.peers, state.isStopped)
        }
        if isStopped {
            tunnel.end(Self.stopping)
        } else if tunnelCount > max(freeConnectionCount, Self.reservedTunnelCount) {
            tunnel.end(Self.full)
        } else if let target = peers?.target(of: call.metadata) {
            tunnel.connect(to: target)
        } else {
            tunnel.end(
                FlightError(
                    .failedPrecondition, "this node relays only between members of its cluster"))
        }
        return tunnel
    }

    func stop() {
        let tunnels: [RelayedConnection] = state.withLockedValue { state in
            state.isStopped = true
            return Array(state.tunnels.values)
        }
        for tunnel in tunnels { tunnel.end(Self.stopping) }
    }
}

extension RelayService.Peers {
    /// Nil unless both ends of a tunnel are members, so that no caller can make this node connect to another address.
    fileprivate func target(of headers: FlightMetadata) -> Endpoint? {
        guard headers.bytes(RaftWire.clusterHeader) == Array(clusterID.utf8),
            let source = headers.first(RelayWire.sourceHeader).flatMap({ RaftNodeID($0) }),
            endpoints[source] != nil, let wanted = headers.bytes(RelayWire.targetHeader),
            let target = endpoints.values.first(where: { $0.utf8.elementsEqual(wanted) })
        else { return nil }
        return try? Endpoint(target)
    }
}
