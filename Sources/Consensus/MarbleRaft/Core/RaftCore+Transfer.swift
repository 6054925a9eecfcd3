extension RaftCore {
    /// Returns the candidates for a leadership transfer, best first. The result is empty unless
    /// this node is the leader.
    ///
    /// A candidate may vote, is not a witness, is connected, has responded within an election
    /// timeout, and needs no snapshot. Candidates are ranked first by not being impaired, then by
    /// responding promptly to heartbeats, and then by the length of their logs.
    public func successors(now: RaftInstant) -> [RaftNodeID] {
        guard role == .leader else { return [] }
        let candidates = peers.filter { peer in
            guard let lastHeard = peer.lastHeard else { return false }
            return maySucceed(peer) && peer.state != .snapshot
                && now < lastHeard.advanced(byNanoseconds: electionTimeoutNanoseconds)
        }
        func isPrompt(_ peer: RaftPeer) -> Bool {
            peer.lastHeard.map { now < $0.advanced(byNanoseconds: heartbeatNanoseconds * 2) }
                ?? false
        }
        return candidates.sorted { first, second in
            let isSecondImpaired = second.isImpaired == true
            guard (first.isImpaired == true) == isSecondImpaired else { return isSecondImpaired }
            guard isPrompt(first) == isPrompt(second) else { return isPrompt(first) }
            return first.matchIndex > second.matchIndex
        }.map(\.id)
    }

    /// A witness also takes a voter that is leaving: those that come may need a snapshot, and it has none.
    private func maySucceed(_ peer: RaftPeer) -> Bool {
        peer.countsForQuorum && !peer.isWitness
            && (configuration.isWitness ? peer.isElector : peer.isVoter)
    }

    /// Transfers leadership to `target` (thesis, section 3.10). The leader rejects proposals,
    /// brings the target up to date, and instructs it to campaign. If the target has not won within
    /// an election timeout, this node remains the leader.
    ///
    /// - Returns: The reason for rejecting the transfer, or nil if it has started.
    public mutating func transferLeadership(
        to target: RaftNodeID, now: RaftInstant
    ) -> RaftTransferRejection? {
        guard role == .leader else { return .notLeader(leader: leader) }
        guard target != nodeID else { return .alreadyLeader }
        guard let position = position(of: target) else { return .unknownTarget(target) }
        guard maySucceed(peers[position]) else { return .targetMayNotVote(target) }
        if let transfer {
            return transfer.target == target ? nil : .transferring(to: transfer.target)
        }
        transfer = (target, now.advanced(byNanoseconds: electionTimeoutNanoseconds))
        beginFullRound(now: now)
        finishTransferIfCaughtUp(position)
        return nil
    }

    /// Tells the target of a transfer to campaign as soon as it has the whole log.
    mutating func finishTransferIfCaughtUp(_ peer: Int) {
        guard let transfer, transfer.target == peers[peer].id,
            peers[peer].matchIndex == lastIndex
        else { return }
        lease.giveAway()
        send(.timeoutNow, to: transfer.target)
    }

    // MARK: Impaired nodes

    /// Reports whether a fault, such as a full disk, prevents this node from working as the leader.
    ///
    /// An impaired node transfers leadership to a healthy member, and lets other members campaign
    /// first. It leads only if no other member can. It follows and votes as usual.
    public mutating func setImpaired(_ isImpaired: Bool, now: RaftInstant) {
        self.isImpaired = isImpaired
        handOverIfUnfit(now: now)
    }

    /// Transfers the leadership of an impaired leader to a member that has said that it isn't impaired
    /// itself, and that of a witness to any member with a state.
    mutating func handOverIfUnfit(now: RaftInstant) {
        guard role == .leader, isImpaired || configuration.isWitness, transfer == nil,
            let successor = successors(now: now).first,
            let position = position(of: successor),
            configuration.isWitness || peers[position].isImpaired == false
        else { return }
        _ = transferLeadership(to: successor, now: now)
    }

    /// Makes an impaired leader a follower, if the other members can commit without it. Unlike a transfer, this needs no entry from
    /// its log.
    package mutating func stepDownIfDispensable(now: RaftInstant) {
        guard role == .leader, isImpaired, hasWritingQuorum else { return }
        becomeFollower(term: term, leader: nil, now: now)
    }

    /// Whether an impaired node, or a witness, leaves this election to the others. After two timeouts without any
    /// leader none of them seems to be able to win one.
    mutating func postponesCampaign() -> Bool {
        guard isImpaired || configuration.isWitness,
            postponedCampaignCount < Self.postponedCampaignCountMax,
            peers.contains(where: \.isElector)
        else {
            return false
        }
        postponedCampaignCount += 1
        return true
    }

    static let postponedCampaignCountMax = 2
}
