/// The response to an append message.
public struct RaftAppendResponse: Equatable, Sendable {
    /// The outcome of the append.
    public var outcome: Outcome
    /// False if the sender may not vote. The leader continues to replicate to it, but does not
    /// count it toward quorums.
    public var countsForQuorum: Bool

    /// Creates a response.
    public init(outcome: Outcome, countsForQuorum: Bool) {
        self.outcome = outcome
        self.countsForQuorum = countsForQuorum
    }

    /// The two outcomes of an append.
    public enum Outcome: Equatable, Sendable {
        /// The sender's log agrees with the leader's up to `matchIndex`, durably.
        case accepted(matchIndex: RaftIndex)
        /// The sender's log has no entry with the requested term at `previousIndex`. The logs can
        /// match at most up to `hintIndex`, where the sender's entry has the term `hintTerm`.
        /// `lastIndex` is the end of the sender's log. The hint lets the leader skip a whole term
        /// at once (thesis, page 23).
        case rejected(
            previousIndex: RaftIndex, hintIndex: RaftIndex, hintTerm: RaftTerm,
            lastIndex: RaftIndex)
    }
}
