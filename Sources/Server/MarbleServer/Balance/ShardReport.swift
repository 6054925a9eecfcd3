internal import MarbleArrow
internal import MarbleCluster
internal import MarbleDB
internal import MarbleEngine
internal import MarbleEnvironment
internal import MarbleMetrics
internal import MarbleRaft
internal import NIOPosix

/// A node's view of the shards, for the action `balance`, the system flight `shards` and metrics.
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
    private let health: HealthReport
    /// False while nothing but an open connection is known of some peer.
    private let knowsPeers: Bool
    private let underReplicatedCount: Int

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

    /// - Parameter isHung: whether to do without all that may wait for the disk.
    init(
        _ router: LeaderRouter, own: HealthReport, answers: [RaftNodeID: HealthReport?],
        isHung: Bool,
        settings: NodeConfiguration
    ) async throws {
        let raft = try router.raft()
        statuses = isHung ? [] : try await raft.shards?.statuses ?? []
        let state: PlacementState = try PlacementState(router)
        var sizes = statuses.map { _ in (rowCount: 0, byteCount: 0) }
        if !sizes.isEmpty {
            for (shard, size) in router.node.database.catalog.shardSizes.enumerated() {
                sizes[shard % sizes.count].rowCount += size.rowCount
                sizes[shard % sizes.count].byteCount += size.byteCount
            }
        }
        (self.state, self.sizes, health) = (state, sizes, own)
        hasLeaderZone = !settings.leaderZone.isEmpty
        knowsPeers = state.unreportedPeers.isSubset(of: answers.keys)
        let planner: PlacementPlanner = PlacementPlanner(
            members: state.members, view: state.view, repairDelay: settings.repairDelay,
            leaderZone: settings.leaderZone)
        var facts: ClusterFacts = ClusterFacts(state, router, own: own, answers: answers)
        facts.read(planner, state, repairDelay: settings.repairDelay)
        if !isHung,
            let position = facts.nodes.firstIndex(where: { $0.id == state.nodeID && $0.disk == nil }
            )
        {
            let disk = try? await NIOThreadPool.singleton.runIfActive {
                try DiskUse.disk(of: settings.dataDirectory)
            }
            facts.nodes[position].disk = disk.map { ($0.freeByteCount, $0.byteCount) }
        }
        let assessment: ClusterAssessment = ClusterAssessment(facts)
        underReplicatedCount = assessment.underReplicatedShardCount
        balance = BalanceReport(
            state, planner, assessment, shards: Self.shards(assessment, state, sizes),
            settings: settings
        ) {
            $0 == router.nodeID ? settings.advertisedEndpoint : raft.clientEndpoint(of: $0)
        }
    }

    private static func shards(
        _ assessment: ClusterAssessment, _ state: PlacementState,
        _ sizes: [(rowCount: Int, byteCount: Int)]
    ) -> [BalanceReport.Shard] {
        let nodes: [ClusterFacts.Node] = assessment.facts.nodes
        // Until shards are placed, every member is a replica of every shard, even if it doesn't vote.
        let learners: [RaftNodeID] = state.members.members.filter { $0.kind == .learner }.map(
            \.nodeID)
        let running: [RaftNodeID] = nodes.filter { !$0.isWitness && $0.presence == .running }.map(
            \.id)
        return zip(assessment.shards, assessment.facts.shards).map { shard, facts in
            let placement: ShardPlacement? = state.pool?.placements?[shard.number]
            let size: (UInt64, UInt64)? =
                state.isDistributed
                ? state.size(of: shard.number).map { ($0.rowCount, $0.byteCount) }
                : sizes.dropFirst(shard.number).first.map {
                    (UInt64($0.rowCount), UInt64($0.byteCount))
                }
            return BalanceReport.Shard(
                shard: shard.number, leader: facts.leader,
                replicas: placement?.replicas ?? nodes.map(\.id),
                learners: placement?.learners ?? learners,
                holders: facts.placement?.holders ?? running,
                stale: shard.stale, rowCount: size?.0, byteCount: size?.1,
                isHealthy: shard.conditions.isEmpty, isAvailable: shard.isAvailable,
                isSecured: state.isSecured(shard.number),
                reason: ShardFindings(assessment: assessment).reason(for: shard),
                missing: shard.missing,
                copyCount: shard.redundancy.copyCount, spareCount: shard.redundancy.spareCount,
                outgoing: shard.outgoing.isEmpty ? nil : shard.outgoing)
        }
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
        if !state.isDistributed, statuses.indices.contains(shard) {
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
        let counts = [
            "shards": balance.shardCount,
            "shard_leaders": groups.count { $0.role == .leader },
            "shard_leader_zone_set": hasLeaderZone ? 1 : 0,
            "shard_leaderless": groups.count { $0.leader == nil },
            "shard_local_replicas": balance.shards.count { $0.replicas.contains(state.nodeID) },
            "shard_stale_copies": state.staleShards.count,
            "shards_distributed": balance.isDistributed ? 1 : 0,
            "shards_unavailable": balance.shards.count { !$0.isAvailable },
            "shards_under_replicated": underReplicatedCount,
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
        return observations + healthObservations
    }

    private var healthObservations: [MetricObservation] {
        var observations: [MetricObservation] = []
        observations.add("node_ready", health.isReady ? 1 : 0)
        if let symptoms = health.condition {
            observations.append(
                MetricObservation(
                    "node_stalled_seconds", Double(symptoms.stalledMilliseconds) / 1000))
            observations.add("node_broken_links", symptoms.brokenLinks.count)
            observations.add("node_regaining_vote", symptoms.isRegainingVote ? 1 : 0)
            observations.add("scrub_age_seconds", symptoms.scrubAgeMilliseconds.map { $0 / 1000 })
        }
        guard knowsPeers, let assessment = balance.assessment else { return observations }
        observations.add("cluster_copies", assessment.copyCount)
        observations.add("cluster_failures_tolerated", assessment.spareCount)
        observations.add("cluster_healthy", assessment.healthy ? 1 : 0)
        return observations
    }
}
