internal import Logging
internal import MarbleDB
internal import NIOCore

/// Removes what is no longer needed: expired rows and changes, dead rows in runs, and abandoned staging and temporary tables.
struct Maintenance: Sendable {
    let commits: CommitRouter
    let expiries: ExpiryRuns

    private var pipeline: CommitPipeline { commits.pipeline }
    private var node: NodeContext { pipeline.node }

    private static let interval: Duration = .seconds(1)

    func start(in jobs: PeriodicJobs) {
        guard !node.raft.isWitness else { return }
        let worker: any BlockingWorker = node.runtime.makeWorker(name: "marble-upkeep")
        let began: Instant = node.runtime.now
        let upkeep = (planner: UpkeepPlanner(node.database), clock: ClockCheck(node))
        jobs.start("upkeep of tables", every: Self.interval, with: upkeep) {
            try await commitDue(
                &$0.planner, $0.clock, uptime: node.runtime.now - began, on: worker)
        }
        jobs.start(
            "dropping staging tables", every: IdleObjects.reviewInterval, with: IdleObjects()
        ) {
            await dropStagingTables(&$0)
        }
        guard let sessions = node.sessions else { return }
        let sweeper = TemporaryTableSweeper(router: commits, sessions: sessions)
        jobs.start("dropping temporary tables", every: Self.interval, with: sweeper) {
            try await $0.step()
        }
    }

    private func commitDue(
        _ planner: inout UpkeepPlanner, _ clock: ClockCheck, uptime: Duration,
        on worker: any BlockingWorker
    ) async throws {
        if node.database.takeHasForgottenSessions() {
            node.logger.warning(
                "the oldest write sessions are forgotten, so a retry of their batches would be written again; use fewer session names with increasing sequence numbers, or named positions"
            )
        }
        // A failure here must not keep expiry from freeing disk space.
        try? await expiries.closeInterrupted()
        let unfinished = expiries.takeUnfinished()
        defer { expiries.endWaits(of: unfinished) }
        for table in unfinished { planner.retry(table: table) }
        if node.raft.isSpaceLow { planner.noteOutage() }
        let earlier = planner
        func plan(at time: CommitTime) async throws -> ([ByteBuffer], UpkeepPlanner) {
            try await worker.run {
                var planner = earlier
                let isLeader = node.raft.isLeader
                return (planner.commands(at: time, uptime: uptime, isLeader: isLeader), planner)
            }
        }
        do {
            let time = node.runtime.wallTime
            // A full disk refuses this, but must not stop expiry.
            try? await confirmViews(at: time, clock)
            var commands: [ByteBuffer]
            (commands, planner) = try await plan(at: time)
            if commands.contains(where: UpkeepPlanner.isExpiry) || !planner.plannedExpiries.isEmpty
            {
                let confirmed = try await clock.confirm(time)
                if confirmed < time { (commands, planner) = try await plan(at: confirmed) }
            }
            for expiry in planner.newEarlyExpiries {
                node.logger.warning(
                    "rows are due to expire before a materialized view freezes their bucket; lengthen the retention, or shorten freeze_after",
                    metadata: [
                        "table": "\(expiry.table)", "view": "\(expiry.view)",
                        "expiry_delay_seconds": "\(expiry.delay.components.seconds)",
                    ])
            }
            for plan in planner.plannedExpiries { expiries.start(plan) }
            // Together, so that many tables share a round of replication.
            try await withThrowingDiscardingTaskGroup { tasks in
                for command in commands { tasks.addTask { try await commit(command) } }
            }
        } catch {
            planner.retry()
            throw error
        }
    }

    /// Commits the due confirmations of idle views, which must precede an expiry of their sources.
    private func confirmViews(at now: CommitTime, _ clock: ClockCheck) async throws {
        let catalog = node.database.catalog
        guard node.raft.isLeader, !catalog.confirmations(at: now).isEmpty else { return }
        let time = try await clock.confirm(now)
        try await node.barrier.linearize()
        var confirmation = Commit(reads: ReadSet(index: node.database.lastApplied))
        confirmation.positions = catalog.confirmations(at: time)
        guard !confirmation.positions.isEmpty else { return }
        _ = try await commits.commit(confirmation, reservation: nil)
    }

    private func commit(_ command: ByteBuffer) async throws {
        if UpkeepPlanner.isRequest(command) {
            try await commits.request(command)
        } else {
            try await pipeline.commit(command)
        }
    }

    /// Commits another node's command about shards that the leader may not hold, or about a refresh.
    func answer(_ command: ByteBuffer) async throws -> ByteBuffer {
        guard UpkeepPlanner.isRequest(command), node.database.membersHave(.streamTables) else {
            throw EngineError(
                .invalidArgument,
                "the body of marble.upkeep is not a request to rewrite runs, to seal a table or to warn a sink"
            )
        }
        try await pipeline.commit(command)
        return ByteBuffer()
    }

    /// Every node tracks the tables, but only the leader's commands succeed.
    private func dropStagingTables(_ idle: inout IdleObjects) async {
        let staged: [(String, UInt64)] = node.database.catalog.tablesIncludingStaged
            .filter {
                StagingTable.isName($0.name)
                    && node.database.catalog.views.owner(of: $0.name) == nil
            }
            .map { ($0.name, $0.changedIndex) }
        for name in idle.update(staged, now: node.runtime.now) {
            _ = try? await pipeline.commit(node.database.dropTableCommand(name: name))
        }
    }
}
