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
    package private(set) var shards: [RaftDriver] = []
    /// The zone settings of this node and its peers, as far as they are known.
    package var zones: [RaftNodeID: ZoneSettings] = [:]
    private var schedule: ReleaseSchedule
    private var leaderships: [Leadership?] = []
    /// By shard, from the cluster's view.
    private var reportedCommitIndexes: [RaftIndex] = []

    private var electionTimeout: Duration { root.configuration.core.electionTimeout }

    /// - Parameter shards: by their numbers, configured by `ShardPool.configuration(ofShard:root:)`.
    package init(root: RaftDriver, shards: [RaftDriver], now: RaftInstant) {
        self.root = root
        schedule = ReleaseSchedule(grace: root.configuration.core.electionTimeout * 2)
        add(shards, now: now)
    }

    /// Takes the next shards, after a split.
    package func add(_ added: [RaftDriver], now: RaftInstant) {
        let first = shards.count
        shards += added
        leaderships += added.map { _ in nil }
        root.shards = shards
        followPlacements()
        for number in first..<shards.count {
            if root.core.mayVote, !root.forgottenShards.shards[number] {
                allowVoting(in: number, now: now)
            } else {
                shards[number].forbidVoting(now: now)
            }
        }
    }

    /// The groups share one log, so a node votes in all of them, except for `RaftDriver.forgottenShards`.
    package func allowVoting(now: RaftInstant) {
        for number in shards.indices { allowVoting(in: number, now: now) }
    }

    private func allowVoting(in number: Int, now: RaftInstant) {
        guard !root.forgottenShards.shards[number] else { return }
        let core = shards[number].core
        // A new shard starts with the leader that it would be given later.
        let home =
            placement(of: number)?.leader
            ?? LeaderPlacement.home(ofShard: number, in: core.membership)
        shards[number].allowVoting(hastensElection: core.term > 0 || home == core.nodeID, now: now)
    }

    package func forbidVoting(now: RaftInstant) {
        for shard in shards { shard.forbidVoting(now: now) }
    }

    /// Whether all shards are known to have committed the root's voters. Only then may the root change its voters again, or
    /// remove a former voter. Placed shards have voters of their own.
    package var haveRootVoters: Bool {
        guard root.members.shardPool?.placements == nil else { return root.areMembersSettled }
        let voters = Set(root.members.membership.voters)
        return root.areMembersSettled
            && shards.allSatisfy {
                $0.areMembersSettled && Set($0.members.membership.voters) == voters
            }
    }

    /// To be called once per heartbeat interval.
    package func tick(now: RaftInstant) {
        followPlacements()
        let link = root.awaitedLink.flatMap { shards.indices.contains($0.shard) ? $0 : nil }
        root.custody.noteWait(
            for: link, lastIndex: link.map { shards[$0.shard].core.lastIndex } ?? 0,
            patience: electionTimeout * 3, now: now)
        if !root.configuration.core.isWitness {
            release(now: now)
            discardReleased(now: now)
        }
        for (number, shard) in shards.enumerated() {
            guard shard.core.role == .leader else {
                leaderships[number] = nil
                continue
            }
            followRootMembers(ofShard: number, now: now)
            placeLeader(ofShard: number, now: now)
        }
    }

    // MARK: Placement

    /// What the shell has to do for placed shards.
    package var duties: ShardDuties { ShardDuties(root: root, shards: shards) }

    /// Takes the latest view from the root's leader.
    package func observe(_ view: ClusterView, now: RaftInstant) {
        reportedCommitIndexes = shards.indices.map(view.commitIndex)
        root.secure(through: view.securedIndexes, now: now)
    }

    /// Notes that no node has supplied `ShardDuties.missingEntries`, which lets the root accept the leader's next offer of a
    /// snapshot, if the copies can be fetched again. To be repeated while that holds.
    ///
    /// - Parameter membership: the root's latest on its leader; nil if the leader doesn't report it.
    /// - Returns: the shards that still keep the root from accepting it.
    package func waiveEntries(
        given view: ClusterView, membership: RaftMembership? = nil, now: RaftInstant
    ) -> ShardSet {
        let replaceable: ShardSet = duties.replaceable(
            in: view, membership: membership ?? root.members.membership)
        root.custody.waiver = (replaceable, now.advanced(by: electionTimeout))
        return duties.indispensable(before: root.custody.declinedIndex).subtracting(replaceable)
    }

    /// Lets the root make snapshots although it has missed pieces of these shards: this node has fetched them anew, or has to
    /// give their logs up.
    package func forgetMisses(of shards: ShardSet) { root.custody.forgetMisses(of: shards) }

    /// According to the root's latest committed membership; nil while every shard is on every node.
    private func placement(of shard: Int) -> ShardPlacement? {
        root.committedMembers.shardPool?.placements.flatMap {
            $0.indices.contains(shard) ? $0[shard] : nil
        }
    }

    /// Wakes the shards that this node takes part in. To be called when the root's membership has changed, too.
    package func followPlacements() {
        let nodeID = root.core.nodeID
        let placements = root.members.shardPool?.placements ?? []
        for (number, (shard, placement)) in zip(shards, placements).enumerated() {
            let isOutdated = shard.core.lastIndex < placement.base.index
            shard.isDormant =
                shard.core.role != .leader && (!placement.includes(nodeID) || isOutdated)
            if !placement.includes(nodeID) { forgetMisses(of: ShardSet(shard: number)) }
        }
    }

    // MARK: Logs

    /// Keeps the next release from giving up entries that a slow write has yet to commit.
    package func hold(_ links: [RaftLink]) { schedule.hold(links) }

    private var knownCommitIndexes: [RaftIndex] {
        shards.indices.map { shard in
            max(shards[shard].core.commitIndex, reportedCommitIndexes.dropFirst(shard).first ?? 0)
        }
    }

    private func release(now: RaftInstant) {
        guard root.core.role == .leader,
            let floors = schedule.dueFloors(
                commitIndexes: knownCommitIndexes, lateCount: root.floors.lateCount,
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

    private func followRootMembers(ofShard number: Int, now: RaftInstant) {
        let (shard, knownCommitIndex) = (shards[number], leaderships[number]?.commitIndex)
        var target = root.committedMembers.membership
        if root.committedMembers.shardPool?.placements != nil {
            guard let placement = placement(of: number),
                shard.core.lastIndex >= placement.base.index,
                // A leader that is to leave hands over first, if it can.
                placement.replicas.contains(shard.core.nodeID)
                    || successor(in: shard, placement, now: now) == nil
            else { return }
            target = placement.membership(witnesses: target.witnesses)
        } else if number >= root.committedMembers.shardPool?.count ?? .max {
            return
        }
        // A leader whose root lags must not bring back an older membership.
        guard !target.isJoint, shard.areMembersSettled, shard.members.membership != target,
            root.core.commitIndex >= shard.members.rootIndex ?? 0
        else { return }
        let next = Self.nextMembership(from: shard.members.membership, to: target)
        let isCatchingUp = next.voters.contains { voter in
            guard !shard.core.membership.voters.contains(voter), voter != shard.core.nodeID
            else { return false }
            return shard.core.hears(voter, now: now)
                && shard.core.progress(of: voter)?.isImpaired != true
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
        guard now >= leadership.mayTransferAt, shard.areMembersSettled,
            let target = nextLeader(ofShard: number, since: leadership.since, now: now),
            target != core.nodeID,
            core.progress(of: target)?.matchIndex ?? 0 >= leadership.commitIndex
        else { return }
        // A transfer that fails holds up the shard's writes for an election timeout.
        leadership.mayTransferAt = now.advanced(by: electionTimeout * 5)
        _ = shard.transferLeadership(to: target, now: now)
    }

    /// The node that should lead a shard instead of this one, which has led it since some time; nil if there is none.
    private func nextLeader(ofShard number: Int, since: RaftInstant, now: RaftInstant)
        -> RaftNodeID?
    {
        let core = shards[number].core
        if let placement = placement(of: number) {
            guard placement.leader != core.nodeID else { return nil }
            let successor = successor(in: shards[number], placement, now: now)
            return successor == placement.leader || !placement.replicas.contains(core.nodeID)
                ? successor : nil
        }
        let home = LeaderPlacement.home(ofShard: number, in: core.membership)
        guard home != core.nodeID || zones[home]?.leaderZone.isEmpty == false else { return nil }
        var available = Set(ableSuccessors(in: shards[number], now: now))
        if !core.isImpaired { available.insert(core.nodeID) }
        let target = LeaderPlacement.leader(
            ofShard: number, in: core.membership, available: available, zones: zones)
        // A new leader hasn't heard from all members yet.
        return target == home || since.advanced(by: electionTimeout) <= now ? target : nil
    }

    /// The best replica that could take over a shard's leadership now.
    private func successor(in shard: RaftDriver, _ placement: ShardPlacement, now: RaftInstant)
        -> RaftNodeID?
    {
        let able = ableSuccessors(in: shard, now: now).filter(placement.replicas.contains)
        return able.contains(placement.leader) ? placement.leader : able.first
    }

    private func ableSuccessors(in shard: RaftDriver, now: RaftInstant) -> [RaftNodeID] {
        shard.core.successors(now: now).filter { shard.core.progress(of: $0)?.isImpaired == false }
    }
}
