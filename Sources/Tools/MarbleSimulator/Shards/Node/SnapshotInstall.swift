internal import MarbleDB
internal import MarbleEngine
internal import MarbleEnvironment
internal import MarbleRaft
internal import MarbleReplication
internal import NIOCore

/// One attempt to install a peer's snapshot. A shard's snapshot waits until the root's snapshot covers the sender's.
///
/// In a distributed database, a shard's snapshot waits for a new root snapshot instead.
final class SnapshotInstall: @unchecked Sendable {
    // Unchecked: a simulation has one thread.

    private static let timeout: Duration = .milliseconds(300)

    private let name: SnapshotStore.Name
    private let peer: RaftNodeID
    private let replica: GroupReplica
    private let process: ShardProcess
    private var world: ShardWorld { process.world }

    init(_ name: SnapshotStore.Name, from peer: RaftNodeID, into replica: GroupReplica) {
        (self.name, self.peer, self.replica, process) = (name, peer, replica, replica.process)
    }

    func begin() {
        process.executor.spawn { [self] in
            let file: ByteBuffer? = try? await fetch()
            try? await process.waitForDisk()
            guard process.isAlive else { return }
            if let file { store(file) } else { fail() }
        }
    }

    private func fetch() async throws -> ByteBuffer {
        let root = RootSnapshots(SimulatedPlacement(process))
        world.note("\(replica.name) fetches snapshot \(name.index) from node \(peer)")
        let (file, rootIndex): (ByteBuffer, RaftIndex) = try await process.peers.call(
            at: peer, timeout: Self.timeout
        ) { [self] sender in
            guard let snapshots = sender.replica(of: replica.shard)?.snapshots, sender.isAlive
            else { throw ShardProcess.ended }
            return (
                try snapshots.read(name, at: 0, byteCountMax: 1 << 30).bytes,
                sender.root.driver.core.snapshotIndex
            )
        }
        guard let shard = replica.shard, let tables = process.tables else { return file }
        if tables.database.isDistributed {
            try await root.prepareToReplaceLogs(of: ShardSet(shard: shard))
        } else {
            let own: RaftDriver = process.root.driver
            let isBehind: Bool = own.core.snapshotIndex < rootIndex
            try await root.coverNewest(of: peer)
            if isBehind, own.core.snapshotIndex != process.machine.fetchedSnapshotIndex {
                world.meet(.coveredByOwnSnapshot)
            }
        }
        return file
    }

    private func fail() { replica.input { $0.snapshotInstallFailed(now: $1) } }

    private func store(_ file: ByteBuffer) {
        do {
            let receiver = try replica.snapshots.receive(name)
            defer { receiver.close() }
            if receiver.byteCount == 0 { try receiver.append(file) }
            try replica.tables?.copyFiles(
                namedBy: receiver.checkedSource(), from: world.process(of: peer)?.tables)
            world.checker.checkInstalling(through: name.index, by: replica)
            if replica.shard == nil { process.machine.fetchedSnapshotIndex = name.index }
            try receiver.adopt()
        } catch {
            replica.driver.noteInstallError(error, index: name.index)
            return fail()
        }
        restore()
    }

    /// The apply thread restores a snapshot after the entries that it was given before.
    private func restore() {
        world.within(world.profile.base.applyDelayMax, in: process) { [self] in
            guard !replica.isApplying else { return restore() }
            guard let source = try? replica.snapshots.source(name) else { return fail() }
            let (members, driver) = (source.members, replica.driver as RaftDriver)
            if name.index > driver.appliedIndex {
                do {
                    try replica.stateMachine.restore(from: source, index: name.index)
                    replica.tables?.database.snapshotsKept(try replica.snapshots.indices())
                } catch {
                    if process.machine.mayFailOnFiles { return fail() }
                    return world.fail(.recovery, "\(replica.name) can't restore: \(error)")
                }
                count(isSkipping: name.index <= driver.core.commitIndex)
                if let tables = replica.tables {
                    process.durableCopies = DurableCopies(
                        snapshotIndex: name.index, inventory: tables.inventory, isOwn: false)
                    world.checker.checkState(of: process, at: name.index)
                }
            }
            world.note("\(replica.name) has installed snapshot \(name.index)")
            replica.input {
                $0.snapshotInstalled(index: name.index, term: name.term, members: members, now: $1)
            }
            if replica.shard == nil { considerLeading() }
        }
    }

    /// A leader that has just installed a snapshot lacks entries that lagging replicas need. Random faults rarely produce one.
    private func considerLeading() {
        guard process.tables?.database.isDistributed == true, !world.isHealed,
            world.random.chance(1, in: 2)
        else { return }
        world.within(.milliseconds(300)) { [self] in
            guard let leader = world.leader, !world.isHealed else { return }
            world.after(0, in: leader) { [id = process.id] in
                leader.root.input { _ = $0.transferLeadership(to: id, now: $1) }
            }
        }
    }

    private func count(isSkipping: Bool) {
        guard process.tables != nil else { return }
        world.meet(
            replica.shard != nil
                ? .shardSnapshotInstalled : isSkipping ? .skipped : .rootSnapshotInstalled)
    }
}
