extension RaftCore {
    /// Compacts the log through `index`. The durable snapshot at `snapshotIndex`, which must be
    /// applied and at or after `index`, replaces those entries. Peers that need them are offered
    /// the snapshot. A snapshot older than the current one has no effect.
    public mutating func compact(through index: RaftIndex, snapshotIndex newIndex: RaftIndex) {
        precondition(
            index <= newIndex && newIndex <= commitIndex,
            "Compacting through \(index) with a snapshot at \(newIndex), committed \(commitIndex)")
        if newIndex > snapshotIndex, let newTerm = log.term(at: newIndex) {
            snapshotIndex = newIndex
            snapshotTerm = newTerm
        }
        log.compact(through: min(index, snapshotIndex))
        guard role == .leader else { return }
        // Withdraws the sends whose entries are gone now.
        for position in peers.indices where peers[position].nextIndex <= log.baseIndex {
            peers[position].ticket = 0
            sendsAreDue = true
        }
    }

    /// Says what stands for the entries up to `snapshotIndex`: a snapshot, or only a checkpoint of a state machine that is
    /// durable by itself. While it is a checkpoint, peers that need a snapshot wait for one (`needsSnapshot`).
    package mutating func setCheckpointed(_ isCheckpointed: Bool) {
        self.isCheckpointed = isCheckpointed
        guard role == .leader, !isCheckpointed else { return }
        for position in peers.indices where peers[position].awaitsSnapshot {
            offerSnapshot(to: position)
        }
    }

    /// Whether a peer that answers waits for a snapshot, and there is only a checkpoint.
    package var needsSnapshot: Bool {
        isCheckpointed && role == .leader
            && peers.contains { $0.awaitsSnapshot && $0.lastHeard != nil }
    }

    /// Reports that the driver has made the snapshot at (`index`, `term`) durable, restored the
    /// state machine from it, and discarded its entire log, which now starts after `index`.
    ///
    /// The commit index and applied index become `index`. A snapshot that is not beyond the commit
    /// index has no effect.
    ///
    /// - Parameters:
    ///   - index: The last entry that the snapshot covers.
    ///   - term: That entry's term.
    ///   - membership: The membership recorded in the snapshot; nil for the initial membership.
    ///   - now: The current time.
    public mutating func snapshotInstalled(
        index: RaftIndex, term: RaftTerm, membership: RaftMembershipEntry? = nil, now: RaftInstant
    ) {
        installing = nil
        guard index > commitIndex else { return }
        if term > self.term { becomeFollower(term: term, leader: nil, now: now) }
        invariant(role != .leader, "a leader has every committed entry")
        log.reset(toSnapshot: index, term: term)
        memberships = [membership ?? memberships[0]]
        followMembership()
        durability.reset(toSnapshot: index)
        dropAcknowledgements(from: 0)
        output.leaderNoop = nil
        snapshotIndex = index
        snapshotTerm = term
        isCheckpointed = false
        commitIndex = index
        appliedIndex = index
        verifiedIndex = index
        reportedCommitIndex = index
        if let leader {
            sendAfterPersist(.snapshotResponse(installed: true, index: index), to: leader)
        }
    }

    /// The snapshot couldn't be pulled or installed. The leader offers it again.
    public mutating func snapshotInstallFailed(now: RaftInstant) {
        guard let failed = installing else { return }
        installing = nil
        resetElectionTimer(now: now)
        if let leader, leader != nodeID {
            send(.snapshotResponse(installed: false, index: failed.index), to: leader)
        }
    }

    /// A follower is offered a snapshot (paper, section 7).
    mutating func takeSnapshotOffer(
        from sender: RaftNodeID, index: RaftIndex, term offeredTerm: RaftTerm, now: RaftInstant
    ) {
        guard follow(sender, now: now), installing == nil else { return }
        if index > commitIndex, log.term(at: index) == offeredTerm {
            // The log has all that the snapshot covers: logs whose entries have the same term at one index
            // are equal up to it.
            commit(through: index)
        }
        guard index > commitIndex else {
            sendAfterPersist(.snapshotResponse(installed: true, index: commitIndex), to: sender)
            return
        }
        installing = (index, offeredTerm)
        output.snapshotInstall = (sender, index, offeredTerm)
    }

    /// Offers a snapshot to a peer that can't be caught up from the log. It is offered the same one again
    /// while the log still has the entries after that snapshot: with a newer one each time, the peer would
    /// start its download anew for ever.
    mutating func offerSnapshot(to peer: Int) {
        if peers[peer].state != .snapshot { peers[peer].becomeSnapshot() }
        // A witness has no state to give.
        guard !configuration.isWitness else { return }
        let isStillGood = peers[peer].offeredSnapshot.map {
            $0.index >= log.baseIndex && $0.failureCount < RaftPeer.snapshotFailureCountMax
        }
        if isStillGood != true {
            peers[peer].offeredSnapshot = isCheckpointed ? nil : (snapshotIndex, snapshotTerm, 0)
        }
        guard let offer = peers[peer].offeredSnapshot else { return }
        if peers[peer].isWitness { droppedIndex = max(droppedIndex, offer.index) }
        send(.snapshotOffer(index: offer.index, term: offer.term), to: peers[peer].id)
    }

    /// The index of the oldest snapshot that a peer may be fetching or installing. The driver
    /// retains its file and the subsequent log entries, up to a limit, because the peer could never
    /// catch up without them.
    public var offeredSnapshotIndex: RaftIndex? { offeredSnapshotIndices.min() }

    /// All of them: peers that began at different times have different ones.
    package var offeredSnapshotIndices: [RaftIndex] {
        role == .leader ? peers.compactMap { $0.offeredSnapshot?.index } : []
    }

    mutating func takeSnapshotResponse(from peer: Int, installed: Bool, index: RaftIndex) {
        guard installed, index <= lastIndex else {
            // It is offered again when the peer answers the next heartbeat.
            if peers[peer].offeredSnapshot?.index == index {
                peers[peer].offeredSnapshot?.failureCount += 1
            }
            return
        }
        peers[peer].matchIndex = max(peers[peer].matchIndex, index)
        // In another state, what was sent meanwhile is lost: a member that installs a snapshot takes nothing.
        guard peers[peer].matchIndex >= log.baseIndex,
            peers[peer].state == .snapshot || peers[peer].matchIndex >= peers[peer].nextIndex
        else { return }
        peers[peer].becomeProbe(nextIndex: peers[peer].matchIndex + 1)
        sendsAreDue = true
    }
}
