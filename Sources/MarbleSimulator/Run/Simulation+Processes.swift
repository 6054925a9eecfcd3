internal import MarbleEnvironment
internal import MarbleRaft
internal import MarbleReplication

/// Processes start, crash, and have their driver's requests carried out.
extension Simulation {
    func start(_ node: SimulatedNode) {
        guard node.process == nil else { return }
        if node.hasFlippedBits { replaceDamagedSnapshot(node) }
        let process: NodeProcess
        do {
            process = try NodeProcess(
                disk: node.disk, segmentByteCount: profile.segmentByteCount,
                sealedRowCount: profile.sealedRowCount,
                configuration: driverConfiguration(node), now: instant(on: node))
        } catch {
            return startFailed(node, error)
        }
        node.process = process
        process.driver.setLeaseReads(profile.leaseReads)
        note("node \(node.id) runs from index \(process.recovered.log.lastIndex)")
        if process.recovered.isCheckpointed { meet(.startFromCheckpoint) }
        let state = process.recovered.hardState
        checker.recovers(
            node.id, hardState: state, log: process.recoveredLog,
            appliedIndex: process.recovered.appliedIndex,
            isAlone: process.driver.members.members.count == 1)
        checker.hasRestored(
            node.id, hash: process.machine.current.hash, at: process.recovered.appliedIndex)
        if node.mayVote, nodeRandom.chance(1, in: 2) {
            process.driver.allowVoting(now: instant(on: node))
        }
        checkDatabase(node)
        scheduleFileJobs(node, process)
        settle(node)
        connect(node)
    }

    /// The nodes that run notice that this one is back, and it finds them; some do late, or never.
    private func connect(_ node: SimulatedNode) {
        for other in nodes where other.id != node.id && other.process != nil {
            for (one, two) in [(node, other), (other, node)] where nodeRandom.chance(3, in: 4) {
                schedule(
                    .connectionOpened(node: one.id, incarnation: one.incarnation, peer: two.id),
                    in: nodeRandom.next(below: .milliseconds(50)))
            }
        }
    }

    private func startFailed(_ node: SimulatedNode, _ error: RaftError) {
        if node.hasFlippedBits, error.damage != nil { return repair(node, error) }
        // A fault of the disk that hit while the node started: it starts once more.
        guard node.hasMetFault else {
            return checker.fail(.recovery, "node \(node.id) doesn't start: \(error.message)")
        }
        note("node \(node.id) fails to start: \(error.message)")
        crash(node)
    }

    private func driverConfiguration(_ node: SimulatedNode) -> RaftDriver.Configuration {
        var core = RaftCoreConfiguration(
            nodeID: node.id, voters: nodes.map(\.id), electionTimeout: Self.electionTimeout,
            heartbeatInterval: Self.heartbeatInterval, preVote: profile.preVote,
            checkQuorum: profile.checkQuorum,
            inFlightMessagesMax: profile.inFlightMessagesMax,
            entriesPerSendMax: profile.entriesPerSendMax,
            commitNoticeDelay: profile.commitNoticeDelay, seed: nodeRandom.next(),
            mayVote: node.mayVote)
        core.honorsLeases = profile.leaseReads
        core.witnesses = nodes.filter(\.isWitness).map(\.id)
        switch configuration.plantedBug {
        case .votesTwice: core.plantedBug = .votesTwice
        case .commitsOlderTermByCount: core.plantedBug = .commitsOlderTermByCount
        case .changesVotersAtOnce: core.plantedBug = .changesVotersAtOnce
        case .acknowledgesBeforeSync, nil: break
        }
        var driver = RaftDriver.Configuration(
            core: core, snapshotDistance: profile.snapshotDistance,
            trailingEntryCount: profile.trailingEntryCount)
        driver.quietSnapshotByteDistance = profile.quietSnapshotByteDistance
        driver.isStateDurable = profile.isStateDurable && !node.isWitness
        driver.sendByteCountMax = profile.sendByteCountMax
        driver.tailByteCountMax = profile.tailByteCountMax
        driver.unpersistedByteCountMax = profile.unpersistedByteCountMax
        driver.readRetryInterval = Self.heartbeatInterval
        driver.plantsAcknowledgementBeforeSync =
            configuration.plantedBug == .acknowledgesBeforeSync
        return driver
    }

    /// Ends a node's process; it starts again later. Where the machine ends with it, what wasn't synced is
    /// lost, kept or torn; else the next process finds everything as it was, also what a failed sync has
    /// left in memory alone.
    func crash(_ node: SimulatedNode, withMachine: Bool = false) {
        counts.crashes += 1
        node.process = nil
        node.isLeading = false
        node.membershipIndex = 0
        node.incarnation += 1
        if faultRandom.chance(1, in: 2) { node.incarnationHeard = node.incarnation }
        node.pausedUntil = 0
        if withMachine || node.disk.isStopped || faultRandom.chance(1, in: 2) {
            let crash = VirtualCrash.allCases[
                Int(faultRandom.next(below: UInt64(VirtualCrash.allCases.count)))]
            note("node \(node.id) crashes, its disk \(crash)")
            node.disk.crash(crash, random: &diskRandom)
        } else {
            note("node \(node.id)'s process ends")
            node.disk.kill()
        }
        node.armedOperations.removeAll { $0 < node.disk.operationCount }
        for other in nodes where other.id != node.id && faultRandom.chance(3, in: 4) {
            schedule(
                .connectionBroke(
                    node: other.id, incarnation: other.incarnation, peer: node.id),
                in: faultRandom.next(below: .milliseconds(20)))
        }
        let downTime = faultRandom.next(
            below: faultRandom.chance(1, in: 5) ? .milliseconds(1500) : .milliseconds(120))
        schedule(.restart(node: node.id, incarnation: node.incarnation), in: downTime)
    }

    /// Carries out everything that a node's driver asks for.
    func settle(_ node: SimulatedNode) {
        guard let process = node.process else { return }
        process.driver.flush(now: instant(on: node))
        for request in process.ports.takeRequests() {
            carryOut(request, node, process)
            // A request can end in a crash; then the others are dropped.
            guard node.process === process else { return }
        }
        observeCommit(node, process)
        observeMembers(node, process)
        scheduleTick(node, process)
    }

    private func observeMembers(_ node: SimulatedNode, _ process: NodeProcess) {
        let core = process.driver.core
        guard core.membershipIndex != node.membershipIndex else { return }
        if core.membershipIndex < node.membershipIndex { meet(.changeRolledBack) }
        node.membershipIndex = core.membershipIndex
        checker.follows(node.id, process.driver.members.membership, core: core.membership)
    }

    private func observeCommit(_ node: SimulatedNode, _ process: NodeProcess) {
        let core = process.driver.core
        let before = checker.committedIndex
        checker.commits(
            node.id, through: core.commitIndex, term: core.term, isLeader: core.role == .leader)
        guard checker.committedIndex > before else { return }
        considerFaultAtMoment(node, perMille: profile.troubleAtCommitPerMille)
    }

    private func carryOut(
        _ request: RecordingPorts.Request, _ node: SimulatedNode, _ process: NodeProcess
    ) {
        switch request {
        case .write(let write):
            if let from = write.truncateFrom, from <= process.driver.core.lastIndex {
                meet(.entriesReplaced)
            }
            checker.writes(node.id, write)
            submit(.write(NodeProcess.groupID, write, process.logReports), node, process)
        case .read(let read):
            submit(.read(NodeProcess.groupID, read, process.logReports), node, process)
        case .send(let batch, let peer):
            for message in batch.messages {
                checker.sends(message, term: process.driver.core.term)
                countRare(message)
            }
            send(batch, from: node, to: peer)
        case .apply(let entries, let through):
            observeCommit(node, process)
            checker.applies(node.id, entries, after: process.appliedThrough, through: through)
            process.applying = (entries, through)
            schedule(
                .applyDone(node: node.id, incarnation: node.incarnation),
                in: diskRandom.next(below: profile.applyDelayMax) + 1)
        case .makeSnapshot(let name):
            makeSnapshot(name, node, process)
        case .makeCheckpoint(let checkpoint):
            makeCheckpoint(checkpoint, node, process)
        case .installSnapshot(let name, let peer):
            beginFetch(name, from: peer, node, process)
        case .membersSettled(let members):
            observeCommit(node, process)
            if process.driver.core.membershipIndex > 0 { checker.settles(node.id, members) }
        case .roleChanged(let role, let term, let leader):
            note("node \(node.id) is \(role) in term \(term), leader \(leader ?? 0)")
            countRare(node, process.driver.core)
            guard role == .leader else { return checker.doesNotLead(node.id) }
            counts.elections += 1
            lastLeader = node.id
            checker.leads(node.id, term: term)
            considerFaultAtMoment(node, perMille: profile.troubleAtElectionPerMille)
        }
    }

    private func send(_ batch: RaftBatch, from node: SimulatedNode, to peer: RaftNodeID) {
        guard peer != node.id, peer > 0, peer <= RaftNodeID(nodes.count) else {
            return checker.fail(.progress, "node \(node.id) sends to \(peer), which is no peer")
        }
        guard let delay = network.delay(from: node.id, to: peer) else { return }
        let message = WireMessage(batch)
        func deliver(_ message: WireMessage, in delay: VirtualNanoseconds) {
            schedule(
                .deliver(message, from: node.id, incarnation: node.incarnation, to: peer), in: delay
            )
        }
        deliver(network.cut(message) ?? message, in: delay)
        guard network.doubles(), let second = network.delay(from: node.id, to: peer) else { return }
        deliver(message, in: second)
    }

    private func submit(_ job: LogJob, _ node: SimulatedNode, _ process: NodeProcess) {
        process.logJobs.append(job)
        guard !process.isLogBusy else { return }
        process.isLogBusy = true
        scheduleLogRun(node)
    }

    func scheduleLogRun(_ node: SimulatedNode) {
        schedule(
            .logRun(node: node.id, incarnation: node.incarnation),
            in: max(node.diskHangsUntil, now) - now + diskRandom.next(below: profile.diskDelayMax)
                + 1)
    }

    private func scheduleTick(_ node: SimulatedNode, _ process: NodeProcess) {
        let wanted = node.clock.time(of: process.driver.nextDeadline)
        guard wanted < .max / 2 else { return }
        let due = max(wanted, now + 1000)
        if let scheduled = process.tickDue, scheduled <= due, scheduled >= now { return }
        process.tickDue = due
        queue.schedule(.tick(node: node.id, incarnation: node.incarnation), at: due)
    }
}
