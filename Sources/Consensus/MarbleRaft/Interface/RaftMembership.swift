/// The members of a group: its voters and learners.
///
/// Voters change through joint consensus, in which every decision needs majorities of both the old
/// and the new voters (Raft paper, section 6).
public struct RaftMembership: Equatable, Hashable, Sendable {
    /// Members that vote and count in quorums; each once.
    public var voters: [RaftNodeID]
    /// Members that replicate the log but do not count toward quorums.
    public var learners: [RaftNodeID]
    /// The old voters during joint consensus; otherwise empty.
    public var outgoingVoters: [RaftNodeID]
    /// The members that store the log but have no state machine, in ascending order. At most one
    /// voter is a witness.
    public var witnesses: [RaftNodeID]

    /// Creates a membership.
    public init(
        voters: [RaftNodeID], learners: [RaftNodeID] = [], outgoingVoters: [RaftNodeID] = [],
        witnesses: [RaftNodeID] = []
    ) {
        self.voters = voters
        self.learners = learners
        self.outgoingVoters = outgoingVoters
        self.witnesses = witnesses
    }

    /// Whether a change of voters is under way.
    public var isJoint: Bool { !outgoingVoters.isEmpty }

    /// All members, ascending, each once.
    public var members: [RaftNodeID] { Set(voters + learners + outgoingVoters).sorted() }

    /// The final membership that follows a joint membership.
    public var settled: RaftMembership {
        RaftMembership(
            voters: voters, learners: learners,
            witnesses: witnesses.filter { voters.contains($0) || learners.contains($0) })
    }

    /// Returns the next membership in the transition to `target`.
    public func step(to target: RaftMembership) -> RaftMembership {
        guard Set(target.voters) != Set(voters) else { return target }
        let leaving = witnesses.filter { voters.contains($0) }
        return RaftMembership(
            voters: target.voters, learners: target.learners, outgoingVoters: voters,
            witnesses: Set(target.witnesses + leaving).sorted())
    }

    /// Whether a member is a witness in one of the two and has a state in the other: no member changes into the other.
    func changesWitnesses(to target: RaftMembership) -> Bool {
        Set(members).intersection(target.members).contains {
            witnesses.contains($0) != target.witnesses.contains($0)
        }
    }

    /// Whether voters have a state, but for one at most.
    private func isSound(_ voters: [RaftNodeID]) -> Bool {
        let witnessCount = voters.count { witnesses.contains($0) }
        return witnessCount == 0 || witnessCount == 1 && voters.count > 1
    }

    /// Whether there are voters, all IDs are valid, and no member has conflicting roles.
    public var isWellFormed: Bool {
        isSound(voters) && isSound(outgoingVoters) && Set(witnesses).count == witnesses.count
            && Set(witnesses).isSubset(of: members)
            && !voters.isEmpty && !voters.contains(0) && !learners.contains(0)
            && !outgoingVoters.contains(0) && Set(voters).count == voters.count
            && Set(learners).count == learners.count
            && Set(outgoingVoters).count == outgoingVoters.count
            && Set(voters).isDisjoint(with: learners)
    }
}

/// A membership and the log entry that introduces it. The membership takes effect as soon as a node
/// has the entry, even if it is uncommitted.
public struct RaftMembershipEntry: Equatable, Sendable {
    /// The entry's index; 0 for the initial membership.
    public var index: RaftIndex
    /// The members of the group.
    public var membership: RaftMembership

    /// Creates an entry.
    public init(index: RaftIndex, membership: RaftMembership) {
        self.index = index
        self.membership = membership
    }
}

/// The reason why a membership change was rejected.
#if hasAttribute(nonexhaustive)
    @nonexhaustive(warn)
#endif
public enum RaftMembershipRejection: Error, Equatable, Sendable, CustomStringConvertible {
    /// This node is not the leader. `leader` identifies the leader, if known.
    case notLeader(leader: RaftNodeID?)
    /// Leadership is being transferred, or the leader was just elected. Retry shortly.
    case notReady
    /// Another change is not committed yet. Retry shortly.
    case changing
    /// The membership would have only witnesses as voters, two voting witnesses or a duplicate
    /// member, or a witness would change its kind.
    case malformed

    /// A description of the rejection and its remedy.
    public var description: String {
        switch self {
        case .notLeader(leader: nil): "No leader is known: ask again once one is elected."
        case .notLeader(leader: .some(let leader)):
            "This node doesn't lead: ask node \(leader)."
        case .notReady: "The leader isn't ready for a change yet: ask again in a moment."
        case .changing: "The members are being changed already: ask again when that is done."
        case .malformed:
            "A group needs a voter that is no witness, one witness at most, and each of its members once, which stays what it is."
        }
    }
}
