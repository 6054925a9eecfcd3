internal import MarbleCluster
internal import MarbleDB
internal import MarbleRaft

/// Gives a cluster its shards once it has a partitioned table. It runs on the leader.
struct ShardSetup: Sendable {
    let database: Database
    let router: LeaderRouter
    let latch: LayoutLatch
    /// The setting `shard_replicas`, as the node was started with it. The planner follows later changes.
    private var replicaCount: Int { router.configuration.shardReplicaCount }

    /// Tells the database how many shards a new partitioned table gets.
    func prepareForNewTable() async throws {
        database.commands.setShardCount(try await shardCount(router.raft()))
    }

    /// Returns once the shards run on this node.
    func ensureShards() async throws {
        let raft = try router.raft()
        guard let shards = raft.shards, shards.count == 0 else { return }
        let count = try await shardCount(raft)
        // In a database that is distributed already, not every node has the rows. The shards then begin on the root's voters.
        guard !database.isDistributed, raft.memberFeatures.contains(.placement),
            try await raft.members.members.count(where: { !$0.isWitness }) > replicaCount
        else { return try await shards.create(count: count) }
        try await setLayout(ShardLayout(shardCount: count))
        try await shards.create(count: count) { [replicaCount] members in
            PlacementPlanner.initial(
                count: count, members: members, replicaCount: replicaCount, zones: [:])
        }
    }

    /// Distributes the database, or splits its shards.
    func setLayout(_ layout: ShardLayout) async throws {
        let raft = try router.raft()
        let command = database.commands.setLayoutCommand(layout)
        try await latch.changing(
            raft, patience: max(router.configuration.electionTimeout * 4, .seconds(4))
        ) { term in
            let result = try await withCheckedThrowingContinuation { continuation in
                let owner = ProposalResults(count: 1) { continuation.resume(with: $0[0]) }
                raft.propose(
                    [command], owner: owner, firstToken: 0, in: RaftProposalSequence(term: term))
            }
            if case .failed(let error) = try WriteOutcome(decoding: result.outcome) { throw error }
        }
    }

    /// A cluster that was restored from a backup has the tables, but not the shards. If this fails, the first write tries again.
    func ensureShardsOfExistingTables() async {
        if !database.shardSizes.isEmpty { try? await ensureShards() }
    }

    private func shardCount(_ raft: RaftServer) async throws -> Int {
        let members = try await raft.members
        if let pool = members.shardPool { return pool.count }
        let existing = database.shardLayout?.shardCount ?? database.shardSizes.count
        return existing > 0 ? existing : ShardPool.defaultCount(for: members.membership)
    }
}
