internal import Logging
internal import MarbleDB
internal import MarbleEngine
internal import MarbleEnvironment
internal import MarbleRaft
internal import MarbleReplication

/// One run of a node's software: the root and the shards on one log, their coordinator, and the production engine.
final class ShardProcess: @unchecked Sendable {
    // Unchecked: a simulation has one thread.

    static let ended = RaftError(.stopped, "the process has ended")
    static let directory = "/node"

    let world: ShardWorld
    unowned let machine: ShardMachine
    let id: RaftNodeID
    /// Nil on a witness.
    let tables: SimulatedTables?
    let log: SharedLog
    let root: GroupReplica
    private(set) var shards: [GroupReplica] = []
    private(set) var coordinator: ShardCoordinator?
    /// Nil once the process has ended.
    private(set) var engine: Engine?
    let executor: SimulatedExecutor
    /// Takes the engine's requests to the drivers.
    let loop: SimulatedQueue
    var routes = ShardRoutes()
    var router = SimulatedRouter()
    /// The open calls, which end with the process.
    var streams: [SimulatedStream] = []
    var durableCopies: DurableCopies
    var observer = PlacementObserver()
    private(set) var isRunning = true
    var frozenUntil: VirtualNanoseconds = 0
    var hungOperationCount: Int = 0
    private(set) var stalls: StallDetector
    /// Nil unless the run has partial failures, without which no node loses its vote.
    private(set) var links: SimulatedLinks?
    private(set) var isRestarting: Bool = false
    private var tickDue = VirtualNanoseconds.max

    /// - Parameter opened: nil for a directory without an identity.
    init(machine: ShardMachine, world: ShardWorld, tables: SimulatedTables?, opened: OpenedNode?)
        throws
    {
        (self.world, self.machine, id) = (world, machine, machine.id)
        executor = world.makeExecutor()
        loop = SimulatedQueue(executor)
        var configuration = world.profile.rootConfiguration(
            of: id, members: machine.initialMembers, seed: world.random.next())
        opened?.configure(&configuration, settings: machine.settings)
        self.tables = tables
        stalls = StallDetector(electionTimeout: world.profile.electionTimeout)
        let stateMachine: any RaftStateMachine = tables?.database ?? WitnessStateMachine()
        let snapshots = try OpenedNode.snapshots(machine.disk, Self.directory)
        log = SharedLog(
            try opened?.store
                ?? DurableRaftLog(
                    fileSystem: machine.disk, directory: OpenedNode.logDirectory(Self.directory),
                    segmentByteCount: world.profile.base.segmentByteCount))
        root = GroupReplica(
            shard: nil, stateMachine: stateMachine, snapshots: snapshots,
            configuration: configuration,
            recovered: try opened?.recovered
                ?? .recover(
                    store: log.store, snapshots: snapshots, stateMachine: stateMachine,
                    groupID: NodeProcess.groupID),
            now: machine.clock.instant(at: world.now))
        durableCopies = DurableCopies(
            snapshotIndex: root.driver.appliedIndex, inventory: tables?.inventory)
        root.process = self
        executor.process = self
        links = opened.map { SimulatedLinks(PeerRecords($0, settings: machine.settings), of: self) }
        engine = makeEngine()
    }

    private func makeEngine() -> Engine {
        let database: Database =
            tables?.database
            ?? Database(configuration: DatabaseConfiguration(on: machine, in: world))
        // The commits through one node record their changes as during an upgrade, so that a log has both forms.
        let unused: RaftFeatures = machine.id == 3 ? .deferredJournals : []
        database.setMemberFeatures { Database.features.union(.replication).subtracting(unused) }
        let ports = EnginePorts(
            runtime: runtime, raft: SimulatedRaft(process: self), peers: peers,
            replicas: SimulatedPlacement(self),
            expressions: world.workload?.expressions(on: runtime) ?? NoExpressions())
        let node = NodeContext(
            database: database, ports: ports, electionTimeout: world.profile.electionTimeout,
            messageByteCountMax: 64 << 20,
            logger: .silent)
        return Engine(node)
    }

    var runtime: SimulatedRuntime { SimulatedRuntime(process: self) }

    var peers: SimulatedPeers { SimulatedPeers(process: self) }

    /// False also for the rest of an event in which the power has failed.
    var isAlive: Bool { isRunning && !machine.disk.isStopped }

    func runningEngine() throws(RaftError) -> Engine {
        guard let engine else { throw Self.ended }
        return engine
    }

    /// Uses the drivers from a task. Throws once the process has ended.
    func onLoop<Value: Sendable>(_ body: @escaping @Sendable () throws -> Value) async throws
        -> Value
    { try await loop.run(body) }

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
        if let pool = links?.records.identity.membership?.shardPool { open(pool) }
        links?.update { _ in }
        flush(root)
        coordinate()
        detectStalls()
        if world.profile.hasPartialFailures { FileUpkeep(process: self).start() }
        SimulatedRouter.start(in: self)
        engine?.start()
        if let engine { world.workload?.start(engine, in: self) }
        if let engine, let evaluator = world.workload?.evaluator(in: self) {
            engine.views.start(evaluator, in: engine.jobs)
        }
    }

    /// Hands over the leaderships, and ends with damage that the next start repairs.
    func restart(after error: any Error) {
        guard isAlive, !exchange(&isRestarting, with: true) else { return }
        world.note("node \(id) restarts: \(error)")
        world.meet(.restartedToRepair)
        for replica in replicas { replica.driver.retire(now: now) }
        world.within(VirtualNanoseconds(world.profile.electionTimeout), in: self) {
            self.machine.crash()
        }
    }

    func end() {
        isRunning = false
        links?.end()
        for replica in replicas { replica.driver.stop() }
        for stream in streams { stream.close() }
        engine.take()?.stop()
        executor.stop()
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

    private func detectStalls() {
        world.after(VirtualNanoseconds(stalls.interval), in: self, isStep: false) { [self] in
            let before: NodeCondition.Stall.Cause? = stalls.stall?.cause
            stalls.step(root.driver, isFileWaiting: hungOperationCount > 0, now: now)
            if stalls.stall?.cause != before {
                world.note("node \(id): \(stalls.stall?.cause.summary ?? "its stall has ended")")
            }
            detectStalls()
        }
    }

    private func coordinate() {
        if let pool = root.driver.committedMembers.shardPool, pool.count > shards.count {
            open(pool)
        }
        links?.tick()
        coordinator?.tick(now: now)
        flushAll()
        observer.observe(self)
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
