internal import Logging
internal import MarbleDB
internal import MarbleRaft
internal import MarbleReplication
internal import MarbleStore
internal import NIOConcurrencyHelpers

/// Carries out the planner's decisions, on the root's leader.
struct ShardBalancer: Sendable {
    let pipeline: CommitPipeline
    let splits: SplitPreparer

    private var node: NodeContext { pipeline.node }
    private var database: Database { node.database }
    private var logger: Logger { node.logger }

    /// The end of the root's log after the last entry that may have changed the nodes' copies, and the leader's term at that time.
    typealias Barrier = (term: RaftTerm, index: RaftIndex)

    /// Takes the next step, if one is due.
    ///
    /// - Parameter barrier: kept between steps; nil if it has to be read again.
    func step(_ host: any ShardHost, barrier: inout Barrier?) async throws {
        guard node.raft.isLeader, !node.raft.isWitness, let view = node.directory.view else {
            return
        }
        let term: RaftTerm = try await pipeline.establishedTerm()
        guard let members = node.raft.shards?.members, let pool = members.shardPool else { return }
        guard let layout = database.shardLayout else {
            return try await ShardSetup(pipeline).distributeIfDue(over: members, given: view)
        }
        // The groups of a split come first, so that they exist when the first pieces for them do.
        guard pool.count == layout.shardCount else {
            barrier = nil
            try await splits.wait(for: layout)
            try await pipeline.setLayout(
                ShardLayout(shardCount: pool.count, splitCount: layout.splitCount + 1))
            return logger.notice("split the shards", metadata: ["count": "\(pool.count)"])
        }
        let planner = PlacementPlanner(
            members: members, view: view, repairDelay: node.replicas.repairDelay,
            leaderZone: node.replicas.leaderZone)
        var next = pool
        // The membership's index is at or after the switches of all moves, and the removal that ended a lost shard's writes.
        let (index, lastIndex): (RaftIndex, RaftIndex) = try await host.withDrivers { root, _, _ in
            (root.core.membershipIndex, root.core.lastIndex)
        }
        if barrier?.term != term { barrier = (term, lastIndex) }
        let lost: [LostShard] = planner.lostShards(through: max(index, barrier?.index ?? 0))
        if !lost.isEmpty {
            // An adoption deletes the other copies. If this step fails afterward, older reports must not select one of those.
            barrier = nil
            try await recover(lost, in: &next)
        } else {
            next = planner.next(after: index)
            if next == pool, planner.wantsSplit { next.split() }
        }
        guard next != pool else { return try await scaleMemtables(for: pool, isPlanComplete: true) }
        try await host.changePool { [next] current throws(RaftError) in
            guard current == pool else { throw RaftError(.superseded, "the pool has changed") }
            current = next
        }
        logMoves(from: pool, to: next)
        try await scaleMemtables(for: next, isPlanComplete: false)
    }

    /// It follows the planner's step, so that a failure can't prevent a repair.
    private func scaleMemtables(for pool: ShardPool, isPlanComplete: Bool) async throws {
        guard
            let scale: MemtableScale = MemtableScaling.next(
                after: database.storage.memtableScale, for: pool, isPlanComplete: isPlanComplete,
                isSupported: database.membersHave(.memtableScale))
        else { return }
        try await commit(scale)
    }

    /// Removes the scale that a cluster without shards has inherited from a backup.
    func resetScale() async throws {
        guard node.raft.isLeader, !node.raft.isWitness, database.storage.memtableScale != .one
        else { return }
        try await pipeline.establishedTerm()
        guard node.directory.pool == nil else { return }
        try await commit(.one)
    }

    private func commit(_ scale: MemtableScale) async throws {
        try await pipeline.commit(database.commands.setMemtableScaleCommand(scale))
        logger.info(
            "scaled the memtables of partitioned tables",
            metadata: ["scale": "\(scale.numerator)/\(MemtableScale.denominator)"])
    }

    private func logMoves(from old: ShardPool, to new: ShardPool) {
        for (shard, (old, new)) in zip(old.placements ?? [], new.placements ?? []).enumerated() {
            var metadata: Logger.Metadata = ["shard": "\(shard)", "replicas": "\(new.replicas)"]
            if let target = new.incoming, old.incoming == nil {
                (metadata["from"], metadata["to"]) = (new.replaced.map { "\($0)" }, "\(target)")
                logger.info("moving a replica", metadata: metadata)
            } else if new.isSettled, !old.isSettled {
                let isCanceled = old.incoming.map { !new.replicas.contains($0) } ?? false
                logger.info(isCanceled ? "canceled a move" : "finished a move", metadata: metadata)
            }
        }
    }

    private func recover(_ lost: [LostShard], in pool: inout ShardPool) async throws {
        // The choice is recorded first, because a commit that fails may still take effect.
        node.adoptionLog.withLockedValue { $0 += lost }
        for shard in lost {
            logger.warning(
                "recovering a shard that has lost a majority of its replicas",
                metadata: [
                    "shard": "\(shard.shard)", "node": "\(shard.survivor)", "copy": "\(shard.copy)",
                ])
        }
        for survivor in Set(lost.map(\.survivor)).sorted() {
            let shards = ShardSet(shards: lost.filter { $0.survivor == survivor }.map(\.shard))
            try await pipeline.commit(
                database.commands.adoptShardsCommand(shards, nodeID: survivor))
        }
        for shard in lost { pool.refound(shard.shard, on: shard.survivor) }
    }
}
