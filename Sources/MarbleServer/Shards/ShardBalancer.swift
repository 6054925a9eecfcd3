internal import Logging
internal import MarbleCluster
internal import MarbleDB
internal import MarbleRaft

/// Carries out the planner's decisions, on the root's leader.
struct ShardBalancer: Sendable {
    let writes: WriteService
    let settings: LiveSettings
    let logger: Logger

    private var database: Database { writes.database }

    /// Takes the next step, if one is due.
    func step(_ view: ClusterView, _ raft: RaftServer, _ shards: RaftShards) async throws {
        guard let term = raft.leadingTerm, !raft.isWitness else { return }
        try await writes.barrier.catchUp(raft, in: term)
        guard let members = shards.members, let pool = members.shardPool else { return }
        guard let layout = database.shardLayout else {
            let replicaCount = view.liveReports.map(\.replicaCount).max() ?? .max
            guard members.members.count(where: { !$0.isWitness }) > replicaCount,
                raft.memberFeatures.contains(.placement)
            else { return }
            try await writes.shardSetup.setLayout(ShardLayout(shardCount: pool.count))
            return logger.notice("shards are placed on some of the nodes from now on")
        }
        // The groups of a split come first, so that they exist when the first pieces for them do.
        guard pool.count == layout.shardCount else {
            try await writes.shardSetup.setLayout(
                ShardLayout(shardCount: pool.count, splitCount: layout.splitCount + 1))
            return logger.notice("split the shards", metadata: ["count": "\(pool.count)"])
        }
        let planner = PlacementPlanner(
            members: members, view: view, repairDelay: settings.read(\.repairDelay),
            leaderZone: settings.read(\.leaderZone))
        var next = pool
        if case let lost = planner.lostShards, !lost.isEmpty {
            try await recover(lost, in: &next, raft)
        } else {
            next = planner.next()
            if next == pool, planner.wantsSplit { next.split() }
        }
        guard next != pool else { return }
        try await shards.changePool { [next] current throws(RaftError) in
            guard current == pool else { throw RaftError(.superseded, "the pool has changed") }
            current = next
        }
        logMoves(from: pool, to: next)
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

    private func recover(_ lost: [LostShard], in pool: inout ShardPool, _ raft: RaftServer)
        async throws
    {
        for (survivor, shards) in Dictionary(grouping: lost, by: \.survivor) {
            let command = database.commands.adoptShardsCommand(
                ShardSet(shards: shards.map(\.shard)), nodeID: survivor)
            try await writes.leaderWrites(raft).propose(command)
        }
        for shard in lost {
            pool.refound(shard.shard, on: shard.survivor)
            logger.warning(
                "recovering a shard that has lost a majority of its replicas",
                metadata: [
                    "shard": "\(shard.shard)", "node": "\(shard.survivor)", "copy": "\(shard.copy)",
                ])
        }
    }
}
