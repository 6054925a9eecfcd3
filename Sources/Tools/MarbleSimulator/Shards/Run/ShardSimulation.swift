internal import MarbleRaft
internal import MarbleReplication

/// Simulates a cluster with partitioned tables: the production drivers of the root and the shards, their coordinator, the
/// engine and the database, with faults. A run is determined by its seed and step count.
package final class ShardSimulation {
    /// The result of a run.
    package struct Report: Sendable {
        package var violation: InvariantViolation?
        /// The step at which the run ended.
        package var step: Int
        package var situations: [ShardSituation: Int]
        /// Covers the time and node of every event, and the bytes of the root's log.
        package var traceHash: UInt64
        package var traceTail: [String]
        /// What a workload has counted, by name.
        package var counts: [String: Int] = [:]
    }

    /// Which nodes have a shard.
    package enum Mode: Sendable {
        /// Every node.
        case replicated
        /// Those that the planner chooses, while the cluster grows and shrinks.
        case distributed(plantedBug: PlantedPlacementBug? = nil)
    }

    private static let workloadTimeMax: VirtualNanoseconds = .seconds(300)

    private let world: ShardWorld
    private let administrator: ShardOperator
    private let faults: ShardFaults
    private let clients: [ShardClient]
    private let hasFaults: Bool

    /// - Parameters:
    ///   - hasPartialFailures: adds broken links, bad disks and damaged files, and leaves a minority broken.
    ///   - onTraceLine: receives elections, faults and snapshots as they happen.
    package convenience init(
        seed: UInt64, mode: Mode = .replicated, hasPartialFailures: Bool = false,
        onTraceLine: ((String) -> Void)? = nil
    ) {
        let world = ShardWorld(
            seed: seed, hasPartialFailures: hasPartialFailures, onTraceLine: onTraceLine
        ) { random in
            guard case .distributed(let bug) = mode else { return ShardProfile(random: &random) }
            return ShardProfile(distributed: &random, plantedBug: bug)
        }
        self.init(world, clientCount: world.profile.clientCount, hasFaults: true)
    }

    convenience init(
        seed: UInt64, workload: any ClusterWorkload, hasFaults: Bool = true,
        hasPartialFailures: Bool = false,
        onTraceLine: ((String) -> Void)? = nil
    ) {
        let world = ShardWorld(
            seed: seed, hasPartialFailures: hasPartialFailures, onTraceLine: onTraceLine
        ) { ShardProfile(workload: &$0) }
        world.workload = workload
        self.init(world, clientCount: 0, hasFaults: hasFaults)
    }

    private init(_ world: ShardWorld, clientCount: Int, hasFaults: Bool) {
        (self.world, self.hasFaults) = (world, hasFaults)
        administrator = ShardOperator(world: world)
        faults = ShardFaults(world: world, administrator: administrator)
        clients = (0..<clientCount).map { ShardClient(number: $0, world: world) }
    }

    /// Runs this many events with faults, then heals the cluster and checks that it recovers. To be called once.
    package func run(stepCount: Int) -> Report {
        if let placement = world.profile.placement { world.note("\(placement)") }
        world.startFounders()
        for client in clients { client.run() }
        administrator.run()
        if hasFaults { faults.begin() } else { faults.heal() }
        // Unsafe: a simulation has one thread.
        nonisolated(unsafe) var isWorkloadDone: Bool = false
        if let workload = world.workload {
            world.clients.spawn { [world] in
                await workload.run(on: SimulatedCluster(world: world))
                (isWorkloadDone, world.wantsHealing) = (true, true)
            }
        }
        while world.step < stepCount, world.violation == nil, !world.wantsHealing {
            world.runNextEvent()
        }
        if world.violation == nil, let ending = world.profile.ending {
            checkLiveness(ending) { isWorkloadDone }
        } else if world.violation == nil, world.workload != nil {
            faults.heal()
            world.wait(until: "the workload has finished", for: Self.workloadTimeMax) {
                isWorkloadDone
            }
        } else if world.violation == nil {
            world.profile.placement == nil ? checkRecovery() : checkDistributedRecovery()
        }
        world.checker.checkHistory()
        if world.checker.log.hasReleasedAbandonedPiece { world.meet(.pieceAbandoned) }
        world.end()
        return Report(
            violation: world.violation, step: world.step, situations: world.situations,
            traceHash: world.trace.value, traceTail: world.trace.tailLines)
    }

    // MARK: Liveness

    private func checkLiveness(_ ending: LivenessCheck.Ending, isWorkloadDone: () -> Bool) {
        let check = LivenessCheck(ending: ending, world: world, administrator: administrator)
        faults.heal()
        check.breakMinority()
        if world.workload != nil {
            world.wait(
                until: "the workload has finished", for: Self.workloadTimeMax, else: .writesResume,
                isWorkloadDone)
        }
        check.checkWrites(of: clients)
        for client in clients.dropFirst() { client.isActive = false }
        check.checkPlacement()
        check.checkWrites(of: Array(clients.prefix(1)))
    }

    private func checkRecovery() {
        faults.heal()
        let committedCount = world.checker.log.entries(of: nil).count
        world.wait(until: "all nodes have caught up, and the shards have the root's members") {
            world.processes.allSatisfy { $0.root.driver.appliedIndex >= committedCount }
                && haveSameMembers
        }
        let (start, installCountBefore) = (world.now, installCount)
        world.wait(until: "every client has written") {
            clients.allSatisfy { $0.lastAcknowledgedStart > start }
        }
        for client in clients { client.isActive = false }
        world.wait(until: "every batch is answered") { clients.allSatisfy(\.isIdle) }
        world.wait(until: "the leaders are spread evenly") { areLeadersEven }
        let shards = 0..<world.profile.shardCount
        let checker = world.checker
        world.wait(until: "the floors have reached every piece") {
            shards.allSatisfy { checker.log.floors[$0] ?? 0 >= checker.log.lastPiece(of: $0) }
        }
        waitUntilPiecesAreDiscarded(installCountBefore: installCountBefore)
        world.wait(until: "all nodes have applied the whole log") {
            let count = checker.log.entries(of: nil).count
            return world.processes.allSatisfy { $0.root.driver.appliedIndex == count }
        }
    }

    private func checkDistributedRecovery() {
        faults.heal()
        let goals = PlacementGoals(world: world)
        let committedCount = world.checker.log.entries(of: nil).count
        world.wait(
            until: "all nodes have caught up, and every shard has a holder", else: .shardsSurvive
        ) {
            world.processes.allSatisfy { $0.root.driver.appliedIndex >= committedCount }
                && goals.unheldShards.isEmpty
        }
        let start = world.now
        world.wait(until: "every client has written") {
            clients.allSatisfy { $0.lastAcknowledgedStart > start }
        }
        for client in clients { client.isActive = false }
        world.wait(until: "every batch is answered") { clients.allSatisfy(\.isIdle) }
        world.wait(until: "the cluster is balanced") {
            goals.isBalanced && (world.profile.placement?.zoneCount != 0 || goals.areCountsEven)
        }
        world.wait(until: "the memtables are scaled") { goals.areMemtablesScaled }
        administrator.fillsRootLog = true
        world.wait(until: "every node has trimmed the root's log") {
            world.dataProcesses.allSatisfy { $0.root.driver.core.firstIndex > committedCount }
        }
        administrator.fillsRootLog = false
        world.wait(until: "all nodes have applied the whole log") {
            let count = world.checker.log.entries(of: nil).count
            return world.processes.allSatisfy { $0.root.driver.appliedIndex == count }
                && goals.isBalanced
        }
    }

    private func waitUntilPiecesAreDiscarded(installCountBefore: Int) {
        let lastPieces = (0..<world.profile.shardCount).map(world.checker.log.lastPiece)
        administrator.fillsRootLog = true
        world.wait(until: "every piece is discarded") {
            // A snapshot transfer can leave released pieces on both nodes, until the next write to their shard.
            for client in clients { client.isActive = installCount > installCountBefore }
            return world.dataProcesses.allSatisfy { process in
                zip(process.shards, lastPieces).allSatisfy { shard, lastPiece in
                    // A snapshot that was offered to a lost machine retains the log after it, up to a limit.
                    let (core, isRetained) = (
                        shard.driver.core, !shard.driver.offeredIndices.isEmpty
                    )
                    return (isRetained ? core.snapshotIndex : core.firstIndex - 1) >= lastPiece
                }
            }
        }
        administrator.fillsRootLog = false
        for client in clients { client.isActive = false }
    }

    private var installCount: Int {
        [ShardSituation.shardSnapshotInstalled, .rootSnapshotInstalled, .skipped].reduce(0) {
            $0 + (world.situations[$1] ?? 0)
        }
    }

    private var haveSameMembers: Bool {
        let memberships = world.processes.flatMap(\.replicas).map(\.driver.members.membership)
        return memberships.allSatisfy { $0 == memberships[0] && !$0.isJoint }
            && world.processes.allSatisfy { $0.coordinator?.haveRootVoters == true }
    }

    private var areLeadersEven: Bool {
        let counts = world.dataProcesses.filter(\.root.driver.core.isElector).map { process in
            process.shards.count { $0.driver.core.role == .leader }
        }
        return counts.reduce(0, +) == world.profile.shardCount
            && (counts.max() ?? 0) - (counts.min() ?? 0) <= 1
    }
}
