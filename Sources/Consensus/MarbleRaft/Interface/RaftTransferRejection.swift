/// The reason why a leadership transfer was rejected.
#if hasAttribute(nonexhaustive)
    @nonexhaustive(warn)
#endif
public enum RaftTransferRejection: Error, Equatable, Sendable, CustomStringConvertible {
    /// This node is not the leader. `leader` identifies the leader, if known.
    case notLeader(leader: RaftNodeID?)
    /// The target isn't a member of the cluster.
    case unknownTarget(RaftNodeID)
    /// The target is already the leader.
    case alreadyLeader
    /// The target may not vote, or is a witness, so it can't lead.
    case targetMayNotVote(RaftNodeID)
    /// Leadership is already being transferred to another node.
    case transferring(to: RaftNodeID)

    /// A description of the rejection and its remedy.
    public var description: String {
        switch self {
        case .notLeader(leader: nil):
            "No leader is known: ask again once one is elected."
        case .notLeader(leader: .some(let leader)):
            "This node doesn't lead: ask node \(leader)."
        case .unknownTarget(let target):
            "Node \(target) isn't a member of this cluster: name one that is."
        case .alreadyLeader:
            "The target leads already."
        case .targetMayNotVote(let target):
            "Node \(target) can't lead, since it may not vote or is a witness: choose another member."
        case .transferring(let target):
            "Leadership is already being handed to node \(target): wait until that is done."
        }
    }
}
