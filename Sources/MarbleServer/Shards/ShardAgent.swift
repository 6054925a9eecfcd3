internal import Logging
internal import MarbleCluster
internal import MarbleDB
internal import MarbleEnvironment
internal import MarbleRaft
internal import NIOConcurrencyHelpers

/// Runs a node's regular work for its shards: reporting, keeping its copies, and on the root's leader, balancing.
///
/// Each job has a task of its own, so that a node goes on reporting while its apply thread or its disk is busy.
final class ShardAgent: Sendable {
    private let writes: WriteService
    private let settings: LiveSettings
    private let logger: Logger
    private let keeper: ShardKeeper
    private let thread = BlockingThread(name: "marble-agent")
    private let tasks = NIOLockedValueBox<[Task<Void, Never>]>([])
    /// The latest inventory, with an index that the root had applied before it was taken.
    private let latest = NIOLockedValueBox<
        (
            index: RaftIndex, inventory: LocalShards.Inventory,
            disk: (byteCount: UInt64, freeByteCount: UInt64)?
        )?
    >(nil)

    private var router: LeaderRouter { writes.router }
    private var database: Database { writes.database }

    init(writes: WriteService, settings: LiveSettings, logger: Logger) {
        self.writes = writes
        self.settings = settings
        self.logger = logger
        keeper = ShardKeeper(
            writes.database, router: writes.router, settings: settings, logger: logger)
    }

    func start(_ raft: RaftServer) {
        let balancer = ShardBalancer(writes: writes, settings: settings, logger: logger)
        let rounds = NIOLockedValueBox(0)
        repeating("keeping shards", raft) { try await self.keep($0) }
        repeating("reporting", raft) { try await self.report(raft, $0) }
        repeating("balancing", raft) { [router] shards in
            guard let view = router.directory.view else { return }
            try await balancer.step(view, raft, shards)
        }
        repeating("upkeep of shard logs", raft) { shards in
            guard shards.pool?.placements != nil else { return }
            let round = rounds.withLockedValue { round in
                round += 1
                return round
            }
            try await shards.custodian.runUpkeep(empties: round.isMultiple(of: 20))
        }
    }

    func stop() {
        for task in tasks.withLockedValue({ $0 }) { task.cancel() }
        keeper.stop()
    }

    /// Runs a job regularly while the cluster has shards, and more often while they move. What fails is simply tried again.
    private func repeating(
        _ name: String, _ raft: RaftServer,
        _ job: @escaping @Sendable (RaftShards) async throws -> Void
    ) {
        let interval = ReportCollector.interval(
            electionTimeout: router.configuration.electionTimeout)
        let task = Task { [database, logger] in
            while !Task.isCancelled {
                var isMoving = false
                if let shards = raft.shards, let pool = shards.pool,
                    pool.placements != nil || database.isDistributed
                        || raft.memberFeatures.contains(.placement)
                {
                    isMoving = pool.placements?.contains { !$0.isSettled } == true
                    do { try await job(shards) } catch {
                        logger.debug("\(name) failed", metadata: ["error": "\(error)"])
                    }
                }
                try? await Task.sleep(for: isMoving ? interval / 3 : interval)
            }
        }
        tasks.withLockedValue { $0.append(task) }
    }

    private func keep(_ shards: RaftShards) async throws {
        writes.shards.sender.releaseExpired()
        let index = try await shards.custodian.report().appliedIndex
        let directory = router.configuration.dataDirectory
        let (inventory, disk) = try await thread.run { [database] in
            (database.localShards.inventory, try? DiskUse.disk(of: directory))
        }
        latest.withLockedValue { $0 = (index, inventory, disk) }
        try await keeper.keep(inventory, shards)
    }

    private func report(_ raft: RaftServer, _ shards: RaftShards) async throws {
        var report = try await shards.custodian.report()
        guard let (index, inventory, disk) = latest.withLockedValue({ $0 }) else { return }
        (report.zone, report.replicaCount) = (
            router.configuration.zone, settings.read(\.shardReplicaCount)
        )
        (report.diskFreeByteCount, report.diskByteCount) = (
            disk?.freeByteCount ?? 0, disk?.byteCount ?? 0
        )
        (report.appliedIndex, report.shardCount) = (index, inventory.layout?.shardCount ?? 0)
        let own = shards.pool?.shards(of: router.nodeID) ?? []
        if inventory.layout != nil {
            report.held = inventory.hasTables ? inventory.held : inventory.held.intersection(own)
        } else if !raft.isWitness, shards.pool?.placements == nil {
            report.held = own
        }
        report.secured = report.held.subtracting(inventory.unsecured).subtracting(inventory.fetched)
        let (running, progress) = (ShardSet(shards: report.shards.map(\.shard)), keeper.progress)
        report.shards += inventory.present.subtracting(running).shards.map(NodeReport.Shard.init)
        for position in report.shards.indices {
            let shard = report.shards[position].shard
            let size = inventory.sizes.dropFirst(shard).first ?? (0, 0)
            report.shards[position].rowCount = UInt64(size.rowCount)
            report.shards[position].byteCount = UInt64(size.byteCount)
            report.shards[position].staleIndex = inventory.staleIndexes[shard] ?? 0
            report.shards[position].copiedByteCount = UInt64(
                clamping: progress[shard]?.received ?? 0)
            report.shards[position].copyByteCount = UInt64(clamping: progress[shard]?.expected ?? 0)
        }
        guard let view = try await writes.shards.reports.exchange(report, raft) else { return }
        router.latestView.update(view)
        shards.observe(view)
    }
}
