internal import MarbleRaft
internal import NIOCore

/// The messages of a `RejoinBarrier`.
extension RaftDriver {
    /// Of a root: whether this node votes in it, and in each shard that it is a replica of.
    package var votesInAllGroups: Bool {
        core.mayVote && !forgottenShards.hasReplica(on: core.nodeID, in: committedMembers.shardPool)
    }

    /// Asks the leader for a barrier if necessary. To be called until it returns true.
    func passBarrier(now: RaftInstant) -> Bool {
        // Each process draws its own seed.
        var barrier: RejoinBarrier =
            rejoin ?? RejoinBarrier(nonce: ~configuration.core.seed &+ now.nanoseconds)
        defer { rejoin = barrier }
        switch barrier.step(
            core, writtenSequence: lastWriteSequence, persistedSequence: persistedSequence)
        {
        case .ask(let leader): sendRejoin(.readIndexRequest(context: barrier.nonce), to: leader)
        case .wait: break
        case .passed: return true
        }
        return false
    }

    @inline(never)
    func receiveRejoin(_ message: RaftMessage) {
        guard message.term == core.term, message.to == core.nodeID else { return }
        switch message.body {
        case .readIndexRequest(let nonce):
            guard let index = barrierIndex(for: message.from, nonce: nonce) else { return }
            sendRejoin(.readIndexResponse(context: nonce, index: index), to: message.from)
        case .readIndexResponse(let nonce, let index?) where nonce == rejoin?.nonce:
            core.spendVote(on: message.from)
            rejoin?.appended(at: index, term: message.term)
        default: break
        }
    }

    /// Appends one barrier for each nonce and term. Nil if this node can't append now.
    private func barrierIndex(for member: RaftNodeID, nonce: UInt64) -> RaftIndex? {
        guard member != core.nodeID, core.progress(of: member) != nil else { return nil }
        if let known = barriers[member], known.nonce == nonce, known.term == core.term {
            return known.index
        }
        guard case .success(let index) = core.propose(count: 1, byteCount: 0, now: now) else {
            return nil
        }
        proposals.truncated(from: index)
        if tail.endIndex != index { makeTailEnd(at: index) }
        tail.append(RaftEntry(index: index, term: core.term, kind: .noop, payload: ByteBuffer()))
        barriers[member] = RejoinBarrier.Entry(nonce: nonce, index: index, term: core.term)
        return index
    }

    private func sendRejoin(_ body: RaftMessage.Body, to peer: RaftNodeID) {
        var message = RaftMessage(from: core.nodeID, to: peer, term: core.term, body: body)
        message.isRejoin = true
        outboxes.add(message)
    }
}
