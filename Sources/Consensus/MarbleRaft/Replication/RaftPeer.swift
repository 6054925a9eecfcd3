/// Another member, as a candidate and a leader see it (`tracker.Progress` to readers of etcd's Raft).
struct RaftPeer: Sendable {
    let id: RaftNodeID
    /// Whether it is among the voters, and, while these change, among those of before.
    var isVoter = false
    var isOutgoingVoter = false
    var isWitness = false

    /// The answer to this node's last request for a vote or pre-vote.
    var vote: Bool?

    /// The last entry that the peer has durably and that agrees with the leader's log.
    var matchIndex: RaftIndex = 0
    /// The part of `matchIndex` that counts in quorums: 0 while the peer may not vote.
    var quorumMatchIndex: RaftIndex = 0
    var nextIndex: RaftIndex = 1
    var state = RaftProgress.State.probe
    /// Nothing is sent until the peer answers: a probe is out, or the driver couldn't send.
    var isPaused = false
    /// An append without entries is due, to find out whether what was sent arrived.
    var needsProbe = false
    var recentlyActive = false
    /// When the peer last answered this leader; nil before its first answer, and after its connection
    /// broke.
    var lastHeard: RaftInstant?
    var countsForQuorum = true
    /// Whether the peer says that it is impaired; nil before it has answered a heartbeat of this
    /// leadership.
    var isImpaired: Bool?
    /// The latest round of reads that the peer confirmed.
    var readSequence: UInt64 = 0
    /// The ticket of the `RaftSend` that the driver is working on; 0 for none.
    var ticket: UInt64 = 0
    /// The last entry of that send.
    var offeredLastIndex: RaftIndex = 0
    /// The commit index that goes with that send, and the one that went with the last.
    var offeredCommitIndex: RaftIndex = 0
    var sentCommitIndex: RaftIndex = 0
    /// Whether an append without entries is worth sending for what it says of the commit index.
    var owesCommitNotice = false
    /// Whether the peer takes part in thrifty rounds (`RaftThrift`).
    var isChosen: Bool = false
    /// A read on the peer may need the entries through this one.
    var awaitedIndex: RaftIndex = 0
    var inFlight = RaftByteWindow()
    var link = RaftPeerLink()
    var bulk = BulkLane()
    /// The snapshot that the peer was offered, and how often it has failed to install it.
    var offeredSnapshot: (index: RaftIndex, term: RaftTerm, failureCount: Int)?

    /// This leader's use of `RaftLane.bulk`.
    struct BulkLane: Sendable {
        /// The last entry that was routed to the lane. Appends follow it there until it is acknowledged.
        var lastIndex: RaftIndex = 0
        /// Until then, small appends use the lane too.
        var keptUntil = RaftInstant(nanoseconds: 0)
        /// From then on, entries that are still unacknowledged may have been lost.
        var probeAt = RaftInstant(nanoseconds: 0)
    }

    var isElector: Bool { isVoter || isOutgoingVoter }

    /// The last unacknowledged entry that heartbeats can overtake; 0 for none.
    var transitIndex: RaftIndex {
        state == .replicate && matchIndex < bulk.lastIndex ? bulk.lastIndex : 0
    }

    /// Whether the peer needs a snapshot, and hasn't been offered one.
    var awaitsSnapshot: Bool { state == .snapshot && offeredSnapshot == nil }

    init(id: RaftNodeID) {
        self.id = id
    }

    /// Whether the peer lacks only deferred entries that nobody waits for.
    func canWait(from deferredIndex: RaftIndex) -> Bool {
        nextIndex >= deferredIndex && nextIndex > awaitedIndex && !isChosen && state == .replicate
            && !needsProbe && !link.isDistant
    }

    /// Forgets everything of an earlier leadership.
    mutating func resetForLeadership(nextIndex: RaftIndex) {
        matchIndex = 0
        quorumMatchIndex = 0
        recentlyActive = false
        lastHeard = nil
        countsForQuorum = true
        isImpaired = nil
        readSequence = 0
        offeredCommitIndex = 0
        sentCommitIndex = 0
        owesCommitNotice = false
        (isChosen, awaitedIndex) = (false, 0)
        bulk = BulkLane()
        becomeProbe(nextIndex: nextIndex)
    }

    mutating func becomeProbe(nextIndex: RaftIndex) {
        state = .probe
        self.nextIndex = nextIndex
        isPaused = false
        needsProbe = false
        ticket = 0
        inFlight.removeAll()
        offeredSnapshot = nil
    }

    mutating func becomeReplicate() {
        becomeProbe(nextIndex: matchIndex + 1)
        state = .replicate
    }

    mutating func becomeSnapshot() {
        becomeProbe(nextIndex: nextIndex)
        state = .snapshot
    }

    /// After so many failed installations of a snapshot, the peer is offered the newest one instead.
    static let snapshotFailureCountMax = 3
}
