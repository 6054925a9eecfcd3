internal import MarbleEnvironment
internal import MarbleRaft
internal import MarbleReplication

/// Disks that lose or change what was durable, and how their nodes go on.
extension Simulation {
    /// Less than a majority of the founding members have such a disk in a run.
    private func mayHaveBadDisk(_ node: SimulatedNode) -> Bool {
        node.hasBadDisk
            || counts.memberChanges == 0 && nodes.count(where: \.hasBadDisk) < (nodes.count - 1) / 2
    }

    func wipeDisk(_ node: SimulatedNode) {
        guard mayHaveBadDisk(node), node.mayVote, node.process != nil else { return }
        node.hasBadDisk = true
        crash(node)
        replaceDisk(node)
    }

    private func replaceDisk(_ node: SimulatedNode) {
        note("node \(node.id) loses its disk")
        node.disk = VirtualFileSystem()
        node.isDiskFull = false
        node.armedOperations = []
        node.hasFlippedBits = false
        forgetPromises(node)
    }

    private func forgetPromises(_ node: SimulatedNode) {
        node.mayVote = false
        checker.forgets(node.id)
    }

    func flipBit(_ node: SimulatedNode) {
        guard mayHaveBadDisk(node), let process = node.process,
            let (path, byteCount) = try? flippable(on: node.disk, process), byteCount > 0
        else { return }
        let offset = Int(faultRandom.next(below: UInt64(byteCount)))
        note("node \(node.id)'s disk flips a bit of \(path) at \(offset)")
        node.hasBadDisk = true
        node.hasFlippedBits = true
        try? node.disk.flip(path, at: offset, mask: 1 << UInt8(faultRandom.next(below: 8)))
    }

    /// A file, and how many of its first bytes may change.
    private func flippable(
        on disk: VirtualFileSystem, _ process: NodeProcess
    ) throws -> (path: String, byteCount: Int)? {
        if faultRandom.chance(2, in: 3), let name = try process.snapshots.current() {
            let path = FilePaths.join(NodeProcess.snapshotDirectory, SnapshotStore.fileName(name))
            return (path, try disk.readAll(path).count)
        }
        let segments = try disk.list(NodeProcess.logDirectory).filter { $0.hasSuffix(".segment") }
        guard !segments.isEmpty else { return nil }
        let segment = segments.sorted()[Int(faultRandom.next(below: UInt64(segments.count)))]
        let path = FilePaths.join(NodeProcess.logDirectory, segment)
        // Damage to the last durable batch can't be told from an unfinished write, and the very last may not be durable.
        let batches = try disk.readAll(path).ranges(of: Array("MBAT".utf8))
        return (path, batches.dropLast().last.map { $0.lowerBound - 4 } ?? 0)
    }

    /// What a node does that hasn't started for damage; where it can do nothing, its operator gives it another disk.
    func repair(_ node: SimulatedNode, _ damage: RaftError) {
        note("node \(node.id) finds damage: \(damage.message)")
        guard DurableRaftLog.isDamage(damage) else {
            // A state that is durable by itself is ahead of a log that was set aside.
            let isAhead = profile.isStateDurable && damage.damage == .log && !node.mayVote
            if damage.damage != .snapshot, !isAhead { checker.fail(.recovery, damage.message) }
            crash(node)
            return replaceDisk(node)
        }
        meet(.logSetAside)
        forgetPromises(node)
        // What a fault of the disk leaves of it, the next start finds.
        try? DurableRaftLog.setAside(fileSystem: node.disk, directory: NodeProcess.logDirectory)
        crash(node)
    }

    /// Before a start: takes the snapshot of any node that runs, if the log goes on from it. The node keeps its vote.
    func replaceDamagedSnapshot(_ node: SimulatedNode) {
        do {
            let snapshots = try SnapshotStore(
                fileSystem: node.disk, directory: NodeProcess.snapshotDirectory)
            guard !node.isWitness, try snapshots.newest().flatMap(snapshots.damage(in:)) != nil
            else { return }
            let base = try DurableRaftLog.baseIndex(
                of: NodeProcess.groupID, fileSystem: node.disk,
                directory: NodeProcess.logDirectory, segmentByteCount: profile.segmentByteCount)
            for peer in nodes.filter({ !$0.isWitness }).compactMap(\.process) {
                guard let name = try peer.snapshots.current(), name.index >= base else { continue }
                let receiver = try snapshots.receive(name)
                try receiver.append(peer.snapshots.read(name, at: 0, byteCountMax: .max).bytes)
                let machine = NodeStateMachine(
                    disk: node.disk, sealedRowCount: profile.sealedRowCount)
                guard
                    NodeProcess.receiveFiles(
                        of: receiver, into: machine, from: peer, breaksOff: false)
                else { return }
                try receiver.adopt()
                try snapshots.removeAll(but: name)
                return meet(.snapshotReplaced)
            }
        } catch {
            note("node \(node.id) gets no other snapshot: \(error)")
        }
    }
}
