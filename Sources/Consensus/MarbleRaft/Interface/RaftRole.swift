/// A node's role in its term (Raft paper, figure 4; thesis section 9.6 for the pre-candidate).
public enum RaftRole: Equatable, Hashable, Sendable {
    /// Accepts entries from the term's leader.
    case follower
    /// Runs a pre-vote, without incrementing its term.
    case preCandidate
    /// Requests votes in a new term.
    case candidate
    /// Accepts proposals and replicates them.
    case leader
}
