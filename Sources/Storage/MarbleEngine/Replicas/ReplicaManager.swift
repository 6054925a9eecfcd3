internal import Logging
internal import MarbleDB
internal import MarbleRaft
internal import MarbleReplication

/// Runs a node's regular work for its shards: reporting, matching its copies and logs to the placement, and on the root's leader, balancing.
struct ReplicaManager: Sendable {
    let reporter: NodeReporter
    let sender: ShardSender
    let fetches: FetchScheduler
    private let copies: CopyReconciler
    private let balancer: ShardBalancer
    private let node: NodeContext

    private var pool: ShardPool? { node.directory.pool }

    private var managesShards: Bool {
        guard let pool else { return false }
        return pool.placements != nil || node.database.isDistributed
            || node.database.membersHave(.placement)
    }

    private var isMoving: Bool { pool?.placements?.contains { !$0.isSettled } == true }

    /// Down to a third during moves, but not in a large cluster, where the reports would displace the leader's writes.
    private var interval: Duration {
        let usual = ReportCollector.interval(electionTimeout: node.electionTimeout)
        guard isMoving else { return usual }
        let nodeCount = node.directory.view?.nodes.count ?? 0
        return min(usual * max(nodeCount - 2, 3) / 9, usual)
    }

    /// Longer in a large, healthy cluster, because the leader's work grows with the square of its size.
    private var reportInterval: Duration {
        guard !isMoving, let nodes = node.directory.view?.nodes, nodes.values.allSatisfy(\.isLive)
        else { return interval }
        return max(interval, min(node.electionTimeout / 2, .milliseconds(125) * nodes.count))
    }

    init(_ pipeline: CommitPipeline) {
        node = pipeline.node
        (reporter, sender, fetches) = (NodeReporter(node), ShardSender(node), FetchScheduler(node))
        let splits = SplitPreparer(node)
        copies = CopyReconciler(node, fetches: fetches, splits: splits)
        balancer = ShardBalancer(pipeline: pipeline, splits: splits)
    }

    func start(in jobs: PeriodicJobs) {
        func start(
            _ name: String, isReport: Bool = false,
            _ job: @escaping @Sendable (any ShardHost, _ round: Int) async throws -> Void
        ) {
            jobs.start(name, every: isReport ? reportInterval : interval, after: .zero, with: 0) {
                round in
                guard managesShards else { return }
                round += 1
                try await job(node.replicas.host, round)
            }
        }
        jobs.start(
            "keeping shards", every: interval, after: .zero,
            with: ReplayTurns(turn: node.viewAgeMax * 3)
        ) { turns in
            guard managesShards else { return }
            let host: any ShardHost = try node.replicas.host
            sender.releaseExpired()
            try await copies.reconcile(reporter.takeInventory(host), host)
            try await restartIfStranded(host, turns: &turns)
        }
        start("reporting", isReport: true) { host, _ in
            try await reporter.report(fetches.progress, host)
        }
        jobs.start("balancing", every: interval, after: .zero, with: nil) {
            (barrier: inout ShardBalancer.Barrier?) in
            guard pool != nil else { return try await balancer.resetScale() }
            if managesShards { try await balancer.step(node.replicas.host, barrier: &barrier) }
        }
        start("upkeep of shard logs") { host, round in
            // Freeing logs can need a snapshot, which should serve many moves at once.
            let period = isMoving && !host.isSpaceLow ? 600 : 20
            try await resetLogs(host, empties: round.isMultiple(of: period))
        }
        jobs.start("backfilling the log", every: interval, with: 0) { failureCount in
            guard node.database.isDistributed else { return }
            try await LogBackfill(node: node).step(failureCount: &failureCount)
        }
    }

    /// Restarts the node if it is its turn, and if replaying its log would repair a shard that has only stale copies.
    private func restartIfStranded(_ host: any ShardHost, turns: inout ReplayTurns) async throws {
        let due: ShardSet = turns.dueShards(
            of: node.id, in: node.recentView, repairDelay: node.replicas.repairDelay,
            now: node.runtime.now, wallTime: .microseconds(node.runtime.wallTime.microseconds))
        guard !due.isEmpty else { return }
        let shards: ShardSet = try await host.duties { due.intersection($0.advancedByRestart) }
        guard !shards.isEmpty, let view = node.recentView else { return }
        let lastCopies: ShardSet = view.lastCopies(of: node.id)
        guard lastCopies.isEmpty else {
            return node.logger.warning(
                "a restart would repair stale copies, but could lose the last copy of other shards; keep this node running, and start the nodes that are down",
                metadata: ["stale": "\(shards.shards)", "last_copies": "\(lastCopies.shards)"])
        }
        await node.replicas.restart(
            after: RaftError(
                .storage,
                "no node can supply a current copy of \(shards); a restart of this node replays the missed writes from its log"
            ))
    }

    /// Carries out those `ShardDuties` that need a snapshot.
    ///
    /// - Parameter empties: whether to free the logs of shards that this node has left, which is never urgent.
    private func resetLogs(_ host: any ShardHost, empties: Bool) async throws {
        guard pool?.placements != nil else { return }
        let (needsPeerSnapshot, lost, left): (Bool, ShardSet, ShardSet) = try await host.duties {
            ($0.needsPeerSnapshot, $0.toRefound, $0.toEmpty)
        }
        if needsPeerSnapshot, let leader = node.raft.leaderID, leader != node.id {
            try await RootSnapshots(host).coverNewest(of: leader)
        }
        if !lost.isEmpty { try await RootSnapshots(host).make(forgettingMissesOf: lost) }
        let founder = RaftMembers(RaftMembership(voters: [node.id]))
        // Another node may have adopted a shard meanwhile.
        for shard in lost.shards where try await host.duties({ $0.toRefound[shard] }) {
            guard let base = pool?.placements?[shard].base else { continue }
            try await host.emptyLog(of: shard, through: base, members: founder)
        }
        if empties, !left.isEmpty { try await freeLogs(of: left, host) }
    }

    private func freeLogs(of left: ShardSet, _ host: any ShardHost) async throws {
        var heads: [(shard: Int, name: SnapshotStore.Name, members: RaftMembers?)] = []
        for shard in left.shards {
            guard let replica = pool?.placements?[shard].leader,
                let head = try? await host.newestSnapshot(of: shard, at: replica),
                try await host.duties({ $0.mayEmpty(shard, through: head.name.index) })
            else { continue }
            heads.append((shard, head.name, head.members))
        }
        try await RootSnapshots(host).prepareToReplaceLogs(of: ShardSet(shards: heads.map(\.shard)))
        // A shard may have begun to move back meanwhile.
        for (shard, name, members) in heads where try await host.duties({ $0.toEmpty[shard] }) {
            try await host.emptyLog(of: shard, through: name, members: members)
        }
    }
}
