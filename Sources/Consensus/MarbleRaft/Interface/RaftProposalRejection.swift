/// The reason why a proposal was rejected.
#if hasAttribute(nonexhaustive)
    @nonexhaustive(warn)
#endif
public enum RaftProposalRejection: Error, Equatable, Sendable, CustomStringConvertible {
    /// This node is not the leader. `leader` identifies the leader, if known.
    case notLeader(leader: RaftNodeID?)
    /// Leadership is being transferred. Propose again after the role has changed.
    case transferring

    /// A description of the rejection and its remedy.
    public var description: String {
        switch self {
        case .notLeader(leader: nil):
            "No leader is known: propose again once one is elected."
        case .notLeader(leader: .some(let leader)):
            "This node doesn't lead: propose to node \(leader)."
        case .transferring:
            "Leadership is being handed over: propose again when that is done."
        }
    }
}
