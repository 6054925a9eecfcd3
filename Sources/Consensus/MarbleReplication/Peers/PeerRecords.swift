package import MarbleRaft

/// What a node knows of its peers, and what follows from it: whom it calls and answers, whether it votes, when it stops.
///
/// It only decides. Whoever has changed it carries out `takeActions()`, in their order: `RaftPeers` in production, events
/// in the simulator.
package struct PeerRecords: Sendable {
    package enum Action: Sendable {
        /// Write this to the disk, then call `saveEnded`.
        case save(NodeIdentity)
        /// In every group but `forgottenShards`. It is repeated when these change.
        case allowVoting
        case forbidVoting(VotingEligibility.Loss)
        /// Answer the greeting that has this token. A leader adds what the caller has acknowledged.
        case answer(token: UInt64, caller: RaftNodeID, Result<RaftHello, Refusal>)
        /// A peer has called with an old copy of its directory, which its operator should hear of.
        case peerIsOldCopy(RaftNodeID)
        /// This node has begun the cluster with these peers: greet them again, so that they hear so.
        case began(with: [RaftNodeID])
        /// Keep a link to this peer from now on.
        case connect(RaftNodeID, endpoint: String)
        /// Open the link to this peer anew, so that it gets the current greeting.
        case reconnect(RaftNodeID)
        /// A peer has called from there, so there is nothing to pause for.
        case peerIsUp(RaftNodeID, endpoint: String)
        /// The members' list has a peer somewhere else now.
        case peerMoved(RaftNodeID, endpoint: String)
        /// End all streams to and from a peer, which was removed.
        case disconnect(RaftNodeID)
        /// The group must take no further step; `stop` follows.
        case halt
        /// The group fails as it does when its disk has.
        case fail(RaftError)
        case stop(RaftError)
    }

    /// Why a greeting isn't accepted.
    package struct Refusal: Error, Sendable {
        package enum Kind: Sendable {
            /// The caller was a member, and is to stop.
            case removed
            /// An operator has to change something.
            case mismatch
            /// The caller belongs to another cluster with the same ID.
            case secondCluster
            /// It may work later.
            case unavailable
        }

        package var kind: Kind
        package var message: String
    }

    /// What came of a greeting of this node.
    package enum LinkOutcome: Sendable, Equatable {
        case open
        /// Somebody else has answered, for the reason that `outages` has.
        case wrongPeer
        /// The answer shows that this node can't go on.
        case stopping
    }

    package private(set) var identity: NodeIdentity
    /// Where each peer is reached: as it says itself, until then as the members' list says.
    package private(set) var endpoints: [RaftNodeID: String]
    /// Why there is no link to a peer; the others have one.
    package private(set) var outages: [RaftNodeID: String]
    /// The peers whose outage is that they belong to another cluster with the same ID.
    package private(set) var secondClusterPeers: Set<RaftNodeID> = []
    /// Where clients reach each peer, as it says; empty where that is its endpoint.
    package private(set) var clientEndpoints: [RaftNodeID: String] = [:]
    /// Each peer's zone and leader settings, from its latest greeting.
    package private(set) var preferences: [RaftNodeID: LeaderPreference] = [:]
    /// This node's own.
    package var leaderPriority: UInt64
    /// The features that all members have; those that weren't heard of yet count as having none.
    package private(set) var memberFeatures = RaftFeatures()

    private let settings: MemberSettings
    /// This start of the node; not known where the disk had no space to count it.
    private let start: RaftStart
    /// Whether the log had entries then.
    private let hadEntries: Bool
    /// Whether a peer has answered that has taken part in the cluster.
    private var hasMetCluster = false
    /// Where the members' list has each peer.
    private var listed: [RaftNodeID: String]
    /// How peers have greeted that called from elsewhere.
    private var moved: [RaftNodeID: RaftHello] = [:]

    /// The starts of each peer, as it told them last. A greeting of one of these has only come late.
    private var toldStarts: [RaftNodeID: [RaftStart]] = [:]

    private var eligibility: VotingEligibility
    private var verdict = VotingEligibility.Verdict.undecided
    private var isVotingAllowed = false
    /// As of the last `Action.allowVoting`.
    package private(set) var forgottenShards: ForgottenShards = ForgottenShards()
    /// Whether this process has called `NodeIdentity.supersede`.
    private var hasSuperseded: Bool = false
    /// The start of this node that each peer had on record before its last answer.
    private var knownStarts: [RaftNodeID: RaftStart] = [:]

    private var actions: [Action] = []
    /// The identity as the disk has it.
    private var saved: NodeIdentity
    /// What waits for the identity to be written as it is now.
    private var waiting: [Action] = []
    /// What is being written, and what waits for that.
    private var saving: (identity: NodeIdentity, waiting: [Action])?
    private var hasSaveFailed = false
    private var isFileLost: Bool = false

    private static let notConnected = "not connected yet"

    package init(_ opened: OpenedNode, settings: MemberSettings) {
        self.settings = settings
        leaderPriority = settings.leaderPriority
        identity = opened.identity
        saved = opened.identity
        start = opened.start
        hadEntries = opened.recovered.log.lastIndex > 0
        let peers = opened.members.members.filter { $0.nodeID != opened.identity.nodeID }
        endpoints = Dictionary(peers.map { ($0.nodeID, $0.endpoint) }) { first, _ in first }
        listed = endpoints
        outages = endpoints.mapValues { _ in Self.notConnected }
        let settled = opened.identity.knownMembers(settings).members.map(\.nodeID)
        eligibility = VotingEligibility(
            peers: Set(endpoints.keys),
            settledPeers: Set(settled).subtracting([opened.identity.nodeID]),
            isProven: opened.identity.isProven,
            loss: opened.loss)
        actions = peers.map { .connect($0.nodeID, endpoint: $0.endpoint) }
        memberFeatures = commonFeatures()
    }

    /// What is to be done after the changes since the last call.
    package mutating func takeActions() -> [Action] {
        decideOnVoting()
        memberFeatures = commonFeatures()
        if saving == nil, identity == saved, !isFileLost {
            actions += waiting
            waiting = []
        } else if saving == nil, !hasSaveFailed || !waiting.isEmpty {
            actions.append(.save(identity))
            saving = (identity, waiting)
            waiting = []
        }
        defer { actions = [] }
        return actions
    }

    // MARK: Saving

    /// The identity that `Action.save` had is on the disk, or couldn't be written.
    package mutating func saveEnded(isSaved: Bool) {
        guard let ended = saving else { return }
        saving = nil
        hasSaveFailed = !isSaved
        if isSaved { (saved, isFileLost) = (ended.identity, false) }
        actions += ended.waiting.map { action in
            // Who is answered makes promises, and must be recognised should it lose them.
            guard case .answer(let token, let caller, .success) = action,
                saved.incarnation(of: caller) == nil
            else { return action }
            let refusal = Refusal(
                kind: .unavailable,
                message:
                    "node \(identity.nodeID) can't persist its peer records; see its log for the cause"
            )
            return .answer(token: token, caller: caller, .failure(refusal))
        }
    }

    /// The identity's file is damaged or missing: writes it again.
    package mutating func fileWasLost() { isFileLost = true }

    /// Time has passed: a disk that had no space may have some.
    package mutating func retrySaving() { hasSaveFailed = false }

    // MARK: Voting

    /// The time is over for which a start waits for peers that don't answer.
    package mutating func waited() { eligibility.waited() }

    /// Why this node is a learner; nil while it isn't.
    package var learnerReason: String? {
        guard case .learner(let loss) = verdict else { return nil }
        return loss.description
    }

    /// Where the peers are without whose answer this node, whose directory is new, doesn't vote.
    package var awaitedEndpoints: [String] {
        verdict == .undecided ? eligibility.awaitedPeers.sorted().compactMap { endpoints[$0] } : []
    }

    private var hasTakenPart: Bool {
        identity.isProven || hadEntries || hasMetCluster && learnerReason != nil
    }

    /// Whether the cluster has begun without this node.
    package var isLate: Bool {
        identity.firstMajority.map { $0[identity.nodeID] == nil } ?? false
    }

    /// With `new_cluster`, and where nobody in reach knows of an earlier beginning.
    private mutating func beginWithMajority() {
        guard settings.isNewCluster, identity.firstMajority == nil, !hasTakenPart,
            let peers = eligibility.majorityInReach
        else { return }
        identity.learn(
            FirstMajority(nodeCount: identity.members.count) { [identity] member in
                guard member == identity.nodeID || peers[member] != nil else { return nil }
                return identity.incarnation(of: member) ?? peers[member]
            })
        waiting.append(.began(with: peers.keys.sorted()))
    }

    private mutating func decideOnVoting() {
        beginWithMajority()
        if let own = identity.firstMajority?[identity.nodeID] {
            eligibility.isOfFirstMajority = own == identity.incarnation
            if own != identity.incarnation { eligibility.foundOtherIncarnation() }
        }
        let found = eligibility.verdict
        if found != verdict, found != .undecided {
            verdict = found
            identity.isProven = found == .voter
            if case .learner(let loss) = found {
                if loss != .directory { identity.forget() }
                isVotingAllowed = false
                actions.append(.forbidVoting(loss))
            }
        }
        // A node that has voted before may, whatever else a full disk doesn't take.
        guard verdict == .voter, saved.isProven, !saved.hasForgottenAll else { return }
        let forgotten: ForgottenShards = saved.forgottenShards ?? ForgottenShards()
        guard !isVotingAllowed || forgotten != forgottenShards else { return }
        (isVotingAllowed, forgottenShards) = (true, forgotten)
        actions.append(.allowVoting)
    }

    // MARK: Regaining the vote

    /// Whether this node lacks a vote that `VoteRecovery` restores. A new directory's node has to be replaced instead.
    package var isRegainingVote: Bool {
        guard verdict != .learner(.directory) else { return false }
        return identity.hasForgottenAll || saved.hasForgottenAll
            || saved.forgottenShards?.hasReplica(
                on: identity.nodeID, in: identity.membership?.shardPool) == true
    }

    /// The loss must be durable first, or the disk would show the shards as unaffected.
    var mayRegainVote: Bool { isRegainingVote && identity == saved && saving == nil }

    mutating func regainVote(except shards: ForgottenShards) {
        if identity.hasForgottenAll { eligibility.rejoined() }
        identity.hasForgotten = !shards.shards.isEmpty
        identity.forgottenShards = identity.hasForgotten ? shards : nil
    }

    /// Peers hear only of starts that this node will remember.
    private var announcedStart: RaftStart { hasSuperseded ? saved.starts.last ?? start : start }

    /// Whether a peer has accepted this process, and recorded its latest start.
    func knowsStart(_ peer: RaftNodeID) -> Bool {
        guard reaches(peer), let known = knownStarts[peer] else { return false }
        return !hasSuperseded || !known.isKnown || known == identity.starts.last
    }

    /// Greets the peers again that still have the start of another copy on record.
    mutating func announceStart() {
        guard hasSuperseded, saved.starts == identity.starts else { return }
        for peer in endpoints.keys.sorted() where reaches(peer) && !knowsStart(peer) {
            if knownStarts.removeValue(forKey: peer) != nil { actions.append(.reconnect(peer)) }
        }
    }

    // MARK: Stopping

    /// The leader has another entry at `index` than the one that is committed here.
    package mutating func diverged(at index: RaftIndex, from core: RaftCore) {
        guard identity.divergence == nil else { return }
        let reason =
            """
            entry \(index) is committed on node \(identity.nodeID), but node \
            \(core.leader ?? 0), the leader of term \(core.term), has a different entry \
            at that index: a member has lost acknowledged entries, for example because \
            its data directory was replaced with an old copy
            """
        identity.divergence = reason
        waiting.append(.fail(NodeIdentity.diverged(reason)))
    }

    /// An entry of the log is damaged.
    package mutating func logDamaged(_ error: RaftError) {
        identity.mustCheckLog = true
        var error: RaftError = error
        error.isRepairedByRestart = identity.hasOtherVoters(settings)
        waiting.append(.stop(error))
    }

    /// Ends this node, which would otherwise answer clients of the other cluster, or mix the two logs.
    private mutating func claimed(by hello: RaftHello) {
        let claimant = identity.claimant ?? hello.endpoint
        identity.claimant = claimant
        actions.append(.halt)
        waiting.append(.stop(identity.claimed(by: claimant)))
    }

    // MARK: Members

    /// The driver has other members, or these are committed now.
    package mutating func membersChanged(_ members: RaftMembers, isSettled: Bool) {
        // A node that has joined reads first who the members were before.
        guard members.lastNodeID >= identity.nodeID else { return }
        let peers = members.members.filter { $0.nodeID != identity.nodeID }
        for peer in peers {
            if listed.updateValue(peer.endpoint, forKey: peer.nodeID) != peer.endpoint {
                actions.append(.peerMoved(peer.nodeID, endpoint: peer.endpoint))
            }
            connect(to: peer.nodeID, at: peer.endpoint)
            if identity.incarnation(of: peer.nodeID) == nil {
                identity.peers[String(peer.nodeID)] = peer.incarnation
            }
        }
        if let own = members[identity.nodeID]?.incarnation, own != identity.incarnation {
            eligibility.foundOtherIncarnation()
        }
        eligibility.peersChanged(Set(peers.map(\.nodeID)), isSettled: isSettled)
        // Who leaves takes part in the decision until it has fallen.
        guard isSettled else { return }
        // Members that came later than this list are there as well.
        for peer in endpoints.keys.sorted() where members.hasRemoved(peer) {
            endpoints[peer] = nil
            outages[peer] = nil
            secondClusterPeers.remove(peer)
            actions.append(.disconnect(peer))
        }
        identity.peerAddresses = identity.peerAddresses.filter {
            RaftNodeID($0.key).flatMap { endpoints[$0] } != nil
        }
        identity.membership = members
        guard members.hasRemoved(identity.nodeID) else { return }
        waiting.append(.stop(NodeIdentity.removed(identity.nodeID)))
    }

    private mutating func connect(to peer: RaftNodeID, at endpoint: String) {
        guard endpoints[peer] == nil else { return }
        endpoints[peer] = endpoint
        outages[peer] = Self.notConnected
        actions.append(.connect(peer, endpoint: endpoint))
    }

    /// The members as a leader puts them into the log: with the incarnations by which it knows them.
    package func identifying(_ members: RaftMembers) -> RaftMembers {
        members.identified(by: identity.incarnation(of:))
    }

    /// What a new member is told of the others, this node among them.
    package var introductions: [String: NodeIdentity.Introduction] {
        var records = identity.peerRecords
        var incarnations = identity.peers.filter {
            RaftNodeID($0.key).flatMap { endpoints[$0] } != nil
        }
        records[String(identity.nodeID)] = .init(start: announcedStart, features: ownFeatures)
        incarnations[String(identity.nodeID)] = identity.incarnation
        return incarnations.reduce(into: [:]) { all, peer in
            let record = records[peer.key] ?? .init()
            // Leases are a setting, which each has to hear for itself.
            all[peer.key] = .init(
                incarnation: peer.value, start: record.start,
                features: record.features.subtracting(.leases))
        }
    }

    /// The addresses from the peers' latest greetings, including those before this start, in the order of their node IDs.
    package var addresses: [PeerAddresses] {
        endpoints.keys.sorted().compactMap { identity.peerAddresses[String($0)] }
    }

    /// Whether this node has a link to a peer.
    package func reaches(_ peer: RaftNodeID) -> Bool {
        endpoints[peer] != nil && outages[peer] == nil
    }

    private var ownFeatures: RaftFeatures {
        settings.features.union(settings.leaseReads ? .leases : [])
    }

    private func commonFeatures() -> RaftFeatures {
        // Nobody joins who doesn't know how members change, and with it all that is older. The same is asked of founders that
        // come late: else nothing could be used without them, not even their removal.
        let hasChanged = identity.membership != nil || identity.firstMajority != nil
        return endpoints.keys.reduce(ownFeatures) { features, peer in
            let isFounding = identity.members.isEmpty || peer <= identity.members.count
            let unheard: RaftFeatures = isFounding && !hasChanged ? [] : settings.features
            return features.intersection(
                identity.peerRecords[String(peer)]?.features ?? unheard)
        }
    }

    /// The members' list with the endpoints at which this node reaches them, where they are others.
    package func moving(_ members: RaftMembers) -> RaftMembers {
        members.members.reduce(identifying(members)) { members, member in
            let isOwn = member.nodeID == identity.nodeID
            guard isOwn || reaches(member.nodeID),
                let endpoint = isOwn ? settings.endpoint : endpoints[member.nodeID],
                endpoint != member.endpoint
            else { return members }
            return members.changing(member.nodeID, endpoint: endpoint)
        }
    }

    // MARK: Calling

    /// What this node says of itself.
    package var hello: RaftHello {
        var hello = RaftHello(
            clusterID: settings.clusterID, nodeID: identity.nodeID, endpoint: settings.endpoint,
            incarnation: identity.incarnation)
        hello.features = ownFeatures
        hello.leaderPriority = leaderPriority
        hello.members = identity.members
        hello.firstMajority = identity.firstMajority
        hello.hasTakenPart = hasTakenPart
        hello.start = announcedStart
        hello.earlierStarts = saved.starts.filter { $0 != announcedStart }
        hello.clientEndpoint = settings.clientEndpoint
        hello.zone = settings.zone
        hello.leaderZone = settings.leaderZone
        hello.addresses = settings.addresses
        return hello
    }

    /// Whom to greet, so that members which have moved are found: who answers at configured endpoints that no member is known
    /// by, while some are missing; and the others, with the greetings of those that have moved.
    package func greetings(configured: Set<String>) -> [(endpoint: String, hello: RaftHello)] {
        var greetings: [(endpoint: String, hello: RaftHello)] = []
        if !outages.isEmpty {
            greetings = configured.subtracting(endpoints.values).map { ($0, hello) }
        }
        for (moved, hello) in moved where listed[moved] != hello.endpoint {
            let others = endpoints.filter { $0.key != moved && reaches($0.key) }
            greetings += others.values.map { ($0, hello) }
        }
        return greetings
    }

    /// The call of `peer` at `endpoint` was answered.
    ///
    /// - Parameter core: of this node.
    package mutating func answered(
        _ answer: RaftHello, by peer: RaftNodeID, at endpoint: String, core: RaftCore
    ) -> LinkOutcome {
        secondClusterPeers.remove(peer)
        guard answer.nodeID == peer, answer.clusterID == settings.clusterID else {
            let isSuccessor =
                answer.clusterID == settings.clusterID && answer.members.isEmpty
                && answer.nodeID > peer
            outages[peer] =
                isSuccessor
                ? GreetingCheck.succession(of: peer, by: answer.nodeID, at: endpoint)
                : "node \(answer.nodeID) of cluster \"\(answer.clusterID)\" answers at \(endpoint); check the node list"
            return .wrongPeer
        }
        // It knows this node by another directory, though this one has founded its cluster alone.
        if identity.members.count == 1,
            ![0, identity.incarnation].contains(answer.knownIncarnation)
        {
            claimed(by: answer)
            return .stopping
        }
        outages[peer] = check.secondCluster(of: answer)
        guard outages[peer] == nil else {
            secondClusterPeers.insert(peer)
            return .wrongPeer
        }
        if let first = answer.firstMajority { identity.learn(first) }
        if answer.hasTakenPart { hasMetCluster = true }
        endpoints[peer] = endpoint
        clientEndpoints[peer] = answer.clientEndpoint
        preferences[peer] = LeaderPreference(answer)
        identity.peerRecords[String(peer), default: .init()].features = answer.features
        identity.peerAddresses[String(peer)] = PeerAddresses(answer)
        var own = VotingEligibility.Own(hello: hello, term: core.term, lastIndex: core.lastIndex)
        own.hello.earlierStarts = identity.starts
        eligibility.answered(by: peer, answer, own: own)
        knownStarts[peer] = answer.knownStart
        if own.hello.lacks(answer.knownStart) {
            // In one write, because nothing else shows the loss afterward.
            identity.forget()
            identity.supersede(answer.knownStart)
            hasSuperseded = true
        }
        return .open
    }

    /// The link to a peer has ended, or didn't come about.
    package mutating func linkBroke(
        to peer: RaftNodeID, reason: String, isSecondCluster: Bool = false
    ) {
        secondClusterPeers.remove(peer)
        if endpoints[peer] != nil {
            outages[peer] = reason
            if isSecondCluster { secondClusterPeers.insert(peer) }
        }
        eligibility.failedToReach(peer)
    }

    /// A peer has refused this node as one that was removed.
    package mutating func wasRemoved() {
        identity.isRemoved = true
        waiting.append(.stop(NodeIdentity.removed(identity.nodeID)))
    }

    // MARK: Answering

    /// Another node has called. One that wasn't known is recorded durably before it gets its answer.
    ///
    /// - Parameters:
    ///   - token: names the greeting in `Action.answer`.
    ///   - isCallable: whether the endpoint that it gives is one.
    package mutating func greeted(_ caller: RaftHello, token: UInt64, isCallable: Bool) {
        let peer = caller.nodeID
        if let refusal = check.refusal(of: caller) {
            return actions.append(.answer(token: token, caller: peer, .failure(refusal)))
        }
        // It has joined, but nobody joins a cluster of one node without that node.
        guard !endpoints.isEmpty || peer == identity.nodeID else {
            claimed(by: caller)
            let refusal = Refusal(
                kind: .mismatch,
                message:
                    """
                    the node at \(settings.endpoint) now has a different data directory, with \
                    which it has bootstrapped a cluster of its own; that node stops and logs \
                    what to do
                    """
            )
            return actions.append(.answer(token: token, caller: peer, .failure(refusal)))
        }
        if let first = caller.firstMajority { identity.learn(first) }
        waiting.append(.answer(token: token, caller: peer, .success(recognize(caller))))
        guard isCallable else { return }
        moved[peer] = listed[peer] != caller.endpoint ? caller : nil
        connect(to: peer, at: caller.endpoint)
        actions.append(.peerIsUp(peer, endpoint: caller.endpoint))
    }

    /// Notes what a peer says of itself, and returns the answer, with what this node knew of it.
    private mutating func recognize(_ caller: RaftHello) -> RaftHello {
        let peer = caller.nodeID
        let known = identity.incarnation(of: peer)
        var reply = hello
        // Callers match the connections of one process by this.
        reply.start = start
        reply.knownIncarnation = known ?? 0
        if known == nil { identity.peers[String(peer)] = caller.incarnation }
        var record = identity.peerRecords[String(peer)] ?? NodeIdentity.PeerRecord()
        // Another directory counts its own starts.
        if known == nil || known == caller.incarnation {
            reply.knownStart = record.start
            // What gives an old copy away is kept, since the copy may not get this answer.
            if !caller.lacks(record.start) {
                if caller.start.number > record.start.number { record.start = caller.start }
                toldStarts[peer] = caller.earlierStarts
            } else if toldStarts[peer]?.contains(caller.start) != true {
                toldStarts[peer] = [caller.start]
                actions.append(.peerIsOldCopy(peer))
            }
        }
        record.features = caller.features
        preferences[peer] = LeaderPreference(caller)
        identity.peerRecords[String(peer)] = record
        identity.peerAddresses[String(peer)] = PeerAddresses(caller)
        return reply
    }

    /// How one that was removed is refused.
    package func removalNotice(for peer: RaftNodeID) -> Refusal { check.removalNotice(for: peer) }

    private var check: GreetingCheck {
        GreetingCheck(
            identity: identity, settings: settings, endpoints: endpoints, outages: outages,
            hasTakenPart: hasTakenPart)
    }
}
