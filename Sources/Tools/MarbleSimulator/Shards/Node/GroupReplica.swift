internal import MarbleDB
internal import MarbleEnvironment
internal import MarbleRaft
internal import MarbleReplication

/// A node's replica of the root or of a shard: the production driver, whose requests become events.
final class GroupReplica: RaftDriverPorts {
    /// Nil for the root.
    let shard: Int?
    let stateMachine: any RaftStateMachine
    let snapshots: SnapshotStore
    private(set) var isApplying = false
    // Both are set once, as soon as the objects that they need exist.
    private(set) var driver: RaftDriver!
    unowned var process: ShardProcess!
    let logReports = LogReports()

    init(
        shard: Int?, stateMachine: any RaftStateMachine, snapshots: SnapshotStore,
        configuration: RaftDriver.Configuration, recovered: RaftDriver.Recovered, now: RaftInstant
    ) {
        (self.shard, self.stateMachine, self.snapshots) = (shard, stateMachine, snapshots)
        driver = RaftDriver(
            configuration: configuration, recovered: recovered, ports: self, now: now)
    }

    var world: ShardWorld { process.world }

    var groupID: RaftGroupID { shard.map(ShardPool.groupID(ofShard:)) ?? NodeProcess.groupID }

    var name: String { "node \(process.id)'s \(shard.map { "shard \($0)" } ?? "root")" }

    /// The tables, if this replica's entries are applied to them.
    var tables: SimulatedTables? { shard == nil ? process.tables : nil }

    /// Gives the driver an input, and flushes it.
    func input(_ body: (RaftDriver, RaftInstant) -> Void) {
        body(driver, process.now)
        process.flush(self)
    }

    // MARK: Log

    func write(_ write: RaftLogWrite) {
        world.checker.log.record(write.entries, shard: shard)
        if shard != nil, write.compactThrough != nil { world.meet(.shardLogCut) }
        process.log.submit(.write(groupID, write, logReports), in: process)
    }

    func read(_ read: RaftLogRead) {
        if read.purpose == .link { world.meet(.linkReadFromDisk) }
        process.log.submit(.read(groupID, read, logReports), in: process)
    }

    func takeLogReports() {
        if let failure = logReports.failure {
            if let links = process.links, process.machine.damage != nil,
                DurableRaftLog.isDamage(failure)
            {
                return links.logDamaged(failure)
            }
            return world.fail(.recovery, "the log of \(name) fails: \(failure)")
        }
        let reports = logReports.take()
        guard !reports.isEmpty else { return }
        input { driver, now in
            for report in reports {
                switch report {
                case .persisted(let sequence, let lastIndex):
                    driver.logPersisted(sequence: sequence, through: lastIndex, now: now)
                case .read(let read, let entries): driver.logRead(read, entries: entries, now: now)
                case .space(let isLow): driver.logSpaceChanged(isLow: isLow, now: now)
                }
            }
        }
    }

    // MARK: Peers

    func send(_ batch: RaftBatch, to peer: RaftNodeID) -> Bool {
        let (sender, shard, group) = (process.id, shard, groupID)
        let (caller, server): (ShardProcess, ShardProcess?) = (
            process, process.links?.server(of: peer)
        )
        guard caller.links == nil || server != nil else { return false }
        guard !world.mutedChannels.contains(.init(node: sender, group: group)),
            !world.mutedChannels.contains(.init(node: peer, group: group))
        else { return true }
        // Only entries go through the codec: encoding every heartbeat would dominate the run time.
        let message = batch.entries.isEmpty ? nil : WireMessage(batch, group: group)
        if world.traffic != nil {
            let byteCount = (message ?? WireMessage(batch, group: group)).byteCount
            world.traffic?.count(
                shard == nil ? .root : .shards, from: sender, to: peer, byteCount: byteCount)
        }
        for _ in 0..<(world.network.doubles() ? 2 : 1) {
            world.send(from: process, to: peer) { receiver in
                if let links = receiver.links, receiver !== server || !links.accepts(caller) {
                    return
                }
                var batch = batch
                if let message {
                    guard let decoded = try? message.batch(from: sender, to: peer, group: group)
                    else { return receiver.world.fail(.wholeMessagesAreRead, "\(message)") }
                    batch = decoded
                }
                receiver.replica(of: shard)?.input { $0.receive(batch, now: $1) }
            }
        }
        return true
    }

    func roleChanged(role: RaftRole, term: RaftTerm, leader: RaftNodeID?) {
        guard role == .leader else { return }
        world.note("\(name) leads in term \(term)")
        world.didStep(process.machine)
    }

    func membersChanged(_ members: RaftMembers, isSettled: Bool) {
        guard shard == nil else { return }
        process?.links?.update { $0.membersChanged(members, isSettled: isSettled) }
        process?.coordinator?.followPlacements()
    }

    // MARK: State

    /// One node often has to wait for its snapshots.
    var replayByteCountMax: UInt64 {
        let isLimited: Bool = shard == nil && world.workload != nil && process?.id == 2
        return isLimited ? 16 << 10 : .max
    }

    var skippedShards: ShardSet? { (stateMachine as? Database)?.skippedShards }

    func apply(_ entries: [RaftEntry], through: RaftIndex) {
        isApplying = true
        let delayMax = shard == nil ? world.profile.base.applyDelayMax : 1
        world.within(delayMax, in: process) { [self] in
            isApplying = false
            let outcomes = stateMachine.apply(entries)
            if let tables {
                if FileUpkeep(process: process).endIfFailed() { return }
                world.checker.checkState(
                    of: process, at: through, after: entries, outcomes: outcomes)
                if world.random.chance(1, in: 4), !process.machine.diskState.isLate {
                    tables.database.runFileJobs()
                }
            }
            guard !process.machine.disk.isStopped else { return }
            input { $0.applied(outcomes: outcomes, now: $1) }
        }
    }

    func makeSnapshot(index: RaftIndex, term: RaftTerm) {
        world.checker.checkDiscarding(through: index, by: self)
        let members = driver.members(at: index)
        let capture = Result { try stateMachine.snapshot() }
        let copies = DurableCopies(snapshotIndex: index, inventory: tables?.inventory)
        process.onDisk(within: 4 * world.profile.base.diskDelayMax) { [self] in
            let name = SnapshotStore.Name(index: index, term: term)
            do {
                tables?.finishFiles()
                guard !process.machine.disk.isStopped else { return }
                try snapshots.write(
                    name, capture.get(), members: members, keeping: driver.offeredIndices)
                world.note("\(self.name) has a snapshot at \(index)")
                if shard == nil { world.checker.noteSnapshot(with: copies, of: process) }
                input { $0.snapshotMade(index: index, now: $1) }
                try snapshots.removeOlder(
                    than: name, keeping: driver.offeredIndices, keepsPrevious: false)
                tables?.database.snapshotsKept(try snapshots.indices())
            } catch  where process.machine.mayFailOnFiles && process.isAlive {
                world.note("\(self.name) can't write snapshot \(index): \(error)")
                input { $0.snapshotFailed(cause: error, now: $1) }
            } catch {
                world.fail(.recovery, "\(self.name) can't write snapshot \(index): \(error)")
            }
        }
    }

    func installSnapshot(from peer: RaftNodeID, index: RaftIndex, term: RaftTerm) {
        SnapshotInstall(.init(index: index, term: term), from: peer, into: self).begin()
    }
}
