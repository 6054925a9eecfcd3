internal import Logging
internal import MarbleRaft
internal import NIOConcurrencyHelpers
internal import NIOCore

/// What the driver needs done.
extension RaftGroup: RaftDriverPorts {
    func write(_ write: RaftLogWrite) { log.write(write, of: self) }

    func read(_ read: RaftLogRead) { log.submit(.read(groupID, read, self)) }

    func setReserveReleased(_ isReleased: Bool) {
        if isReleased { logLogger.notice("releasing the disk reserve to reclaim space") }
        logWriter.submit(.releaseReserve(isReleased))
    }

    func send(_ batch: RaftBatch, to peer: RaftNodeID) -> Bool {
        link?.send(batch, group: groupID, to: peer) == true
    }

    func apply(_ entries: [RaftEntry], through: RaftIndex) {
        guard applyJobCount == 0, isShard || entries.count <= Self.promptEntryCountMax,
            entries.isEmpty || promptStateMachine?.isPrompt(entries) == true
        else { return submit(.apply(entries, self)) }
        let outcomes = stateMachine.apply(entries)
        guard !hasFailed() else { return }
        if !isShard { metrics.entriesApplied.increment(by: entries.count) }
        // The driver isn't called back from within its call.
        if isInTurn {
            promptOutcomes = outcomes
        } else {
            eventLoop.execute { self.didApply(outcomes) }
        }
    }

    var snapshotByteCount: Int? { fileStateMachine?.snapshotByteCount }

    var isWritingFiles: Bool { fileStateMachine?.isWritingFiles ?? false }

    var replayByteCountMax: UInt64 { fileStateMachine?.replayByteCountMax ?? .max }

    var isSnapshotDelayed: Bool { fileStateMachine?.isSnapshotDelayed ?? false }

    var skippedShards: ShardSet? { shardedStateMachine?.skippedShards }

    func makeSnapshot(index: RaftIndex, term: RaftTerm) {
        let name = SnapshotStore.Name(index: index, term: term)
        submit(.capture(name, driver.members(at: index), keeping: driver.offeredIndices, self))
    }

    /// Has the state machine do what is due though nothing is applied.
    func maintain() {
        guard !isStopped, !isMaintaining else { return }
        isMaintaining = true
        submit(.maintain(self))
    }

    /// Hands a job to the apply thread. Until it is done, nothing is applied on the event loop.
    private func submit(_ job: ApplyJob) {
        applyJobCount += 1
        workers.apply.submit(job)
    }

    func installSnapshot(from peer: RaftNodeID, index: RaftIndex, term: RaftTerm) {
        let name = SnapshotStore.Name(index: index, term: term)
        logger.log(
            level: eventLevel,
            "fetching a snapshot", metadata: ["peer": "\(peer)", "index": "\(index)"])
        Task {
            do {
                guard let link else { throw Self.notRunning }
                try await link.fetchSnapshot(name, group: self, from: peer)
                eventLoop.execute { self.submit(.restore(name, self)) }
            } catch {
                eventLoop.execute { self.didRestore(name, .failure(error)) }
            }
        }
    }

    func membersChanged(_ members: RaftMembers, isSettled: Bool) {
        // The root's entries change also when only the placement of shards does.
        let isNews =
            loggedMembers.map { $0.members != members.members || isSettled && !$0.isSettled }
            ?? true
        if isNews { loggedMembers = (members.members, isSettled) }
        logger.log(
            level: isShard || !isNews ? .debug : .notice,
            isSettled ? "the members have changed" : "the members are changing",
            metadata: [
                "members":
                    "\(members.members.map { "\($0.nodeID)=\($0.endpoint) \($0.kind)" }.joined(separator: ", "))"
            ])
        // The driver isn't called back from within its call.
        eventLoop.execute { self.link?.membersChanged(members, isSettled: isSettled) }
    }

    func roleChanged(role: RaftRole, term: RaftTerm, leader: RaftNodeID?) {
        let before = published.withLockedValue { published in
            let before = published
            published.role = role
            published.term = term
            published.leaderID = leader
            return before
        }
        groupMetrics?.roleChanged(role, term: term, hasLeader: leader != nil)
        if role == .candidate, before.role != .candidate, !isShard { metrics.elections.increment() }
        if role == .leader || leader != before.leaderID {
            logger.log(
                level: role == .leader ? .info : eventLevel,
                role == .leader ? "leading" : leader == nil ? "no leader" : "following",
                metadata: [
                    "group": "\(groupID)", "term": "\(term)",
                    "leader": "\(leader.map(String.init) ?? "-")",
                ])
        }
    }
}
