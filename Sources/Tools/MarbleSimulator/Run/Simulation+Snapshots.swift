internal import MarbleEnvironment
internal import MarbleRaft
internal import MarbleReplication
internal import NIOCore

/// Snapshots are made, shipped part by part, and restored.
extension Simulation {
    private static let partByteCount = 256
    private static let fetchTimeout: VirtualNanoseconds = .milliseconds(400)

    func makeSnapshot(
        _ name: SnapshotStore.Name, _ node: SimulatedNode, _ process: NodeProcess
    ) {
        if process.appliedThrough != name.index {
            checker.fail(
                .stateMachineSafety,
                "node \(node.id) is to snapshot index \(name.index) while it has applied \(process.appliedThrough)"
            )
        }
        checker.snapshots(node.id, process.driver.appliedMembers, at: name.index)
        guard let capture = try? process.machine.snapshot() else { return }
        process.capture = (name, capture, process.driver.appliedMembers)
        if process.driver.configuration.isStateDurable { meet(.snapshotOnDemand) }
        scheduleSnapshotWrite(node)
    }

    func makeCheckpoint(_ checkpoint: RaftCheckpoint, _ node: SimulatedNode, _ process: NodeProcess)
    {
        checker.snapshots(node.id, checkpoint.members, at: checkpoint.name.index)
        process.checkpoint = checkpoint
        scheduleSnapshotWrite(node)
    }

    private func scheduleSnapshotWrite(_ node: SimulatedNode) {
        schedule(
            .snapshotWrite(node: node.id, incarnation: node.incarnation),
            in: diskRandom.next(below: profile.diskDelayMax) + 1)
    }

    func writeSnapshot(_ id: RaftNodeID, _ incarnation: UInt64) {
        guard let process = process(id, incarnation) else { return }
        let isCheckpoint = process.checkpoint != nil
        let name = isCheckpoint ? process.writeCheckpoint() : process.writeSnapshot()
        if node(id).disk.isStopped { return crash(node(id)) }
        if let name {
            note(
                "node \(id) has a \(isCheckpoint ? "checkpoint" : "snapshot") at index \(name.index)"
            )
            if isCheckpoint {
                process.driver.checkpointMade(index: name.index, now: instant(on: node(id)))
            } else {
                counts.snapshotsMade += 1
                process.driver.snapshotMade(index: name.index, now: instant(on: node(id)))
            }
            if isCheckpoint || process.machine.database != nil { process.removeOldSnapshots(name) }
            if node(id).disk.isStopped { return crash(node(id)) }
        } else {
            process.driver.snapshotFailed(now: instant(on: node(id)))
        }
        settle(node(id))
    }

    // MARK: Install

    func beginFetch(
        _ name: SnapshotStore.Name, from peer: RaftNodeID, _ node: SimulatedNode,
        _ process: NodeProcess
    ) {
        if self.node(peer).isWitness {
            checker.fail(
                .recovery,
                "node \(node.id) is to fetch snapshot \(name.index) from node \(peer), a witness, which has no state"
            )
        }
        process.fetchAttempt += 1
        var fetch = SnapshotFetch(
            node: node.id, incarnation: node.incarnation, peer: peer, name: name,
            attempt: process.fetchAttempt)
        note("node \(node.id) fetches snapshot \(name.index) from node \(peer)")
        let offset = process.beginReceiving(name)
        if node.disk.isStopped { return crash(node) }
        guard let offset else { return schedule(.snapshotFetchFailed(fetch), in: 1) }
        fetch.offset = offset
        if offset > 0 { meet(.snapshotResumed) }
        schedule(.snapshotFetchFailed(fetch), in: Self.fetchTimeout)
        ask(fetch)
    }

    private func ask(_ fetch: SnapshotFetch) {
        guard let delay = network.delay(from: fetch.node, to: fetch.peer) else { return }
        schedule(.snapshotFetch(fetch), in: delay)
    }

    /// The fetch that an event belongs to is still the node's current one.
    private func fetchingProcess(_ fetch: SnapshotFetch) -> NodeProcess? {
        guard let process = process(fetch.node, fetch.incarnation),
            process.fetchAttempt == fetch.attempt
        else { return nil }
        return process
    }

    /// On the peer: reads a part.
    func serve(_ fetch: SnapshotFetch) {
        guard network.carries(from: fetch.node, to: fetch.peer),
            let process = node(fetch.peer).process,
            let delay = network.delay(from: fetch.peer, to: fetch.node)
        else { return }
        guard
            var part = try? process.snapshots.read(
                fetch.name, at: fetch.offset, byteCountMax: Self.partByteCount)
        else { return schedule(.snapshotFetchFailed(fetch), in: delay) }
        if network.damage(&part.bytes) { meet(.snapshotDamaged) }
        schedule(
            .snapshotPart(fetch, part.bytes, fileByteCount: part.fileByteCount), in: delay)
        guard fetch.offset == 0, node(fetch.peer).hasFlippedBits,
            process.snapshots.damage(in: fetch.name) != nil
        else { return }
        meet(.snapshotRemade)
        process.driver.snapshotDamaged(index: fetch.name.index, now: instant(on: node(fetch.peer)))
        settle(node(fetch.peer))
    }

    func receive(_ fetch: SnapshotFetch, _ bytes: ByteBuffer, fileByteCount: UInt64) {
        guard let process = fetchingProcess(fetch), process.receiver?.byteCount == fetch.offset
        else { return }
        guard process.receive(bytes) else { return diskFailed(fetch) }
        var next = fetch
        next.offset += UInt64(bytes.readableBytes)
        guard next.offset >= fileByteCount else { return ask(next) }
        let hasFiles = process.receiveFiles(
            from: node(fetch.peer).process, breaksOff: nodeRandom.chance(1, in: 4))
        guard hasFiles, process.adoptReceived() else { return diskFailed(fetch) }
        // The attempt ends here, so that its timeout has no effect any more.
        process.fetchAttempt += 1
        next.attempt = process.fetchAttempt
        schedule(.snapshotRestore(next), in: diskRandom.next(below: profile.applyDelayMax) + 1)
    }

    private func diskFailed(_ fetch: SnapshotFetch) {
        if node(fetch.node).disk.isStopped { return crash(node(fetch.node)) }
        fetchFailed(fetch)
    }

    func fetchFailed(_ fetch: SnapshotFetch) {
        guard let process = fetchingProcess(fetch) else { return }
        process.fetchAttempt += 1
        process.receiver?.close()
        process.receiver = nil
        note("node \(fetch.node) doesn't get snapshot \(fetch.name.index)")
        process.driver.snapshotInstallFailed(now: instant(on: node(fetch.node)))
        settle(node(fetch.node))
    }

    /// The apply thread restores when it has applied what it was given before.
    func restore(_ fetch: SnapshotFetch) {
        guard let process = fetchingProcess(fetch) else { return }
        guard process.applying == nil else {
            return schedule(.snapshotRestore(fetch), in: .microseconds(200))
        }
        guard let members = process.restore(fetch.name) else {
            if node(fetch.node).hasFlippedBits { return crash(node(fetch.node)) }
            return checker.fail(
                .recovery, "node \(fetch.node) can't restore snapshot \(fetch.name.index)")
        }
        counts.snapshotsInstalled += 1
        let state = process.machine.current
        checker.hasRestored(fetch.node, hash: state.hash, at: process.appliedThrough)
        checkDatabase(node(fetch.node))
        scheduleFileJobs(node(fetch.node), process)
        process.driver.snapshotInstalled(
            index: fetch.name.index, term: fetch.name.term, members: members,
            now: instant(on: node(fetch.node)))
        settle(node(fetch.node))
    }
}
