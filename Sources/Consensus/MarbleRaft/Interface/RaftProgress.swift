/// A leader's view of a peer's replication progress.
public struct RaftProgress: Equatable, Sendable {
    /// How a leader sends to a peer.
    public enum State: Equatable, Sendable {
        /// One message at a time, to find where the logs agree.
        case probe
        /// Many messages in flight.
        case replicate
        /// The peer needs a snapshot before it can accept entries.
        case snapshot
    }

    /// The last entry that the peer has stored durably and that matches the leader's log.
    public var matchIndex: RaftIndex
    /// The next entry to send.
    public var nextIndex: RaftIndex
    /// How entries are sent.
    public var state: State
    /// Whether the peer has answered since the last check of the quorum.
    public var recentlyActive: Bool
    /// Whether the peer counts toward quorums, as reported by the peer.
    public var countsForQuorum: Bool
    /// Whether the peer has reported that it should not lead, for example because its disk is full.
    /// Nil until it has responded to a heartbeat from this leader.
    public var isImpaired: Bool?

    /// Creates a view of a peer's progress.
    public init(
        matchIndex: RaftIndex,
        nextIndex: RaftIndex,
        state: State,
        recentlyActive: Bool,
        countsForQuorum: Bool,
        isImpaired: Bool? = nil
    ) {
        self.matchIndex = matchIndex
        self.nextIndex = nextIndex
        self.state = state
        self.recentlyActive = recentlyActive
        self.countsForQuorum = countsForQuorum
        self.isImpaired = isImpaired
    }
}
