internal import MarbleEnvironment
internal import MarbleRaft
internal import MarbleReplication

/// One run of a node's software: the root and the shards on one log, and their coordinator.
final class ShardProcess {
    private static let directory = "/node"

    unowned let world: ShardWorld
    unowned let machine: ShardMachine
    let id: RaftNodeID
    /// Nil on a witness.
    let tables: SimulatedTables?
    let log: SharedLog
    let root: GroupReplica
    private(set) var shards: [GroupReplica] = []
    private(set) var coordinator: ShardCoordinator?
    private(set) var isRunning = true
    var frozenUntil: VirtualNanoseconds = 0
    private var tickDue = VirtualNanoseconds.max

    init(machine: ShardMachine, world: ShardWorld) throws(RaftError) {
        (self.world, self.machine, id) = (world, machine, machine.id)
        let configuration = world.profile.rootConfiguration(
            of: id, members: machine.initialMembers, seed: world.random.next())
        tables =
            configuration.core.isWitness
            ? nil : SimulatedTables(disk: machine.disk, profile: world.profile)
        let stateMachine: any RaftStateMachine = tables?.database ?? WitnessStateMachine()
        let snapshots = try OpenedNode.snapshots(machine.disk, Self.directory)
        log = SharedLog(
            try DurableRaftLog(
                fileSystem: machine.disk, directory: OpenedNode.logDirectory(Self.directory),
                segmentByteCount: world.profile.base.segmentByteCount))
        root = GroupReplica(
            shard: nil, stateMachine: stateMachine, snapshots: snapshots,
            configuration: configuration,
            recovered: try .recover(
                store: log.store, snapshots: snapshots, stateMachine: stateMachine,
                groupID: NodeProcess.groupID),
            now: machine.clock.instant(at: world.now))
        root.process = self
    }

    var now: RaftInstant { machine.clock.instant(at: world.now) }

    var replicas: [GroupReplica] { [root] + shards }

    /// The replica of a shard, or of the root for nil.
    func replica(of shard: Int?) -> GroupReplica? {
        guard let shard else { return root }
        return shards.indices.contains(shard) ? shards[shard] : nil
    }

    func begin() {
        world.checker.checkState(of: self, at: root.driver.appliedIndex)
        flush(root)
        coordinate()
    }

    func end() {
        isRunning = false
        for replica in replicas { replica.driver.stop() }
    }

    /// Carries out what the inputs of a replica have led to.
    func flush(_ replica: GroupReplica) {
        replica.driver.flush(now: now)
        world.checker.observe(replica)
        if let shard = replica.shard, root.driver.awaitedLink?.shard == shard { flush(root) }
        scheduleTick(at: machine.clock.time(of: replica.driver.nextDeadline))
    }

    private func scheduleTick(at deadline: VirtualNanoseconds) {
        let due = max(deadline, world.now + .microseconds(1))
        guard due < tickDue else { return }
        tickDue = due
        world.after(due - world.now, in: self) { [self] in
            guard tickDue == due else { return }
            tickDue = .max
            for replica in replicas where replica.driver.nextDeadline <= now {
                replica.driver.tick(now: now)
            }
            flushAll()
        }
    }

    private func flushAll() {
        for replica in shards + [root] { flush(replica) }
    }

    private func coordinate() {
        if coordinator == nil, let pool = root.driver.committedMembers.shardPool { open(pool) }
        coordinator?.tick(now: now)
        flushAll()
        world.after(ShardProfile.heartbeatInterval, in: self) { self.coordinate() }
    }

    private func open(_ pool: ShardPool) {
        do throws(RaftError) {
            for shard in 0..<pool.count {
                let opened = try OpenedShard(
                    shard, store: log.store, fileSystem: machine.disk, dataDirectory: Self.directory
                )
                let replica = GroupReplica(
                    shard: shard, stateMachine: opened.stateMachine, snapshots: opened.snapshots,
                    configuration: pool.configuration(
                        ofShard: shard, root: root.driver.configuration),
                    recovered: opened.recovered, now: now)
                replica.process = self
                shards.append(replica)
            }
        } catch {
            return world.fail(.recovery, "node \(id) can't open its shards: \(error)")
        }
        coordinator = ShardCoordinator(root: root.driver, shards: shards.map(\.driver), now: now)
    }
}
