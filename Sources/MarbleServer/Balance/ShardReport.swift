internal import MarbleArrow
internal import MarbleCluster
internal import MarbleDB
internal import MarbleMetrics
internal import MarbleRaft

/// A node's view of the shards, for the action `balance`, the system flight `shards`, health and metrics.
///
/// In a distributed cluster it comes from the reports of all nodes, and otherwise from the node's own replicas.
struct ShardReport {
    let balance: BalanceReport
    private let state: PlacementState
    /// By shard, including those that this node takes no part in.
    private let statuses: [RaftStatus]
    /// Of this node's copies, by shard.
    private let sizes: [(rowCount: Int, byteCount: Int)]
    private let hasLeaderZone: Bool

    static let schema = ArrowSchema([
        ArrowField("shard", .uint32, nullable: false),
        ArrowField("group", .uint64, nullable: false),
        ArrowField("leader", .uint64),
        ArrowField("replicas", .list(ArrowField("item", .uint64)), nullable: false),
        ArrowField("rows", .uint64, nullable: false),
        ArrowField("bytes", .uint64, nullable: false),
        ArrowField("term", .uint64, nullable: false),
        ArrowField("first_index", .uint64, nullable: false),
        ArrowField("commit_index", .uint64, nullable: false),
        ArrowField("healthy", .bool, nullable: false),
        ArrowField("reason", .utf8),
        ArrowField("learners", .list(ArrowField("item", .uint64)), nullable: false),
        ArrowField("holders", .list(ArrowField("item", .uint64)), nullable: false),
    ])

    private static let remedy = "check that a majority of the nodes is up and reachable"

    init(_ router: LeaderRouter, _ database: Database, settings: NodeConfiguration) async throws {
        let raft = try router.raft()
        statuses = try await raft.shards?.statuses ?? []
        state = try PlacementState(router)
        var sizes = statuses.map { _ in (rowCount: 0, byteCount: 0) }
        for (shard, size) in database.catalog.shardSizes.enumerated() where !sizes.isEmpty {
            sizes[shard % sizes.count].rowCount += size.rowCount
            sizes[shard % sizes.count].byteCount += size.byteCount
        }
        self.sizes = sizes
        hasLeaderZone = !settings.leaderZone.isEmpty
        let shards =
            state.isDistributed
            ? Self.distributedShards(state) : Self.localShards(statuses, sizes, state)
        balance = BalanceReport(state, shards: shards, settings: settings) {
            $0 == router.nodeID ? settings.advertisedEndpoint : raft.clientEndpoint(of: $0)
        }
    }

    private static func distributedShards(_ state: PlacementState) -> [BalanceReport.Shard] {
        let diagnosis = state.diagnosis
        return zip(diagnosis.shards, state.pool?.placements ?? []).map { shard, placement in
            let size = state.size(of: shard.number)
            return BalanceReport.Shard(
                shard: shard.number, leader: shard.leader, replicas: placement.replicas,
                learners: placement.learners, holders: shard.holders, stale: shard.nodes(.stale),
                rowCount: size?.rowCount, byteCount: size?.byteCount,
                isHealthy: shard.conditions.isEmpty, isAvailable: shard.isAvailable,
                isSecured: shard.isSecured, reason: diagnosis.reason(for: shard))
        }
    }

    /// Every member is a replica of every shard, even if it doesn't vote.
    private static func localShards(
        _ statuses: [RaftStatus], _ sizes: [(rowCount: Int, byteCount: Int)],
        _ state: PlacementState
    ) -> [BalanceReport.Shard] {
        statuses.enumerated().map { shard, status in
            let holders = status.members.filter {
                !$0.isWitness && state.view.nodes[$0.nodeID]?.isLive == true
            }
            return BalanceReport.Shard(
                shard: shard, leader: status.leader?.nodeID, replicas: status.members.map(\.nodeID),
                learners: status.members.filter { $0.membership == .learner }.map(\.nodeID),
                holders: holders.map(\.nodeID), rowCount: UInt64(sizes[shard].rowCount),
                byteCount: UInt64(sizes[shard].byteCount), isHealthy: status.leader != nil,
                isAvailable: status.leader != nil,
                reason: status.leader == nil ? "no leader is known; \(remedy)" : nil)
        }
    }

    // MARK: Health

    /// Nil without shards.
    static func health(_ router: LeaderRouter) -> HealthStatus? {
        if let state = try? PlacementState(router), state.isDistributed { return health(state) }
        guard let leaders = try? router.raft().shards?.leaders, !leaders.isEmpty else { return nil }
        let leaderless = leaders.indices.filter { leaders[$0] == nil }
        guard !leaderless.isEmpty else { return .healthy }
        return .unhealthy(
            reason: "no leader is known for \(leaderless.listed(as: "shard")); \(remedy)")
    }

    private static func health(_ state: PlacementState) -> HealthStatus {
        var reasons = state.diagnosis.problems.map(\.text)
        if !state.isViewCurrent {
            reasons.insert("this node has no recent view of the cluster from a leader", at: 0)
        }
        let stale = state.staleShards
        let orphaned = stale.filter { state.view.holders(of: $0).isEmpty }
        if !orphaned.isEmpty {
            reasons.append(
                "this node's copy of \(orphaned.listed(as: "shard")) is stale, and no live node has a current one; restart this node once the other replicas are back"
            )
        }
        let copied = stale.filter { !orphaned.contains($0) }
        if !copied.isEmpty {
            reasons.append(
                "this node's copy of \(copied.listed(as: "shard")) is stale, and is being replaced from another node"
            )
        }
        return reasons.isEmpty ? .healthy : .unhealthy(reason: reasons.joined(separator: "; "))
    }

    // MARK: The system flight

    func rows() throws -> ArrowRecordBatch {
        func list(_ nodes: [RaftNodeID]) -> ArrowValue { .list(nodes.map { .uint($0) }) }
        var rows = ArrowRecordBatchBuilder(schema: Self.schema)
        for shard in balance.shards {
            let log = log(of: shard.shard)
            let values: [ArrowValue] = [
                .uint(UInt64(shard.shard)), .uint(ShardPool.groupID(ofShard: shard.shard)),
                shard.leader.map { .uint($0) } ?? .null, list(shard.replicas),
                .uint(shard.rowCount ?? 0), .uint(shard.byteCount ?? 0),
                .uint(log.term), .uint(log.firstIndex), .uint(log.commitIndex),
                .bool(shard.isHealthy), shard.reason.map { .text($0) } ?? .null,
                list(shard.learners), list(shard.holders),
            ]
            for (column, value) in values.enumerated() { rows.columns[column].append(value) }
        }
        return try rows.makeBatch()
    }

    /// This node's log of a shard; in a distributed cluster, the most advanced one that was reported.
    private func log(of shard: Int) -> (
        term: RaftTerm, firstIndex: RaftIndex, commitIndex: RaftIndex
    ) {
        guard state.isDistributed else {
            return (statuses[shard].term, statuses[shard].firstIndex, statuses[shard].commitIndex)
        }
        let reports = state.view.nodes.values.compactMap { $0.report?[shard: shard] }
        let latest = reports.max { ($0.term, $0.commitIndex) < ($1.term, $1.commitIndex) }
        return latest.map { ($0.term, $0.firstIndex, $0.commitIndex) } ?? (0, 0, 0)
    }

    // MARK: Metrics

    var observations: [MetricObservation] {
        let own = state.pool?.shards(of: state.nodeID) ?? []
        let groups = statuses.indices.filter { own[$0] }.map { statuses[$0] }
        let underReplicated = balance.problems.first { $0.condition == .underReplicated }
        let counts = [
            "shards": balance.shardCount,
            "shard_leaders": groups.count { $0.role == .leader },
            "shard_leader_zone_set": hasLeaderZone ? 1 : 0,
            "shard_leaderless": groups.count { $0.leader == nil },
            "shard_local_replicas": balance.shards.count { $0.replicas.contains(state.nodeID) },
            "shard_stale_copies": state.staleShards.count,
            "shards_distributed": balance.isDistributed ? 1 : 0,
            "shards_unavailable": balance.shards.count { !$0.isAvailable },
            "shards_under_replicated": underReplicated?.shards.count ?? 0,
            "shard_balance_paused": balance.isPaused ? 1 : 0,
        ]
        var observations = counts.map { MetricObservation($0.key, Double($0.value)) }
        for step in BalanceReport.Move.State.allCases {
            let count: Int = balance.moves.count { $0.state == step }
            observations.add("shard_moves", count, by: ("state", step.rawValue))
        }
        observations.append(
            MetricObservation(
                "shard_move_remaining_bytes",
                balance.moves.reduce(0) { $0 + Double($1.byteCount - $1.copiedByteCount) }))
        for (shard, size) in sizes.enumerated() where own[shard] {
            observations.add("shard_rows", size.rowCount, by: ("shard", String(shard)))
            observations.add("shard_bytes", size.byteCount, by: ("shard", String(shard)))
        }
        return observations
    }
}
