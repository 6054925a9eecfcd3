package import MarbleRaft

/// Tells a node's shell what its placed shards need done, and what it may do safely. It changes nothing by itself.
package struct ShardDuties {
    let root: RaftDriver
    let shards: [RaftDriver]

    private var nodeID: RaftNodeID { root.core.nodeID }
    private var placements: [ShardPlacement] { root.members.shardPool?.placements ?? [] }
    var hasAppliedPlacements: Bool {
        root.areMembersSettled && root.appliedIndex >= root.core.membershipIndex
    }

    /// Whether the root can't apply its next entry without a peer's snapshot: the entry dates from when every node had every
    /// shard, and this node won't get its piece.
    package var needsPeerSnapshot: Bool {
        guard let link = root.awaitedLink, !placements.isEmpty else { return false }
        return root.ports.skippedShards == nil && root.isUnobtainable(link)
    }

    /// The last entry that this node may have secured, also before a restart. It never applied the entry of an offered snapshot.
    private func ownIndex(before snapshot: RaftIndex) -> RaftIndex {
        max(root.appliedIndex, min(root.core.lastIndex, snapshot &- 1))
    }

    /// The shards whose copy on this node is one of the majority that has the latest rows, and would become stale by installing
    /// a peer's snapshot of the root. During a move, that may be the source's or the target's.
    package func indispensable(before snapshot: RaftIndex) -> ShardSet {
        guard let skipped = root.ports.skippedShards else { return [] }
        return ShardSet(
            shards: placements.indices.filter { shard in
                placements[shard].includes(nodeID) && !skipped[shard]
                    && root.custody.securedIndex(of: shard) <= ownIndex(before: snapshot)
            })
    }

    /// Whether some shard has not secured the entries that a snapshot would skip, so that other nodes should still have them.
    private func isLogRetained(before snapshot: RaftIndex) -> Bool {
        root.ports.skippedShards != nil
            && root.custody.discardableIndex(in: root.members.shardPool)
                <= ownIndex(before: snapshot)
    }

    /// Whether the leader's snapshot may replace the root's state and log.
    func mayInstallSnapshot(at snapshot: RaftIndex) -> Bool {
        // Until its shards run, a node receives no secured indexes, and would decline forever.
        guard !shards.isEmpty, isLogRetained(before: snapshot) else { return true }
        guard let waiver = root.custody.waiver, root.now < waiver.deadline else { return false }
        return indispensable(before: snapshot).isSubset(of: waiver.shards)
    }

    /// The root's entries to request from other members, because this node has declined the leader's snapshot of them.
    package var missingEntries: ClosedRange<RaftIndex>? {
        let declined: RaftIndex = root.custody.declinedIndex
        guard declined > root.core.commitIndex, isLogRetained(before: declined) else { return nil }
        return root.core.commitIndex + 1...declined
    }

    /// Whether the root's log can store more entries now.
    package var hasRoomForEntries: Bool { root.isDiskKeepingUp && !root.isSpaceLow }

    /// The indispensable shards that this node can fetch again after it has installed the declined snapshot.
    func replaceable(in view: ClusterView, membership: RaftMembership) -> ShardSet {
        let declined: RaftIndex = root.custody.declinedIndex
        let surrender: CopySurrender = CopySurrender(
            nodeID: nodeID, ownIndex: ownIndex(before: declined), snapshotIndex: declined,
            membership: membership, view: view)
        return ShardSet(
            shards: indispensable(before: declined).shards.filter {
                surrender.isAllowed(of: $0, placements[$0])
            })
    }

    /// The shards whose missed pieces keep the root from making a snapshot.
    package var missed: ShardSet { root.custody.missedShards }

    /// The shards whose first missed piece has arrived since, so that a restart would replay more of their writes.
    package var advancedByRestart: ShardSet {
        root.custody.missedLinks.reduce([]) { advanced, link in
            guard shards.indices.contains(link.shard), shards[link.shard].has(link) else {
                return advanced
            }
            return advanced.union(dependents(ofLog: link.shard))
        }
    }

    /// The shards whose log this node is to found anew: after a root snapshot, with `RaftDriver.beginInstall` of an empty one
    /// at the placement's `base`.
    package var toRefound: ShardSet {
        guard hasAppliedPlacements else { return [] }
        return ShardSet(
            shards: zip(shards, placements).enumerated().filter { _, pair in
                pair.1.founders == [nodeID] && pair.0.core.lastIndex < pair.1.base.index
            }.map(\.offset))
    }

    /// The shards that this node has left, but still has entries of. A replica's snapshot at or beyond the last one frees them.
    package var toEmpty: ShardSet {
        guard hasAppliedPlacements else { return [] }
        return ShardSet(
            shards: zip(shards, placements).enumerated().filter { _, pair in
                !pair.1.includes(nodeID) && pair.0.core.lastIndex >= pair.0.core.firstIndex
            }.map(\.offset))
    }

    /// Whether a replica's snapshot would free the log of a shard that this node has left.
    package func mayEmpty(_ shard: Int, through index: RaftIndex) -> Bool {
        toEmpty[shard] && shards[shard].mayReplaceLog(through: index)
    }

    /// Whether the root needs a new snapshot before a shard's snapshot replaces its log, which a restart would replay from.
    package func needsRootSnapshot(beforeReplacing shard: Int) -> Bool {
        let core = shards[shard].core
        guard let skipped = root.ports.skippedShards, core.lastIndex >= core.firstIndex else {
            return false
        }
        let replayable: ShardSet = missed.subtracting(ShardSet(shard: shard))
        return !dependents(ofLog: shard).isSubset(of: skipped.subtracting(replayable))
    }

    /// Whether a shard's log can't continue until the root has applied an entry, so that the entry would wait in vain for a piece.
    ///
    /// The log needs its leader's snapshot, which needs a root snapshot with the latest placement, which follows the entry.
    func isBlocked(_ shard: Int, by index: RaftIndex) -> Bool {
        // An installation that is still running may have begun before the placement arrived.
        guard shards.indices.contains(shard), shards[shard].installing == nil else { return false }
        return shards[shard].offeredIndex > shards[shard].core.commitIndex
            && root.core.membershipIndex > index && needsRootSnapshot(beforeReplacing: shard)
    }

    /// The shards that can have rows in a shard's log: itself, and those that may have been split from it.
    private func dependents(ofLog shard: Int) -> ShardSet {
        var earliestCount: Int = shards.count
        while earliestCount.isMultiple(of: 2), earliestCount / 2 > shard { earliestCount /= 2 }
        return ShardSet(shard: shard).converted(from: earliestCount, to: shards.count)
    }

    /// Whether a shard's log gets the entries that the root is about to link to, so that a copy can follow them.
    package func isFollowing(_ shard: Int, commitIndex: RaftIndex) -> Bool {
        guard shards.indices.contains(shard), !shards[shard].isDormant else { return false }
        return shards[shard].core.commitIndex >= commitIndex && shards[shard].installing == nil
    }

    /// Whether this node may delete its copy of a shard.
    ///
    /// - Parameter staleIndex: the first entry that the copy lacks; nil if it is current.
    package func mayDrop(_ shard: Int, staleIndex: RaftIndex?) -> Bool {
        guard placements.indices.contains(shard), !placements[shard].includes(nodeID) else {
            return false
        }
        // Once a majority of the replicas is lost, this copy may be the best that is left.
        return !root.members.hasLost(placements[shard])
            && root.custody.securedIndex(of: shard) >= staleIndex ?? 1
    }

    /// The Raft state of the shards that this node takes part in.
    package var reports: [NodeReport.Shard] {
        shards.enumerated().compactMap { number, shard in
            var report = NodeReport.Shard(shard: number)
            guard !shard.isDormant else {
                // The survivor of a lost shard is about to found its log. A term from before that lets `CopySurrender` trust its copy.
                report.term = 1
                return placements.dropFirst(number).first?.founders == [nodeID]
                    && placements[number].includes(nodeID) ? report : nil
            }
            (report.term, report.isLeader) = (shard.core.term, shard.core.role == .leader)
            (report.firstIndex, report.commitIndex) = (
                shard.core.firstIndex, shard.core.commitIndex
            )
            // A learner hasn't caught up before it could vote.
            if root.forgottenShards.shards[number], !shard.core.isElector { report.commitIndex = 0 }
            if shard.areMembersSettled { report.voters = shard.members.membership.voters }
            return report
        }
    }
}
