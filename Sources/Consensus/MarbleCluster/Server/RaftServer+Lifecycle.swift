internal import Logging
internal import MarbleEnvironment
public import MarbleRaft
internal import NIOConcurrencyHelpers
internal import NIOCore
internal import NIOPosix
public import ServiceLifecycle

extension RaftServer: Service {
    /// Opens the data directory, restores the state machine, and starts the transport. Returns once
    /// the node is serving, which may be before a leader is elected.
    ///
    /// - Throws: `RaftError` with code `.invalidConfiguration`, `.foreignData`, `.storage`, or
    ///   `.transport` (for example, if the port is in use).
    public func start() async throws {
        let isFirst = state.withLockedValue { state in
            guard case .idle = state.phase else { return false }
            state.phase = .starting
            return true
        }
        guard isFirst else {
            throw RaftError(
                .stopped, "a RaftServer can be started only once; create a new one to restart")
        }
        do {
            try config.validate()
            _ = try Endpoint(transport.localEndpoint)
            try await open()
        } catch {
            state.withLockedValue { $0.phase = .stopped }
            if transport.isListening { await transport.stop() }
            throw advising(error)
        }
    }

    private var settings: MemberSettings {
        var settings = MemberSettings(
            config, endpoint: transport.localEndpoint, isJoining: joinedEndpoint != nil)
        settings.clientEndpoint = transport.advertisedEndpoint ?? ""
        if let stateMachine = stateMachine as? any RaftEvolvingStateMachine {
            settings.features.formUnion(type(of: stateMachine).features)
        }
        return settings
    }

    /// Adds to an error of a damaged directory what helps.
    private func advising(_ error: any Error) -> any Error {
        guard let error = error as? RaftError, error.damage != nil else { return error }
        let identity = try? NodeIdentity.read(fileSystem: fileSystem, directory: dataDirectory)
        let hasPeers =
            identity?.hasOtherVoters(settings)
            ?? (config.nodeEndpoints.count > 1 || joinedEndpoint != nil)
        guard error.damage == .identity else { return error.advising(hasPeers: hasPeers) }
        // The first node of a cluster that has grown still lists only itself.
        let snapshot = try? SnapshotStore.latest(
            in: FilePaths.join(dataDirectory, "snapshots"), fileSystem)
        let members: RaftMembers? =
            snapshot?.source.members ?? (joinedEndpoint == nil ? settings.founders : nil)
        return ReplacementAdvice(
            settings: settings, members: members, joinedEndpoint: joinedEndpoint,
            isWitness: joinsAsWitness, dataDirectory: dataDirectory
        ).added(to: error)
    }

    private func open() async throws {
        let lock = try await NIOThreadPool.singleton.runIfActive { [self] in
            try OpenedNode.lock(fileSystem, dataDirectory)
        }
        transport.adopt(config)
        let identity = try await identity()
        guard !joinsAsWitness || identity.isWitness else {
            throw RaftError(
                .foreignData,
                "data directory \(dataDirectory) belongs to node \(identity.nodeID), which has tables and can't become a witness: give the witness an empty data directory"
            )
        }
        let stateMachine = identity.isWitness ? WitnessStateMachine() : stateMachine
        (stateMachine as? any RaftShardedStateMachine)?.setNodeID(identity.nodeID)
        let transferThread = BlockingThread(name: "marble-transfer")
        let emptySnapshots = EmptySnapshotRepair(
            download: PeerDownload(config: config, transport: transport, thread: transferThread),
            identity: identity, fileSystem: fileSystem, dataDirectory: dataDirectory, logger: logger
        )
        func repairAndOpen(loss: RaftError?) async throws -> OpenedNode {
            if !identity.isWitness {
                try await repairState(identity, loss: loss, on: transferThread)
            } else if loss != nil, logStoreOverride == nil {
                try await emptySnapshots.repairWitness()
            }
            return try await NIOThreadPool.singleton.runIfActive { [self] in
                try OpenedNode.open(
                    settings: settings, fileSystem: fileSystem, dataDirectory: dataDirectory,
                    stateMachine: stateMachine, groupID: Self.groupID, logStore: logStoreOverride)
            }
        }
        let opened: OpenedNode
        do {
            opened = try await repairAndOpen(loss: nil)
        } catch let error as RaftError where error.damage == .missingSnapshot {
            // Only the log tells that there was one.
            opened = try await repairAndOpen(loss: error)
        } catch let error as RaftError where error.damage == .snapshot && identity.isWitness {
            opened = try await repairAndOpen(loss: error)
        }
        if let damage = opened.logDamage {
            logLogger.error(
                "the log is damaged and was set aside; it will be rebuilt from the other nodes",
                metadata: ["error": "\(damage.message)"])
        }
        if opened.cutByteCount > 0 {
            logLogger.notice(
                "the log's last write was incomplete or damaged and was truncated",
                metadata: ["bytes": "\(opened.cutByteCount)"])
        }
        if config.isNewCluster, opened.identity.isProven {
            logger.warning(
                """
                new_cluster is only for a node's first start; remove it from the settings, \
                or this node may bootstrap a second cluster if it loses its data directory
                """
            )
        }
        // The identity has the last membership that this node knew to be committed.
        let pool = opened.identity.membership?.shardPool
        let nodeID = opened.identity.nodeID
        let isAlone = opened.identity.membership?.membership.members.allSatisfy { $0 == nodeID }
        if let pool, isAlone != true {
            try await emptySnapshots.repairShards(of: pool, store: opened.store)
        }
        let openedShards = try await NIOThreadPool.singleton.runIfActive { [self] in
            try pool.map {
                try RaftShards.open(
                    0..<$0.count, store: opened.store, fileSystem: fileSystem,
                    dataDirectory: dataDirectory,
                    soleMember: isAlone == true ? nodeID : nil)
            }
        }
        let eventLoop = transport.eventLoopGroup.next()
        var reserve: DiskReserve?
        if let files = stateMachine as? any RaftFileStateMachine {
            reserve = DiskReserve(fileSystem: fileSystem, dataDirectory: dataDirectory) {
                files.unstoredByteCount
            }
        }
        let watch: DiskWatch? = (fileSystem as? WatchedFileSystem)?.watch
        let writer = LogWriter(
            store: opened.store, reserve: reserve, watch: watch,
            syncTimer: transport.metrics.logSync)
        let peers = RaftPeers(
            config: config, joinedEndpoint: joinedEndpoint,
            records: PeerRecords(opened, settings: settings), fileSystem: fileSystem,
            dataDirectory: dataDirectory, eventLoop: eventLoop, transport: transport,
            logger: logger)
        let group = RaftGroup(
            groupID: Self.groupID, eventLoop: eventLoop,
            log: LogQueue(writer: writer, eventLoop: eventLoop),
            snapshots: opened.snapshots, stateMachine: stateMachine, link: peers,
            workers: GroupWorkers(), transferThread: transferThread, metrics: transport.metrics,
            logger: logger,
            logLogger: logLogger)
        let shards = RaftShards(
            root: group, peers: peers, fileSystem: fileSystem, dataDirectory: dataDirectory)
        peers.attach(group, shards) { [weak self] error in self?.fail(error) }
        group.repairDamage = { [weak self] error in
            guard let self else { return false }
            Task { await self.restartToRepairFiles(after: error) }
            return true
        }
        let configuration = driverConfiguration(opened)
        try await eventLoop.submit {
            group.start(configuration, recovered: opened.recovered)
            group.startReadCheck(self.config)
            if let pool, let openedShards { shards.start(pool, openedShards) }
        }.get()
        let running = Running(group: group, shards: shards, peers: peers, lock: lock)
        state.withLockedValue { $0.phase = .running(running) }
        transport.attach(peers)
        do {
            if !transport.isListening { try await transport.start() }
        } catch {
            await shutDown { await self.close($0) }
            throw error
        }
        peers.connect()
        StallCheck(root: group, watch: watch).run(
            StallDetector(electionTimeout: config.electionTimeout))
        let check = LogCheck(
            groupID: Self.groupID, writer: writer, eventLoop: eventLoop,
            through: opened.uncheckedIndex, client: group)
        check.run()
        check.watchFiles { [weak peers] in peers?.checkIdentity() }
    }

    /// Gets from the other members what the disk has lost of the newest snapshot and its files, and from now on each file
    /// that is found to be damaged.
    private func repairState(
        _ identity: NodeIdentity, loss: RaftError?, on thread: BlockingThread
    ) async throws {
        let download = PeerDownload(config: config, transport: transport, thread: thread)
        let snapshots = try OpenedNode.snapshots(fileSystem, dataDirectory)
        let stateMachine = stateMachine as? any RaftFileStateMachine
        let known = identity.knownMembers(settings).members
            .filter { !$0.isWitness && $0.nodeID != identity.nodeID }.map(\.endpoint)
        if let stateMachine {
            transport.attach(StateFileSource(stateMachine, snapshots: snapshots, thread: thread))
        }
        if !known.isEmpty, logStoreOverride == nil {
            try await SnapshotRepair(
                download: download, peers: known, snapshots: snapshots,
                stateMachine: stateMachine, logger: logger
            ).run(loss: loss) { [fileSystem, dataDirectory] in
                try DurableRaftLog.baseIndex(
                    of: Self.groupID, fileSystem: fileSystem,
                    directory: OpenedNode.logDirectory(dataDirectory),
                    identity: identity.incarnation)
            }
        }
        guard let stateMachine else { return }
        let repair = StateFileRepair(
            download: download, fileSystem: fileSystem, dataDirectory: dataDirectory,
            logger: logger, givesUp: true)
        try await repair.prepare(snapshots, of: stateMachine, peers: known)
        (stateMachine as? any RaftRepairableStateMachine)?.setPeers { [weak self] in
            !(self?.peers?.replicaEndpoints ?? known).isEmpty
        }
        stateMachine.whenDamaged { [weak self, weak stateMachine] file in
            // An attempt that fails is repeated.
            guard let stateMachine, let peers = self?.peers?.replicaEndpoints,
                (try? await repair.repair(file, of: stateMachine, peers: peers)) == true
            else { return }
            await self?.restartToRepairFiles(
                after: RaftError(
                    .storage,
                    "the table file \(file.name) is damaged, and the other nodes have compacted it; restart this node"
                ))
        }
    }

    private func restartToRepairFiles(after error: RaftError) async {
        // Without the mark, the start repairs only the files that are known to be damaged.
        try? await NIOThreadPool.singleton.runIfActive { [self] in
            try fileSystem.open(StateFileRepair.markPath(in: dataDirectory), .create).close()
        }
        await restart(after: error)
    }

    /// Transfers all leaderships, and ends the node with a fault that its next start repairs: damage, or a stale copy.
    package func restart(after error: RaftError) async {
        // Replaying the log begins just before the node counts as running.
        while state.withLockedValue({ if case .starting = $0.phase { true } else { false } }) {
            guard (try? await Task.sleep(for: .milliseconds(10))) != nil else { return }
        }
        guard let running else { return }
        async let shards: Void = running.shards.retire(waiting: config.electionTimeout)
        await handOver()
        await shards
        var error: RaftError = error
        error.isRepairedByRestart = true
        running.group.logFailed(error)
    }

    /// Who this node is: as its data directory says, or by its place in the node list, or a new member of the cluster
    /// that it joins.
    private func identity() async throws -> NodeIdentity {
        let known = try await NIOThreadPool.singleton.runIfActive { [self] in
            try NodeIdentity.read(fileSystem: fileSystem, directory: dataDirectory)
        }
        if known == nil, let joinedEndpoint {
            let joined = try await RaftJoin(
                settings: settings, transport: transport, logger: logger, isWitness: joinsAsWitness
            ).join(at: joinedEndpoint)
            return try await NIOThreadPool.singleton.runIfActive { [self] in
                try joined.save(fileSystem: fileSystem, directory: dataDirectory)
                return joined
            }
        }
        let identity = try await NIOThreadPool.singleton.runIfActive { [self] in
            try NodeIdentity.load(
                fileSystem: fileSystem, directory: dataDirectory, settings: settings)
        }
        if let members = identity.membership?.members.map(\.endpoint),
            joinedEndpoint == nil, Set(members) != Set(config.nodeEndpoints)
        {
            logger.notice(
                "the configured node list differs from the cluster's current membership, which takes precedence",
                metadata: [
                    "configured": "\(config.nodeEndpoints.joined(separator: ","))",
                    "members": "\(members.joined(separator: ","))",
                ])
            if config.nodeEndpoints.count == 1, members.count > 1 {
                logger.warning(
                    """
                    with these settings and an empty data directory, this node would bootstrap \
                    another cluster; replace the node list with a member's endpoint to join
                    """
                )
            }
        }
        return identity
    }

    private func driverConfiguration(_ opened: OpenedNode) -> RaftDriver.Configuration {
        var core = RaftCoreConfiguration(
            nodeID: opened.identity.nodeID, voters: [], electionTimeout: config.electionTimeout,
            heartbeatInterval: config.heartbeatInterval, preVote: config.enablePreVote,
            commitNoticeDelay: .milliseconds(2), seed: .random(in: .min ... .max))
        core.thrift = RaftThrift.Limits()
        var configuration = RaftDriver.Configuration(
            core: core, snapshotDistance: config.snapshotDistance,
            trailingEntryCount: config.snapshotDistance)
        opened.configure(&configuration, settings: settings)
        if configuration.core.isWitness {
            configuration.snapshotByteDistance = UInt64(OpenedNode.witnessSegmentByteCount)
        }
        configuration.entryByteCountMax = 60 << 20
        configuration.storageName = storageName
        configuration.isStateDurable =
            stateMachine is any RaftDurableStateMachine && !configuration.core.isWitness
        if let stateMachine = stateMachine as? any RaftEvolvingStateMachine {
            configuration.isIncompatible = type(of: stateMachine).isIncompatible
            configuration.isExtended = type(of: stateMachine).isExtended
        }
        if let stateMachine = stateMachine as? any RaftShardedStateMachine {
            configuration.needsPlacement = type(of: stateMachine).needsPlacement
            configuration.needsStrictReader = type(of: stateMachine).needsStrictReader
        }
        if let stateMachine = stateMachine as? any RaftFileStateMachine {
            configuration.spaceEffect = type(of: stateMachine).spaceEffect
        }
        return configuration
    }

    /// Transfers leadership if this node is the leader, fails pending calls, and closes all
    /// resources. Returns when the data directory is free, even if the task is cancelled or another
    /// task has begun the shutdown. It has no effect on a server that is still opening the
    /// directory; cancel the task that starts it instead.
    public func stop() async {
        await shutDown { [self] running in
            await running.shards.retire(waiting: config.electionTimeout)
            await handOver()
            await transport.stop()
            await close(running)
        }
    }

    /// Begins the shutdown unless it has begun, and waits for it. It has a task of its own, because
    /// the thread pool skips the work of a cancelled task.
    private func shutDown(_ steps: @escaping @Sendable (Running) async -> Void) async {
        let shutdown: Task<Void, Never>? = state.withLockedValue { state in
            if state.shutdown == nil, case .running(let running) = state.phase {
                state.shutdown = Task { await steps(running) }
            }
            return state.shutdown
        }
        await shutdown?.value
    }

    private func handOver() async {
        guard isLeader, let peers, peers.hasPeers else { return }
        do {
            try await transferLeadership()
        } catch {
            logger.warning("leadership transfer failed", metadata: ["error": "\(error)"])
        }
    }

    private func close(_ running: Running) async {
        state.withLockedValue { $0.phase = .closing }
        await running.peers.stop()
        try? await running.group.eventLoop.submit {
            running.shards.stop()
            running.group.stop()
        }.get()
        try? await NIOThreadPool.singleton.runIfActive {
            running.shards.join()
            running.group.join()
            running.group.logWriter.stopAndJoin()
            running.lock.release()
        }
        state.withLockedValue { $0.phase = .stopped }
        finish(nil)
    }

    /// Serves until the surrounding service group shuts down, the task is cancelled, or the node's
    /// disk fails.
    ///
    /// - Throws: The errors of `start()`, or the `RaftError` that stopped the node.
    public func run() async throws {
        try await start()
        let failure = await withTaskCancellationOrGracefulShutdownHandler {
            await waitForEnd()
        } onCancelOrGracefulShutdown: {
            Task { await self.stop() }
        }
        if let failure {
            await stop()
            throw failure
        }
    }

    /// Returns when the server has stopped, with why if its disk failed.
    package func waitForEnd() async -> RaftError? {
        await withCheckedContinuation { continuation in
            let ended: RaftError?? = state.withLockedValue { state in
                if let failure = state.failure { return .some(failure) }
                if case .stopped = state.phase { return .some(nil) }
                state.failureWaiters.append(continuation)
                return nil
            }
            if let ended { continuation.resume(returning: ended) }
        }
    }

    private func fail(_ error: RaftError) {
        state.withLockedValue { $0.failure = error }
        finish(error)
    }

    private func finish(_ error: RaftError?) {
        let waiters = state.withLockedValue { state in
            let waiters = state.failureWaiters
            state.failureWaiters = []
            return waiters
        }
        for waiter in waiters { waiter.resume(returning: error) }
    }

    // MARK: Leadership

    /// Transfers leadership to another member (thesis §3.10). Returns once that member is the
    /// leader.
    ///
    /// - Throws: `RaftError` with code `.notLeader` if this node isn't the leader or a third member
    ///   wins the election, or `.unavailable` if the transfer doesn't complete within an election
    ///   timeout.
    public func transferLeadership(to node: RaftNodeID) async throws {
        let winner: RaftLeader = try await offerLeadership(to: node)
        guard winner.nodeID == node else {
            throw RaftError(
                .notLeader,
                "node \(winner.nodeID) became the leader instead of node \(node); send the request to the new leader",
                leader: winner.endpoint)
        }
    }

    /// Starts a transfer, and returns the next leader, which need not be `node`.
    private func offerLeadership(to node: RaftNodeID) async throws -> RaftLeader {
        guard let group else { throw RaftGroup.notRunning }
        let deadline = ContinuousClock.now + config.electionTimeout
        var rejection: RaftTransferRejection?
        while true {
            rejection = try await group.eventLoop.submit {
                guard let driver = group.driver else { throw RaftGroup.notRunning }
                let rejection = driver.transferLeadership(to: node, now: RaftGroup.now())
                group.input { _ in }
                return rejection
            }.get()
            // A node that has just started finds out first whether it may vote, and says so with its next answer.
            guard case .targetMayNotVote = rejection, ContinuousClock.now < deadline else { break }
            try await Task.sleep(for: .milliseconds(10))
        }
        if let rejection {
            if case .notLeader = rejection {
                throw RaftError(.notLeader, rejection.description, leader: leader?.endpoint)
            }
            throw RaftError(.unavailable, rejection.description)
        }
        return try await waitForTransfer(to: node, in: group)
    }

    private func waitForTransfer(
        to node: RaftNodeID, in group: RaftGroup
    ) async throws -> RaftLeader {
        let deadline = NIODeadline.now() + .nanoseconds(config.electionTimeout.wholeNanoseconds)
        while true {
            if !isLeader, let winner = leader { return winner }
            let (isGivenUp, isSilent) = try await group.eventLoop.submit { () -> (Bool, Bool) in
                guard let core = group.driver?.core else { throw RaftGroup.notRunning }
                return (
                    core.role == .leader && core.transferTarget != node,
                    core.role == .leader && !core.hears(node, now: RaftGroup.now())
                )
            }.get()
            guard !isGivenUp, NIODeadline.now() < deadline else {
                throw RaftError(
                    .unavailable,
                    isSilent
                        ? """
                        node \(node) doesn't respond, so it can't become the leader; start it, and \
                        check that it is reachable
                        """
                        : """
                        leadership wasn't transferred to node \(node) within an election timeout; \
                        check that it is up and has caught up
                        """
                )
            }
            try await Task.sleep(for: .milliseconds(5))
        }
    }

    /// The members that could lead in this node's place, the best one first; empty unless this node leads.
    package var successors: [RaftNodeID] {
        get async throws {
            guard let group else { throw RaftGroup.notRunning }
            return try await group.eventLoop.submit {
                group.driver?.core.successors(now: RaftGroup.now()) ?? []
            }.get()
        }
    }

    /// Hands leadership to the member that can lead best, or to the next one if that one doesn't take it.
    ///
    /// - Returns: the new leader; nil if this node has stepped down, and the election is not over.
    /// - Throws: `RaftError`: `.notLeader`, or `.unavailable` when no member takes it.
    @discardableResult
    package func transferLeadership() async throws -> RaftNodeID? {
        guard isLeader else {
            throw RaftError(
                .notLeader, "this node is not the leader", leader: leader?.endpoint)
        }
        var refusal = RaftError(
            .unavailable,
            "no other member can become the leader: no voter has responded within an election timeout"
        )
        var asked: Set<RaftNodeID> = []
        while let target = try await successors.first(where: { !asked.contains($0) }) {
            asked.insert(target)
            do {
                return try await offerLeadership(to: target).nodeID
            } catch let error as RaftError where error.code == .unavailable {
                refusal = error
            }
        }
        guard isLeader else { return leader?.nodeID }
        throw refusal
    }
}
