internal import MarbleCluster
internal import MarbleFlight
internal import NIOCore
internal import NIOPosix

/// Keeps connections to a distant leader open, so that a forwarded write does not spend round trips on connecting.
///
/// A forwarded stream uses a connection on its client's event loop, so every loop needs one.
struct LeaderWarmup {
    static let checkInterval: Duration = .milliseconds(500)
    /// Reopens connections that have broken, and keeps the others from being closed as idle.
    private static let renewalInterval: Duration = .seconds(60)

    private var last: (leader: RaftNodeID, time: ContinuousClock.Instant)?

    /// Makes a trivial call on each connection, if the leader has changed or a renewal is due.
    mutating func check(_ router: LeaderRouter) {
        guard let raft = try? router.raft(), let leader = raft.leader,
            leader.nodeID != router.nodeID,
            raft.distance(to: leader.nodeID).roundTrip ?? .zero > NearestFirst.tolerance,
            last.map({ $0.leader != leader.nodeID || .now - $0.time >= Self.renewalInterval })
                ?? true,
            let client = try? router.peers.client(for: leader.endpoint)
        else { return }
        last = (leader.nodeID, .now)
        let options = FlightCallOptions(timeout: Self.renewalInterval)
        let loops: [any EventLoop] = Array(MultiThreadedEventLoopGroup.singleton.makeIterator())
        // Actions use the connection that belongs to no particular loop.
        for loop in loops + [nil] as [(any EventLoop)?] {
            let stream = client.openStream(
                .listActions, options: options, on: loop, delegate: DiscardedAnswer())
            stream.eventLoop.execute {
                stream.send(FlightData())
                stream.endInput()
            }
        }
    }
}

private final class DiscardedAnswer: FlightStreamDelegate, Sendable {
    func flightStream(_ stream: FlightStream, received messages: inout [FlightData]) {}
    func flightStreamInputEnded(_ stream: FlightStream) {}
    func flightStream(_ stream: FlightStream, closed error: FlightError?) {}
}
