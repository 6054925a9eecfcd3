internal import MarbleDB
internal import MarbleEngine
internal import MarbleEnvironment
internal import MarbleRaft
internal import MarbleReplication

/// Lets an engine place, fetch and secure the shards of a simulated node.
struct SimulatedPlacement: ReplicaPort {
    private let process: ShardProcess

    private var world: ShardWorld { process.world }
    private var profile: PlacementProfile { world.profile.placement ?? PlacementProfile() }

    init(_ process: ShardProcess) { self.process = process }

    var zone: String { profile.zone(of: process.id) }
    var leaderZone: String { "" }
    var replicaCount: Int { world.profile.placement?.replicaCount ?? world.profile.machineCountMax }
    var repairDelay: Duration { profile.repairDelay }
    var moveBytesPerSecond: Int { 0 }
    var disk: (byteCount: UInt64, freeByteCount: UInt64)? {
        process.machine.diskState == .full ? (1 << 30, 0) : nil
    }
    var condition: NodeCondition {
        var condition: NodeCondition = NodeCondition()
        condition.unreachablePeers = process.router.routes.brokenLinks.map(\.peer)
        (condition.stall, condition.diskWait) = (process.stalls.stall, process.stalls.diskWait)
        condition.damagedFileCount = process.tables?.database.damagedFiles.count ?? 0
        condition.isRegainingVote = process.links?.records.isRegainingVote == true
        return condition
    }

    var host: any ShardHost { self }
    var files: any RaftFilesHost { SimulatedRaftFiles(process: process) }
    var scrub: ScrubSettings {
        // The next file is damaged only after the repair, so a run has few unless they are found soon.
        process.machine.damage == nil
            ? ScrubSettings(bytesPerSecond: 256 << 10, interval: .seconds(3))
            : ScrubSettings(bytesPerSecond: 4 << 20, interval: .milliseconds(500))
    }

    func initialShardCount(for founders: RaftMembership) -> Int { world.profile.shardCount }

    func secureCopies(regained: ShardSet) async throws {
        if profile.plantedBug != .securesWithoutSnapshot {
            try await RootSnapshots(self).make(forgettingMissesOf: regained)
        }
        // Snapshots are frequent, so only a crash right after this step tests that its own snapshot has the copies.
        process.loop.execute {
            guard process.isAlive else { return }
            world.checker.checkState(of: process, at: process.root.driver.appliedIndex)
            guard !world.isHealed, world.random.chance(1, in: 8) else { return }
            world.after(0) { [machine = process.machine] in machine.crash() }
        }
    }

    func restart(after error: RaftError) async {
        try? await process.onLoop {
            world.meet(.restartedToReplay)
            process.restart(after: error)
        }
    }
}

extension SimulatedPlacement: ShardHost {
    var isSpaceLow: Bool { process.log.isSpaceLow }

    func withDrivers<Value: Sendable>(
        _ body: @escaping @Sendable (RaftDriver, ShardCoordinator?, RaftInstant) throws -> Value
    ) async throws -> Value {
        try await process.onLoop { try body(process.root.driver, process.coordinator, process.now) }
    }

    func sleep(for duration: Duration) async throws {
        try await process.runtime.sleep(for: duration)
    }

    func observe(_ view: ClusterView) {
        process.routes.observe(view, shardCount: process.shards.count)
        process.loop.execute {
            if process.isAlive {
                process.root.input { process.coordinator?.observe(view, now: $1) }
            }
        }
    }

    // MARK: The pool

    func create(count: Int, placements: @escaping @Sendable (RaftMembers) -> [ShardPlacement]?)
        async throws
    {
        try await setPool { members in
            members.shardPool ?? placements(members).map { ShardPool($0, root: members.membership) }
                ?? ShardPool(count: count, founders: members.membership)
        }
        try await waitUntil { !process.shards.isEmpty }
    }

    func changePool(_ edit: @escaping @Sendable (inout ShardPool) throws(RaftError) -> Void)
        async throws
    {
        try await setPool { members in
            guard let old = members.shardPool else {
                throw RaftError(.unavailable, "the cluster has no shards")
            }
            var pool: ShardPool = old
            try edit(&pool)
            if zip(old.placements ?? [], pool.placements ?? []).contains(where: {
                $0.base != $1.base
            }) {
                world.fail(.shardsSurvive, "the planner gives up a shard")
            }
            return pool
        }
    }

    private func setPool(_ next: @escaping @Sendable (RaftMembers) throws -> ShardPool) async throws
    {
        try await waitUntil { process.root.driver.areMembersSettled }
        let pool: ShardPool? = try await withDrivers { root, _, now in
            guard root.core.role == .leader else {
                throw RaftError(.notLeader, "this node is not the leader")
            }
            var members: RaftMembers = root.members
            members.shardPool = try next(members)
            guard members == root.members || root.changeMembers(to: members, now: now) == nil else {
                throw RaftError(.superseded, "a membership change is in progress")
            }
            process.flush(process.root)
            world.didStep(process.machine)
            return members.shardPool
        }
        try await waitUntil { process.root.driver.committedMembers.shardPool == pool }
    }

    private func waitUntil(_ condition: @escaping @Sendable () -> Bool) async throws {
        let deadline: Instant = process.runtime.now + world.profile.electionTimeout * 4
        while try await !process.onLoop(condition) {
            guard process.runtime.now < deadline else {
                throw RaftError(.unavailable, "the change of the pool takes too long")
            }
            try await sleep(for: .milliseconds(10))
        }
    }

    // MARK: Snapshots and files

    func newestSnapshot(of shard: Int?, at peer: RaftNodeID) async throws -> (
        name: SnapshotStore.Name, members: RaftMembers?
    ) {
        try await process.peers.call(at: peer, timeout: .seconds(1)) { server in
            guard let snapshots = server.replica(of: shard)?.snapshots,
                let name = try snapshots.current()
            else {
                throw EngineError(.notFound, "node \(peer) has no snapshot")
            }
            return (name, try snapshots.source(name).members)
        }
    }

    func emptyLog(of shard: Int, through name: SnapshotStore.Name, members: RaftMembers?)
        async throws
    {
        guard try await process.onLoop({ process.shards[shard].driver.beginInstall(of: name) })
        else { return }
        try await pause(atMost: world.profile.base.diskDelayMax)
        try await process.onLoop {
            let replica: GroupReplica = process.shards[shard]
            guard (try? replica.snapshots.write(name, EmptySnapshot(), members: members)) != nil
            else { return replica.input { $0.snapshotInstallFailed(now: $1) } }
            world.meet(.logEmptied)
            world.note("\(replica.name) is emptied through \(name.index)")
            replica.input {
                $0.snapshotInstalled(index: name.index, term: name.term, members: members, now: $1)
            }
        }
    }

    func fetch(
        _ file: RaftStateFile, from peer: RaftNodeID,
        pause _: @escaping @Sendable (Int) -> Duration,
        received: @escaping @Sendable (Int) -> Void
    ) async throws {
        try await pause(atMost: profile.fetchTimeMax)
        let holder: ShardProcess = try await process.peers.call(at: peer, timeout: .seconds(1)) {
            $0
        }
        try await process.onLoop {
            try process.tables?.copy([file], from: holder.isAlive ? holder.tables : nil)
        }
        received(Int(file.byteCount))
    }

    private func pause(atMost limit: VirtualNanoseconds) async throws {
        try await sleep(for: .nanoseconds(world.random.next(below: limit + 1)))
        try await process.waitForDisk()
    }
}
