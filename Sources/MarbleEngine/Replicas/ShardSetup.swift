internal import MarbleDB
internal import MarbleReplication

/// Gives a cluster its shards once it has a partitioned table. It runs on the leader.
package struct ShardSetup: Sendable {
    private let pipeline: CommitPipeline
    /// The setting `shard_replicas`, as the node was started with it. The planner follows later changes.
    private let replicaCount: Int

    private var node: NodeContext { pipeline.node }

    init(_ pipeline: CommitPipeline) {
        (self.pipeline, replicaCount) = (pipeline, pipeline.node.replicas.replicaCount)
    }

    /// Tells the database how many shards a new partitioned table gets.
    func prepareForNewTable() async throws {
        node.database.commands.setShardCount(shardCount(for: try await members()))
    }

    /// Returns once the shards run on this node.
    package func ensureShards() async throws {
        guard node.raft.shards?.count == 0 else { return }
        let members: RaftMembers = try await members()
        let count: Int = shardCount(for: members)
        // In a database that is distributed already, not every node has the rows. The shards then begin on the root's voters.
        guard node.shouldDistribute(over: members, replicaCount) else {
            return try await node.replicas.host.create(count: count) { _ in nil }
        }
        try await pipeline.setLayout(ShardLayout(shardCount: count))
        try await node.replicas.host.create(count: count) {
            PlacementPlanner.initial(
                count: count, members: $0, replicaCount: replicaCount, zones: [:])
        }
    }

    /// A cluster that was restored from a backup has the tables, but not the shards. If this fails, the first write tries again.
    package func ensureShardsOfExistingTables() async {
        if !node.database.catalog.shardSizes.isEmpty { try? await ensureShards() }
    }

    private func members() async throws -> RaftMembers {
        try await node.replicas.host.withDrivers { root, _, _ in root.members }
    }

    private func shardCount(for members: RaftMembers) -> Int {
        let existing: Int =
            members.shardPool?.count ?? node.database.shardLayout?.shardCount
            ?? node.database.catalog.shardSizes.count
        return existing > 0 ? existing : node.replicas.initialShardCount(for: members.membership)
    }
}

extension NodeContext {
    /// Whether every data node has all rows, although fewer replicas are required.
    func shouldDistribute(over members: RaftMembers, _ replicaCount: Int) -> Bool {
        !database.isDistributed && database.membersHave(.placement)
            && members.members.count { !$0.isWitness } > replicaCount
    }
}
