internal import MarbleCluster
internal import MarbleDB
internal import MarbleRaft

/// Gives a cluster its shards once it has a partitioned table. It runs on the leader.
struct ShardSetup: Sendable {
    let database: Database
    let router: LeaderRouter

    /// Tells the database how many shards a new partitioned table gets.
    func prepareForNewTable() async throws {
        database.commands.setShardCount(try await shardCount(router.raft()))
    }

    /// Returns once the shards run on this node.
    func ensureShards() async throws {
        let raft = try router.raft()
        guard let shards = raft.shards, shards.count == 0 else { return }
        try await shards.create(count: shardCount(raft))
    }

    /// A cluster that was restored from a backup has the tables, but not the shards. If this fails, the first write tries again.
    func ensureShardsOfExistingTables() async {
        if !database.shardSizes.isEmpty { try? await ensureShards() }
    }

    private func shardCount(_ raft: RaftServer) async throws -> Int {
        let members = try await raft.members
        if let pool = members.shardPool { return pool.count }
        let existing = database.shardSizes.count
        return existing > 0 ? existing : ShardPool.defaultCount(for: members.membership)
    }
}
