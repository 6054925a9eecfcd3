/// Keeps large appends from delaying heartbeats, and sizes the pipeline to a peer by its link.
///
/// Safety never depends on the order of messages. Efficiency does: an append that overtakes its
/// predecessor is rejected, and the leader then sends everything in flight again. These rules
/// therefore keep the appends to a peer in order across both lanes.
extension RaftCore {
    /// What an entry needs on the wire in addition to its payload.
    private static let entryOverheadByteCount: Int = 40

    /// Reports the latest measurement of the link to a member.
    package mutating func setLink(_ estimate: RaftLinkEstimate, to peer: RaftNodeID) {
        guard let position = position(of: peer) else { return }
        peers[position].link = RaftPeerLink(estimate)
        if role == .leader { sendsAreDue = true }
    }

    /// Chooses the lane for the entries of a send through `last`, which have `byteCount` bytes of payload.
    /// Returns nil if the send is stale.
    package mutating func route(
        _ send: RaftSend, through last: RaftIndex, byteCount: Int, now: RaftInstant
    ) -> RaftRoute? {
        guard let position = outstanding(send.ticket, to: send.to) else { return nil }
        let (matchIndex, bulk) = (peers[position].matchIndex, peers[position].bulk)
        let isBehindBulk = matchIndex < bulk.lastIndex
        guard peers[position].state == .replicate else {
            // A probe is repeated after every heartbeat response until it is answered.
            let size = byteCount + Int(last - send.previousIndex) * Self.entryOverheadByteCount
            return RaftRoute(
                lane: isBehindBulk ? .bulk : .control,
                omitsEntries: size > configuration.controlByteCountMax / 32)
        }
        if last == send.previousIndex { return RaftRoute(lane: isBehindBulk ? .bulk : .control) }
        let size =
            peers[position].inFlight.byteCount + byteCount
            + Int(last - min(matchIndex, last)) * Self.entryOverheadByteCount
        if size > configuration.controlByteCountMax {
            // Each change to the bulk lane repeats entries, so the lane is kept for a while.
            peers[position].bulk.keptUntil = now.advanced(byNanoseconds: heartbeatNanoseconds)
        } else if !isBehindBulk, now >= bulk.keptUntil {
            return RaftRoute(lane: .control)
        }
        peers[position].bulk.lastIndex = max(bulk.lastIndex, last)
        guard !isBehindBulk else { return RaftRoute(lane: .bulk) }
        postponeBulkProbe(of: position, now: now)
        guard matchIndex < send.previousIndex, let matchTerm = log.term(at: matchIndex) else {
            return RaftRoute(lane: .bulk)
        }
        return RaftRoute(
            lane: .bulk,
            repeated: RaftSend(
                to: send.to, term: term, previousIndex: matchIndex, previousTerm: matchTerm,
                first: matchIndex + 1, last: send.previousIndex, ticket: 0))
    }

    mutating func postponeBulkProbe(of peer: Int, now: RaftInstant) {
        peers[peer].bulk.probeAt = now.advanced(byNanoseconds: electionTimeoutNanoseconds)
    }

    /// Whether a heartbeat response that lacks entries is a reason to probe. It isn't if the
    /// heartbeat may have overtaken them. A follower can also drop entries, so one probe follows
    /// them on their lane after each election timeout without an acknowledgment.
    mutating func suspectsLoss(at peer: Int, now: RaftInstant) -> Bool {
        guard peers[peer].transitIndex > 0 else { return true }
        guard now >= peers[peer].bulk.probeAt else { return false }
        postponeBulkProbe(of: peer, now: now)
        return true
    }

    /// Whether the leader has reported, within an election timeout, that entries which this node
    /// lacks are in transit. A large entry can take much longer than any timeout to arrive.
    package func isReceivingEntries(now: RaftInstant) -> Bool {
        lastTransitNotice.map { now < $0.advanced(byNanoseconds: electionTimeoutNanoseconds) }
            ?? false
    }
}
