extension RaftCore {
    /// Appends `count` entries with `byteCount` bytes of payload to the log, as one batch.
    ///
    /// - Returns: The index of the first entry; the driver stores the payloads. A new leader
    ///   rejects proposals until its `leaderNoop` has been drained, so that the driver receives
    ///   entries in order.
    public mutating func propose(
        count: Int, byteCount: Int, now: RaftInstant
    ) -> Result<RaftIndex, RaftProposalRejection> {
        precondition(count > 0 && byteCount >= 0, "A proposal has entries")
        guard role == .leader else { return .failure(.notLeader(leader: leader)) }
        guard output.leaderNoop == nil else { return .failure(.notLeader(leader: nil)) }
        guard transfer == nil, !configuration.isWitness else { return .failure(.transferring) }
        let first = lastIndex + 1
        log.append(through: lastIndex + RaftIndex(count), term: term)
        uncommitted.add(lastIndex: lastIndex, byteCount: byteCount)
        thrift?.proposed(first: first, count: count, byteCount: byteCount, now: now)
        sendsAreDue = true
        return .success(first)
    }

    /// Reports that all persists up to and including the given sequence number are durable.
    ///
    /// - Parameters:
    ///   - sequence: The sequence number of a `RaftPersist`.
    ///   - lastIndex: The last durable entry, if later entries are delayed, for example by a full
    ///     disk. Report those in a later call, which may have the same `sequence`.
    ///   - now: The current time.
    public mutating func persisted(
        sequence: UInt64, through lastIndex: RaftIndex = .max, now: RaftInstant
    ) {
        durability.persisted(through: sequence, entriesThrough: lastIndex)
        countOwnVote(persisted: sequence, now: now)
        if role == .leader { commitByQuorum(now: now) }
    }

    /// The state machine has applied the entries up to and including `index`.
    public mutating func applied(through index: RaftIndex) {
        invariant(index <= commitIndex, "only committed entries are applied")
        appliedIndex = max(appliedIndex, index)
    }

    /// Commits what a quorum has made durable, if it is of this term (paper, sections 5.3, 5.4.2).
    private mutating func commitByQuorum(now: RaftInstant) {
        let index = quorumMatchIndex()
        guard index > commitIndex else { return }
        guard index >= noopIndex || configuration.plantedBug == .commitsOlderTermByCount else {
            return
        }
        commit(through: index)
        uncommitted.release(through: index)
        let noticeNanoseconds: UInt64 = max(
            commitNoticeNanoseconds * commitNoticeDelayFactor, chooseQuorum(now: now))
        defer { resignIfRemoved(now: now) }
        if commitNoticeNanoseconds == 0 {
            makeCommitNoticeDue()
        } else if commitNoticeDeadline == nil {
            commitNoticeDeadline = now.advanced(byNanoseconds: noticeNanoseconds)
        }
    }

    /// Gives the next thrifty rounds to the peers that have just committed, and returns how long their commit notice may wait.
    ///
    /// A witness is left out, so that the newest entries don't depend on it. A distant peer is too, because the wait for a
    /// replacement would be long.
    private mutating func chooseQuorum(now: RaftInstant) -> UInt64 {
        guard thrift != nil else { return 0 }
        thrift?.committed(through: commitIndex, now: now)
        for position in peers.indices {
            peers[position].isChosen =
                peers[position].quorumMatchIndex >= commitIndex && peers[position].isElector
                && !peers[position].isWitness && !peers[position].link.isDistant
        }
        guard let delay = thrift?.noticeNanoseconds, delay > 0, hasChosenQuorum else { return 0 }
        return delay
    }

    /// Whether the chosen peers suffice for the next commit.
    var hasChosenQuorum: Bool {
        hasQuorum(own: mayVote) {
            $0.isChosen && $0.state == .replicate && !$0.isPaused && $0.countsForQuorum
        }
    }

    /// Sends the deferred entries to all peers.
    mutating func beginFullRound(now: RaftInstant) {
        guard thrift?.deferred != nil else { return }
        thrift?.beginFullRound(now: now)
        sendsAreDue = true
    }

    /// Makes a notice of the commit index due to every peer. It goes out with entries, or in an append
    /// without any.
    mutating func makeCommitNoticeDue() {
        for position in peers.indices { peers[position].owesCommitNotice = true }
        sendsAreDue = true
    }

    /// The last entry that is durable on a quorum: the quorum-th largest of the members' durable indices.
    private func quorumMatchIndex() -> RaftIndex {
        let own = mayVote ? persistedIndex : 0
        var best = hasQuorum(at: own) ? own : 0
        for position in peers.indices {
            let index = peers[position].quorumMatchIndex
            if index > best, hasQuorum(at: index) { best = index }
        }
        return best
    }

    private func hasQuorum(at index: RaftIndex) -> Bool {
        hasQuorum(own: mayVote && persistedIndex >= index) { $0.quorumMatchIndex >= index }
    }

    mutating func broadcastHeartbeat() {
        for position in peers.indices { sendHeartbeat(to: position) }
    }

    mutating func sendHeartbeat(to peer: Int) {
        var message = RaftMessage(
            from: nodeID, to: peers[peer].id, term: term,
            body: .heartbeat(
                commitIndex: min(peers[peer].matchIndex, commitIndex), readSequence: readSequence),
            releasedIndex: peers[peer].isWitness ? releasedIndex : 0)
        message.transitIndex = peers[peer].transitIndex
        output.messages.append(message)
    }

    // MARK: What peers answer

    mutating func takeProgress(_ body: RaftMessage.Body, from peer: Int, now: RaftInstant) {
        peers[peer].recentlyActive = true
        peers[peer].lastHeard = now
        switch body {
        case .appendResponse(let response):
            note(countsForQuorum: response.countsForQuorum, of: peer)
            switch response.outcome {
            case .accepted(let matchIndex):
                if matchIndex > peers[peer].matchIndex { postponeBulkProbe(of: peer, now: now) }
                takeAccepted(matchIndex, from: peer, now: now)
            case .rejected(let previousIndex, let hintIndex, let hintTerm, _):
                takeRejected(
                    previousIndex: previousIndex, hintIndex: hintIndex, hintTerm: hintTerm,
                    from: peer)
            }
        case .heartbeatResponse(let readSequence, let lastIndex, let countsForQuorum):
            note(countsForQuorum: countsForQuorum, of: peer)
            takeHeartbeatResponse(
                readSequence: readSequence, lastIndex: lastIndex, from: peer, now: now)
        case .snapshotResponse(let installed, let index):
            takeSnapshotResponse(from: peer, installed: installed, index: index)
        default:
            break
        }
    }

    private mutating func note(countsForQuorum: Bool, of peer: Int) {
        peers[peer].countsForQuorum = countsForQuorum
        if !countsForQuorum {
            peers[peer].quorumMatchIndex = 0
            peers[peer].readSequence = 0
        }
    }

    private mutating func takeAccepted(
        _ matchIndex: RaftIndex, from peer: Int, now: RaftInstant
    ) {
        guard matchIndex <= lastIndex else { return }
        peers[peer].matchIndex = max(peers[peer].matchIndex, matchIndex)
        peers[peer].isPaused = false
        sendsAreDue = true
        switch peers[peer].state {
        case .probe:
            peers[peer].becomeReplicate()
        case .replicate:
            peers[peer].inFlight.release(through: matchIndex)
            if peers[peer].matchIndex >= peers[peer].nextIndex {
                // This answers a message that was sent before the last probe: the send that the driver is
                // working on, if any, is out of date.
                peers[peer].nextIndex = peers[peer].matchIndex + 1
                peers[peer].ticket = 0
            }
        case .snapshot:
            if peers[peer].matchIndex >= log.baseIndex { peers[peer].becomeReplicate() }
        }
        if peers[peer].countsForQuorum, matchIndex > peers[peer].quorumMatchIndex {
            peers[peer].quorumMatchIndex = matchIndex
            commitByQuorum(now: now)
        }
        finishTransferIfCaughtUp(peer)
        if configuration.isWitness { handOverIfUnfit(now: now) }
    }

    /// The logs differ at `previousIndex`: probe at the highest index where they can still agree.
    private mutating func takeRejected(
        previousIndex: RaftIndex, hintIndex: RaftIndex, hintTerm: RaftTerm, from peer: Int
    ) {
        if !peers[peer].countsForQuorum { lowerMatch(to: hintIndex, of: peer) }
        // A peer has what it has acknowledged, so a rejection of that is an old one.
        guard previousIndex > peers[peer].matchIndex else { return }
        switch peers[peer].state {
        case .snapshot:
            return
        case .probe:
            guard previousIndex == peers[peer].nextIndex - 1 else { return }
        case .replicate:
            guard previousIndex < peers[peer].nextIndex else { return }
        }
        let agreement = log.lastPossibleAgreement(atMost: hintIndex, term: hintTerm)
        let next = min(previousIndex, agreement.index + 1)
        peers[peer].becomeProbe(nextIndex: max(peers[peer].matchIndex + 1, next))
        sendsAreDue = true
    }

    private mutating func takeHeartbeatResponse(
        readSequence: UInt64, lastIndex peerLastIndex: RaftIndex, from peer: Int, now: RaftInstant
    ) {
        peers[peer].isPaused = false
        sendsAreDue = true
        if peers[peer].countsForQuorum, readSequence <= self.readSequence {
            peers[peer].readSequence = max(peers[peer].readSequence, readSequence)
            answerConfirmedReads()
            extendLease()
        } else if !peers[peer].countsForQuorum {
            lowerMatch(to: peerLastIndex, of: peer)
        }
        switch peers[peer].state {
        case .snapshot:
            if peerLastIndex >= log.baseIndex {
                peers[peer].becomeProbe(nextIndex: min(peerLastIndex, lastIndex) + 1)
            } else if configuration.isWitness {
                // It has none to offer, and the peer may have more entries than it knows to agree.
                peers[peer].becomeProbe(nextIndex: lastIndex + 1)
            } else {
                offerSnapshot(to: peer)
            }
        case .probe, .replicate:
            // An append is unanswered, or was lost on the way: send an append without entries, whose answer
            // tells what the peer has. It follows the last entry that was sent, so the peer usually accepts
            // it.
            let sent = peers[peer].nextIndex - 1
            let isUncounted =
                peers[peer].countsForQuorum
                && peers[peer].quorumMatchIndex < peers[peer].matchIndex
            if peers[peer].matchIndex < sent || peerLastIndex < sent || isUncounted,
                suspectsLoss(at: peer, now: now)
            {
                peers[peer].needsProbe = true
            }
        }
        finishTransferIfCaughtUp(peer)
    }

    /// Lowers the match index of a member that doesn't count in quorums: it may have lost what it once
    /// acknowledged.
    private mutating func lowerMatch(to index: RaftIndex, of peer: Int) {
        guard index < peers[peer].matchIndex else { return }
        peers[peer].matchIndex = index
        if peers[peer].state != .snapshot { peers[peer].becomeProbe(nextIndex: index + 1) }
        sendsAreDue = true
    }
}
