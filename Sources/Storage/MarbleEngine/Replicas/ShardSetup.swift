internal import Logging
internal import MarbleDB
package import MarbleReplication

/// Gives a cluster its shards once it has a partitioned table, and distributes them once it has enough nodes. It runs on the leader.
package struct ShardSetup: Sendable {
    private let pipeline: CommitPipeline
    /// The setting `shard_replicas`, as the node was started with it. The planner follows later changes.
    private let replicaCount: Int

    /// How long a joining node waits for the first snapshot of the distributed database.
    private static let joinDelayMax: Duration = .seconds(25)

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

    /// Logs the first layout if there are more data nodes than replicas. The planner then places the shards.
    func distributeIfDue(over members: RaftMembers, given view: ClusterView) async throws {
        guard let pool = members.shardPool, node.shouldDistribute(over: members, view.replicaCount)
        else { return }
        try await pipeline.setLayout(ShardLayout(shardCount: pool.count))
        node.logger.notice("shards are placed on some of the nodes from now on")
    }

    /// Distributes the database before the node joins that makes this necessary. Otherwise that node would first receive the rows
    /// and logs of all shards, and then delete most of them.
    ///
    /// - Parameter next: the members after the join.
    package func prepareJoin(to next: RaftMembers) async {
        do { try await distribute(before: next) } catch {
            node.logger.warning(
                "cannot distribute the shards before a join; it is retried afterwards",
                metadata: ["reason": "\(error)"])
        }
    }

    private func distribute(before next: RaftMembers) async throws {
        guard next.shardPool != nil, !node.raft.isWitness, let view = node.directory.view,
            try await members().dataNodeCount <= view.replicaCount
        else { return }
        var isPending: Bool {
            guard node.database.isDistributed else {
                return node.shouldDistribute(over: next, view.replicaCount)
            }
            return node.directory.pool?.placements == nil
                || node.database.localShards.awaitsSnapshot
        }
        let deadline = node.runtime.now + Self.joinDelayMax
        while isPending, node.raft.isLeader, node.runtime.now < deadline {
            do {
                try await distributeIfDue(over: next, given: view)
            } catch let error as RaftError where error.code == .superseded {
                // Another join is logging the same layout.
            }
            try await node.runtime.sleep(for: .milliseconds(100))
        }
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
            && members.dataNodeCount > replicaCount
    }
}

extension RaftMembers {
    fileprivate var dataNodeCount: Int { members.count { !$0.isWitness } }
}

extension ClusterView {
    /// The highest `shard_replicas` of a live node.
    fileprivate var replicaCount: Int { liveReports.map(\.replicaCount).max() ?? .max }
}
