internal import MarbleNetwork
internal import NIOCore

/// The health and traffic of one network path to a peer, over the connections that this node has opened.
package struct PeerPathReport: Sendable {
    /// The peer's endpoint.
    package let peer: String
    /// The peer's address on this path.
    package let address: String
    /// Unhealthy if the path is down. Without any connection to the peer, only the peer is reported as unhealthy.
    package let health: HealthStatus
    /// The smoothed round-trip time; `nil` unless the path is up.
    package let roundTrip: Duration?
    /// The bytes sent, including framing and duplicates.
    package let sentByteCount: Int
    /// The bytes received, including framing and duplicates.
    package let receivedByteCount: Int
    /// How often a connection has moved its traffic from this path to another one.
    package let failoverCount: Int

    /// Whether some connection has found the path to be up or down.
    var isMeasured: Bool { roundTrip != nil || !health.isHealthy }

    init(_ status: PathStatus) {
        peer = status.peer
        address = status.address.description
        health =
            status.failure.map {
                .unhealthy(
                    reason:
                        "the path to peer \(status.peer) at \(status.address) is down: \($0); check the address, the network and its firewalls"
                )
            } ?? .healthy
        roundTrip = status.roundTrip.map { .nanoseconds($0.nanoseconds) }
        sentByteCount = status.sentByteCount
        receivedByteCount = status.receivedByteCount
        failoverCount = status.failoverCount
    }
}
