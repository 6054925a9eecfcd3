extension RaftCore {
    /// The time at which the driver must next call `tick(now:)`. Any input can change it.
    public var nextDeadline: RaftInstant {
        guard role == .leader else { return electionDeadline }
        var deadline = heartbeatDeadline
        if configuration.checkQuorum { deadline = min(deadline, quorumDeadline) }
        if let transfer { deadline = min(deadline, transfer.deadline) }
        if let commitNoticeDeadline { deadline = min(deadline, commitNoticeDeadline) }
        if let fullRound = thrift?.deadline { deadline = min(deadline, fullRound) }
        return deadline
    }

    /// Tells the core the time, and runs the timers that have expired. Does nothing before `nextDeadline`.
    public mutating func tick(now: RaftInstant) {
        guard role == .leader else {
            if now >= electionDeadline { electionTimedOut(now: now) }
            return
        }
        if now >= quorumDeadline {
            quorumDeadline = now.advanced(byNanoseconds: electionTimeoutNanoseconds)
            if configuration.checkQuorum, !heardFromQuorum() {
                becomeFollower(term: term, leader: nil, now: now)
                return
            }
        }
        if let transfer, now >= transfer.deadline {
            self.transfer = nil
        }
        if let deadline = commitNoticeDeadline, now >= deadline {
            commitNoticeDeadline = nil
            makeCommitNoticeDue()
        }
        if let deadline = thrift?.deadline, now >= deadline { beginFullRound(now: now) }
        if now >= heartbeatDeadline {
            heartbeatDeadline = now.advanced(byNanoseconds: heartbeatNanoseconds)
            beginLeaseRound(now: now)
            releaseWitnessLogs()
            broadcastHeartbeat()
            handOverIfUnfit(now: now)
        }
    }

    /// Draws a new timeout in [electionTimeout, 2 × electionTimeout) and starts it (paper, 5.2).
    mutating func resetElectionTimer(now: RaftInstant) {
        let (timeout, overflow) = electionTimeoutNanoseconds.addingReportingOverflow(
            random.next(below: max(1, electionTimeoutNanoseconds)))
        randomizedTimeoutNanoseconds = overflow ? .max : timeout
        electionDeadline = now.advanced(byNanoseconds: randomizedTimeoutNanoseconds)
    }

    /// The leader was heard: restarts the election timer, with the same timeout.
    mutating func noteLeaderContact(now: RaftInstant) {
        lastLeaderContact = now
        postponedCampaignCount = 0
        fastElectionWaitNanoseconds = nil
        electionDeadline = now.advanced(byNanoseconds: randomizedTimeoutNanoseconds)
    }

    /// Whether a leader was heard within the shortest election timeout, so that nobody has reason
    /// to campaign (thesis, section 4.2.3).
    func hearsLeader(now: RaftInstant) -> Bool {
        if role == .leader { return configuration.checkQuorum }
        guard configuration.preVote || configuration.checkQuorum else { return false }
        if mayHaveFollowed(now: now) { return true }
        guard leader != nil, let lastLeaderContact else { return false }
        return now < lastLeaderContact.advanced(byNanoseconds: electionTimeoutNanoseconds)
    }

    /// Whether a quorum spoke since the last time this was asked.
    private mutating func heardFromQuorum() -> Bool {
        defer { for position in peers.indices { peers[position].recentlyActive = false } }
        return hasQuorum(own: mayVote) { $0.recentlyActive && $0.countsForQuorum }
    }

    private mutating func electionTimedOut(now: RaftInstant) {
        if mayVote, mayCampaign, installing == nil, !postponesCampaign() {
            if configuration.preVote {
                becomePreCandidate(now: now)
            } else {
                becomeCandidate(isLeadershipTransfer: false, now: now)
            }
        } else {
            leader = nil
            resetElectionTimer(now: now)
        }
    }
}
