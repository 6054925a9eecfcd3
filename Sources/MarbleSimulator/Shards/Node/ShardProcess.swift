internal import MarbleDB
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
    /// Nil if every shard stays on every node.
    private(set) var agent: SimulatedAgent?
    private(set) lazy var admission = WriteAdmission(self)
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
        tables?.database.setNodeID(id)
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
        agent = world.profile.placement.map { SimulatedAgent(self, settings: $0) }
    }

    var now: RaftInstant { machine.clock.instant(at: world.now) }

    var replicas: [GroupReplica] { [root] + shards }

    /// The replica of a shard, or of the root for nil.
    func replica(of shard: Int?) -> GroupReplica? {
        guard let shard else { return root }
        return shards.indices.contains(shard) ? shards[shard] : nil
    }

    /// The pool in the root's latest membership.
    var pool: ShardPool? { root.driver.members.shardPool }

    func placement(of shard: Int) -> ShardPlacement? { pool?.placements?.dropFirst(shard).first }

    /// Whether this node leads the root, and has applied all entries of earlier terms.
    var isEstablishedLeader: Bool {
        let core = root.driver.core
        return core.role == .leader && core.term(at: root.driver.appliedIndex) == core.term
    }

    func begin() {
        world.checker.checkRestart(of: self)
        world.checker.checkState(of: self, at: root.driver.appliedIndex)
        flush(root)
        coordinate()
        agent?.begin()
    }

    /// Tells `completion` whether this node has applied everything that was committed before the call.
    func catchUp(_ completion: @escaping (Bool) -> Void) {
        // The driver requires a sendable closure, but a simulation has one thread.
        nonisolated(unsafe) let finish = { [self] (isCurrent: Bool) in
            world.after(0, in: self) { completion(isCurrent) }
        }
        root.input { $0.readIndex(now: $1) { finish((try? $0.get()) != nil) } }
    }

    /// Makes a root snapshot that begins after this call. It fails if the missed pieces of other shards prevent that.
    func makeRootSnapshot(
        forgettingMissesOf regained: ShardSet, _ completion: @escaping (Bool) -> Void
    ) {
        coordinator?.forgetMisses(of: regained)
        let number = root.driver.demandSnapshot()
        func poll() {
            if root.driver.hasSnapshot(number, now: now) { return completion(true) }
            guard coordinator?.duties.missed.isEmpty != false else { return completion(false) }
            world.after(.milliseconds(20), in: self, poll)
        }
        poll()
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
        if let pool = root.driver.committedMembers.shardPool, pool.count > shards.count {
            open(pool)
        }
        coordinator?.tick(now: now)
        flushAll()
        world.after(world.profile.heartbeatInterval, in: self) { self.coordinate() }
    }

    private func open(_ pool: ShardPool) {
        let first = shards.count
        do throws(RaftError) {
            for shard in first..<pool.count {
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
        let added: [RaftDriver] = shards[first...].map(\.driver)
        coordinator?.add(added, now: now)
        coordinator = coordinator ?? ShardCoordinator(root: root.driver, shards: added, now: now)
    }
}
