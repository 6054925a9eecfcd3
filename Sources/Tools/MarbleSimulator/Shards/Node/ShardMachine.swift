internal import MarbleDB
internal import MarbleEnvironment
internal import MarbleRaft
internal import MarbleReplication

/// A clock and a disk, on which processes start and crash.
final class ShardMachine: @unchecked Sendable {
    // Unchecked: a simulation has one thread.

    static let wallSkewMax: VirtualNanoseconds = .milliseconds(100)

    let id: RaftNodeID
    /// The members that the node was configured with, or was told when it joined.
    let initialMembers: RaftMembers
    let clock: NodeClock
    /// A workload can step the calendar clock.
    var wallSkewMicroseconds: Int64
    let disk = VirtualFileSystem()
    private(set) var process: ShardProcess?
    /// It was removed or lost, and never starts again.
    private(set) var isOff = false
    /// The shards that the node last claimed to have durably.
    var securedShards: ShardSelection?
    /// The index of the last root snapshot that it took from a peer, which has none of its shards.
    var fetchedSnapshotIndex: RaftIndex?
    var diskState: DiskState = .healthy {
        didSet {
            guard diskState == .full else { return disk.setCapacity(byteCount: .max) }
            disk.fill(leaving: 0)
            world.hasHadFullDisk = true
        }
    }
    /// Nil once it is repaired.
    var damage: FileDamage?
    private var startup: NodeStartup?
    private unowned let world: ShardWorld
    private var armedOperation: Int?

    init(id: RaftNodeID, members: RaftMembers, world: ShardWorld) {
        self.id = id
        self.world = world
        initialMembers = members
        wallSkewMicroseconds =
            (Int64(world.random.next(below: 2 * Self.wallSkewMax)) - Int64(Self.wallSkewMax)) / 1000
        clock = NodeClock(
            origin: world.random.next(below: .seconds(1000)),
            skewPerMille: world.random.next(below: world.profile.base.clockSkewPerMilleMax + 1))
    }

    /// Whether a fault explains that a file can't be read or written.
    var mayFailOnFiles: Bool { damage != nil || diskState == .full }

    var settings: MemberSettings {
        var settings = MemberSettings(
            clusterID: "simulated", founders: world.profile.founders,
            endpoint: SimulatedNode.endpoint(id))
        settings.isJoining = id > world.profile.founderCount
        return settings
    }

    /// Nil on a witness.
    func makeTables() -> SimulatedTables? {
        guard initialMembers[id]?.isWitness != true else { return nil }
        let tables = SimulatedTables(on: self, in: world)
        tables.database.setNodeID(id)
        return tables
    }

    func join(introducedBy leader: PeerRecords) {
        try? disk.createDirectory(ShardProcess.directory)
        try? NodeIdentity.joining(
            as: id, initialMembers, peers: leader.introductions, settings: settings,
            incarnation: world.drawID()
        )
        .save(fileSystem: disk, directory: ShardProcess.directory)
    }

    func start() {
        guard process == nil, startup == nil, !isOff else { return }
        guard world.profile.hasPartialFailures else { return run(makeTables(), opened: nil) }
        let startup = NodeStartup(on: self, in: world)
        self.startup = startup
        startup.executor.spawn { [self] in
            do {
                let opened: OpenedNode = try await startup.open()
                guard self.startup === startup else { return }
                self.startup = nil
                // A repair may give up copies.
                if damage != nil { securedShards = nil }
                run(startup.tables, opened: opened)
            } catch {
                world.note("node \(id) doesn't start: \(error)")
                if !mayFailOnFiles { world.fail(.recovery, "node \(id) doesn't start: \(error)") }
                world.after(0) { if self.startup === startup { self.crash() } }
            }
        }
    }

    private func run(_ tables: SimulatedTables?, opened: OpenedNode?) {
        do {
            let started = try ShardProcess(
                machine: self, world: world, tables: tables, opened: opened)
            process = started
            world.note("node \(id) starts at root index \(started.root.driver.appliedIndex)")
            world.after(0, in: started) { started.begin() }
        } catch {
            world.fail(.recovery, "node \(id) doesn't start: \(error)")
        }
    }

    /// Ends the process, with or without the unsynced data, and restarts it later.
    func crash() {
        guard process != nil || startup != nil else { return }
        if let process { world.checker.noteCopies(of: process) }
        // The clean-up of the cancelled tasks must not reach the disk.
        disarm()
        arm(operation: disk.operationCount)
        end()
        disarm()
        if disk.isStopped || world.random.chance(1, in: 2) {
            let crash = world.random.pick(VirtualCrash.allCases)
            world.note("node \(id) crashes, its disk \(crash)")
            disk.crash(crash, random: &world.random)
        } else {
            world.note("node \(id)'s process ends")
            disk.kill()
        }
        world.within(.milliseconds(world.random.pick([100, 100, 500, 2500]))) { self.start() }
    }

    func switchOff() {
        isOff = true
        end()
    }

    private func end() {
        process.take()?.end()
        startup.take()?.executor.stop()
    }

    /// Cuts the power during one of the process's next disk operations.
    func armPowerFailure() {
        guard process != nil, armedOperation == nil else { return }
        arm(operation: disk.operationCount + Int(world.random.next(below: 40)))
    }

    private func arm(operation: Int) {
        disk.setFault(.stop, atOperation: operation)
        armedOperation = operation
    }

    func disarm() {
        if let operation = armedOperation.take() { disk.setFault(nil, atOperation: operation) }
    }
}
