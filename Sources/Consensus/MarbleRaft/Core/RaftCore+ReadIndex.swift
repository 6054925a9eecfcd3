extension RaftCore {
    /// Requests the index at which a read is linearizable (thesis, section 6.4). The result is a
    /// read state or a read failure with the same context.
    ///
    /// A leader confirms its leadership with a quorum once for all requests between two drains. A
    /// follower forwards the request to its leader. The network may lose that request, so the
    /// driver must retry after a timeout.
    public mutating func readIndex(context: UInt64, now: RaftInstant) {
        if role == .leader {
            enqueueRead(RaftReadQueue.Request(context: context, origin: nil), now: now)
        } else if let leader {
            requestReadIndex(context: context, from: leader)
        } else {
            output.readFailures.append(context)
        }
    }

    mutating func takeReadIndexRequest(
        context: UInt64, _ evidence: RaftReadEvidence, from sender: RaftNodeID, now: RaftInstant
    ) {
        let request = RaftReadQueue.Request(context: context, origin: sender)
        // The read waits for entries that may have been deferred.
        if role == .leader, thrift != nil, let position = position(of: sender) {
            peers[position].awaitedIndex = lastIndex
            if thrift?.deferred != nil { sendsAreDue = true }
        }
        if role == .leader, isConfirmed(by: sender, evidence) {
            return answer(request, index: commitIndex)
        }
        if evidence.isPoll { answerPoll(context: context, from: sender) }
        if role == .leader {
            enqueueRead(request, now: now)
        } else if !evidence.isPoll {
            answer(request, index: nil)
        }
    }

    mutating func takeReadIndexResponse(context: UInt64, index: RaftIndex?) {
        if let index {
            readPolls.end(context)
            learnCommitted(index)
            output.readStates.append((context, index))
        } else {
            output.readFailures.append(context)
        }
    }

    private mutating func enqueueRead(_ request: RaftReadQueue.Request, now: RaftInstant) {
        if holdsLease(now: now) { return answer(request, index: commitIndex) }
        guard reads.requests.count < configuration.pendingReadsMax else {
            answer(request, index: nil)
            return
        }
        reads.add(request)
    }

    /// Whether a round of reads can begin: reads wait that no round covers yet, and this leader has
    /// committed an entry of its own term. Before that, it doesn't know what is committed.
    var readRoundIsDue: Bool {
        role == .leader && reads.gatheredCount > 0 && commitIndex >= noopIndex
    }

    mutating func beginReadRound() {
        guard readRoundIsDue else { return }
        readSequence += 1
        reads.beginRound(sequence: readSequence, index: commitIndex)
        for position in peers.indices where takesPartInReadRound(peers[position].id) {
            sendHeartbeat(to: position)
        }
        answerConfirmedReads()
    }

    /// A learner confirms nothing. It gets the heartbeat only for its commit index, if its own read would wait for that.
    private func takesPartInReadRound(_ peer: RaftNodeID) -> Bool {
        guard membership.learners.contains(peer), !membership.outgoingVoters.contains(peer) else {
            return true
        }
        return commitNoticeDeadline != nil && reads.requests.contains { $0.origin == peer }
    }

    /// Answers the reads of all rounds that a quorum has confirmed.
    mutating func answerConfirmedReads() {
        while let round = reads.firstRound(confirmedBy: confirmedReadSequence()) {
            for position in 0..<round.requestCount {
                answer(reads.requests[position], index: round.index)
            }
            reads.removeFirstRound()
        }
    }

    /// The latest round that a quorum confirmed.
    func confirmedReadSequence() -> UInt64 {
        if hasQuorum(own: mayVote, { _ in false }) { return readSequence }
        var best: UInt64 = 0
        for position in peers.indices where peers[position].readSequence > best {
            let candidate = peers[position].readSequence
            if hasQuorum(own: mayVote, { $0.readSequence >= candidate }) { best = candidate }
        }
        return best
    }

    /// Refuses all reads that wait; they can be asked again.
    mutating func failReads() {
        for position in reads.requests.indices { answer(reads.requests[position], index: nil) }
        reads.removeAll()
    }

    private mutating func answer(_ request: RaftReadQueue.Request, index: RaftIndex?) {
        if let origin = request.origin {
            send(.readIndexResponse(context: request.context, index: index), to: origin)
        } else if let index {
            output.readStates.append((request.context, index))
        } else {
            output.readFailures.append(request.context)
        }
    }
}
