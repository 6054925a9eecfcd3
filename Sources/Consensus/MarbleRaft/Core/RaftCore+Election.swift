extension RaftCore {
    /// Allows this node to vote, campaign and count toward quorums. The driver calls this method
    /// once enough peers have responded and none of them knows of votes or entries that this node
    /// has lost.
    public mutating func allowVoting() {
        mayVote = true
    }

    /// Makes a newly started node campaign after one to two heartbeat intervals instead of an
    /// election timeout, unless it hears from a leader first. The node begins with a pre-vote, so
    /// it cannot disrupt a live leader.
    public mutating func hastenFirstElection(now: RaftInstant) {
        guard lastLeaderContact == nil else { return }
        hastenElection(now: now)
    }

    /// Reports that a peer's process appears to have exited, because nothing listens at its
    /// address.
    ///
    /// If the peer was the leader, this node campaigns after one to two heartbeat intervals instead
    /// of an election timeout, and grants votes to others, unless it hears from the peer again.
    public mutating func peerHasEnded(_ peer: RaftNodeID, now: RaftInstant) {
        guard role == .follower, leader == peer, !configuration.honorsLeases else { return }
        lastLeaderContact = nil
        hastenElection(now: now)
    }

    private mutating func hastenElection(now: RaftInstant) {
        guard configuration.preVote, mayVote, isElector, role == .follower,
            !configuration.isWitness, !configuration.honorsLeases
        else { return }
        campaignSoon(after: heartbeatNanoseconds, now: now)
    }

    /// Repeats a fast election that a peer has rejected, as in a split vote. The wait doubles with
    /// each rejection, until it reaches the election timeout.
    private mutating func repeatFastElection(now: RaftInstant) {
        guard let wait = fastElectionWaitNanoseconds, wait < electionTimeoutNanoseconds / 2 else {
            return
        }
        campaignSoon(after: 2 * wait, now: now)
    }

    /// Campaigns after a random time between `wait` and twice that, unless the timer ends earlier.
    private mutating func campaignSoon(after wait: UInt64, now: RaftInstant) {
        fastElectionWaitNanoseconds = wait
        let deadline = now.advanced(byNanoseconds: wait + random.next(below: max(1, wait)))
        electionDeadline = min(electionDeadline, deadline)
    }

    /// Prevents this node from voting, campaigning and counting toward quorums, because it has lost
    /// votes or entries. A leader or candidate becomes a follower.
    public mutating func forbidVoting(now: RaftInstant) {
        guard mayVote else { return }
        mayVote = false
        if role != .follower { becomeFollower(term: term, leader: nil, now: now) }
    }

    /// Follows `leader` (nil: nobody yet) in `term`, which is this term or a later one.
    mutating func becomeFollower(
        term newTerm: RaftTerm, leader newLeader: RaftNodeID?, now: RaftInstant
    ) {
        invariant(newTerm >= term, "terms never go back")
        if newTerm > term {
            forgetFollowerReads()
            term = newTerm
            votedFor = nil
            verifiedIndex = commitIndex
        }
        if role == .leader { abdicate() }
        // A follower that learns of a later term keeps its election timer running: only a message from a
        // leader or a granted vote restarts it.
        if role != .follower { resetElectionTimer(now: now) }
        role = .follower
        leader = newLeader
    }

    mutating func becomePreCandidate(now: RaftInstant) {
        beginBallot(now: now)
        role = .preCandidate
        guard !tally(now: now) else { return }
        for position in peers.indices where peers[position].isElector {
            output.messages.append(
                RaftMessage(
                    from: nodeID, to: peers[position].id, term: term + 1,
                    body: .preVoteRequest(lastIndex: lastIndex, lastTerm: log.lastTerm)))
        }
    }

    mutating func becomeCandidate(isLeadershipTransfer: Bool, now: RaftInstant) {
        beginBallot(now: now)
        role = .candidate
        forgetFollowerReads()
        term += 1
        votedFor = nodeID
        verifiedIndex = commitIndex
        hasDrainedVoteRequests = false
        ownVoteSequence = nil
        isOwnVoteDurable = false
        guard !tally(now: now) else { return }
        for position in peers.indices where peers[position].isElector {
            sendAfterPersist(
                .voteRequest(
                    lastIndex: lastIndex, lastTerm: log.lastTerm,
                    isLeadershipTransfer: isLeadershipTransfer),
                to: peers[position].id)
        }
    }

    private mutating func beginBallot(now: RaftInstant) {
        invariant(
            mayVote && mayCampaign && installing == nil && role != .leader, "only a voter campaigns"
        )
        leader = nil
        for position in peers.indices { peers[position].vote = nil }
        resetElectionTimer(now: now)
    }

    /// Counts the votes of this round, and changes the role if they decide it. Returns whether they do.
    @discardableResult
    private mutating func tally(now: RaftInstant) -> Bool {
        if hasQuorum(own: true, { $0.vote == true }) {
            if role == .preCandidate {
                becomeCandidate(isLeadershipTransfer: false, now: now)
            } else if !peers.isEmpty, !isOwnVoteDurable, hasQuorum(own: true, { _ in false }) {
                // Others only follow, and would get entries of a term that a crash here could give away again.
                return false
            } else {
                becomeLeader(now: now)
            }
            return true
        }
        guard !hasQuorum(own: true, { $0.vote != false }) else { return false }
        role = .follower
        return true
    }

    /// Counts this node's own vote once it is durable, where no other one is needed.
    mutating func countOwnVote(persisted sequence: UInt64, now: RaftInstant) {
        guard role == .candidate, !isOwnVoteDurable, let own = ownVoteSequence, sequence >= own
        else { return }
        isOwnVoteDurable = true
        tally(now: now)
    }

    /// Begins a term's leadership with an entry of its own, so that entries of earlier terms can
    /// be committed with it (paper, sections 5.4.2 and 8).
    private mutating func becomeLeader(now: RaftInstant) {
        role = .leader
        leader = nodeID
        fastElectionWaitNanoseconds = nil
        for position in peers.indices {
            peers[position].resetForLeadership(nextIndex: lastIndex + 1)
        }
        noopIndex = lastIndex + 1
        log.append(through: noopIndex, term: term)
        output.leaderNoop = (noopIndex, term)
        readSequence = 0
        lease = RaftLease()
        thrift = configuration.thrift.map { [heartbeatNanoseconds] in
            RaftThrift($0, heartbeatNanoseconds: heartbeatNanoseconds)
        }
        releasedIndex = 0
        droppedIndex = noopIndex - 1
        heartbeatDeadline = now.advanced(byNanoseconds: heartbeatNanoseconds)
        quorumDeadline = now.advanced(byNanoseconds: electionTimeoutNanoseconds)
        sendsAreDue = true
    }

    /// Refuses the reads that wait, and drops the state that only a leader has.
    private mutating func abdicate() {
        failReads()
        transfer = nil
        commitNoticeDeadline = nil
        uncommitted.removeAll()
        sendsAreDue = false
    }

    // MARK: Requests

    /// Answers whether this node would vote for the sender in the term of the request. The answer is no
    /// promise, so nothing needs to be durable.
    mutating func answerPreVote(
        _ message: RaftMessage, lastIndex: RaftIndex, lastTerm: RaftTerm, now: RaftInstant
    ) {
        let isFree =
            mayVote && message.term > term && role != .leader && !hearsLeader(now: now)
        let granted = isFree && isUpToDate(lastIndex: lastIndex, lastTerm: lastTerm)
        if isFree, !granted { campaignForOther(now: now) }
        output.messages.append(
            RaftMessage(
                from: nodeID, to: message.from, term: granted ? message.term : term,
                body: .preVoteResponse(granted: granted)))
    }

    /// Answers a vote request of this term (paper, sections 5.2 and 5.4.1).
    mutating func answerVote(
        from candidate: RaftNodeID, lastIndex: RaftIndex, lastTerm: RaftTerm, now: RaftInstant
    ) {
        let isFree =
            votedFor == nil && leader == nil || votedFor == candidate
            || configuration.plantedBug == .votesTwice
        guard mayVote, isFree, isUpToDate(lastIndex: lastIndex, lastTerm: lastTerm) else {
            if mayVote, isFree { campaignForOther(now: now) }
            send(.voteResponse(granted: false), to: candidate)
            return
        }
        votedFor = candidate
        resetElectionTimer(now: now)
        sendAfterPersist(.voteResponse(granted: true), to: candidate)
    }

    /// Whether a log whose last entry is (`lastIndex`, `lastTerm`) is at least as up-to-date as this node's
    /// (paper, section 5.4.1).
    private func isUpToDate(lastIndex: RaftIndex, lastTerm: RaftTerm) -> Bool {
        lastTerm > log.lastTerm || lastTerm == log.lastTerm && lastIndex >= self.lastIndex
    }

    /// The leader transfers its leadership to this node, which campaigns at once, without a pre-vote
    /// (thesis, section 3.10).
    mutating func takeTimeoutNow(from sender: RaftNodeID, now: RaftInstant) {
        guard follow(sender, now: now), mayVote, isElector, installing == nil,
            !configuration.isWitness
        else { return }
        becomeCandidate(isLeadershipTransfer: true, now: now)
    }

    // MARK: Responses

    mutating func takePreVoteResponse(
        _ sender: Int, term responseTerm: RaftTerm, granted: Bool, now: RaftInstant
    ) {
        guard role == .preCandidate, responseTerm == (granted ? term + 1 : term) else { return }
        peers[sender].vote = granted
        if !granted { repeatFastElection(now: now) }
        tally(now: now)
    }

    mutating func takeVoteResponse(_ sender: Int, granted: Bool, now: RaftInstant) {
        guard role == .candidate, hasDrainedVoteRequests else { return }
        peers[sender].vote = granted
        if !granted { repeatFastElection(now: now) }
        tally(now: now)
    }
}
