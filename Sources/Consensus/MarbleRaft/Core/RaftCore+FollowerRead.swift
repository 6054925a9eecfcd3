/// Linearizable reads on a follower in one round trip.
///
/// A leader's commit index is valid for a read if the leader reports it after the read began, and
/// no later leader was elected before the read began. The second condition holds if each member of
/// a quorum was still in the leader's term at some time after the read began, because one of them
/// would have voted in that election. It doesn't matter who collects these confirmations, and no
/// clock is involved. A member that may not vote confirms nothing: it may have forgotten a term.
///
/// A request carries its sender's term, so it is a confirmation itself. If the requester and the
/// leader are a quorum, the leader answers immediately. Otherwise a distant follower polls the
/// other voters while it asks the leader. The leader's read round remains as the fallback.
extension RaftCore {
    mutating func requestReadIndex(context: UInt64, from leader: RaftNodeID) {
        let isPoll =
            position(of: leader).map { peers[$0].link.isDistant } == true
            && !hasQuorum(own: mayVote) { $0.id == leader }
        let evidence = RaftReadEvidence(isCounted: mayVote, isPoll: isPoll)
        send(.readIndexRequest(context: context), with: evidence, to: leader)
        guard isPoll else { return }
        readPolls.begin(context)
        for position in peers.indices where peers[position].isElector {
            guard peers[position].id != leader else { continue }
            send(.readIndexRequest(context: context), with: evidence, to: peers[position].id)
        }
    }

    /// Whether this leader and the sender of a request in its term are a quorum.
    func isConfirmed(by sender: RaftNodeID, _ evidence: RaftReadEvidence) -> Bool {
        guard commitIndex >= noopIndex, evidence.isCounted else { return false }
        return hasQuorum(own: mayVote) { $0.id == sender }
            || configuration.plantedBug == .readsWithoutQuorum
    }

    /// Confirms this node's term. A leader adds its commit index if that covers its term's first
    /// entry and its membership.
    mutating func answerPoll(context: UInt64, from sender: RaftNodeID) {
        var evidence = RaftReadEvidence(isCounted: mayVote, isPoll: true)
        if role == .leader, commitIndex >= max(noopIndex, membershipIndex) {
            evidence.commitIndex = commitIndex
        }
        send(.readIndexResponse(context: context, index: nil), with: evidence, to: sender)
    }

    mutating func takePollAnswer(
        context: UInt64, _ evidence: RaftReadEvidence, from sender: RaftNodeID
    ) {
        learnCommitted(evidence.commitIndex)
        guard let poll = readPolls.add(evidence, from: sender, to: context), let index = poll.index
        else { return }
        // The quorum must be one of the leader's membership, which is the last one through `index`.
        // This node has the same if its log matches that far and has no later one.
        guard verifiedIndex >= index, membershipIndex <= index,
            hasQuorum(own: mayVote, { poll.confirmers.contains($0.id) })
                || configuration.plantedBug == .readsWithoutQuorum
        else { return }
        readPolls.end(context)
        output.readStates.append((context, index))
    }

    /// A read index is a commit index, so the read needn't wait for the next heartbeat or append.
    mutating func learnCommitted(_ index: RaftIndex) {
        guard role == .follower else { return }
        announcedCommitIndex = max(announcedCommitIndex, index)
        if installing == nil { commit(through: min(index, verifiedIndex)) }
    }

    /// Drops what this node has learned about reads in the previous term.
    mutating func forgetFollowerReads() {
        readPolls.removeAll()
        announcedCommitIndex = 0
    }

    private mutating func send(
        _ body: RaftMessage.Body, with evidence: RaftReadEvidence, to peer: RaftNodeID
    ) {
        var message = RaftMessage(from: nodeID, to: peer, term: term, body: body)
        message.readEvidence = evidence
        output.messages.append(message)
    }
}
