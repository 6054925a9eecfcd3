internal import MarbleDB
internal import MarbleEnvironment
internal import MarbleRaft
internal import MarbleReplication

/// A clock and a disk, on which processes start and crash.
final class ShardMachine {
    static let wallSkewMax: VirtualNanoseconds = .milliseconds(100)

    let id: RaftNodeID
    /// The members that the node was configured with, or was told when it joined.
    let initialMembers: RaftMembers
    let clock: NodeClock
    let wallSkewMicroseconds: Int64
    let disk = VirtualFileSystem()
    private(set) var process: ShardProcess?
    /// It was removed or lost, and never starts again.
    private(set) var isOff = false
    /// The shards that the node last claimed to have durably.
    var securedShards: ShardSelection?
    /// The index of the last root snapshot that it took from a peer, which has none of its shards.
    var fetchedSnapshotIndex: RaftIndex?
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

    func start() {
        guard process == nil, !isOff else { return }
        do {
            let started = try ShardProcess(machine: self, world: world)
            process = started
            world.note("node \(id) starts at root index \(started.root.driver.appliedIndex)")
            world.after(0, in: started) { started.begin() }
        } catch {
            world.fail(.recovery, "node \(id) doesn't start: \(error)")
        }
    }

    /// Ends the process, with or without the unsynced data, and restarts it later.
    func crash() {
        guard let process else { return }
        self.process = nil
        world.checker.noteCopies(of: process)
        // The clean-up of the cancelled tasks must not reach the disk.
        disarm()
        arm(operation: disk.operationCount)
        process.end()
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
        process.take()?.end()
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
