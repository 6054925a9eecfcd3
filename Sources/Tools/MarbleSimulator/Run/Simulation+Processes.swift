internal import MarbleEnvironment
internal import MarbleRaft
internal import MarbleReplication

/// Processes start, crash, and have their driver's requests carried out.
extension Simulation {
    func start(_ node: SimulatedNode) {
        guard node.process == nil, !node.isRetired, !node.isHeldDown else { return }
        if node.hasFlippedBits { replaceDamagedSnapshot(node) }
        let process: NodeProcess
        do {
            process = try NodeProcess(
                disk: node.disk, settings: settings(of: node),
                segmentByteCount: profile.segmentByteCount,
                sealedRowCount: profile.sealedRowCount,
                configuration: driverConfiguration(node), now: instant(on: node), draw: drawID)
        } catch {
            return startFailed(node, error)
        }
        node.process = process
        // It may have set a damaged log aside.
        if process.hasFoundLoss, node.hasFlippedBits { forgetPromises(node) }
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
        checkDatabase(node)
        scheduleFileJobs(node, process)
        schedule(.waited(node: node.id, incarnation: node.incarnation), in: .milliseconds(75))
        settleWithPeers(node)
        guard node.shortRunCount > 0 else { return }
        node.shortRunCount -= 1
        crash(node)
    }

    private func startFailed(_ node: SimulatedNode, _ error: RaftError) {
        if error.code == .foreignData { return stop(node, error) }
        if node.hasBadDisk, error.damage != nil { return repair(node, error) }
        // A fault of the disk that hit while the node started: it starts once more.
        guard node.hasMetFault else {
            return checker.fail(.recovery, "node \(node.id) doesn't start: \(error.message)")
        }
        note("node \(node.id) fails to start: \(error.message)")
        crash(node)
    }

    private func driverConfiguration(_ node: SimulatedNode) -> RaftDriver.Configuration {
        var core = RaftCoreConfiguration(
            nodeID: node.id, voters: [], electionTimeout: Self.electionTimeout,
            heartbeatInterval: Self.heartbeatInterval, preVote: profile.preVote,
            checkQuorum: profile.checkQuorum,
            inFlightMessagesMax: profile.inFlightMessagesMax,
            entriesPerSendMax: profile.entriesPerSendMax,
            commitNoticeDelay: profile.commitNoticeDelay, seed: nodeRandom.next())
        switch configuration.plantedBug {
        case .votesTwice: core.plantedBug = .votesTwice
        case .commitsOlderTermByCount: core.plantedBug = .commitsOlderTermByCount
        case .changesVotersAtOnce: core.plantedBug = .changesVotersAtOnce
        case .readsWithoutQuorum: core.plantedBug = .readsWithoutQuorum
        case .acknowledgesBeforeSync, .singleLane, nil: break
        }
        core.thrift = profile.thrift
        core.controlByteCountMax = links.controlByteCountMax
        if links.isLoadOnly { core.inFlightByteCountMax = 16 << 10 }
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
            breakLink(of: other, to: node.id, in: faultRandom.next(below: .milliseconds(20)))
        }
        let downTime = faultRandom.next(
            below: faultRandom.chance(1, in: 5) ? .milliseconds(1500) : .milliseconds(120))
        schedule(.restart(node: node.id, incarnation: node.incarnation), in: downTime)
    }

    /// Carries out everything that a node's driver asks for.
    func settle(_ node: SimulatedNode) {
        guard let process = node.process else { return }
        process.driver.flush(now: instant(on: node))
        var haveMembersChanged = false
        for request in process.ports.takeRequests() {
            if case .membersChanged = request { haveMembersChanged = true }
            carryOut(request, node, process)
            // A request can end in a crash; then the others are dropped.
            guard node.process === process else { return }
        }
        defer { if haveMembersChanged { settleWithPeers(node) } }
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
            report(disruption: load?.disruption(in: batch, to: peer))
            send(batch, over: process.links[peer])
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
        case .membersChanged(let members, let isSettled):
            process.peers.membersChanged(members, isSettled: isSettled)
            let index = process.driver.core.membershipIndex
            guard isSettled, index > 0 else { return }
            observeCommit(node, process)
            checker.settles(node.id, members)
            membersSettled(members, at: index, by: process)
        case .roleChanged(let role, let term, let leader):
            note("node \(node.id) is \(role) in term \(term), leader \(leader ?? 0)")
            countRare(node, process.driver.core)
            if load != nil { report(disruption: "node \(node.id) becomes \(role) in term \(term)") }
            guard role == .leader else { return checker.doesNotLead(node.id) }
            counts.elections += 1
            lastLeader = node.id
            checker.leads(node.id, term: term)
            considerFaultAtMoment(node, perMille: profile.troubleAtElectionPerMille)
        }
    }

    private func send(_ batch: RaftBatch, over link: SimulatedLink?) {
        guard let attempt = link?.attempt, case .open(let incarnation) = link?.phase,
            let delay = network.delay(from: attempt.node, to: attempt.peer)
        else { return }
        let message = WireMessage(batch)
        let queued = queueDelay(of: batch, from: attempt.node, to: attempt.peer)
        func deliver(_ message: WireMessage, in delay: VirtualNanoseconds) {
            schedule(.deliver(message, attempt, incarnation: incarnation), in: queued + delay)
        }
        deliver(network.cut(message) ?? message, in: delay)
        guard network.doubles(), let second = network.delay(from: attempt.node, to: attempt.peer)
        else { return }
        deliver(message, in: second)
    }

    private func submit(_ job: LogJob, _ node: SimulatedNode, _ process: NodeProcess) {
        process.logJobs.append(job)
        guard !process.isLogBusy else { return }
        process.isLogBusy = true
        scheduleLogRun(node)
    }

    func scheduleLogRun(_ node: SimulatedNode) {
        schedule(.logRun(node: node.id, incarnation: node.incarnation), in: diskDelay(node))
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
