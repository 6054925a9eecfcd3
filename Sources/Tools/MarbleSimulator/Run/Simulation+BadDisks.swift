internal import MarbleEnvironment
internal import MarbleRaft
internal import MarbleReplication

/// Disks that lose or change what was durable, and how their nodes go on.
extension Simulation {
    /// Less than a majority of the founding members have such a disk at a time.
    private func mayHaveBadDisk(_ node: SimulatedNode) -> Bool {
        guard node.hasVoted, !isOldCopyUnnoticed else { return false }
        return node.hasBadDisk
            || counts.memberChanges == 0 && nodes.count(where: \.hasBadDisk) < (nodes.count - 1) / 2
    }

    /// Only peers give an old copy away, so until then none of them loses anything.
    private var isOldCopyUnnoticed: Bool {
        nodes.contains { $0.isOldCopy && $0.identity?.hasForgotten != true }
    }

    /// Ends the process of a node whose disk is about to lose something; false if it is to lose nothing.
    private func stopForLoss(_ node: SimulatedNode) -> Bool {
        guard mayHaveBadDisk(node), !node.hasLostPromises, node.process != nil else { return false }
        node.hasBadDisk = true
        crash(node)
        return true
    }

    func wipeDisk(_ node: SimulatedNode) {
        if stopForLoss(node) { replaceDisk(node) }
    }

    func loseLog(_ node: SimulatedNode) {
        guard node.identity?.starts.isEmpty == false, stopForLoss(node) else { return }
        note("node \(node.id) loses its log")
        node.disarm()
        for file in (try? node.disk.list(NodeProcess.logDirectory)) ?? [] {
            try? node.disk.remove(FilePaths.join(NodeProcess.logDirectory, file))
        }
        try? node.disk.syncDirectory(NodeProcess.logDirectory)
        forgetPromises(node)
        troubleNextStart(node)
    }

    /// Copies a node's disk while it is stopped; or puts that copy back, once all peers have heard of a later start.
    func copyOrPutBack(_ node: SimulatedNode) {
        guard let copy = node.oldCopy else {
            guard mayHaveBadDisk(node), node.process != nil else { return }
            crash(node, withMachine: true)
            node.disarm()
            node.oldCopy = node.disk.copy()
            return
        }
        guard let last = SimulatedNode.identity(on: copy)?.starts.last, counts.memberChanges == 0,
            nodes.allSatisfy({ peer in
                let heard = peer.identity?.peerRecords[String(node.id)]?.start.number ?? 0
                return peer === node || !peer.hasBadDisk && heard > last.number
            }), stopForLoss(node)
        else { return }
        note("node \(node.id)'s disk is put back from an old copy")
        node.disk = copy
        node.armedOperations = []
        (node.isOldCopy, node.wasOldCopy) = (true, true)
        free(node)
        forgetPromises(node)
        troubleNextStart(node)
    }

    /// What shows a loss must outlast a start that fails, or that reaches nobody.
    private func troubleNextStart(_ node: SimulatedNode) {
        node.shortRunCount = Int(faultRandom.next(below: 8))
    }

    private func replaceDisk(_ node: SimulatedNode) {
        note("node \(node.id) loses its disk")
        node.disk = VirtualFileSystem()
        node.isDiskFull = false
        node.armedOperations = []
        node.hasFlippedBits = false
        (node.isOldCopy, node.wasWiped) = (false, true)
        forgetPromises(node)
    }

    func forgetPromises(_ node: SimulatedNode) {
        node.hasLostPromises = true
        node.oldCopy = nil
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

    /// A node hasn't started for damage. Where it can't repair that, its operator gives it another disk.
    func repair(_ node: SimulatedNode, _ damage: RaftError) {
        note("node \(node.id) finds damage: \(damage.message)")
        // Entries that a snapshot covers are checked after the start, and set aside by the next one.
        if DurableRaftLog.isDamage(damage), var identity = node.identity, !identity.mustCheckLog {
            identity.mustCheckLog = true
            try? identity.save(fileSystem: node.disk, directory: NodeProcess.directory)
            return crash(node)
        }
        // A state that is durable by itself is ahead of a log that was lost or set aside.
        let isAhead = profile.isStateDurable && damage.damage == .log
        let isSnapshot = node.hasFlippedBits && damage.damage == .snapshot
        if !isSnapshot, !isAhead { checker.fail(.recovery, damage.message) }
        crash(node)
        replaceDisk(node)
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
                directory: NodeProcess.logDirectory, identity: node.identity?.incarnation ?? 0,
                segmentByteCount: profile.segmentByteCount)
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
