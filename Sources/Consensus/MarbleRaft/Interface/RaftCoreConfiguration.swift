/// The settings of a consensus core, which are fixed for its lifetime.
public struct RaftCoreConfiguration: Sendable {
    /// This node's ID; one of `voters` or `learners`.
    public var nodeID: RaftNodeID
    /// The unique IDs of the voters, used if the log contains no membership.
    public var voters: [RaftNodeID]
    /// The IDs of the learners, which replicate the log but do not vote.
    public var learners: [RaftNodeID] = []
    /// The IDs of the voters and learners that store the log but have no state machine
    /// (`RaftMembership.witnesses`).
    public var witnesses: [RaftNodeID] = []
    /// The minimum time without a message from a leader before a follower campaigns. Each timeout
    /// is randomized in [electionTimeout, 2 × electionTimeout) (Raft paper, 5.2).
    public var electionTimeout: Duration
    /// How often a leader sends heartbeats. Well below `electionTimeout`.
    public var heartbeatInterval: Duration
    /// Whether a node runs a pre-vote before it starts an election (Raft thesis, section 9.6).
    public var preVote: Bool
    /// A leader that hears from no quorum for an election timeout steps down (Raft thesis, 6.2).
    public var checkQuorum: Bool
    /// Whether this member abstains from elections for one election timeout after startup, because
    /// a leader's lease may depend on it. Required on all members if any member uses
    /// `RaftCore.setLeaseReads(_:)`.
    public var honorsLeases = false
    /// Appends in flight to one peer before sending to it pauses.
    public var inFlightMessagesMax: Int
    /// Payload bytes in flight to one peer before sending to it pauses. The message that crosses
    /// the bound is still sent.
    public var inFlightByteCountMax: Int
    /// The maximum number of entries in one `RaftSend`.
    public var entriesPerSendMax: Int
    /// How long a leader waits for new entries to carry the commit index to its followers, before
    /// it sends the index in a separate message. Zero sends it immediately.
    public var commitNoticeDelay: Duration
    /// The maximum number of read requests that wait for a quorum at a leader. Further requests are
    /// rejected.
    public var pendingReadsMax: Int
    /// The seed of this node's random numbers. Nodes of a cluster need different seeds.
    public var seed: UInt64
    /// False if this member has lost its disk, or is not yet known to have everything that it
    /// acknowledged. Such a member replicates the log, but never campaigns, grants a vote or counts
    /// toward a quorum. See `RaftCore.allowVoting()`.
    public var mayVote: Bool
    /// The unacknowledged bytes of entries that may delay heartbeats to one peer. Further appends
    /// use `RaftLane.bulk`. The default takes 100 ms at 10 Mbit/s.
    package var controlByteCountMax: Int = 128 << 10
    /// Nil sends every entry to all peers at once.
    package var thrift: RaftThrift.Limits?
    /// A defect that tests of the simulator ask for, to see that it is found.
    package var plantedBug: RaftPlantedBug?

    /// Whether this node is a witness, which never changes. A witness votes, and leads only to
    /// bring a full replica up to date and transfer leadership to it.
    public var isWitness: Bool { witnesses.contains(nodeID) }

    /// The members where the log doesn't say who belongs to the group.
    package var membership: RaftMembership {
        RaftMembership(voters: voters, learners: learners, witnesses: witnesses)
    }

    /// Creates a configuration. The defaults suit a local network.
    public init(
        nodeID: RaftNodeID,
        voters: [RaftNodeID],
        electionTimeout: Duration = .milliseconds(1500),
        heartbeatInterval: Duration = .milliseconds(300),
        preVote: Bool = true,
        checkQuorum: Bool = true,
        inFlightMessagesMax: Int = 256,
        inFlightByteCountMax: Int = 16 << 20,
        entriesPerSendMax: Int = 4096,
        commitNoticeDelay: Duration = .zero,
        pendingReadsMax: Int = 65_536,
        seed: UInt64,
        mayVote: Bool = true
    ) {
        self.nodeID = nodeID
        self.voters = voters
        self.electionTimeout = electionTimeout
        self.heartbeatInterval = heartbeatInterval
        self.preVote = preVote
        self.checkQuorum = checkQuorum
        self.inFlightMessagesMax = inFlightMessagesMax
        self.inFlightByteCountMax = inFlightByteCountMax
        self.entriesPerSendMax = entriesPerSendMax
        self.commitNoticeDelay = commitNoticeDelay
        self.pendingReadsMax = pendingReadsMax
        self.seed = seed
        self.mayVote = mayVote
    }
}

/// Former names.
extension RaftCoreConfiguration {
    /// The former name of `inFlightMessagesMax`.
    @available(*, deprecated, renamed: "inFlightMessagesMax")
    public var maxInFlightMessages: Int {
        get { inFlightMessagesMax }
        set { inFlightMessagesMax = newValue }
    }

    /// The former name of `inFlightByteCountMax`.
    @available(*, deprecated, renamed: "inFlightByteCountMax")
    public var maxInFlightBytes: Int {
        get { inFlightByteCountMax }
        set { inFlightByteCountMax = newValue }
    }

    /// The former name of `entriesPerSendMax`.
    @available(*, deprecated, renamed: "entriesPerSendMax")
    public var maxEntriesPerSend: Int {
        get { entriesPerSendMax }
        set { entriesPerSendMax = newValue }
    }

    /// The former name of `pendingReadsMax`.
    @available(*, deprecated, renamed: "pendingReadsMax")
    public var maxPendingReads: Int {
        get { pendingReadsMax }
        set { pendingReadsMax = newValue }
    }

    /// Creates a configuration with the limits under their former names.
    @available(*, deprecated, message: "the limits' names end in Max")
    @_disfavoredOverload
    public init(
        nodeID: RaftNodeID,
        voters: [RaftNodeID],
        electionTimeout: Duration = .milliseconds(1500),
        heartbeatInterval: Duration = .milliseconds(300),
        preVote: Bool = true,
        checkQuorum: Bool = true,
        maxInFlightMessages: Int = 256,
        maxInFlightBytes: Int = 16 << 20,
        maxEntriesPerSend: Int = 4096,
        commitNoticeDelay: Duration = .zero,
        maxPendingReads: Int = 65_536,
        seed: UInt64,
        mayVote: Bool = true
    ) {
        self.init(
            nodeID: nodeID, voters: voters, electionTimeout: electionTimeout,
            heartbeatInterval: heartbeatInterval, preVote: preVote, checkQuorum: checkQuorum,
            inFlightMessagesMax: maxInFlightMessages, inFlightByteCountMax: maxInFlightBytes,
            entriesPerSendMax: maxEntriesPerSend, commitNoticeDelay: commitNoticeDelay,
            pendingReadsMax: maxPendingReads, seed: seed, mayVote: mayVote)
    }
}
