package import MarbleRaft

/// Keeps a node's shards in step with its root: their members, their leaders, and how much of their logs they retain.
///
/// Like the drivers, it is synchronous and has no clock. The caller flushes the drivers after each call.
package final class ShardCoordinator {
    /// What this node knows while it leads a shard.
    private struct Leadership {
        var term: RaftTerm
        var since: RaftInstant
        var mayTransferAt: RaftInstant
        /// As of the previous tick. A follower that has reached it keeps up.
        var commitIndex: RaftIndex
    }

    package let root: RaftDriver
    package let shards: [RaftDriver]
    private var schedule: ReleaseSchedule
    private var leaderships: [Leadership?]

    private var electionTimeout: Duration { root.configuration.core.electionTimeout }

    /// - Parameter shards: by their numbers, configured by `ShardPool.configuration(ofShard:root:)`.
    package init(root: RaftDriver, shards: [RaftDriver], now: RaftInstant) {
        self.root = root
        self.shards = shards
        schedule = ReleaseSchedule(grace: root.configuration.core.electionTimeout * 2)
        leaderships = shards.map { _ in nil }
        root.shards = shards
        if root.core.mayVote { allowVoting(now: now) } else { forbidVoting(now: now) }
    }

    /// The groups share one log, so a node votes in all of them or in none.
    package func allowVoting(now: RaftInstant) {
        for (number, shard) in shards.enumerated() {
            // A new shard starts with the leader that it would be given later.
            let home = LeaderPlacement.home(ofShard: number, in: shard.core.membership)
            shard.allowVoting(
                hastensElection: shard.core.term > 0 || home == shard.core.nodeID, now: now)
        }
    }

    package func forbidVoting(now: RaftInstant) {
        for shard in shards { shard.forbidVoting(now: now) }
    }

    /// Whether all shards are known to have committed the root's voters. Only then may the root change its voters again, or
    /// remove a former voter.
    package var haveRootVoters: Bool {
        let voters = Set(root.members.membership.voters)
        return root.areMembersSettled
            && shards.allSatisfy {
                $0.areMembersSettled && Set($0.members.membership.voters) == voters
            }
    }

    /// To be called once per heartbeat interval.
    package func tick(now: RaftInstant) {
        if !root.configuration.core.isWitness {
            release(now: now)
            discardReleased(now: now)
        }
        for (number, shard) in shards.enumerated() {
            guard shard.core.role == .leader else {
                leaderships[number] = nil
                continue
            }
            followRootMembers(shard, knownCommitIndex: leaderships[number]?.commitIndex, now: now)
            placeLeader(ofShard: number, now: now)
        }
    }

    // MARK: Logs

    /// Keeps the next release from giving up entries that a slow write has yet to commit.
    package func hold(_ links: [RaftLink]) { schedule.hold(links) }

    private func release(now: RaftInstant) {
        guard root.core.role == .leader,
            let floors = schedule.dueFloors(
                commitIndexes: shards.map(\.core.commitIndex), lateCount: root.floors.lateCount,
                now: now)
        else { return }
        root.release(through: floors, now: now)
    }

    /// A shard entry stays as long as the root's log may have an entry that links to it: for replay after a restart, for the
    /// archive, and for members that lag.
    private func discardReleased(now: RaftInstant) {
        while let release = root.links.releases.first, release.index < root.core.firstIndex {
            root.links.releases.removeFirst()
            for floor in release.floors where shards.indices.contains(floor.shard) {
                shards[floor.shard].discardEntries(through: floor.index, now: now)
            }
        }
    }

    // MARK: Members

    private func followRootMembers(
        _ shard: RaftDriver, knownCommitIndex: RaftIndex?, now: RaftInstant
    ) {
        let target = root.committedMembers.membership
        // A leader whose root lags must not bring back an older membership.
        guard !target.isJoint, shard.areMembersSettled, shard.members.membership != target,
            root.core.commitIndex >= shard.members.rootIndex ?? 0
        else { return }
        let next = Self.nextMembership(from: shard.members.membership, to: target)
        let isCatchingUp = next.voters.contains { voter in
            guard !shard.core.membership.voters.contains(voter), voter != shard.core.nodeID
            else { return false }
            return shard.core.hears(voter, now: now)
                && shard.core.progress(of: voter)?.matchIndex ?? 0 < knownCommitIndex ?? .max
        }
        guard !isCatchingUp else { return }
        var members = RaftMembers(next)
        members.rootIndex = root.core.commitIndex
        // If the shard isn't ready, the next tick tries again.
        _ = shard.changeMembers(to: members, now: now)
    }

    /// A shard may have missed that a voter joined as a learner. It adds the node as a learner first, which lets the node catch
    /// up: with a witness, the core refuses voters that lack entries.
    private static func nextMembership(from current: RaftMembership, to target: RaftMembership)
        -> RaftMembership
    {
        let unknown = target.voters.filter { !current.members.contains($0) }
        guard !unknown.isEmpty else { return target }
        return RaftMembership(
            voters: current.voters, learners: current.learners + unknown,
            witnesses: current.witnesses + unknown.filter(target.witnesses.contains))
    }

    // MARK: Leaders

    private func placeLeader(ofShard number: Int, now: RaftInstant) {
        let shard = shards[number]
        let core = shard.core
        var leadership =
            leaderships[number].flatMap { $0.term == core.term ? $0 : nil }
            ?? Leadership(
                term: core.term, since: now, mayTransferAt: now, commitIndex: core.commitIndex)
        defer {
            leadership.commitIndex = core.commitIndex
            leaderships[number] = leadership
        }
        let home = LeaderPlacement.home(ofShard: number, in: core.membership)
        guard home != core.nodeID, now >= leadership.mayTransferAt, shard.areMembersSettled
        else { return }
        var available = Set(
            core.successors(now: now).filter { core.progress(of: $0)?.isImpaired == false })
        if !core.isImpaired { available.insert(core.nodeID) }
        guard
            let target = LeaderPlacement.leader(
                ofShard: number, in: core.membership, available: available),
            target != core.nodeID,
            // A new leader hasn't heard from all members yet.
            target == home || leadership.since.advanced(by: electionTimeout) <= now,
            core.progress(of: target)?.matchIndex ?? 0 >= leadership.commitIndex
        else { return }
        // A transfer that fails holds up the shard's writes for an election timeout.
        leadership.mayTransferAt = now.advanced(by: electionTimeout * 5)
        _ = shard.transferLeadership(to: target, now: now)
    }
}
