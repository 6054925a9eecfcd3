internal import MarbleCluster
internal import MarbleEngine
internal import MarbleFlight
internal import MarbleJSON
internal import NIOConcurrencyHelpers
internal import NIOCore

/// The actions that show and control the placement of shards.
struct BalanceActions: Sendable {
    /// How long `recover_shards` waits for the shards to work again.
    private static let recoveryTimeout = Duration.seconds(45)
    /// How long it waits for the nodes to report their copies.
    private static let reportTimeout: Duration = .seconds(30)
    private static let pollInterval = Duration.milliseconds(100)

    let router: LeaderRouter
    let observations: NodeObservations
    let removals: NIOLockedValueBox<RemovalLog>

    /// `balance`: `{}` → `BalanceReport`.
    func balance(_ reader: JSONObjectReader) async throws -> ByteBuffer {
        try reader.finish()
        var balance = try await observations.surveyedReport().balance
        if var assessment = balance.assessment {
            await observations.addUsage(to: &assessment)
            balance.assessment = assessment
        }
        return try ByteBuffer(json: balance)
    }

    /// `pause_balance` and `resume_balance`: `{}` → `{"paused"}`.
    func setPaused(_ isPaused: Bool, _ reader: JSONObjectReader) async throws -> ByteBuffer {
        try reader.finish()
        if let shards = try router.raft().shards, shards.pool != nil {
            try await shards.changePool { $0.isPaused = isPaused }
        } else if isPaused {
            throw FlightError(
                .failedPrecondition,
                "balancing can't be paused, because the cluster has no shards until its first partitioned table is created"
            )
        }
        return JSONWriter.object { $0.member("paused", isPaused) }
    }

    /// `recover_shards`: `{"lost": [node ID], "dry_run"}` → `ShardRecovery`.
    func recoverShards(_ reader: inout JSONObjectReader) async throws -> ByteBuffer {
        let given = reader.value("lost")
        let isDryRun = try reader.bool("dry_run") ?? false
        try reader.finish()
        guard let given else { throw reader.missing("lost") }
        let lost = (given.arrayValue ?? []).compactMap {
            $0.integerValue.flatMap(UInt64.init(exactly:))
        }
        guard !lost.isEmpty, lost.count == given.arrayValue?.count else {
            throw FlightError(.invalidArgument, "\"lost\" must be an array of one or more node IDs")
        }
        let term: RaftTerm? = try router.raft().leadingTerm
        var recovery = try await planRecovery(of: Set(lost).sorted())
        let isSameLeader: Bool = try router.raft().leadingTerm == term
        let removedEarlier: [RaftNodeID] = removals.withLockedValue { log in
            log.record(
                lost: recovery.lost, removed: recovery.removed,
                term: isSameLeader ? term : nil)
        }
        if !isDryRun {
            try await router.raft().shards?.removeLost(recovery.lost)
            try await waitUntilAvailable(recovery.shards.filter { $0.survivor != nil }.map(\.shard))
        }
        recovery.include(router.node.adoptions)
        recovery.include(removedEarlier: removedEarlier)
        if !isDryRun {
            try recovery.complete(isSameLeader: term != nil && router.raft().leadingTerm == term)
        }
        return try ByteBuffer(json: recovery)
    }

    /// Waits for reports that include the latest writes, because an older one could hide a loss.
    private func planRecovery(of lost: [RaftNodeID]) async throws -> ShardRecovery {
        let index: RaftIndex = try await router.raft().readIndex()
        let deadline = ContinuousClock.now + Self.reportTimeout
        while true {
            do throws(FlightError) {
                return try ShardRecovery(
                    lost: lost, through: index, PlacementState(router),
                    repairDelay: observations.settings.read(\.repairDelay))
            } catch {
                guard error.code == .unavailable, ContinuousClock.now < deadline else {
                    throw error
                }
            }
            try await Task.sleep(for: Self.pollInterval)
        }
    }

    private func waitUntilAvailable(_ shards: [Int]) async throws {
        let deadline = ContinuousClock.now + Self.recoveryTimeout
        while true {
            let facts = try ClusterFacts(PlacementState(router), router, own: HealthReport(router))
            let waiting = ClusterAssessment(facts).shards.filter {
                shards.contains($0.number) && !($0.isAvailable && $0.leader != nil)
            }
            guard !waiting.isEmpty else { return }
            guard ContinuousClock.now < deadline else {
                let steps: [String] =
                    facts.nodes.compactMap(\.restartWarning) + [
                        "follow the recovery with marble balance, and see docs/operations/recovery.md if it does not finish"
                    ]
                throw FlightError(
                    .unavailable,
                    "the lost nodes were removed, but \(waiting.map(\.number).listed(as: "shard", "is", "are")) not available yet; \(steps.joined(separator: "; "))"
                )
            }
            try await Task.sleep(for: Self.pollInterval)
        }
    }
}
