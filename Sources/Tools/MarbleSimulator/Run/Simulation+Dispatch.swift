internal import MarbleDB
internal import MarbleEnvironment
internal import MarbleRaft
internal import MarbleReplication
internal import NIOCore

/// What happens when an event is due.
extension Simulation {
    func dispatch(_ event: SimulationEvent) {
        switch event {
        case .deliver(let message, let attempt, let incarnation):
            guard network.carries(from: attempt.node, to: attempt.peer),
                attempt.incarnation >= node(attempt.node).incarnationHeard
            else { return }
            guard let process = process(attempt.peer, incarnation) else {
                return schedule(.connectionBroke(attempt), in: profile.delayMin)
            }
            receive(message, from: attempt.node, process, on: node(attempt.peer))
            if !message.isWhole { schedule(.connectionBroke(attempt), in: 1) }
        case .greeting(let attempt, let bytes): greet(attempt, bytes)
        case .answer(let attempt, let answer, let incarnation):
            answered(attempt, answer, by: incarnation)
        case .greetingTimeout(let attempt), .connectionBroke(let attempt): connectionBroke(attempt)
        case .redial(let attempt): redial(attempt)
        case .waited(let id, let incarnation):
            process(id, incarnation)?.peers.waited()
            settleWithPeers(node(id))
        case .identityWrite(let id, let incarnation): writeIdentity(id, incarnation)
        case .rejoin(let id, let incarnation): rejoin(id, incarnation)
        case .identityRetry(let id, let incarnation):
            process(id, incarnation)?.peers.retrySaving()
            settleWithPeers(node(id))
        case .tick(let id, let incarnation):
            tick(id, incarnation)
        case .logRun(let id, let incarnation):
            runLog(id, incarnation)
        case .logDone(let id, let incarnation):
            reportLog(id, incarnation)
        case .logRetry(let id, let incarnation):
            retryLog(id, incarnation)
        case .diskFreed(let id, let filling):
            if node(id).fillingCount == filling { free(node(id)) }
        case .applyDone(let id, let incarnation):
            finishApply(id, incarnation)
        case .fileJobs(let id, let incarnation): runFileJobs(id, incarnation)
        case .snapshotWrite(let id, let incarnation):
            writeSnapshot(id, incarnation)
        case .snapshotFetch(let fetch): serve(fetch)
        case .snapshotPart(let fetch, let bytes, let fileByteCount):
            receive(fetch, bytes, fileByteCount: fileByteCount)
        case .snapshotFetchFailed(let fetch): fetchFailed(fetch)
        case .snapshotRestore(let fetch): restore(fetch)
        case .restart(let id, let incarnation):
            guard node(id).incarnation == incarnation else { return }
            start(node(id))
        case .clientStart(let client): startOperation(client)
        case .clientTimeout(let client, let operation):
            guard clients[client].operation == operation, !clients[client].isIdle else { return }
            clients[client].favourite = nil
            endOperation(client)
        case .fault: strike()
        case .faultAtMoment(let id, let incarnation):
            guard process(id, incarnation) != nil else { return }
            strikeAtMoment(node(id))
        }
    }

    private func receive(
        _ message: WireMessage, from sender: RaftNodeID, _ process: NodeProcess,
        on node: SimulatedNode
    ) {
        do throws(RaftError) {
            if let batch = try message.batch(from: sender, to: node.id) {
                process.driver.receive(batch, now: instant(on: node))
                settle(node)
            } else if message.isWhole {
                checker.fail(
                    .wholeMessagesAreRead, "node \(node.id) passes over a message of \(sender)")
            }
        } catch {
            guard !message.isWhole else {
                return checker.fail(
                    .wholeMessagesAreRead, "node \(node.id) refuses one: \(error.message)")
            }
            meet(.messageRefused)
        }
    }

    private func tick(_ id: RaftNodeID, _ incarnation: UInt64) {
        // An earlier deadline may have come up since this one was scheduled, and passed.
        guard let process = process(id, incarnation), let due = process.tickDue, due <= now else {
            return
        }
        process.tickDue = nil
        let instant = instant(on: node(id))
        if process.driver.nextDeadline <= instant { process.driver.tick(now: instant) }
        process.driver.maintain(now: instant)
        settle(node(id))
        deliverLetters()
        checkAnswered(byDeposed: node(id))
    }

    // MARK: Disk

    private func runLog(_ id: RaftNodeID, _ incarnation: UInt64) {
        guard let process = process(id, incarnation) else { return }
        let mustRetry = process.runLog()
        if let error = process.logReports.failure {
            let node = node(id)
            if !node.hasMetFault, !(node.hasFlippedBits && error.damage != nil) {
                checker.fail(.recovery, "node \(id)'s log fails without a fault: \(error.message)")
            }
            note("node \(id)'s log fails: \(error.message)")
            return crash(node)
        }
        if mustRetry, !process.isLogRetryScheduled {
            process.isLogRetryScheduled = true
            schedule(.logRetry(node: id, incarnation: incarnation), in: Self.logRetryInterval)
        }
        schedule(
            .logDone(node: id, incarnation: incarnation),
            in: diskRandom.next(below: profile.diskDelayMax) + 1)
    }

    private static let logRetryInterval: VirtualNanoseconds = .milliseconds(20)

    /// The log's thread wakes without a job, to look for space.
    private func retryLog(_ id: RaftNodeID, _ incarnation: UInt64) {
        guard let process = process(id, incarnation) else { return }
        // What it does now may have looked for space already, and found none.
        guard !process.isLogBusy else {
            return schedule(
                .logRetry(node: id, incarnation: incarnation), in: Self.logRetryInterval)
        }
        process.isLogRetryScheduled = false
        process.isLogBusy = true
        runLog(id, incarnation)
    }

    private func reportLog(_ id: RaftNodeID, _ incarnation: UInt64) {
        guard let process = process(id, incarnation) else { return }
        let instant = instant(on: node(id))
        let reports = process.logReports.take()
        process.isLogBusy = !process.logJobs.isEmpty
        if process.isLogBusy { scheduleLogRun(node(id)) }
        for report in reports {
            switch report {
            case .persisted(let sequence, let lastIndex):
                process.driver.logPersisted(
                    sequence: sequence, through: lastIndex, now: instant)
            case .space(let isLow):
                if isLow { counts.fullDisks += 1 }
                note("node \(id)'s disk \(isLow ? "is full" : "has space again")")
                process.driver.logSpaceChanged(isLow: isLow, now: instant)
            case .read(let read, let entries):
                process.driver.logRead(read, entries: entries, now: instant)
            }
        }
        settle(node(id))
    }

    // MARK: Database

    func checkDatabase(_ node: SimulatedNode) {
        guard let flaw = node.process?.machine.database?.flaw else { return }
        checker.fail(.sameState, "node \(node.id)'s database: \(flaw)")
    }

    func scheduleFileJobs(_ node: SimulatedNode, _ process: NodeProcess) {
        guard !process.isFileJobScheduled, let database = process.machine.database?.production,
            database.storage.compactions.contains(where: { $0.state != .done })
        else { return }
        process.isFileJobScheduled = true
        schedule(
            .fileJobs(node: node.id, incarnation: node.incarnation),
            in: diskRandom.next(below: 8 * profile.diskDelayMax) + 1)
    }

    /// The threads of production write sealed memory soon, and merge files some time later.
    private func runFileJobs(_ id: RaftNodeID, _ incarnation: UInt64) {
        guard let process = process(id, incarnation) else { return }
        process.isFileJobScheduled = false
        process.machine.database?.production.runFileJobs(merges: diskRandom.chance(1, in: 2))
        if node(id).disk.isStopped { return crash(node(id)) }
        scheduleFileJobs(node(id), process)
    }

    // MARK: Apply

    private func finishApply(_ id: RaftNodeID, _ incarnation: UInt64) {
        guard let process = process(id, incarnation), let (entries, through) = process.applying
        else {
            return
        }
        process.applying = nil
        var outcomes: [ByteBuffer] = []
        outcomes.reserveCapacity(entries.count)
        for entry in entries {
            outcomes += process.machine.apply([entry])
            checker.hasState(id, hash: process.machine.current.hash, at: entry.index)
        }
        process.appliedThrough = through
        checkDatabase(node(id))
        scheduleFileJobs(node(id), process)
        process.driver.applied(outcomes: outcomes, now: instant(on: node(id)))
        if process.driver.configuration.isStateDurable {
            if diskRandom.chance(1, in: 3) { process.saveState() }
            if node(id).disk.isStopped { return crash(node(id)) }
            process.driver.stateIsDurable(through: process.durableIndex, now: instant(on: node(id)))
        }
        settle(node(id))
        if node(id).isLeading { retryChange(node(id)) }
    }
}
