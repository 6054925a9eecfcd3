/// A message from one core to another. The driver carries it; for `appendRequest` it also carries the
/// payloads of the entries. Messages may be lost, duplicated, delayed and reordered.
public struct RaftMessage: Equatable, Sendable {
    /// The sender.
    public var from: RaftNodeID
    /// The receiver.
    public var to: RaftNodeID
    /// The sender's term. In a pre-vote request, and in a response that grants it, the term in
    /// which the requester would campaign.
    public var term: RaftTerm
    /// The message's kind and content.
    public var body: Body
    /// Whether the sender should lead only if no other member can, because its disk is full or
    /// unreadable. Set only in heartbeat responses.
    public var isImpaired: Bool
    /// Makes a read index request ask for a new entry, after which its sender may vote again, and marks the response. Drivers
    /// handle these messages themselves.
    package var isRejoin: Bool = false
    /// The index through which enough full replicas have the log that a witness may discard it. Set
    /// only in heartbeats to witnesses.
    public var releasedIndex: RaftIndex
    /// The last unacknowledged entry on the bulk lane to the receiver; 0 for none. Set only in heartbeats.
    package var transitIndex: RaftIndex = 0
    /// Set only in read index requests and responses.
    package var readEvidence: RaftReadEvidence = RaftReadEvidence()

    /// Creates a message.
    public init(
        from: RaftNodeID, to: RaftNodeID, term: RaftTerm, body: Body, isImpaired: Bool = false,
        releasedIndex: RaftIndex = 0
    ) {
        self.isImpaired = isImpaired
        self.releasedIndex = releasedIndex
        self.from = from
        self.to = to
        self.term = term
        self.body = body
    }

    /// The kinds of message.
    #if hasAttribute(nonexhaustive)
        @nonexhaustive(warn)
    #endif
    public enum Body: Equatable, Sendable {
        /// Requests a pre-vote for a node whose log ends at (lastIndex, lastTerm) (thesis, section
        /// 9.6).
        case preVoteRequest(lastIndex: RaftIndex, lastTerm: RaftTerm)
        /// Answers a pre-vote request.
        case preVoteResponse(granted: Bool)
        /// Requests a vote for a candidate whose log ends at (lastIndex, lastTerm) (paper, section
        /// 5.2). With `isLeadershipTransfer`, even nodes with a live leader respond (thesis,
        /// 4.2.3).
        case voteRequest(lastIndex: RaftIndex, lastTerm: RaftTerm, isLeadershipTransfer: Bool)
        /// Answers a vote request.
        case voteResponse(granted: Bool)
        /// Entries to store, or a probe without entries (paper, section 5.3).
        case appendRequest(RaftAppend)
        /// Answers an append request.
        case appendResponse(RaftAppendResponse)
        /// Asserts leadership. The receiver may commit up to `commitIndex`. `readSequence`
        /// identifies the read round that a response confirms (thesis, section 6.4).
        case heartbeat(commitIndex: RaftIndex, readSequence: UInt64)
        /// Answers a heartbeat. `lastIndex` is the last entry that the sender knows to agree with the
        /// leader's log in this term, durable or not; `countsForQuorum` is false from a member that
        /// may not vote.
        case heartbeatResponse(
            readSequence: UInt64, lastIndex: RaftIndex, countsForQuorum: Bool)
        /// Offers the snapshot at `index` to a follower whose next entry has been compacted. The
        /// follower pulls the snapshot (paper, section 7).
        case snapshotOffer(index: RaftIndex, term: RaftTerm)
        /// Answers an offer: the receiver's state now covers `index`, or the installation failed.
        case snapshotResponse(installed: Bool, index: RaftIndex)
        /// Instructs the receiver to campaign immediately (thesis, section 3.10).
        case timeoutNow
        /// A follower asks its leader for a read index.
        case readIndexRequest(context: UInt64)
        /// Answers a read index request. A nil index means that the request was rejected and can be
        /// retried.
        case readIndexResponse(context: UInt64, index: RaftIndex?)
    }
}

/// What a read index request or response contributes to a quorum. Without it, a follower's read
/// is still correct, but takes two round trips.
package struct RaftReadEvidence: Equatable, Sendable {
    /// Whether the sender may vote, so that the message's term counts toward a quorum.
    package var isCounted: Bool
    /// Whether the requester collects the quorum itself.
    package var isPoll: Bool
    /// In a leader's answer to a poll, its commit index, which no quorum has confirmed yet; otherwise 0.
    package var commitIndex: RaftIndex

    package init(isCounted: Bool = false, isPoll: Bool = false, commitIndex: RaftIndex = 0) {
        self.isCounted = isCounted
        self.isPoll = isPoll
        self.commitIndex = commitIndex
    }
}
