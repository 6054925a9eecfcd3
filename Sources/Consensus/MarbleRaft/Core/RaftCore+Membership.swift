extension RaftCore {
    /// The current membership, from the latest membership entry in this node's log.
    public var membership: RaftMembership { memberships[memberships.count - 1].membership }

    /// The index of the current membership entry; 0 for the initial membership.
    public var membershipIndex: RaftIndex { memberships[memberships.count - 1].index }

    /// Whether this node can vote and be elected, as a voter or an outgoing voter.
    public var isElector: Bool { isVoter || isOutgoingVoter }

    /// Whether this node is an elector, or was one by a membership that may be in force again. Where the entry that takes its
    /// vote isn't committed, it may be the only one that has that entry, and refuses to vote for those that lack it. So it
    /// campaigns for the votes of the others.
    var mayCampaign: Bool {
        isElector
            || memberships.contains {
                $0.membership.voters.contains(nodeID)
                    || $0.membership.outgoingVoters.contains(nodeID)
            }
    }

    /// Returns whether a member is this node, or has responded to this leader within an election
    /// timeout.
    public func hears(_ member: RaftNodeID, now: RaftInstant) -> Bool {
        guard member != nodeID else { return true }
        guard role == .leader, let position = position(of: member),
            let lastHeard = peers[position].lastHeard
        else { return false }
        return now < lastHeard.advanced(byNanoseconds: electionTimeoutNanoseconds)
    }

    /// Starts a membership change. If the voters change, the leader first appends a joint
    /// membership, and automatically appends the final one once the joint one is committed
    /// (`RaftOutput.membership`).
    ///
    /// - Returns: The entry that was appended to the log; the driver stores its payload.
    public mutating func changeMembership(
        to target: RaftMembership
    ) -> Result<RaftMembershipEntry, RaftMembershipRejection> {
        guard role == .leader else { return .failure(.notLeader(leader: leader)) }
        guard target.isWellFormed, !target.isJoint, !membership.changesWitnesses(to: target)
        else { return .failure(.malformed) }
        // A new leader doesn't know before its first commit whether an earlier change is committed (the
        // correction of the thesis to single-server changes, which joint ones need for this check).
        guard transfer == nil, output.leaderNoop == nil, commitIndex >= noopIndex else {
            return .failure(.notReady)
        }
        guard membershipIndex <= commitIndex, !membership.isJoint else {
            return .failure(.changing)
        }
        guard canSpareWitnessLogs(in: target) else { return .failure(.notReady) }
        let isDirect = configuration.plantedBug == .changesVotersAtOnce
        return .success(append(isDirect ? target : membership.step(to: target)))
    }

    private mutating func append(_ membership: RaftMembership) -> RaftMembershipEntry {
        let entry = RaftMembershipEntry(index: lastIndex + 1, membership: membership)
        log.append(through: entry.index, term: term)
        memberships.append(entry)
        followMembership()
        sendsAreDue = true
        return entry
    }

    /// Whether a committed joint membership is to be left.
    var mustLeaveJointMembership: Bool {
        role == .leader && membership.isJoint && membershipIndex <= commitIndex
            && output.leaderNoop == nil
    }

    mutating func leaveJointMembership() {
        guard mustLeaveJointMembership else { return }
        output.membership = append(membership.settled)
    }

    /// A leader that isn't a voter any more has led the group to this point, and leaves it to another one (thesis,
    /// section 4.2.2).
    mutating func resignIfRemoved(now: RaftInstant) {
        guard role == .leader, !isElector, membershipIndex <= commitIndex else { return }
        if let successor = successors(now: now).first { send(.timeoutNow, to: successor) }
        becomeFollower(term: term, leader: nil, now: now)
    }

    /// Takes the memberships of entries that were added to the log.
    mutating func add(_ entries: [RaftMembershipEntry], in range: ClosedRange<RaftIndex>) {
        let new = entries.filter { range.contains($0.index) }
        if new.isEmpty { return }
        memberships += new
        followMembership()
    }

    /// Forgets the memberships of entries that were removed from the log.
    mutating func removeMemberships(from index: RaftIndex) {
        guard membershipIndex >= index else { return }
        memberships.removeAll { $0.index >= index }
        invariant(!memberships.isEmpty, "a committed membership is never removed")
        followMembership()
    }

    /// Forgets the memberships before the last one that is committed: nobody goes back to them.
    mutating func forgetFormerMemberships() {
        while memberships.count > 1, memberships[1].index <= commitIndex {
            memberships.removeFirst()
        }
    }

    /// Brings peers and quorums in line with the last membership.
    mutating func followMembership() {
        let membership = membership
        lease.interrupt()
        peers = membership.members.filter { $0 != nodeID }.map { id in
            var peer = position(of: id).map { peers[$0] }
            if peer == nil {
                peer = RaftPeer(id: id)
                peer?.resetForLeadership(nextIndex: lastIndex + 1)
            }
            return peer ?? RaftPeer(id: id)
        }
        for position in peers.indices {
            peers[position].isVoter = membership.voters.contains(peers[position].id)
            peers[position].isOutgoingVoter = membership.outgoingVoters.contains(
                peers[position].id)
            peers[position].isWitness = membership.witnesses.contains(peers[position].id)
        }
        isVoter = membership.voters.contains(nodeID)
        isOutgoingVoter = membership.outgoingVoters.contains(nodeID)
        quorumSize = membership.voters.count / 2 + 1
        outgoingQuorumSize = membership.isJoint ? membership.outgoingVoters.count / 2 + 1 : 0
        if let transfer, position(of: transfer.target) == nil { self.transfer = nil }
    }

    /// Whether something holds for a majority of the voters, and of those before, while they change.
    ///
    /// - Parameter own: whether it holds for this node.
    @inline(__always)
    func hasQuorum(own: Bool, _ holds: (RaftPeer) -> Bool) -> Bool {
        var count = own && isVoter ? 1 : 0
        var outgoingCount = own && isOutgoingVoter ? 1 : 0
        for position in peers.indices where holds(peers[position]) {
            if peers[position].isVoter { count += 1 }
            if peers[position].isOutgoingVoter { outgoingCount += 1 }
        }
        return count >= quorumSize && outgoingCount >= outgoingQuorumSize
    }
}
