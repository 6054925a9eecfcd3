internal import MarbleRaft

/// A process's stream to one peer, as `PeerLink` is in production.
struct SimulatedLink {
    enum Phase: Equatable {
        case pausing
        case greeting
        /// With the incarnation of the peer that has answered: no other one gets what is sent.
        case open(UInt64)
    }

    /// Names one connection: what comes late of an earlier one is dropped.
    struct Attempt: Sendable {
        var node: RaftNodeID
        var incarnation: UInt64
        var peer: RaftNodeID
        var number: UInt64
    }

    static let shortestPause: VirtualNanoseconds = .milliseconds(10)
    static let longestPause: VirtualNanoseconds = .milliseconds(320)

    var phase = Phase.pausing
    var attempt: Attempt
    var pause = SimulatedLink.shortestPause
}
