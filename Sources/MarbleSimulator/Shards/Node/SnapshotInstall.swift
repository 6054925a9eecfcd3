internal import MarbleDB
internal import MarbleEnvironment
internal import MarbleRaft
internal import MarbleReplication
internal import NIOCore

/// One attempt to install a peer's snapshot. A shard's snapshot waits until the root's snapshot covers the sender's.
///
/// In a distributed database, a shard's snapshot waits for a new root snapshot instead, and the root's until the node's copies are dispensable.
final class SnapshotInstall {
    private static let timeout: VirtualNanoseconds = .milliseconds(300)
    private static let pollInterval: VirtualNanoseconds = .milliseconds(20)

    private let name: SnapshotStore.Name
    private let peer: RaftNodeID
    private let replica: GroupReplica
    private let process: ShardProcess
    private var world: ShardWorld { process.world }

    init(_ name: SnapshotStore.Name, from peer: RaftNodeID, into replica: GroupReplica) {
        (self.name, self.peer, self.replica, process) = (name, peer, replica, replica.process)
    }

    func begin() {
        waitUntilDispensable(deadline: world.now + 2 * Self.timeout)
    }

    private func waitUntilDispensable(deadline: VirtualNanoseconds) {
        guard replica.shard == nil, process.coordinator?.duties.indispensable.isEmpty == false
        else { return fetch() }
        guard world.now < deadline else { return fail() }
        world.after(Self.pollInterval, in: process) {
            self.waitUntilDispensable(deadline: deadline)
        }
    }

    private func fetch() {
        world.note("\(replica.name) fetches snapshot \(name.index) from node \(peer)")
        ask { [self] sender in
            try? sender.replica(of: replica.shard)?.snapshots
                .read(name, at: 0, byteCountMax: 1 << 30).bytes
        } then: { [self] file in
            guard let shard = replica.shard, let tables = process.tables else { return store(file) }
            guard tables.database.isDistributed else {
                return askForRootSnapshot { self.cover($0.index, thenStore: file) }
            }
            guard process.coordinator?.duties.needsRootSnapshot(beforeReplacing: shard) == true
            else { return store(file) }
            process.makeRootSnapshot(forgettingMissesOf: ShardSet(shard: shard)) {
                $0 ? self.store(file) : self.fail()
            }
        }
    }

    private func cover(_ index: RaftIndex, thenStore file: ByteBuffer) {
        func poll() {
            world.after(Self.pollInterval, in: process) { self.cover(index, thenStore: file) }
        }
        let root = process.root
        let coverage = root.driver.cover(index, now: process.now)
        process.flush(root)
        switch coverage {
        case .covered: store(file)
        case .pending:
            if root.driver.appliedIndex >= index { world.meet(.coveredByOwnSnapshot) }
            poll()
        case .behind:
            askForRootSnapshot { [peer] newest in
                root.input { $0.skip(to: newest, from: peer, now: $1) }
                poll()
            }
        }
    }

    private func askForRootSnapshot(_ next: @escaping (SnapshotStore.Name) -> Void) {
        ask({ try? $0.root.snapshots.current() }, then: next)
    }

    /// The attempt fails if the peer has no answer, or doesn't reply in time.
    private func ask<Answer>(
        _ question: @escaping (ShardProcess) -> Answer?, then next: @escaping (Answer) -> Void
    ) {
        RemoteCall<Answer>.make(from: process, to: peer, timeout: Self.timeout) { sender, reply in
            reply(question(sender))
        } completion: { [self] answer in
            if let answer { next(answer) } else { fail() }
        }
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
                    return world.fail(.recovery, "\(replica.name) can't restore: \(error)")
                }
                count(isSkipping: name.index <= driver.core.commitIndex)
                if replica.shard == nil { world.checker.checkState(of: process, at: name.index) }
            }
            world.note("\(replica.name) has installed snapshot \(name.index)")
            replica.input {
                $0.snapshotInstalled(index: name.index, term: name.term, members: members, now: $1)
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
