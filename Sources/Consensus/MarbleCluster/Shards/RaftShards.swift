internal import Logging
internal import MarbleEnvironment
internal import MarbleFlight
package import MarbleRaft
internal import NIOConcurrencyHelpers
package import NIOCore

/// Hosts a node's shards. They share the root's event loop, log, peer connections and voting eligibility.
///
/// There are none until the root's membership has a `ShardPool`.
package final class RaftShards: @unchecked Sendable {
    // Sendable: `running` has a lock, and what else changes is touched on the event loop only.

    private struct Running {
        var groups: [RaftGroup] = []
        var workers: GroupWorkers?
        /// The root's latest.
        var members: RaftMembers?
        var routes = ShardRoutes()
        var prepareJoin: (@Sendable (RaftMembers) async -> Void)?
    }

    private let root: RaftGroup
    private let peers: RaftPeers
    private let fileSystem: any FileSystem
    private let dataDirectory: String
    private let running = NIOLockedValueBox(Running())
    /// The same as in `running`, without a lock.
    private(set) var groupsOnLoop: [RaftGroup] = []
    private(set) var coordinator: ShardCoordinator?
    private var ticker: RepeatedTask?
    private var isOpening = false

    private static let pollInterval = Duration.milliseconds(5)

    init(root: RaftGroup, peers: RaftPeers, fileSystem: any FileSystem, dataDirectory: String) {
        self.root = root
        self.peers = peers
        self.fileSystem = fileSystem
        self.dataDirectory = dataDirectory
    }

    // MARK: Lifecycle

    /// Opens shards. Blocking.
    static func open(
        _ shards: Range<Int>, store: any RaftLogStore, fileSystem: any FileSystem,
        dataDirectory: String, soleMember: RaftNodeID? = nil
    ) throws(RaftError) -> [OpenedShard] {
        try shards.map { shard throws(RaftError) in
            try OpenedShard(
                shard, store: store, fileSystem: fileSystem, dataDirectory: dataDirectory,
                soleMember: soleMember)
        }
    }

    /// Follows the root's membership, and starts the shards that it has committed since the last call. On the loop.
    func startIfDue() {
        guard !root.isStopped, let driver = root.driver else { return }
        running.withLockedValue { $0.members = driver.members }
        coordinator?.followPlacements()
        for group in groupsOnLoop { group.followDormancy() }
        guard !isOpening, let pool = driver.committedMembers.shardPool,
            pool.count > groupsOnLoop.count
        else { return }
        isOpening = true
        let added = groupsOnLoop.count..<pool.count
        root.log.submit(
            .call { [self] store in
                let opened = Result { () throws(RaftError) in
                    try Self.open(
                        added, store: store, fileSystem: fileSystem, dataDirectory: dataDirectory)
                }
                root.eventLoop.execute { self.didOpen(pool, opened) }
            })
    }

    private func didOpen(_ pool: ShardPool, _ opened: Result<[OpenedShard], RaftError>) {
        isOpening = false
        switch opened {
        case .success(let shards): start(pool, shards)
        case .failure(let error) where error.damage != nil: root.logFailed(error)
        case .failure(let error):
            root.logger.error(
                "the shards can't be opened; retrying", metadata: ["error": "\(error)"])
        }
    }

    /// Starts the next shards of a pool. On the loop.
    func start(_ pool: ShardPool, _ opened: [OpenedShard]) {
        guard !root.isStopped else { return }
        let workers =
            running.withLockedValue { $0.workers }
            ?? GroupWorkers(applyName: "marble-shards", snapshotName: "marble-trim")
        let added = zip(groupsOnLoop.count..., opened).map { number, shard in
            var logger = root.logger
            logger[metadataKey: "shard"] = "\(number)"
            let group = RaftGroup(
                groupID: ShardPool.groupID(ofShard: number), eventLoop: root.eventLoop,
                log: root.log, snapshots: shard.snapshots, stateMachine: shard.stateMachine,
                link: self, workers: workers, transferThread: root.transferThread,
                metrics: root.metrics, logger: logger, logLogger: root.logLogger)
            var configuration = pool.configuration(ofShard: number, root: root.driver.configuration)
            // A heartbeat is due at every tick, even an early one.
            configuration.core.heartbeatInterval /= 2
            group.start(configuration, recovered: shard.recovered)
            return group
        }
        groupsOnLoop += added
        running.withLockedValue {
            ($0.groups, $0.workers, $0.members) = (groupsOnLoop, workers, root.driver.members)
        }
        if let coordinator {
            coordinator.add(added.map(\.driver), now: RaftGroup.now())
        } else {
            coordinator = ShardCoordinator(
                root: root.driver, shards: added.map(\.driver), now: RaftGroup.now())
            let interval = TimeAmount(root.driver.configuration.core.heartbeatInterval)
            ticker = root.eventLoop.scheduleRepeatedTask(initialDelay: .zero, delay: interval) {
                _ in
                self.tick()
            }
        }
        for group in added { group.flush() }
        root.flush()
        root.logger.info("shards started", metadata: ["count": "\(pool.count)"])
    }

    private func tick() {
        guard !root.isStopped else { return stop() }
        coordinator?.zones = peers.zoneSettings
        coordinator?.tick(now: RaftGroup.now())
        for group in groupsOnLoop {
            group.followDormancy()
            if group.driver.core.role == .leader { group.tick() }
        }
        if root.driver.core.role == .leader || root.driver.awaitedLink != nil { root.flush() }
    }

    /// Hands over all shards that this node leads, and waits for that at most for the given time.
    func retire(waiting limit: Duration) async {
        let deadline = ContinuousClock.now + limit
        for group in groups { group.input { $0.retire(now: RaftGroup.now()) } }
        while !groups.isEmpty, ContinuousClock.now < deadline {
            let isHandingOver = try? await root.eventLoop.submit {
                self.groupsOnLoop.contains { $0.driver.core.transferTarget != nil }
            }.get()
            guard isHandingOver == true, (try? await Task.sleep(for: Self.pollInterval)) != nil
            else { return }
        }
    }

    /// On the loop.
    func stop() {
        ticker?.cancel()
        prepareJoin = nil
        for group in groupsOnLoop { group.stop() }
        running.withLockedValue { $0.workers }?.stop()
    }

    /// Blocks until the threads have ended.
    func join() { running.withLockedValue { $0.workers }?.join() }

    // MARK: Views, from any thread

    var groups: [RaftGroup] { running.withLockedValue { $0.groups } }

    func group(_ id: RaftGroupID) -> RaftGroup? {
        guard let shard = ShardPool.shard(ofGroup: id) else { return nil }
        return running.withLockedValue {
            $0.groups.indices.contains(shard) ? $0.groups[shard] : nil
        }
    }

    /// How many shards run on this node.
    package var count: Int { running.withLockedValue { $0.groups.count } }

    /// The root's latest membership; nil before the node has started.
    package var members: RaftMembers? { running.withLockedValue { $0.members } }

    /// The pool in that membership.
    package var pool: ShardPool? { running.withLockedValue { $0.members?.shardPool } }

    /// The leader of each shard, as far as this node knows.
    package var leaders: [RaftNodeID?] { leaders { routes, shard, _ in routes.leader(of: shard) } }

    /// The node to send each shard's pieces to; nil if there is none to try.
    package var targets: [RaftNodeID?] { leaders { $0.target(for: $1, $2) } }

    /// - Parameter guess: for a placed shard whose leader this node doesn't hear from.
    private func leaders(guess: (ShardRoutes, Int, ShardPlacement) -> RaftNodeID?) -> [RaftNodeID?]
    {
        let running = running.withLockedValue { $0 }
        let placements = running.members?.shardPool?.placements ?? []
        return running.groups.enumerated().map { shard, group in
            let leader = group.published.withLockedValue { $0.leaderID }
            guard placements.indices.contains(shard) else { return leader }
            let isReplica = placements[shard].replicas.contains(peers.nodeID)
            return (isReplica ? leader : nil) ?? guess(running.routes, shard, placements[shard])
        }
    }

    /// A node didn't take a shard's piece, so the next attempt goes to another replica.
    package func noteFailure(of node: RaftNodeID, for shard: Int) {
        running.withLockedValue { running in
            guard let placements = running.members?.shardPool?.placements,
                placements.indices.contains(shard)
            else { return }
            running.routes.noteFailure(of: node, for: shard, placements[shard])
        }
    }

    /// The root's term, if this node knows that term's leader.
    package var rootTerm: RaftTerm? {
        root.published.withLockedValue { $0.leaderID == nil ? nil : $0.term }
    }

    /// Where a member is reached.
    package func endpoint(of member: RaftNodeID) -> String { peers.endpoint(of: member) }

    /// This node's view of each shard.
    package var statuses: [RaftStatus] {
        get async throws {
            try await root.eventLoop.submit { [self] in
                groupsOnLoop.map { RaftStatus($0, peers: peers) }
            }.get()
        }
    }

    // MARK: Requests, from any thread

    /// Runs on the root's leader before a joining node is added, with the members that there will be.
    package var prepareJoin: (@Sendable (RaftMembers) async -> Void)? {
        get { running.withLockedValue { $0.prepareJoin } }
        set { running.withLockedValue { $0.prepareJoin = newValue } }
    }

    /// Appends payloads to shards that this node leads. The owner hears of each by its position, once it is committed.
    package func propose(
        _ pieces: [(shard: Int, payload: ByteBuffer)], owner: any RaftProposalOwner
    ) {
        root.eventLoop.execute { [self] in
            for (token, piece) in pieces.enumerated() {
                // A witness leads only to hand over what it has.
                guard groupsOnLoop.indices.contains(piece.shard), !root.isWitness else {
                    owner.proposalsFailed([UInt64(token)], Self.notLeader)
                    continue
                }
                groupsOnLoop[piece.shard].propose(
                    [piece.payload], owner: owner, firstToken: UInt64(token))
            }
        }
    }

    private static let notLeader = RaftError(.notLeader, "this node doesn't lead the shard")

    /// Keeps the root's leader, if it is this node, from releasing entries that a slow write has yet to commit.
    package func hold(_ links: [RaftLink]) {
        root.eventLoop.execute { self.coordinator?.hold(links) }
    }

    /// Removes members without draining them. The planner then recovers the shards that have lost their majority.
    package func removeLost(_ nodeIDs: [RaftNodeID]) async throws {
        try await MemberChange(group: root, peers: peers).removeLost(nodeIDs)
    }

    /// The entries that this node's shards have in memory.
    package func recentPayloads(of links: [RaftLink]) async throws -> [ByteBuffer?] {
        try await root.eventLoop.submit { [self] in
            links.map { link in
                groupsOnLoop.indices.contains(link.shard)
                    ? groupsOnLoop[link.shard].driver.recentPayload(of: link) : nil
            }
        }.get()
    }
}

extension RaftShards: ShardHost {
    package var isSpaceLow: Bool { root.published.withLockedValue(\.isSpaceLow) }

    package func withDrivers<Value: Sendable>(
        _ body: @escaping @Sendable (RaftDriver, ShardCoordinator?, RaftInstant) throws -> Value
    ) async throws -> Value {
        try await root.eventLoop.submit { [self] in
            guard !root.isStopped, let driver = root.driver else { throw RaftGroup.notRunning }
            return try body(driver, coordinator, RaftGroup.now())
        }.get()
    }

    package func sleep(for duration: Duration) async throws { try await Task.sleep(for: duration) }

    package func create(
        count: Int, placements: @escaping @Sendable (RaftMembers) -> [ShardPlacement]?
    ) async throws {
        try await MemberChange(group: root, peers: peers).addShards(
            count: count, placements: placements)
        let deadline = ContinuousClock.now + root.changeTimeout
        while self.count == 0 {
            guard ContinuousClock.now < deadline else {
                throw RaftError(
                    .unavailable, "the shards haven't started on this node; check its log")
            }
            try await Task.sleep(for: Self.pollInterval)
        }
    }

    package func changePool(_ edit: @escaping @Sendable (inout ShardPool) throws(RaftError) -> Void)
        async throws
    {
        try await MemberChange(group: root, peers: peers).changePool(edit)
    }

    package func newestSnapshot(of shard: Int?, at peer: RaftNodeID) async throws -> (
        name: SnapshotStore.Name, members: RaftMembers?
    ) {
        let head: SnapshotHead = try await peers.download(for: root).snapshotHead(
            .newest, of: shard.map(ShardPool.groupID) ?? root.groupID, from: endpoint(of: peer))
        return (head.name, head.members)
    }

    package func emptyLog(of shard: Int, through name: SnapshotStore.Name, members: RaftMembers?)
        async throws
    {
        let group: RaftGroup = groups[shard]
        guard try await withDrivers({ _, _, _ in group.driver.beginInstall(of: name) }) else {
            return
        }
        var written: Result<RaftMembers?, any Error> = .success(members)
        do { try await writeSnapshot(name, members, of: group) } catch { written = .failure(error) }
        try await root.eventLoop.submit { [written] in group.didRestore(name, written) }.get()
    }

    private func writeSnapshot(
        _ name: SnapshotStore.Name, _ members: RaftMembers?, of group: RaftGroup
    ) async throws {
        try await root.transferThread.run {
            _ = try group.snapshots.write(name, EmptySnapshot(), members: members)
        }
    }

    package func fetch(
        _ file: RaftStateFile, from peer: RaftNodeID, pause: @escaping @Sendable (Int) -> Duration,
        received: @escaping @Sendable (Int) -> Void
    ) async throws {
        guard let machine = root.fileStateMachine else { throw RaftGroup.notRunning }
        var download: PeerDownload = peers.download(for: root)
        download.pause = pause
        try await download.fetch(file, of: machine, from: endpoint(of: peer), received: received)
    }

    package func observe(_ view: ClusterView) {
        running.withLockedValue { $0.routes.observe(view, shardCount: $0.groups.count) }
        root.input { _ in self.coordinator?.observe(view, now: RaftGroup.now()) }
    }
}

extension RaftShards: RaftGroupLink {
    var hasPeers: Bool { peers.hasPeers }

    func send(_ batch: RaftBatch, group: RaftGroupID, to peer: RaftNodeID) -> Bool {
        peers.send(batch, group: group, to: peer)
    }

    func flushed(_ group: RaftGroup) {
        guard let shard = root.driver.awaitedLink?.shard,
            group.groupID == ShardPool.groupID(ofShard: shard)
        else { return }
        root.input { _ in }
    }

    /// A shard's snapshot is empty: the effect of the entries that it replaces is in the sender's root snapshot. So this node first needs
    /// a root snapshot that is at least as new. A node of a distributed database fetches the shard's rows afterward instead.
    func fetchSnapshot(_ name: SnapshotStore.Name, group: RaftGroup, from peer: RaftNodeID)
        async throws
    {
        let head: SnapshotHead = try await peers.download(for: root).snapshotHead(
            name, of: group.groupID, from: endpoint(of: peer))
        if root.skippedShards != nil, let shard = ShardPool.shard(ofGroup: group.groupID) {
            try await RootSnapshots(self).prepareToReplaceLogs(of: ShardSet(shard: shard))
        } else if !root.isWitness {
            try await RootSnapshots(self).coverNewest(of: peer)
        }
        try await writeSnapshot(name, head.members, of: group)
    }

    func diverged(at index: RaftIndex, from core: RaftCore) {
        peers.diverged(at: index, from: core)
    }

    func groupFailed(_ error: RaftError) {
        // The root reports the failure of the shared log itself, if it has used the log.
        root.eventLoop.execute { if !self.root.isStopped { self.root.logFailed(error) } }
    }

    func membersChanged(_ members: RaftMembers, isSettled: Bool) {}
}
