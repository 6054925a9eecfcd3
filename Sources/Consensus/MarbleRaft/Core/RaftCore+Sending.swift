extension RaftCore {
    /// Returns the message for `send`, with its entries up to and including `last`
    /// (`send.previousIndex` for none). The driver attaches the payloads.
    ///
    /// Returns nil if the send is stale because the role has changed or the log was compacted. The
    /// driver then calls `sendFailed`, or discards the send.
    public func appendMessage(for send: RaftSend, through last: RaftIndex) -> RaftMessage? {
        guard role == .leader, send.term == term, send.previousIndex >= log.baseIndex else {
            return nil
        }
        precondition(
            last >= send.previousIndex && last <= send.last, "\(send) doesn't reach \(last)")
        return RaftMessage(
            from: nodeID, to: send.to, term: term,
            body: .appendRequest(
                RaftAppend(
                    previousIndex: send.previousIndex, previousTerm: send.previousTerm,
                    termRuns: log.runs(from: send.first, through: last), lastIndex: last,
                    commitIndex: commitIndex)))
    }

    /// The driver has sent the message of a send, with the entries up to and including `last` and
    /// `byteCount` bytes of payload. More sends may follow.
    public mutating func didSend(
        to peer: RaftNodeID, ticket: UInt64, through last: RaftIndex, byteCount: Int
    ) {
        guard let position = outstanding(ticket, to: peer) else { return }
        precondition(
            last >= peers[position].nextIndex - 1 && last <= peers[position].offeredLastIndex
                && byteCount >= 0,
            "Sent through \(last), which wasn't asked for: \(peers[position])")
        peers[position].ticket = 0
        peers[position].needsProbe = false
        peers[position].sentCommitIndex = peers[position].offeredCommitIndex
        if peers[position].sentCommitIndex == commitIndex {
            peers[position].owesCommitNotice = false
            forgetCommitNoticeIfTold()
        }
        sendsAreDue = true
        switch peers[position].state {
        case .probe:
            peers[position].isPaused = true
        case .replicate:
            guard last >= peers[position].nextIndex else {
                // Without this pause, a driver that sent none of the entries would be asked for them again
                // at once, endlessly.
                peers[position].isPaused = peers[position].offeredLastIndex > last
                return
            }
            peers[position].inFlight.add(lastIndex: last, byteCount: byteCount)
            peers[position].nextIndex = last + 1
        case .snapshot:
            break
        }
    }

    /// Cancels the separate commit notice once the current commit index has been sent to every peer that is
    /// in state `replicate`.
    private mutating func forgetCommitNoticeIfTold() {
        guard commitNoticeDeadline != nil else { return }
        let isThrifty: Bool = thrift?.deferred != nil
        for position in peers.indices
        where peers[position].state == .replicate && peers[position].sentCommitIndex < commitIndex {
            // Deferred entries will carry it.
            guard isThrifty, !peers[position].isChosen, peers[position].nextIndex <= lastIndex
            else { return }
        }
        commitNoticeDeadline = nil
    }

    /// Reports that the driver could not send the message for a send, because the entries are gone
    /// or the stream is full. Replication to the peer pauses until it responds again.
    public mutating func sendFailed(to peer: RaftNodeID, ticket: UInt64) {
        guard let position = outstanding(ticket, to: peer) else { return }
        peers[position].ticket = 0
        peers[position].isPaused = true
    }

    /// Reports that the connection to a peer broke, so messages in flight may be lost. Sending
    /// resumes once the peer responds again.
    public mutating func peerUnreachable(_ peer: RaftNodeID) {
        guard role == .leader, let position = position(of: peer) else { return }
        if peers[position].state != .snapshot {
            peers[position].becomeProbe(nextIndex: peers[position].matchIndex + 1)
        }
        peers[position].isPaused = true
        peers[position].lastHeard = nil
        peers[position].bulk = RaftPeer.BulkLane()
        // It won't take the leadership: proposals needn't be refused any longer.
        if transfer?.target == peer { transfer = nil }
    }

    /// Reports a new connection to a peer. The leader probes the peer immediately instead of at the
    /// next heartbeat.
    public mutating func peerReachable(_ peer: RaftNodeID) {
        guard role == .leader, let position = position(of: peer) else { return }
        sendHeartbeat(to: position)
    }

    func outstanding(_ ticket: UInt64, to peer: RaftNodeID) -> Int? {
        guard role == .leader, ticket != 0, let position = position(of: peer),
            peers[position].ticket == ticket
        else { return nil }
        return position
    }

    /// Decides what each peer gets next. Only done when the output is drained, so that all proposals
    /// between two drains go out together.
    mutating func collectSends() {
        guard sendsAreDue, role == .leader else { return }
        sendsAreDue = false
        var deferredIndex: RaftIndex = .max
        if let index = thrift?.deferred?.index, index > membershipIndex, hasChosenQuorum {
            deferredIndex = index
        }
        for position in peers.indices where !peers[position].canWait(from: deferredIndex) {
            collectSend(to: position)
        }
    }

    private mutating func collectSend(to position: Int) {
        let peer = peers[position]
        guard peer.ticket == 0, !peer.isPaused, peer.state != .snapshot else { return }
        let previous = peer.nextIndex - 1
        guard let previousTerm = log.term(at: previous) else {
            offerSnapshot(to: position)
            return
        }
        let isFull =
            peer.inFlight.count - peer.link.extraMessageCount >= configuration.inFlightMessagesMax
            || peer.inFlight.byteCount - peer.link.extraByteCount
                >= configuration.inFlightByteCountMax
        var last = previous
        if !isFull {
            last = min(lastIndex, previous + RaftIndex(configuration.entriesPerSendMax))
        }
        if last == previous, peer.state == .replicate, !peer.needsProbe {
            // An empty append is worth a message only for what it says of the commit index.
            guard !isFull, peer.owesCommitNotice, peer.sentCommitIndex < commitIndex else { return }
        }
        lastTicket += 1
        peers[position].ticket = lastTicket
        peers[position].offeredLastIndex = last
        peers[position].offeredCommitIndex = commitIndex
        output.sends.append(
            RaftSend(
                to: peer.id, term: term, previousIndex: previous, previousTerm: previousTerm,
                first: previous + 1, last: last, ticket: lastTicket))
    }
}
