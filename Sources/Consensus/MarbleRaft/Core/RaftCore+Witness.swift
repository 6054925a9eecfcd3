/// A witness votes and keeps the log, without a state. So it may be the only one left that has the newest committed entries.
///
/// Then it refuses its vote to those that lack them, is elected itself, brings one of them up to date, and hands over. For
/// that it keeps each entry until more members have it than may fail: whatever majority is left, one of these is in it.
extension RaftCore {
    /// Lets witnesses go of what they needn't keep for others any more; they hear of it by heartbeats.
    mutating func releaseWitnessLogs() {
        guard !membership.witnesses.isEmpty, !configuration.isWitness else { return }
        releasedIndex = min(spareIndex(in: membership), commitIndex)
        droppedIndex = max(droppedIndex, releasedIndex)
    }

    /// The last entry that more of a membership's voters with a state have than may fail, or all of them.
    private func spareIndex(in membership: RaftMembership) -> RaftIndex {
        var lowest = RaftIndex.max
        for voters in [membership.voters, membership.outgoingVoters] where !voters.isEmpty {
            let indices = voters.filter { !membership.witnesses.contains($0) }
                .map(countedIndex).sorted(by: >)
            let spareCount = voters.count - (voters.count / 2 + 1)
            lowest = min(lowest, indices[min(spareCount, indices.count - 1)])
        }
        return lowest
    }

    private func countedIndex(of member: RaftNodeID) -> RaftIndex {
        guard member != nodeID else { return mayVote ? persistedIndex : 0 }
        return position(of: member).map { peers[$0].quorumMatchIndex } ?? 0
    }

    /// Returns whether the full replicas among the voters of `target` have the entries that its
    /// witness may have discarded. This can be false temporarily, for example after a restart or
    /// after one of them has just joined.
    public func canSpareWitnessLogs(in target: RaftMembership) -> Bool {
        guard target.voters.contains(where: target.witnesses.contains),
            Set(target.voters) != Set(membership.voters)
        else { return true }
        return spareIndex(in: target) >= droppedIndex
    }

    /// A witness has refused its vote to a member that lacks entries: it may be the only one that can help it.
    mutating func campaignForOther(now: RaftInstant) {
        guard configuration.isWitness else { return }
        postponedCampaignCount = Self.postponedCampaignCountMax
        // Where another one might have these entries, that one gets the time to come first.
        guard peers.count(where: { $0.isElector && !$0.isWitness }) <= 2 else { return }
        let wait = heartbeatNanoseconds + random.next(below: max(1, heartbeatNanoseconds))
        electionDeadline = min(electionDeadline, now.advanced(byNanoseconds: wait))
    }
}
