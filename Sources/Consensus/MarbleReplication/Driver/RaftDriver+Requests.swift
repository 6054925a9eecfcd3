import MarbleEnvironment
package import MarbleRaft
package import NIOCore

/// What users of the group ask for.
extension RaftDriver {
    /// Proposes commands in a row; the owner hears of each by its token, from `firstToken` up.
    ///
    /// - Parameter haveLinks: whether each payload ends with `RaftLinks`.
    package func propose(
        _ payloads: [ByteBuffer], owner: any RaftProposalOwner, firstToken: UInt64,
        in sequence: RaftProposalSequence? = nil, haveLinks: Bool = false, now: RaftInstant
    ) {
        self.now = now
        guard !payloads.isEmpty else { return }
        let error = take(payloads, owner, firstToken, sequence, haveLinks: haveLinks)
        guard let error else { return }
        sequence?.refused()
        owner.proposalsFailed((0..<UInt64(payloads.count)).map { firstToken + $0 }, error)
    }

    /// Whether this node leads, and has entries that aren't committed yet.
    package var isRoundOpen: Bool { core.role == .leader && core.commitIndex < core.lastIndex }

    /// Returns why the commands aren't taken, if they aren't.
    private func take(
        _ payloads: [ByteBuffer], _ owner: any RaftProposalOwner, _ firstToken: UInt64,
        _ sequence: RaftProposalSequence?, haveLinks: Bool
    ) -> RaftError? {
        guard sequence?.isOpen(in: core.term) != false else { return Self.sequenceBroken }
        var byteCount = 0
        for payload in payloads {
            guard payload.readableBytes <= configuration.entryByteCountMax else {
                return tooLarge()
            }
            byteCount += payload.readableBytes
            if haveLinks, core.role == .leader,
                let refusal = floors.refusal(
                    of: payload, in: core.term, members: members)
            {
                return refusal
            }
        }
        guard proposals.byteCount + byteCount <= configuration.pendingByteCountMax else {
            return Self.overloaded
        }
        // While leadership is being handed over, the core says so: then another node will take them.
        guard
            !isSpaceLow || core.role != .leader || core.transferTarget != nil
                || payloads.allSatisfy({ configuration.spaceEffect($0) != .consumes })
        else {
            return diskFull
        }
        switch core.propose(count: payloads.count, byteCount: byteCount, now: now) {
        case .failure(let rejection): return Self.error(for: rejection)
        case .success(let first):
            let term = core.term
            sequence?.taken(in: term)
            // A client's next write to shards reaches the root only after a round in the shards.
            core.commitNoticeDelayFactor =
                haveLinks && RaftLinks.linkCount(in: payloads[0]) != 0 ? 3 : 1
            proposals.truncated(from: first)
            if tail.endIndex != first { makeTailEnd(at: first) }
            for (offset, payload) in payloads.enumerated() {
                let index = first + UInt64(offset)
                var entry = RaftEntry(index: index, term: term, kind: .command, payload: payload)
                entry.isIncompatible = configuration.isIncompatible(payload)
                entry.isExtended = entry.isIncompatible && configuration.isExtended(payload)
                entry.needsPlacement = entry.isIncompatible && configuration.needsPlacement(payload)
                entry.needsStrictReader =
                    entry.isIncompatible && configuration.needsStrictReader(payload)
                entry.hasLinks = haveLinks
                tail.append(entry)
                proposals.add(
                    index: index, term: term, token: firstToken + UInt64(offset),
                    byteCount: payload.readableBytes, owner: owner)
            }
            return nil
        }
    }

    /// Appends a release entry if it raises a floor. A leader that can't append now does so with later floors.
    func release(through indexes: [RaftIndex], now: RaftInstant) {
        self.now = now
        let term = core.term
        let links = indexes.indices.map { RaftLink(shard: $0, index: indexes[$0], term: 0) }
        guard links.contains(where: { $0.index > floors.floor(ofShard: $0.shard, in: term) })
        else { return }
        let payload = RaftLinks(.release, rootTerm: term, links: links).appended(to: ByteBuffer())
        guard
            case .success(let index) = core.propose(
                count: 1, byteCount: payload.readableBytes, now: now)
        else { return }
        floors.raise(to: indexes, in: term)
        proposals.truncated(from: index)
        if tail.endIndex != index { makeTailEnd(at: index) }
        var entry = RaftEntry(index: index, term: term, kind: .command, payload: payload)
        entry.hasLinks = true
        tail.append(entry)
    }

    private static func error(for rejection: RaftProposalRejection) -> RaftError {
        switch rejection {
        case .notLeader:
            RaftError(.notLeader, "this node is not the leader; write to the leader")
        case .transferring:
            RaftError(.unavailable, "a leadership transfer is in progress; try again shortly")
        }
    }

    private func tooLarge() -> RaftError {
        RaftError(
            .tooLarge,
            "an entry exceeds the limit of \(byteText(configuration.entryByteCountMax)); write smaller batches"
        )
    }

    private static let sequenceBroken = RaftError(
        .unavailable,
        """
        an earlier write was refused, or the leadership has changed; this write had \
        no effect, so it is safe to retry
        """
    )

    private var diskFull: RaftError {
        RaftError(
            .overloaded,
            "the disk of \(configuration.storageName) is full, and no other node can lead; free space on it, or drop, truncate or delete data; writes then resume automatically",
            cause: RaftError(.noSpace, "no space for the log or the disk reserve")
        )
    }

    private static let overloaded = RaftError(
        .overloaded, "too many writes are waiting to be committed; try again later")

    /// Answers once the state machine has applied everything that was committed when this was
    /// called (ReadIndex), with the index that it has reached at least.
    package func readIndex(
        now: RaftInstant, _ completion: @escaping @Sendable (Result<RaftIndex, RaftError>) -> Void
    ) {
        self.now = now
        reads.add(completion)
    }

    /// How reads do.
    package var readProgress: ReadProgress { reads.progress }

    package func transferLeadership(to node: RaftNodeID, now: RaftInstant)
        -> RaftTransferRejection?
    {
        self.now = now
        return core.transferLeadership(to: node, now: now)
    }

    /// The connection to a peer broke: what was in flight to it may be lost.
    package func peerUnreachable(_ peer: RaftNodeID, now: RaftInstant) {
        self.now = now
        core.peerUnreachable(peer)
    }

    /// Nothing listens any more where a peer was: its process has ended, as far as one can tell from outside.
    package func peerHasEnded(_ peer: RaftNodeID, now: RaftInstant) {
        self.now = now
        core.peerHasEnded(peer, now: now)
    }

    /// There is a new connection to a peer.
    package func peerReachable(_ peer: RaftNodeID, now: RaftInstant) {
        self.now = now
        core.peerReachable(peer)
    }

    /// The link to a peer has been measured.
    package func setLink(_ estimate: RaftLinkEstimate, to peer: RaftNodeID) {
        core.setLink(estimate, to: peer)
    }

    /// About how many bytes of this leader's log a member has yet to acknowledge; unlimited if some have left memory.
    package func unacknowledgedByteCount(of member: RaftNodeID) -> Int {
        let matchIndex: RaftIndex = core.progress(of: member)?.matchIndex ?? 0
        return matchIndex + 1 < tail.firstIndex ? .max : tail.byteCount(after: matchIndex)
    }

    /// Every other member knows this node by its data directory, or not at all: it may vote.
    package func allowVoting(hastensElection: Bool = true, now: RaftInstant) {
        self.now = now
        core.allowVoting()
        if hastensElection { core.hastenFirstElection(now: now) }
    }

    /// Whether this node, while it leads, answers reads from its lease.
    package func setLeaseReads(_ areOn: Bool) { core.setLeaseReads(areOn) }

    /// This node has lost promises that it had made: it follows and stores, and takes no part in decisions.
    package func forbidVoting(now: RaftInstant) {
        self.now = now
        rejoin = nil
        core.forbidVoting(now: now)
    }

    /// The group won't run any longer on this node.
    package func stop() {
        proposals.failAll(Self.stoppedBeforeOutcome)
        reads.failAll(Self.stopped)
    }

    /// What is in the log may be committed all the same: the other nodes may have it, or get it after a restart.
    private static let stoppedBeforeOutcome = RaftError(
        .outcomeUnknown,
        """
        the node is shutting down before the entry was committed; the write may or \
        may not take effect, now or later: retry it with a session
        """
    )

    private static let stopped = RaftError(
        .stopped, "the node is shutting down; write to another node")
}
