/// The Raft consensus state machine of one node in one group, as a value type.
///
/// The core has no clock, performs no I/O, and never sees payloads. A driver passes it messages,
/// events and the current time, drains its output (`takeOutput(into:)`), and executes that output.
///
/// Sources: D. Ongaro, J. Ousterhout, "In search of an understandable consensus algorithm"
/// (extended version, 2014), and D. Ongaro, "Consensus: bridging theory and practice" (thesis,
/// 2014). `docs/internals/raft.md` lists the differences.
public struct RaftCore: Sendable {
    /// This node's ID.
    public let nodeID: RaftNodeID
    /// The node's role in the current term.
    public internal(set) var role = RaftRole.follower
    /// The latest term the node has seen.
    public internal(set) var term: RaftTerm
    /// The leader of the term, when known; this node itself when it leads.
    public internal(set) var leader: RaftNodeID?
    /// The last entry known to be committed. Entries up to it never change.
    public internal(set) var commitIndex: RaftIndex
    /// The last entry that the driver reported as applied.
    public internal(set) var appliedIndex: RaftIndex
    /// The latest durable snapshot; 0 for none.
    public internal(set) var snapshotIndex: RaftIndex
    /// The term of the entry at `snapshotIndex`; 0 for none.
    public internal(set) var snapshotTerm: RaftTerm
    /// Whether `snapshotIndex` is that of a checkpoint: the state is durable so far, but there is no snapshot to offer.
    var isCheckpointed = false
    /// Whether this node may campaign, vote and count toward quorums.
    public internal(set) var mayVote: Bool
    /// Whether this node leads only when no other member can; see `setImpaired(_:now:)`.
    public internal(set) var isImpaired = false

    let configuration: RaftCoreConfiguration
    let electionTimeoutNanoseconds: UInt64
    let heartbeatNanoseconds: UInt64
    let commitNoticeNanoseconds: UInt64
    /// Multiplies the configured `commitNoticeDelay`, for entries that follow each other more slowly.
    package var commitNoticeDelayFactor: UInt64 = 1
    var random: RaftRandom

    var votedFor: RaftNodeID?
    var log: RaftLogView
    var durability: RaftDurability
    /// The last committed membership, and those after it, in the order of the log.
    var memberships: [RaftMembershipEntry]

    // What follows from the last membership.
    var peers: [RaftPeer] = []
    var isVoter = false
    var isOutgoingVoter = false
    var quorumSize = 0
    /// 0 unless the membership is joint.
    var outgoingQuorumSize = 0

    // Follower and candidate.
    var electionDeadline: RaftInstant
    var randomizedTimeoutNanoseconds: UInt64 = 0
    var lastLeaderContact: RaftInstant?
    /// The shortest wait before the latest attempt of a fast election. It is nil once there is a leader.
    var fastElectionWaitNanoseconds: UInt64?
    let startedAt: RaftInstant
    /// Election timeouts that this node, impaired, has let pass since it heard a leader.
    var postponedCampaignCount = 0
    /// The log up to here agrees with that of the term's leader. Never below `commitIndex`.
    var verifiedIndex: RaftIndex
    /// The index of a locally committed entry that conflicts with a leader's entry. This can happen
    /// only if a member has lost data that it acknowledged. The node must then stop, because it may
    /// hold the only copy of the committed entry.
    public internal(set) var contradictedIndex: RaftIndex?
    /// The highest read index that the term's leader has returned. It is committed, but may be beyond `verifiedIndex`.
    var announcedCommitIndex: RaftIndex = 0
    var readPolls = RaftReadPolls()
    /// When a heartbeat last reported entries in transit that this node lacks.
    var lastTransitNotice: RaftInstant?
    /// The snapshot that the driver is installing.
    var installing: (index: RaftIndex, term: RaftTerm)?
    /// Whether the vote requests of this candidacy have been drained: there can be no answers before.
    var hasDrainedVoteRequests = false
    /// The persist that makes this candidacy's own vote durable, once it is handed out.
    var ownVoteSequence: UInt64?
    var isOwnVoteDurable = false

    // Leader.
    var heartbeatDeadline: RaftInstant
    var quorumDeadline: RaftInstant
    /// The entry with which this leadership began.
    var noopIndex: RaftIndex = 0
    var transfer: (target: RaftNodeID, deadline: RaftInstant)?
    var reads = RaftReadQueue()
    var readSequence: UInt64 = 0
    var usesLeases = false
    var lease = RaftLease()
    var thrift: RaftThrift?
    var uncommitted = RaftByteWindow()
    /// When followers are sent the commit index in a message of its own, if no entries have carried it by
    /// then.
    var commitNoticeDeadline: RaftInstant?
    /// The index through which witnesses may discard their logs, as announced by the leader.
    public internal(set) var releasedIndex: RaftIndex = 0
    /// Witnesses may lack entries up to here: what they were told by this leader and by those before it.
    var droppedIndex: RaftIndex = 0
    /// Whether a peer might be due a send.
    var sendsAreDue = false
    var lastTicket: UInt64 = 0

    // The output since the last drain, and what was last reported.
    var output = RaftOutput()
    var reportedHardState: RaftHardState
    var reportedCommitIndex: RaftIndex
    var reportedRole = RaftRole.follower
    var reportedTerm: RaftTerm
    var reportedLeader: RaftNodeID?

    /// Creates the core of a starting node from its persistent state. The commit index and applied
    /// index start at the snapshot, from which the driver first restores the state machine.
    ///
    /// Traps if the configuration or the recovered state is inconsistent: this node is not a
    /// member, a member is listed twice, the heartbeat interval is not shorter than the election
    /// timeout, the log summary is invalid, or the log has entries of a later term than the hard
    /// state.
    public init(
        configuration: RaftCoreConfiguration,
        hardState: RaftHardState,
        log summary: RaftLogSummary,
        now: RaftInstant
    ) {
        Self.check(configuration)
        nodeID = configuration.nodeID
        term = hardState.term
        votedFor = hardState.votedFor
        commitIndex = summary.snapshotIndex
        appliedIndex = summary.snapshotIndex
        snapshotIndex = summary.snapshotIndex
        snapshotTerm = summary.snapshotTerm
        verifiedIndex = summary.snapshotIndex
        mayVote = configuration.mayVote
        self.configuration = configuration
        electionTimeoutNanoseconds = RaftInstant.nanoseconds(in: configuration.electionTimeout)
        heartbeatNanoseconds = RaftInstant.nanoseconds(in: configuration.heartbeatInterval)
        commitNoticeNanoseconds = RaftInstant.nanoseconds(in: configuration.commitNoticeDelay)
        random = RaftRandom(seed: configuration.seed)
        log = RaftLogView(summary)
        durability = RaftDurability(lastIndex: summary.lastIndex)
        memberships =
            summary.memberships.isEmpty
            ? [RaftMembershipEntry(index: 0, membership: configuration.membership)]
            : summary.memberships
        startedAt = now
        electionDeadline = now
        heartbeatDeadline = now
        quorumDeadline = now
        reportedHardState = hardState
        reportedCommitIndex = summary.snapshotIndex
        reportedTerm = hardState.term
        precondition(
            log.lastTerm <= hardState.term,
            "The log ends in term \(log.lastTerm), the hard state in \(hardState.term)")
        followMembership()
        resetElectionTimer(now: now)
        // Nobody else could lead.
        if hasQuorum(own: true, { _ in false }) { electionDeadline = now }
    }

    private static func check(_ configuration: RaftCoreConfiguration) {
        let membership = configuration.membership
        precondition(
            membership.isWellFormed && membership.members.contains(configuration.nodeID),
            "Members are distinct, start at 1, and include the node itself: \(configuration)")
        precondition(
            configuration.heartbeatInterval > .zero
                && configuration.electionTimeout > configuration.heartbeatInterval,
            "0 < heartbeatInterval < electionTimeout: \(configuration)")
        precondition(
            configuration.inFlightMessagesMax > 0 && configuration.inFlightByteCountMax > 0
                && configuration.entriesPerSendMax > 0 && configuration.pendingReadsMax > 0,
            "Limits are above 0: \(configuration)")
    }
}
