internal import Logging
internal import MarbleEnvironment
internal import MarbleFlight
internal import MarbleRaft
internal import NIOConcurrencyHelpers
internal import NIOCore

/// A Raft server's peers: who they are and how they do, the links to them, and what comes from them.
final class RaftPeers: @unchecked Sendable {
    // Sendable: `group`, `shards` and `onFailure` are set once before anything starts, `state` has a lock, and
    // what else changes is touched on the event loop only.

    private let config: RaftClusterConfig
    let nodeID: RaftNodeID
    private let fileSystem: any FileSystem
    private let dataDirectory: String
    private let eventLoop: any EventLoop
    let transport: ArrowFlightTransport
    private let logger: Logger
    /// Changed on the event loop only, by `update`.
    private let state: NIOLockedValueBox<PeerRecords>
    /// Callers that wait for the answer to their greeting, by token.
    private var callers: [UInt64: CheckedContinuation<Result<RaftHello, FlightError>, Never>] = [:]
    private var lastToken: UInt64 = 0
    private let links: PeerLinks
    let fence = InboundFence()
    private var isStopped = false
    private var upkeep: RepeatedTask?
    private var areLeasesOn = false
    /// As of the last `regainVote`, which has then scheduled the next.
    private var wasRegainingVote: Bool = false
    private static let upkeepInterval = TimeAmount.seconds(1)
    private let leaderUpkeep: LeaderUpkeep
    private let greeter: PeerGreeter
    /// The peers whose different leader zone has been logged.
    private var warnedPeers: Set<RaftNodeID> = []
    private var group: RaftGroup!
    /// The server holds them.
    private(set) weak var shards: RaftShards?
    private var onFailure: @Sendable (RaftError) -> Void = { _ in }

    init(
        config: RaftClusterConfig, joinedEndpoint: String?, records: PeerRecords,
        fileSystem: any FileSystem, dataDirectory: String, eventLoop: any EventLoop,
        transport: ArrowFlightTransport,
        logger: Logger
    ) {
        self.config = config
        self.fileSystem = fileSystem
        self.dataDirectory = dataDirectory
        self.eventLoop = eventLoop
        self.transport = transport
        self.logger = logger
        nodeID = records.identity.nodeID
        state = NIOLockedValueBox(records)
        links = PeerLinks(
            nodeID: nodeID, config: config, transport: transport, eventLoop: eventLoop)
        leaderUpkeep = LeaderUpkeep(
            records: state, links: links, electionTimeout: config.electionTimeout, logger: logger)
        greeter = PeerGreeter(
            configured: config.nodeEndpoints + [joinedEndpoint].compactMap(\.self), records: state,
            links: links, transport: transport, eventLoop: eventLoop)
        transport.network.restore(records.addresses)
    }

    /// Whether a member has ever called this node.
    func hasHeard(of peer: RaftNodeID) -> Bool {
        state.withLockedValue { $0.identity.incarnation(of: peer) != nil }
    }

    /// The members with the incarnations by which this node knows them.
    func identifying(_ members: RaftMembers) -> RaftMembers {
        state.withLockedValue { $0.identifying(members) }
    }

    /// What a new member is told of the others.
    var introductions: [String: NodeIdentity.Introduction] {
        state.withLockedValue { $0.introductions }
    }

    /// Whether the group has other members.
    var hasPeers: Bool { state.withLockedValue { !$0.endpoints.isEmpty } }

    func attach(
        _ group: RaftGroup, _ shards: RaftShards, onFailure: @escaping @Sendable (RaftError) -> Void
    ) {
        self.shards = shards
        self.group = group
        self.onFailure = onFailure
    }

    func connect() {
        eventLoop.execute { self.update { _ in } }
        // Peers that are up have answered by then; a machine that is gone wouldn't even refuse the
        // connection.
        eventLoop.scheduleTask(in: .nanoseconds(config.electionTimeout.wholeNanoseconds / 2)) {
            self.update { $0.waited() }
        }
        upkeep = eventLoop.scheduleRepeatedTask(
            initialDelay: .zero, delay: Self.upkeepInterval
        ) { _ in
            self.update { $0.retrySaving() }
            if !self.wasRegainingVote { self.regainVote() }
            self.updateLeases()
            self.updateLinks()
            self.leaveDrainedConnections()
            self.leaderUpkeep.run(self.group)
            self.greeter.greetMoved { self.update { $0.wasRemoved() } }
            self.greeter.informPeers()
            self.shards?.startIfDue()
        }
    }

    /// Takes a step of `VoteRecovery`, and repeats that with every heartbeat while a vote is missing.
    private func regainVote() {
        guard !isStopped, !group.isStopped, let root = group.driver else { return }
        if state.withLockedValue({ $0.identity.hasForgotten }) {
            update { VoteRecovery.step(&$0, root: root, now: RaftGroup.now()) }
            inputToAllGroups { _ in }
        }
        if wasRegainingVote, !isRegainingVote, learnerReason == nil {
            logger.notice("this node has caught up and regained its vote")
        }
        wasRegainingVote = isRegainingVote
        guard wasRegainingVote else { return }
        eventLoop.scheduleTask(in: TimeAmount(config.heartbeatInterval)) { self.regainVote() }
    }

    var isRegainingVote: Bool { state.withLockedValue { $0.isRegainingVote } }

    /// Writes `identity.json` again if it is damaged or missing. Blocking.
    func checkIdentity() {
        do throws(RaftError) {
            _ = try NodeIdentity.read(fileSystem: fileSystem, directory: dataDirectory)
        } catch {
            guard error.damage != nil else { return }
            logger.error(
                "the node's identity file is damaged; writing it again",
                metadata: ["error": "\(error.message)"])
            eventLoop.execute { self.update { $0.fileWasLost() } }
        }
    }

    /// Passes an input to the root and to every shard. On the loop.
    private func inputToAllGroups(_ body: @escaping @Sendable (RaftDriver) -> Void) {
        group.input(body)
        for shard in shards?.groupsOnLoop ?? [] { shard.input(body) }
    }

    /// The root or a shard. From any thread.
    func group(_ id: RaftGroupID) -> RaftGroup? {
        id == group?.groupID ? group : shards?.group(id)
    }

    /// Reads go by the leader's lease while all members honor it.
    private func updateLeases() {
        let areOn = memberFeatures.contains(.leases)
        if areOn != areLeasesOn {
            areLeasesOn = areOn
            logger.notice(
                areOn
                    ? "lease reads are enabled"
                    : "lease reads are disabled because not all members have lease_reads set")
        }
        group.input { $0.setLeaseReads(areOn) }
    }

    /// Passes the links' measurements to every group.
    private func updateLinks() {
        let estimates = links.estimates
        guard !estimates.isEmpty else { return }
        group?.proposals.setRoundTrips(estimates.values.map(\.roundTrip))
        inputToAllGroups { driver in
            for (peer, estimate) in estimates { driver.setLink(estimate, to: peer) }
        }
    }

    /// Changes this node's priority, and has the peers hear of it.
    func setLeaderPriority(_ priority: UInt64) {
        eventLoop.execute {
            guard self.ownHello.leaderPriority != priority else { return }
            self.update { $0.leaderPriority = priority }
            self.greeter.inform(self.links.peers)
        }
    }

    func stop() async {
        try? await eventLoop.submit {
            self.isStopped = true
            self.upkeep?.cancel()
            self.greeter.stop()
            self.links.closeStreams()
        }.get()
        await links.stop()
    }

    /// Where a member is reached.
    func endpoint(of member: RaftNodeID) -> String {
        guard member != nodeID else { return transport.localEndpoint }
        return state.withLockedValue { $0.endpoints[member] } ?? ""
    }

    /// Where clients reach a peer.
    func clientEndpoint(of peer: RaftNodeID) -> Endpoint? {
        let given = state.withLockedValue { $0.clientEndpoints[peer] } ?? ""
        return (try? Endpoint(given)) ?? (try? Endpoint(endpoint(of: peer)))
    }

    /// The zone settings of this node and of the members that have greeted it. From any thread.
    var zoneSettings: [RaftNodeID: ZoneSettings] {
        var settings = state.withLockedValue { state in
            state.preferences.filter { state.endpoints[$0.key] != nil }.mapValues(\.zones)
        }
        settings[nodeID] = ZoneSettings(zone: config.zone, leaderZone: config.leaderZone)
        return settings
    }

    private func distance(to peer: RaftNodeID) -> PeerDistance {
        PeerDistance(
            isInOwnZone: !config.zone.isEmpty && zoneSettings[peer]?.zone == config.zone,
            roundTrip: transport.network.roundTrip(to: endpoint(of: peer)))
    }

    /// The peers that have a state.
    private var replicas: [RaftNodeID] {
        state.withLockedValue { $0.endpoints.keys.sorted() }.filter { !isWitness($0) }
    }

    /// Where the peers that have a state are reached.
    var replicaEndpoints: [String] { replicas.map(endpoint(of:)) }

    /// Whether a member keeps no state.
    func isWitness(_ member: RaftNodeID) -> Bool {
        state.withLockedValue { $0.identity.membership?[member]?.isWitness == true }
    }

    /// The features that all members have; those that weren't heard of yet count as having none.
    var memberFeatures: RaftFeatures { state.withLockedValue { $0.memberFeatures } }

    private var ownHello: RaftHello { state.withLockedValue { $0.hello } }

    /// Why this node is a learner; nil while it isn't.
    var learnerReason: String? { state.withLockedValue { $0.learnerReason } }

    /// Where the peers are without whose answer this node, whose directory is new, doesn't vote.
    var awaitedEndpoints: [String] { state.withLockedValue { $0.awaitedEndpoints } }

    /// The endpoints of the peers that belong to another cluster with the same ID.
    var secondClusterEndpoints: [String] {
        state.withLockedValue { state in state.secondClusterPeers.compactMap { state.endpoints[$0] }
        }
    }

    /// Whether the cluster has begun without this node.
    var isLate: Bool { state.withLockedValue { $0.isLate } }

    var health: [HealthComponent: HealthStatus] {
        let (endpoints, outages) = state.withLockedValue { ($0.endpoints, $0.outages) }
        var named: [HealthComponent: HealthStatus] = [:]
        for (peer, endpoint) in endpoints {
            named[.peer(endpoint)] = outages[peer].map { .unhealthy(reason: $0) } ?? .healthy
        }
        return named
    }

    // MARK: Actions

    /// Changes the records, and carries out what follows.
    private func update<Value>(_ change: (inout PeerRecords) -> Value) -> Value {
        eventLoop.preconditionInEventLoop()
        let (value, actions) = state.withLockedValue { (change(&$0), $0.takeActions()) }
        for action in actions { carryOut(action) }
        return value
    }

    private func carryOut(_ action: PeerRecords.Action) {
        switch action {
        case .save(let identity): save(identity)
        case .allowVoting:
            group.driver?.forgottenShards = state.withLockedValue { $0.forgottenShards }
            group.input { $0.allowVoting(now: RaftGroup.now()) }
            shards?.coordinator?.allowVoting(now: RaftGroup.now())
            inputToAllGroups { _ in }
        case .forbidVoting(let loss):
            inputToAllGroups { $0.forbidVoting(now: RaftGroup.now()) }
            logger.error(
                "this node follows as a learner and doesn't vote, because it has lost durable Raft state",
                metadata: ["node": "\(nodeID)", "reason": "\(loss)"])
        case .answer(let token, let caller, let answer):
            let acknowledged = group.driver?.acknowledgement(of: caller) ?? RaftAcknowledgement()
            let answer = answer.mapError(FlightError.init).map { reply in
                var reply = reply
                reply.acknowledged = acknowledged
                return reply
            }
            callers.removeValue(forKey: token)?.resume(returning: answer)
        case .peerIsOldCopy(let peer):
            logger.warning(
                """
                a member is running with an old copy of its data directory; if it voted in \
                an election before this was detected, acknowledged writes may be lost
                """,
                metadata: ["node": "\(peer)"])
        case .began(let peers):
            logger.warning(
                "bootstrapping the cluster without all of its nodes; remove new_cluster from the settings now",
                metadata: ["with": "\(peers.map(endpoint(of:)).joined(separator: ", "))"])
            greeter.inform(Set(peers))
        case .connect(let peer, let endpoint):
            guard !isStopped else { return }
            links.connect(to: peer, at: endpoint, owner: self)
        case .reconnect(let peer): links[peer]?.reconnect()
        case .peerIsUp(let peer, let endpoint): links[peer]?.peerIsUp(at: endpoint)
        case .peerMoved(let peer, let endpoint): links[peer]?.peerMoved(to: endpoint)
        case .disconnect(let peer):
            links.disconnect(from: peer)
            let notice = FlightError(state.withLockedValue { $0.removalNotice(for: peer) })
            transport.endStreams { $0 == peer ? notice : nil }
        case .halt:
            shards?.stop()
            group.stop()
        case .fail(let error): group.logFailed(error)
        case .stop(let error): onFailure(error)
        }
    }

    /// Writes the identity on the log's thread.
    private func save(_ identity: NodeIdentity) {
        @Sendable func ended(isSaved: Bool) {
            eventLoop.execute { self.update { $0.saveEnded(isSaved: isSaved) } }
        }
        let isTaken = group.logWriter.submit(
            .call { [self] _ in
                do throws(RaftError) {
                    try identity.save(fileSystem: fileSystem, directory: dataDirectory)
                    ended(isSaved: true)
                } catch {
                    // A full disk is reported elsewhere, and doesn't end the node.
                    if error.code != .noSpace { group.logFailed(error) }
                    ended(isSaved: false)
                }
            })
        if !isTaken { ended(isSaved: false) }
    }
}

extension FlightError {
    /// How a member refuses one that was removed.
    fileprivate static let removedCode = FlightStatusCode.notFound

    fileprivate init(_ refusal: PeerRecords.Refusal) {
        switch refusal.kind {
        case .removed: self.init(Self.removedCode, refusal.message, reason: .memberRemoved)
        case .mismatch: self.init(.failedPrecondition, refusal.message)
        case .secondCluster: self.init(.failedPrecondition, refusal.message, reason: .secondCluster)
        case .unavailable: self.init(.unavailable, refusal.message)
        }
    }
}

// MARK: - To peers

extension RaftPeers: RaftGroupLink {
    func send(_ batch: RaftBatch, group: RaftGroupID, to peer: RaftNodeID) -> Bool {
        links.send(batch, group: group, to: peer)
    }

    func flushed(_ group: RaftGroup) {}

    func download(for group: RaftGroup) -> PeerDownload {
        PeerDownload(config: config, transport: transport, thread: group.transferThread)
    }

    func fetchSnapshot(
        _ name: SnapshotStore.Name, group: RaftGroup, from peer: RaftNodeID
    ) async throws {
        let snapshots = group.snapshots
        let thread = group.transferThread
        let download = download(for: group)
        let endpoint = endpoint(of: peer)
        guard !group.isWitness else {
            let head = try await download.snapshotHead(name, from: endpoint)
            return try await thread.run {
                try snapshots.write(name, EmptySnapshot(), members: head.members)
            }
        }
        let others = replicas.filter { other in
            other != peer && state.withLockedValue { $0.reaches(other) }
        }
        try await download.fetchSnapshot(
            name, into: snapshots, of: group.fileStateMachine, from: endpoint,
            replicas: NearestFirst.sorted(others.shuffled(), distance: distance).map(
                self.endpoint(of:))
        ) { group.fetched(byteCount: $0) }
    }

    func diverged(at index: RaftIndex, from core: RaftCore) {
        update { $0.diverged(at: index, from: core) }
    }

    func groupFailed(_ error: RaftError) {
        shards?.stop()
        guard DurableRaftLog.isDamage(error) else { return onFailure(error) }
        update { $0.logDamaged(error) }
    }

    func membersChanged(_ members: RaftMembers, isSettled: Bool) {
        guard !isStopped else { return }
        update { $0.membersChanged(members, isSettled: isSettled) }
        shards?.startIfDue()
    }
}

extension RaftPeers: PeerLinkOwner {
    func hello(for link: PeerLink) -> RaftHello { ownHello }

    func linkOpened(_ link: PeerLink, _ hello: RaftHello) -> Bool {
        guard let core = group.driver?.core else { return false }
        let peer = link.peer
        let before = outage(of: peer)
        let outcome = update { $0.answered(hello, by: peer, at: link.endpoint, core: core) }
        if outcome == .wrongPeer, let reason = outage(of: peer), reason != before {
            logger.error(
                "wrong peer", metadata: ["peer": "\(link.endpoint)", "reason": "\(reason)"])
        }
        guard outcome == .open else { return false }
        links.metrics(of: peer)?.connected()
        logger.info("connected", metadata: ["peer": "\(link.endpoint)"])
        if hello.leaderZone != config.leaderZone, warnedPeers.insert(peer).inserted {
            logger.warning(
                "a peer has a different leader_zone; a node is preferred only if its own leader_zone is its zone, so set the same value on all nodes",
                metadata: ["peer": "\(link.endpoint)", "leader_zone": "\(hello.leaderZone)"])
        }
        inputToAllGroups { $0.peerReachable(peer, now: RaftGroup.now()) }
        updateLinks()
        learnAddresses(from: hello)
        return true
    }

    func linkBroke(_ link: PeerLink, _ error: FlightError) {
        let (peer, reason) = (link.peer, error.reasonForNode)
        links.metrics(of: peer)?.connectionFailed()
        guard error.code != FlightError.removedCode else { return update { $0.wasRemoved() } }
        if outage(of: peer) != reason {
            logger.warning(
                "no connection", metadata: ["peer": "\(link.endpoint)", "reason": "\(reason)"])
        }
        update {
            $0.linkBroke(to: peer, reason: reason, isSecondCluster: error.reason == .secondCluster)
        }
        inputToAllGroups { driver in
            driver.peerUnreachable(peer, now: RaftGroup.now())
            if error.isConnectionRefused { driver.peerHasEnded(peer, now: RaftGroup.now()) }
        }
    }

    func linkLostMessages(_ link: PeerLink) {
        let peer = link.peer
        inputToAllGroups { driver in
            driver.peerUnreachable(peer, now: RaftGroup.now())
            driver.peerReachable(peer, now: RaftGroup.now())
        }
    }

    func bulkLaneFailed(_ link: PeerLink, _ error: FlightError) {
        logger.info(
            "the connection for large entries failed",
            metadata: ["peer": "\(link.endpoint)", "reason": "\(error.reasonForNode)"])
    }

    /// Passes an accepted greeting or answer to the network, which may have new paths to that peer. From any thread.
    private func learnAddresses(from hello: RaftHello) {
        eventLoop.execute { [self] in
            if transport.network.learn(hello) { links[hello.nodeID]?.reconnect() }
        }
    }

    /// Opens the streams to a peer again when RDMA has replaced the connections that they run on.
    private func leaveDrainedConnections() {
        for drained in transport.network.takeDrainedPeers() {
            for peer in links.peers {
                guard let link = links[peer], (try? Endpoint(link.endpoint)) == drained else {
                    continue
                }
                link.reconnect()
            }
        }
    }

    private func outage(of peer: RaftNodeID) -> String? {
        state.withLockedValue { $0.outages[peer] }
    }
}

// MARK: - From peers

extension RaftPeers: FencedReceiver {
    func greet(_ hello: RaftHello) async throws(FlightError) -> RaftHello {
        let isCallable = (try? Endpoint(hello.endpoint)) != nil
        let reply = try await withCheckedContinuation { continuation in
            eventLoop.execute { [self] in
                lastToken += 1
                callers[lastToken] = continuation
                update { $0.greeted(hello, token: lastToken, isCallable: isCallable) }
                updateLeases()
            }
        }.get()
        learnAddresses(from: hello)
        return reply
    }

    func received(
        _ batch: RaftBatch, group groupID: RaftGroupID, from peer: RaftNodeID, byteCount: Int
    ) {
        guard let group = group(groupID),
            batch.messages.allSatisfy({ $0.from == peer && $0.to == nodeID })
        else { return }
        let metrics = links.metrics(of: peer)
        if !group.isShard { metrics?.heartbeats(in: batch.messages, sent: false) }
        metrics?.received(
            messageCount: batch.messages.count, entryCount: batch.entries.count,
            byteCount: byteCount)
        if eventLoop.inEventLoop {
            group.receive(batch)
        } else {
            eventLoop.execute { group.receive(batch) }
        }
    }

    func readSnapshot(
        _ name: SnapshotStore.Name, group groupID: RaftGroupID, at offset: UInt64
    ) async throws -> ByteBuffer {
        try await PeerRequests(root: group, peers: self).readSnapshot(
            name, group: groupID, at: offset)
    }

    func readStateFile(
        _ name: String, group groupID: RaftGroupID, at offset: UInt64
    ) async throws -> ByteBuffer {
        try await PeerRequests(root: group, peers: self).readStateFile(
            name, group: groupID, at: offset)
    }

    func join(_ request: RaftJoin.Request) async throws -> RaftJoin.Reply {
        try await PeerRequests(root: group, peers: self).join(request, clusterID: config.clusterID)
    }

    func propose(_ payload: ByteBuffer) async -> Result<RaftProposalResult, RaftError>? {
        await PeerRequests(root: group, peers: self).propose(payload)
    }

    func closePeerStreams() async {
        try? await eventLoop.submit { self.links.closeStreams() }.get()
    }
}
