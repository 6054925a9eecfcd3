internal import Logging
internal import MarbleEnvironment
internal import MarbleFlight
internal import MarbleRaft
internal import NIOConcurrencyHelpers
internal import NIOCore

/// A Raft server's peers: who they are and how they do, the links to them, and what comes from them.
final class RaftPeers: @unchecked Sendable {
    // Sendable: `group` and `onFailure` are set once before anything starts, `links`, `clients`, `isStopped`,
    // `unawarePeers` and `encoded` are touched on the event loop only (`links` before anything starts, too), and what else changes is
    // in `state`, which has a lock.

    private let config: RaftClusterConfig
    let nodeID: RaftNodeID
    /// This start of the node; not known where the disk had no space to count it.
    private let start: RaftStart
    private let fileSystem: any FileSystem
    private let dataDirectory: String
    private let eventLoop: any EventLoop
    private let transport: ArrowFlightTransport
    private let logger: Logger
    private let state: NIOLockedValueBox<PeerRecords>
    private var links: [RaftNodeID: PeerLink] = [:]
    /// The links' clients, by endpoint.
    private var clients: [String: FlightClient] = [:]
    private var isStopped = false
    private var upkeep: RepeatedTask?
    private var areLeasesOn = false
    private static let upkeepInterval = TimeAmount.seconds(1)
    /// When this leader may next hand over to a member with a higher priority.
    private var mayMakeWayAt = RaftInstant(nanoseconds: 0)
    /// Other nodes' endpoints as this node's settings have them.
    private let configured: Set<String>
    private var isGreeting = false
    /// This node's own; in `config` is that of its start.
    private let leaderPriority: NIOLockedValueBox<UInt64>
    /// The peers that are yet to hear that it has changed.
    private var unawarePeers: Set<RaftNodeID> = []
    private var isInforming = false
    private var group: RaftGroup!
    private var onFailure: @Sendable (RaftError) -> Void = { _ in }
    /// The last entries that were encoded: peers mostly get the same ones.
    private var encoded: (key: EncodedKey, header: ByteBuffer, body: ByteBuffer)?

    private struct EncodedKey: Equatable {
        var first: RaftIndex
        var last: RaftIndex
        var firstTerm: RaftTerm
        var lastTerm: RaftTerm
    }

    init(
        config: RaftClusterConfig, joinedEndpoint: String?, opened: OpenedNode,
        dataDirectory: String, eventLoop: any EventLoop, transport: ArrowFlightTransport,
        logger: Logger
    ) {
        self.config = config
        leaderPriority = NIOLockedValueBox(config.leaderPriority)
        configured = Set(config.nodeEndpoints + [joinedEndpoint].compactMap(\.self))
            .subtracting([transport.localEndpoint])
        fileSystem = opened.fileSystem
        self.dataDirectory = dataDirectory
        self.eventLoop = eventLoop
        self.transport = transport
        self.logger = logger
        let identity = opened.identity
        nodeID = identity.nodeID
        start = opened.start
        let peers = PeerRecords.endpoints(of: opened.members, without: nodeID)
        state = NIOLockedValueBox(
            PeerRecords(opened, peers, metrics: peers.mapValues { transport.metrics.peer($0) }))
        for (peer, endpoint) in peers { links[peer] = link(to: peer, at: endpoint) }
    }

    private func link(to peer: RaftNodeID, at endpoint: String) -> PeerLink {
        PeerLink(
            peer: peer, endpoint: endpoint, eventLoop: eventLoop, clusterID: config.clusterID,
            owner: self)
    }

    private func metrics(of peer: RaftNodeID) -> RaftPeerMetrics? {
        state.withLockedValue { $0.metrics[peer] }
    }

    /// Whether a member has ever called this node.
    func hasHeard(of peer: RaftNodeID) -> Bool {
        state.withLockedValue { $0.identity.incarnation(of: peer) != nil }
    }

    /// Whether the group has other members.
    var hasPeers: Bool { state.withLockedValue { !$0.endpoints.isEmpty } }

    func attach(_ group: RaftGroup, onFailure: @escaping @Sendable (RaftError) -> Void) {
        self.group = group
        self.onFailure = onFailure
    }

    func connect() {
        eventLoop.execute {
            for link in self.links.values { link.start() }
            self.updateEligibility { _ in }
        }
        // Peers that are up have answered by then; a machine that is gone wouldn't even refuse the
        // connection.
        eventLoop.scheduleTask(in: .nanoseconds(config.electionTimeout.wholeNanoseconds / 2)) {
            self.updateEligibility { $0.waited() }
        }
        upkeep = eventLoop.scheduleRepeatedTask(
            initialDelay: .zero, delay: Self.upkeepInterval
        ) { _ in
            self.updateLeases()
            self.makeWay()
            self.recordMoves()
            self.greetMoved()
            self.informPeers()
        }
    }

    /// Reads go by the leader's lease while all members honor it.
    private func updateLeases() {
        let areOn = memberFeatures.contains(.leases)
        if areOn != areLeasesOn {
            areLeasesOn = areOn
            logger.notice(
                areOn
                    ? "a leader answers reads from its lease from now on"
                    : "a leader asks the others for reads again: not all of them have lease_reads")
        }
        group.input { $0.setLeaseReads(areOn) }
    }

    /// Hands leadership to a member that has a higher priority than this leader and is able to lead.
    private func makeWay() {
        let now = RaftGroup.now()
        guard let core = group.driver?.core, core.role == .leader, now >= mayMakeWayAt else {
            return
        }
        let priorities = state.withLockedValue { $0.priorities }
        let ownPriority = leaderPriority.withLockedValue { $0 }
        let target = core.successors(now: now)
            .filter { peer in
                guard let progress = core.progress(of: peer) else { return false }
                return priorities[peer] ?? 0 > ownPriority && progress.isImpaired == false
                    && progress.matchIndex + Self.lagMax >= core.lastIndex
            }
            .max { priorities[$0] ?? 0 < priorities[$1] ?? 0 }
        guard let target else { return }
        // One that doesn't manage to lead isn't tried again and again.
        mayMakeWayAt = now.advanced(by: config.electionTimeout * 10)
        logger.info(
            "making way for a member with a higher priority", metadata: ["node": "\(target)"])
        group.input { _ = $0.transferLeadership(to: target, now: now) }
    }

    private static let lagMax: RaftIndex = 1000

    /// Has the members' list say where this leader, and those that it reaches, are. So nodes that have all moved find each other.
    private func recordMoves() {
        guard let driver = group.driver, driver.core.role == .leader, driver.areMembersSettled,
            memberFeatures.contains(.members)
        else { return }
        let members = state.withLockedValue {
            $0.moving(driver.members, own: (nodeID, transport.localEndpoint))
        }
        guard members != driver.members else { return }
        // Where it can't be done now, the next round does it.
        group.input { _ = $0.changeMembers(to: members, now: RaftGroup.now()) }
    }

    /// While members are missing, greets who answers at configured endpoints that no member is known by: one may have moved
    /// there, and calls back. And hands the greetings of members that have moved on to the others.
    private func greetMoved() {
        let own = ownHello()
        let greetings = state.withLockedValue { $0.greetings(own: own, configured: configured) }
        guard !isGreeting, !greetings.isEmpty else { return }
        isGreeting = true
        let (transport, eventLoop) = (transport, eventLoop)
        Task {
            for (endpoint, hello) in greetings {
                let data = FlightData(appMetadata: RaftEnvelope(hello: hello).encoded())
                _ = try? await transport.client(endpoint).doAction(
                    FlightAction(type: RaftWire.messageAction, body: data.serialized()))
            }
            eventLoop.execute { self.isGreeting = false }
        }
    }

    /// Changes this node's priority, and has the peers hear of it.
    func setLeaderPriority(_ priority: UInt64) {
        let isNew = leaderPriority.withLockedValue { current in
            defer { current = priority }
            return current != priority
        }
        guard isNew else { return }
        eventLoop.execute {
            self.unawarePeers = Set(self.links.keys)
            self.informPeers()
        }
    }

    /// Greets peers that know this node by an older priority. Those that can't be reached are greeted again later.
    private func informPeers() {
        guard !isInforming, !isStopped, !unawarePeers.isEmpty else { return }
        isInforming = true
        let hello = ownHello()
        let body = FlightData(appMetadata: RaftEnvelope(hello: hello).encoded()).serialized()
        let peers = unawarePeers.map { (id: $0, endpoint: endpoint(of: $0)) }
        let (transport, eventLoop) = (transport, eventLoop)
        Task {
            var informed: Set<RaftNodeID> = []
            for peer in peers {
                let answer = try? await transport.client(peer.endpoint).doAction(
                    FlightAction(type: RaftWire.messageAction, body: body),
                    options: FlightCallOptions(timeout: .seconds(5)))
                if answer != nil { informed.insert(peer.id) }
            }
            eventLoop.execute { [informed] in
                self.isInforming = false
                guard self.leaderPriority.withLockedValue({ $0 }) == hello.leaderPriority else {
                    return self.informPeers()
                }
                self.unawarePeers.subtract(informed)
                self.unawarePeers.formIntersection(self.links.keys)
            }
        }
    }

    func stop() async {
        await closePeerStreams()
        let clients = try? await eventLoop.submit { () -> [FlightClient] in
            self.isStopped = true
            self.upkeep?.cancel()
            defer { self.clients = [:] }
            return Array(self.clients.values)
        }.get()
        for client in clients ?? [] { await client.close() }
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

    /// The peers that have a state.
    private var replicas: [RaftNodeID] {
        state.withLockedValue { $0.endpoints.keys.sorted() }.filter { !isWitness($0) }
    }

    /// Where the peers that have a state are reached.
    var replicaEndpoints: [String] { replicas.map(endpoint(of:)) }

    /// Where clients reach them.
    var allClientEndpoints: [Endpoint] { replicas.compactMap(clientEndpoint(of:)) }

    /// Whether a member keeps no state.
    func isWitness(_ member: RaftNodeID) -> Bool {
        state.withLockedValue { $0.identity.membership?[member]?.isWitness == true }
    }

    /// The features that all members have; those that weren't heard of yet count as having none.
    var memberFeatures: RaftFeatures {
        state.withLockedValue { $0.memberFeatures(own: ownFeatures) }
    }

    private var ownFeatures: RaftFeatures { config.leaseReads ? [.own, .leases] : .own }

    /// Why this node is a learner; nil while it isn't.
    var learnerReason: String? { state.withLockedValue { $0.learnerReason } }

    /// Where the peers are without whose answer this node, whose directory is new, doesn't vote.
    var awaitedEndpoints: [String] {
        state.withLockedValue { state in
            state.eligibility.awaitedPeers.sorted().compactMap { state.endpoints[$0] }
        }
    }

    var health: [HealthComponent: HealthStatus] {
        let byPeer = state.withLockedValue { $0.health }
        var named: [HealthComponent: HealthStatus] = [:]
        for (peer, health) in byPeer {
            named[.peer(endpoint(of: peer))] = health
        }
        return named
    }
}

// MARK: - To peers

extension RaftPeers: RaftGroupLink {
    func send(_ batch: RaftBatch, group: RaftGroupID, to peer: RaftNodeID) -> Bool {
        guard let link = links[peer] else { return false }
        var data = FlightData(
            appMetadata: RaftEnvelope(group: group, messages: batch.messages).encoded())
        if let first = batch.entries.first, let last = batch.entries.last {
            let key = EncodedKey(
                first: first.index, last: last.index, firstTerm: first.term, lastTerm: last.term)
            if encoded?.key != key || UInt64(batch.entries.count) != last.index - first.index + 1 {
                let (header, body) = RaftEntryBatch.encode(batch.entries, group: group)
                encoded = (key, header, body)
            }
            if let encoded {
                data.dataHeader = encoded.header
                data.dataBody = encoded.body
            }
        }
        let metrics = metrics(of: peer)
        guard link.send(data) else {
            metrics?.sendRefused()
            return false
        }
        metrics?.heartbeats(in: batch.messages, sent: true)
        metrics?.sent(
            messageCount: batch.messages.count, entryCount: batch.entries.count,
            byteCount: data.byteCount)
        return true
    }

    func fetchSnapshot(
        _ name: SnapshotStore.Name, group: RaftGroup, from peer: RaftNodeID
    ) async throws {
        let snapshots = group.snapshots
        let thread = group.transferThread
        let download = PeerDownload(config: config, transport: transport, thread: thread)
        let endpoint = endpoint(of: peer)
        guard !group.isWitness else {
            let head = try await download.snapshotHead(name, from: endpoint)
            return try await thread.run {
                try snapshots.write(name, EmptySnapshot(), members: head.members)
            }
        }
        let health = state.withLockedValue { $0.health }
        let others = replicas.filter { $0 != peer && health[$0] == .healthy }
        try await download.fetchSnapshot(
            name, into: snapshots, of: group.fileStateMachine, from: endpoint,
            replicas: others.map(self.endpoint(of:)).shuffled()
        ) { group.fetched(byteCount: $0) }
    }

    func diverged(at index: RaftIndex, from core: RaftCore) {
        let reason =
            "entry \(index) is committed on node \(nodeID), but node \(core.leader ?? 0), which leads term \(core.term), has another one there: a member has lost acknowledged entries, as one does whose data directory was put back from an old copy"
        let isNews = state.withLockedValue { state in
            defer { state.identity.divergence = reason }
            return state.identity.divergence == nil
        }
        guard isNews else { return }
        let group = group
        saveIfChanged { _ in group?.logFailed(NodeIdentity.diverged(reason)) }
    }

    /// Ends this node, which would otherwise answer clients of the other cluster, or mix the two logs.
    private func stop(claimedBy hello: RaftHello) {
        let error = state.withLockedValue { state in
            let claimant = state.identity.claimant ?? hello.endpoint
            state.identity.claimant = claimant
            return state.identity.claimed(by: claimant)
        }
        eventLoop.execute { [group] in group?.stop() }
        saveIfChanged { [onFailure] _ in onFailure(error) }
    }

    func groupFailed(_ error: RaftError) {
        guard DurableRaftLog.isDamage(error) else { return onFailure(error) }
        state.withLockedValue { $0.identity.mustCheckLog = true }
        saveIfChanged { [onFailure] _ in onFailure(error) }
    }

    func membersChanged(_ members: RaftMembers, isSettled: Bool) {
        eventLoop.preconditionInEventLoop()
        // A node that has joined reads first who the members were before.
        guard !isStopped, members.lastNodeID >= nodeID else { return }
        let peers = members.members.filter { $0.nodeID != nodeID }
        for peer in peers {
            let known = state.withLockedValue {
                $0.listed.updateValue(peer.endpoint, forKey: peer.nodeID)
            }
            if known != peer.endpoint { links[peer.nodeID]?.peerMoved(to: peer.endpoint) }
            connect(to: peer.nodeID, at: peer.endpoint)
        }
        // Who leaves takes part in the decision until it has fallen.
        guard isSettled else {
            return updateEligibility { $0.peers.formUnion(peers.map(\.nodeID)) }
        }
        // Members that came later than this list are there as well.
        for (peer, link) in links where members.hasRemoved(peer) {
            link.close()
            links[peer] = nil
        }
        state.withLockedValue { $0.settle(members) }
        updateEligibility { $0.peers = Set(peers.map(\.nodeID)) }
        saveIfChanged()
        transport.endStreams { peer in
            members.hasRemoved(peer) ? self.removalNotice(for: peer) : nil
        }
        if members.hasRemoved(nodeID) { onFailure(NodeIdentity.removed(nodeID)) }
    }

    private func connect(to peer: RaftNodeID, at endpoint: String) {
        guard links[peer] == nil else { return }
        state.withLockedValue { state in
            state.metrics[peer] = state.metrics[peer] ?? transport.metrics.peer(endpoint)
            state.health[peer] = .unhealthy(reason: "not connected yet")
            state.endpoints[peer] = endpoint
        }
        links[peer] = link(to: peer, at: endpoint)
        links[peer]?.start()
    }

    private func removalNotice(for peer: RaftNodeID) -> FlightError {
        PeerRecords.removalNotice(for: peer, clusterID: config.clusterID)
    }
}

extension RaftPeers: PeerLinkOwner {
    func client(for endpoint: String) -> FlightClient? {
        eventLoop.preconditionInEventLoop()
        if let client = clients[endpoint] { return client }
        guard !isStopped, let parsed = try? Endpoint(endpoint) else { return nil }
        var configuration = transport.clientConfiguration(parsed)
        // The link itself pauses between attempts, and not when the peer has called.
        configuration.connectFailuresToPause = .max
        let client = FlightClient(
            configuration: configuration, eventLoopGroup: transport.eventLoopGroup,
            logger: transport.clientLogger)
        clients[endpoint] = client
        return client
    }

    func hello(for link: PeerLink) -> RaftHello { ownHello() }

    private func ownHello() -> RaftHello {
        var hello = RaftHello(
            clusterID: config.clusterID, nodeID: nodeID, endpoint: transport.localEndpoint,
            incarnation: state.withLockedValue { $0.identity.incarnation })
        hello.features = ownFeatures
        hello.leaderPriority = leaderPriority.withLockedValue { $0 }
        hello.members = state.withLockedValue { $0.identity.members }
        hello.start = start
        hello.clientEndpoint = transport.advertisedEndpoint ?? ""
        return hello
    }

    func linkOpened(_ link: PeerLink, _ hello: RaftHello) -> Bool {
        guard hello.nodeID == link.peer, hello.clusterID == config.clusterID else {
            let reason =
                "node \(hello.nodeID) of cluster \"\(hello.clusterID)\" answers at \(link.endpoint); check the node list"
            if unhealthy(link.peer, reason: reason) {
                logger.error(
                    "wrong peer", metadata: ["peer": "\(link.endpoint)", "reason": "\(reason)"])
            }
            return false
        }
        guard !state.withLockedValue({ $0.isOfAnotherCluster(answering: hello) }) else {
            stop(claimedBy: hello)
            return false
        }
        metrics(of: link.peer)?.connected()
        let peer = link.peer
        state.withLockedValue { state in
            state.health[peer] = .healthy
            state.endpoints[peer] = link.endpoint
            state.clientEndpoints[peer] = hello.clientEndpoint
            state.priorities[peer] = hello.leaderPriority
            state.identity.peerRecords[String(peer), default: .init()].features = hello.features
        }
        logger.info("connected", metadata: ["peer": "\(link.endpoint)"])
        if let core = group.driver?.core {
            let incarnation = state.withLockedValue { $0.identity.incarnation }
            let own = VotingEligibility.Own(
                incarnation: incarnation, start: start, term: core.term, lastIndex: core.lastIndex)
            updateEligibility { $0.answered(by: peer, hello, own: own) }
        }
        saveIfChanged()
        group.input { $0.peerReachable(peer, now: RaftGroup.now()) }
        return true
    }

    func linkBroke(_ link: PeerLink, _ error: FlightError) {
        metrics(of: link.peer)?.connectionFailed()
        if error.code == PeerRecords.removed {
            state.withLockedValue { $0.identity.isRemoved = true }
            let (onFailure, nodeID) = (onFailure, nodeID)
            return saveIfChanged { _ in onFailure(NodeIdentity.removed(nodeID)) }
        }
        let reason = error.reasonForNode
        if unhealthy(link.peer, reason: reason) {
            logger.warning(
                "no connection", metadata: ["peer": "\(link.endpoint)", "reason": "\(reason)"])
        }
        let peer = link.peer
        updateEligibility { $0.failedToReach(peer) }
        group.input { driver in
            driver.peerUnreachable(peer, now: RaftGroup.now())
            if error.isConnectionRefused { driver.peerHasEnded(peer, now: RaftGroup.now()) }
        }
    }

    /// Notes that a peer is unhealthy, and why; false if that was known.
    private func unhealthy(_ peer: RaftNodeID, reason: String) -> Bool {
        state.withLockedValue { state in
            let before = state.health.updateValue(.unhealthy(reason: reason), forKey: peer)
            return before != .unhealthy(reason: reason)
        }
    }

    /// Applies `change`, and lets this node vote, or stops it from voting, when that changes the verdict.
    private func updateEligibility(_ change: (inout VotingEligibility) -> Void) {
        let (verdict, wasProven) = state.withLockedValue { state in
            (state.change(change), state.saved.isProven)
        }
        let group = group
        switch verdict {
        case .undecided, nil:
            break
        case .voter:
            saveIfChanged { isSaved in
                // A node that has voted before may, whatever else a full disk doesn't take.
                guard isSaved || wasProven else { return }
                group?.input { $0.allowVoting(now: RaftGroup.now()) }
            }
        case .learner(let loss):
            group?.input { $0.forbidVoting(now: RaftGroup.now()) }
            logger.error(
                "this node follows as a learner and doesn't vote, since it has lost promises",
                metadata: ["node": "\(nodeID)", "reason": "\(loss)"])
            saveIfChanged()
        }
    }

    /// Writes the identity, as it is by then, on the log's thread, if the disk has another one.
    private func saveIfChanged(then next: @escaping @Sendable (Bool) -> Void = { _ in }) {
        guard state.withLockedValue({ $0.identity != $0.saved }) else { return next(true) }
        let (fileSystem, directory, state) = (fileSystem, dataDirectory, state)
        guard let group else { return next(false) }
        let isTaken = group.logWriter.submit(
            .call { _ in
                let identity = state.withLockedValue { $0.identity }
                do throws(RaftError) {
                    try identity.save(fileSystem: fileSystem, directory: directory)
                    state.withLockedValue { $0.saved = identity }
                    next(true)
                } catch {
                    // A full disk is reported elsewhere, and doesn't end the node.
                    if error.code != .noSpace { group.logFailed(error) }
                    next(false)
                }
            })
        if !isTaken { next(false) }
    }
}

// MARK: - From peers

extension RaftPeers: RaftTransportReceiver {
    func greet(_ hello: RaftHello) async throws(FlightError) -> RaftHello {
        try state.withLockedValue { state in
            Result { () throws(FlightError) in
                try state.check(
                    hello, clusterID: config.clusterID, ownEndpoint: transport.localEndpoint)
            }
        }.get()
        guard !state.withLockedValue({ $0.isOfAnotherCluster(caller: hello) }) else {
            stop(claimedBy: hello)
            throw FlightError(
                .failedPrecondition,
                "the node at \(transport.localEndpoint) has another data directory now, with which it has begun a cluster of its own; it stops, and says what to do"
            )
        }
        let reply = try await recognize(hello)
        if (try? Endpoint(hello.endpoint)) != nil {
            state.withLockedValue { state in
                let hasMoved = state.listed[hello.nodeID] != hello.endpoint
                state.moved[hello.nodeID] = hasMoved ? hello : nil
            }
            eventLoop.execute {
                if !self.isStopped { self.connect(to: hello.nodeID, at: hello.endpoint) }
                self.links[hello.nodeID]?.peerIsUp(at: hello.endpoint)
            }
        }
        return reply
    }

    /// Makes the answer to a peer, with what this node knows of it. A peer that wasn't known is recorded
    /// durably before it gets the answer.
    private func recognize(_ hello: RaftHello) async throws(FlightError) -> RaftHello {
        let peer = hello.nodeID
        var reply = ownHello()
        let isNew = state.withLockedValue { $0.recognize(hello, &reply) }
        eventLoop.execute { self.updateLeases() }
        let isSaved = await withCheckedContinuation { continuation in
            saveIfChanged { continuation.resume(returning: $0) }
        }
        guard isSaved || !isNew else {
            throw FlightError(
                .unavailable,
                "node \(nodeID) can't write down who its peers are; its log says why")
        }
        let group = group
        reply.acknowledged =
            (try? await eventLoop.submit { () -> RaftAcknowledgement in
                guard let core = group?.driver?.core, let progress = core.progress(of: peer) else {
                    return RaftAcknowledgement()
                }
                return RaftAcknowledgement(term: core.term, index: progress.matchIndex)
            }.get()) ?? RaftAcknowledgement()
        return reply
    }

    func received(
        _ batch: RaftBatch, group groupID: RaftGroupID, from peer: RaftNodeID, byteCount: Int
    ) {
        guard let group, groupID == group.groupID,
            batch.messages.allSatisfy({ $0.from == peer && $0.to == nodeID })
        else { return }
        let metrics = metrics(of: peer)
        metrics?.heartbeats(in: batch.messages, sent: false)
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
        guard let group, groupID == group.groupID else {
            throw FlightError(.notFound, "this node has no group \(groupID)")
        }
        let (found, part) = try await StateFileSource.read(
            name, in: group.snapshots, at: offset, on: group.transferThread)
        // The peer throws a damaged one away, and would be sent the same again.
        if offset == 0 { group.checkSnapshot(found) }
        return part
    }

    func readStateFile(
        _ name: String, group groupID: RaftGroupID, at offset: UInt64
    ) async throws -> ByteBuffer {
        guard let group, groupID == group.groupID,
            let stateMachine = group.fileStateMachine
        else { throw FlightError(.notFound, "this node has no files of group \(groupID)") }
        return try await StateFileSource.read(
            name, of: stateMachine, at: offset, on: group.transferThread)
    }

    func join(_ request: RaftJoin.Request) async throws -> RaftJoin.Reply {
        guard let group else {
            throw FlightError(.unavailable, "this node is stopping; ask another one")
        }
        guard request.clusterID == config.clusterID else {
            throw FlightError(
                .failedPrecondition,
                "this is cluster \"\(config.clusterID)\", not \"\(request.clusterID)\"")
        }
        do {
            let (members, nodeID) = try await MemberChange(
                group: group, features: { self.memberFeatures }
            ).add(request.endpoint, isWitness: request.isWitness == true) {
                self.hasHeard(of: $0)
            }
            return RaftJoin.Reply(nodeID: nodeID, members: members)
        } catch let error as RaftError where error.code == .notLeader {
            let leader = group.published.withLockedValue { $0.leaderID }
            guard let leader, leader != nodeID else {
                throw FlightError(.unavailable, "the cluster has no leader at the moment")
            }
            return RaftJoin.Reply(leader: endpoint(of: leader))
        } catch let error as RaftError {
            throw FlightError(
                [.unavailable, .outcomeUnknown].contains(error.code)
                    ? .unavailable : .failedPrecondition, error.message,
                cause: error)
        }
    }

    func propose(_ payload: ByteBuffer) async -> Result<RaftProposalResult, RaftError>? {
        guard let group, let machine = group.stateMachine as? any ForwardingStateMachine else {
            return nil
        }
        if let refusal = machine.refusal(of: payload) { return .failure(refusal) }
        do {
            return .success(
                try await withCheckedThrowingContinuation { continuation in
                    group.propose([payload], owner: SingleProposal(continuation), firstToken: 0)
                })
        } catch {
            return .failure(
                error as? RaftError ?? RaftError(.outcomeUnknown, "\(error)", cause: error))
        }
    }

    func closePeerStreams() async {
        try? await eventLoop.submit {
            for link in self.links.values { link.close() }
        }.get()
    }
}
