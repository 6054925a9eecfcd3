/// What a node that has lost votes or entries needs in order to vote again.
extension RaftCore {
    /// Records a vote for the term's leader, because this node may have voted in the term already.
    package mutating func spendVote(on leader: RaftNodeID) {
        if votedFor == nil { votedFor = leader }
    }

    /// Whether the current term and vote have been handed out to be persisted.
    package var isHardStateDrained: Bool { hardState == reportedHardState }

    /// Whether the peers for which a condition holds are a quorum without this node.
    package func hasQuorumOfPeers(where holds: (RaftNodeID) -> Bool) -> Bool {
        hasQuorum(own: false) { holds($0.id) }
    }
}
