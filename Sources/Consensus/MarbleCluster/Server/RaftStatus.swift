public import MarbleRaft

/// The status of a Raft group as seen by one of its nodes.
public struct RaftStatus: Sendable, Equatable {
    /// Whether a member votes.
    #if hasAttribute(nonexhaustive)
        @nonexhaustive(warn)
    #endif
    public enum MemberKind: String, Sendable {
        /// Votes in elections and counts toward the commit quorum.
        case voter
        /// Receives all entries but doesn't vote or count toward the commit quorum. This includes a
        /// member that has lost its data directory or part of its durable state, and one that has
        /// just started and hasn't ruled that out yet.
        case learner
    }

    /// A member as this node sees it.
    public struct Member: Sendable, Equatable {
        /// The member's node ID.
        public var nodeID: RaftNodeID
        /// The endpoint that the member's peers connect to.
        public var endpoint: String
        /// Whether the member currently votes.
        public var kind: MemberKind
        /// Whether the member has yet to determine if it may vote, as after a start. Only the
        /// member itself reports this.
        public var isUndecided = false
        /// The member's role in the group's membership. A configured voter that has lost data is a
        /// voter here but a learner in `kind`.
        public var membership: RaftMembers.Kind
        /// Whether the member is a witness, which stores the log but no state.
        public var isWitness: Bool
        /// The last entry known to be durable on the member. Only the leader knows it for others.
        public var matchIndex: RaftIndex?
        /// Whether the member is healthy, as far as this node knows.
        public var isHealthy: Bool
        /// The reason that the member is unhealthy.
        public var reason: String?
    }

    /// The group's ID.
    public var groupID: RaftGroupID
    /// This node's ID.
    public var nodeID: RaftNodeID
    /// Whether this node is the leader, a follower or a candidate.
    public var role: RaftRole
    /// The newest term that this node knows.
    public var term: RaftTerm
    /// The leader's node ID and endpoint, where one is known.
    public var leader: RaftLeader?
    /// The last entry that this node knows to be committed.
    public var commitIndex: RaftIndex
    /// The last entry that this node's state machine has applied.
    public var appliedIndex: RaftIndex
    /// The index of the first entry that the log retains.
    public var firstIndex: RaftIndex
    /// The last entry of this node's log.
    public var lastIndex: RaftIndex
    /// The last index that the latest snapshot covers, or 0 if there is no snapshot.
    public var snapshotIndex: RaftIndex
    /// All members, by their node IDs.
    public var members: [Member]
}

/// The leader of a Raft group.
public struct RaftLeader: Sendable, Equatable {
    /// The leader's node ID.
    public var nodeID: RaftNodeID
    /// The endpoint that the leader's peers connect to.
    public var endpoint: String
}

extension RaftStatus {
    /// The status of a started group. On its loop.
    init(_ group: RaftGroup, peers: RaftPeers) {
        let driver: RaftDriver = group.driver
        let core = driver.core
        let health = peers.health
        let members = driver.members.members.map { member in
            let id = member.nodeID
            let endpoint = peers.endpoint(of: id)
            let progress = core.progress(of: id)
            let isOwn = id == core.nodeID
            let counts = isOwn ? core.mayVote : progress?.countsForQuorum ?? true
            var reason: String?
            if !isOwn, case .unhealthy(let why)? = health[.peer(endpoint)] { reason = why }
            return RaftStatus.Member(
                nodeID: id, endpoint: endpoint,
                kind: counts && member.kind != .learner ? .voter : .learner,
                isUndecided: isOwn && !counts && peers.learnerReason == nil,
                membership: member.kind, isWitness: member.isWitness,
                matchIndex: isOwn ? core.persistedIndex : progress?.matchIndex,
                isHealthy: reason == nil, reason: reason)
        }
        self.init(
            groupID: group.groupID, nodeID: core.nodeID, role: core.role, term: core.term,
            leader: core.leader.map {
                RaftLeader(nodeID: $0, endpoint: peers.endpoint(of: $0))
            },
            commitIndex: core.commitIndex, appliedIndex: driver.appliedIndex,
            firstIndex: core.firstIndex, lastIndex: core.lastIndex,
            snapshotIndex: core.snapshotIndex, members: members)
    }
}
