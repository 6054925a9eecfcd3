/// The consensus of one Raft group on one node, as a value: messages and events in, decisions out. It
/// has no clock, no I/O and no payloads; the driver tells it what happened and when, drains its output
/// (`takeOutput(into:)`), and carries that out.
///
/// Source: D. Ongaro, J. Ousterhout, "In search of an understandable consensus algorithm" (extended
/// version, 2014), and D. Ongaro, "Consensus: bridging theory and practice" (thesis, 2014).
/// `docs/internals/raft.md` says where this differs.
public struct RaftCore: Sendable {
    /// This node's ID.
    public let nodeID: RaftNodeID
    /// What the node does in its term.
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
    /// Whether this node campaigns, votes and counts.
    public internal(set) var mayVote: Bool
    /// Whether this node leads only when no other member can; see `setImpaired(_:now:)`.
    public internal(set) var isImpaired = false

    let configuration: RaftCoreConfiguration
    let electionTimeoutNanoseconds: UInt64
    let heartbeatNanoseconds: UInt64
    let commitNoticeNanoseconds: UInt64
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
    let startedAt: RaftInstant
    /// Election timeouts that this node, impaired, has let pass since it heard a leader.
    var postponedCampaignCount = 0
    /// The log up to here agrees with that of the term's leader. Never below `commitIndex`.
    var verifiedIndex: RaftIndex
    /// The index of an entry that is committed here, while a leader has another entry there. That can only
    /// be when a member has lost what it had acknowledged: this node must stop, as it may be the only one
    /// that has the committed entry.
    public internal(set) var contradictedIndex: RaftIndex?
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
    var uncommitted = RaftByteWindow()
    /// When followers are sent the commit index in a message of its own, if no entries have carried it by
    /// then.
    var commitNoticeDeadline: RaftInstant?
    /// Up to here witnesses may let go of their logs: told by the leader, and as the leader tells them.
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

    /// Creates the core of a node that starts, with what its disk remembers. Commit and applied
    /// index begin at the snapshot; the driver restores the state machine from it first.
    ///
    /// Traps when the configuration or the recovered state contradicts itself: this node isn't among the
    /// members, a member is named twice, the heartbeat interval isn't shorter than the election timeout, the
    /// summary can't be that of a log, or the log has entries of a later term than the hard state.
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
