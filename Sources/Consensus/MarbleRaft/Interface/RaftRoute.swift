/// One of the two connections to a peer. Each delivers its messages in order, but either can overtake the other.
package enum RaftLane: Equatable, Sendable {
    /// Carries everything except large appends, so that its messages never wait long.
    case control
    /// Carries large appends, and the appends that must follow them.
    case bulk
}

/// How the driver transmits a `RaftSend`.
package struct RaftRoute: Equatable, Sendable {
    package var lane: RaftLane
    /// Whether to leave the entries out, because the peer might reject them.
    package var omitsEntries: Bool = false
    /// The unacknowledged entries on the control lane, which the append could overtake. The driver
    /// repeats them on the bulk lane first, and doesn't report that with `didSend`.
    package var repeated: RaftSend?
}
