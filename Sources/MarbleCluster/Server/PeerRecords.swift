internal import MarbleFlight
internal import MarbleRaft

/// What a node knows of its peers: who they are, where, and how they do.
struct PeerRecords {
    var identity: NodeIdentity
    /// The identity as the disk has it.
    var saved: NodeIdentity
    var eligibility: VotingEligibility
    /// The last verdict on whether this node may vote that was acted on.
    private var verdict = VotingEligibility.Verdict.undecided
    var health: [RaftNodeID: HealthStatus]
    /// Where each peer is reached: as it says itself, until then as the node list says.
    var endpoints: [RaftNodeID: String]
    /// Where clients reach each peer, as it says; empty where that is its endpoint.
    var clientEndpoints: [RaftNodeID: String] = [:]
    var priorities: [RaftNodeID: UInt64] = [:]
    /// Where the members' list has each peer.
    var listed: [RaftNodeID: String]
    /// How peers have greeted that called from elsewhere.
    var moved: [RaftNodeID: RaftHello] = [:]
    var metrics: [RaftNodeID: RaftPeerMetrics]

    /// - Parameter peers: their endpoints.
    init(
        _ opened: OpenedNode, _ peers: [RaftNodeID: String],
        metrics: [RaftNodeID: RaftPeerMetrics]
    ) {
        identity = opened.identity
        saved = opened.identity
        eligibility = VotingEligibility(
            peers: Set(peers.keys), isProven: opened.identity.isProven, loss: opened.loss)
        health = peers.mapValues { _ in .unhealthy(reason: "not connected yet") }
        endpoints = peers
        listed = peers
        self.metrics = metrics
    }

    static func endpoints(
        of members: RaftMembers, without nodeID: RaftNodeID
    ) -> [RaftNodeID: String] {
        var endpoints: [RaftNodeID: String] = [:]
        for member in members.members where member.nodeID != nodeID {
            endpoints[member.nodeID] = member.endpoint
        }
        return endpoints
    }

    // MARK: Members

    /// The features that all members have; those that weren't heard of yet count as having none.
    func memberFeatures(own: RaftFeatures) -> RaftFeatures {
        // Nobody joins who doesn't know how members change, and with it all that is older.
        let hasChanged = identity.membership != nil
        return endpoints.keys.reduce(own) { features, peer in
            let isFounding = identity.members.isEmpty || peer <= identity.members.count
            let unheard: RaftFeatures = isFounding && !hasChanged ? [] : .own
            return features.intersection(
                identity.peerRecords[String(peer)]?.features ?? unheard)
        }
    }

    /// The members' list with the endpoints at which this node reaches them, where they are others.
    func moving(_ members: RaftMembers, own: (id: RaftNodeID, endpoint: String)) -> RaftMembers {
        members.members.reduce(members) { members, member in
            let isOwn = member.nodeID == own.id
            guard isOwn || health[member.nodeID] == .healthy,
                let endpoint = isOwn ? own.endpoint : endpoints[member.nodeID],
                endpoint != member.endpoint
            else { return members }
            return members.changing(member.nodeID, endpoint: endpoint)
        }
    }

    /// Whom to greet, so that members which have moved are found: who answers at configured endpoints that no member is known
    /// by, while some are missing; and the others, with the greetings of those that have moved.
    func greetings(
        own: RaftHello, configured: Set<String>
    ) -> [(endpoint: String, hello: RaftHello)] {
        var greetings: [(endpoint: String, hello: RaftHello)] = []
        if health.values.contains(where: { $0 != .healthy }) {
            greetings = configured.subtracting(endpoints.values).map { ($0, own) }
        }
        for (moved, hello) in moved where listed[moved] != hello.endpoint {
            let others = endpoints.filter { $0.key != moved && health[$0.key] == .healthy }
            greetings += others.values.map { ($0, hello) }
        }
        return greetings
    }

    /// Forgets who doesn't belong to the group any more.
    mutating func settle(_ members: RaftMembers) {
        endpoints = endpoints.filter { !members.hasRemoved($0.key) }
        health = health.filter { !members.hasRemoved($0.key) }
        identity.membership = members
    }

    // MARK: This node

    /// Applies `change`, and returns whether this node may vote, where that is another verdict than the last one.
    mutating func change(
        _ change: (inout VotingEligibility) -> Void
    ) -> VotingEligibility.Verdict? {
        change(&eligibility)
        guard eligibility.verdict != verdict else { return nil }
        verdict = eligibility.verdict
        switch verdict {
        case .voter: identity.isProven = true
        case .learner(let loss) where loss != .directory:
            identity.isProven = false
            identity.hasForgotten = true
        case .undecided, .learner: break
        }
        return verdict
    }

    /// Why this node is a learner; nil while it isn't.
    var learnerReason: String? {
        guard case .learner(let loss) = verdict else { return nil }
        return loss.description
    }

    // MARK: Greetings

    /// How a member refuses one that was removed.
    static let removed = FlightStatusCode.notFound

    static func removalNotice(for peer: RaftNodeID, clusterID: String) -> FlightError {
        FlightError(removed, "node \(peer) was removed from cluster \"\(clusterID)\"")
    }

    /// Throws unless the sender can be a peer. A peer that is known may have moved; an unknown one must
    /// have the same node list, or two parts of a cluster could each elect a leader.
    func check(
        _ hello: RaftHello, clusterID: String, ownEndpoint: String
    ) throws(FlightError) {
        guard hello.clusterID == clusterID else {
            throw FlightError(
                .failedPrecondition,
                "\(hello.endpoint) is a node of cluster \"\(hello.clusterID)\", but this node (\(ownEndpoint)) belongs to \"\(clusterID)\"; check both nodes' cluster ID and node list"
            )
        }
        guard hello.versionMin <= RaftHello.version, RaftHello.version <= hello.versionMax else {
            throw FlightError(
                .failedPrecondition,
                "\(hello.endpoint) speaks versions \(hello.versionMin) to \(hello.versionMax) of the Raft wire format, this node version \(RaftHello.version); upgrade the older of the two"
            )
        }
        let (own, membership) = (identity.members, identity.membership)
        let isKnown = identity.incarnation(of: hello.nodeID) != nil
        let isMember = endpoints[hello.nodeID] != nil
        if let membership, membership.hasRemoved(hello.nodeID) {
            throw Self.removalNotice(for: hello.nodeID, clusterID: clusterID)
        }
        // Hearing of another start, the node would take itself for an old copy later, and lose its vote.
        if let endpoint = endpoints[hello.nodeID], endpoint != hello.endpoint,
            health[hello.nodeID] == .healthy, hello.start.isKnown,
            let start = identity.peerRecords[String(hello.nodeID)]?.start, start.isKnown,
            start != hello.start
        {
            throw FlightError(
                .failedPrecondition,
                "node \(hello.nodeID) runs at \(endpoint), so the data directory of the one at \(hello.endpoint) is a copy of that node's; stop this one, and remove the copy"
            )
        }
        // A member that came while this node was away: its leader, perhaps, from which it will hear so.
        let lastKnown = membership?.lastNodeID ?? UInt64(own.count)
        if hello.nodeID > lastKnown, hello.members.isEmpty, hello.features.contains(.members) {
            return
        }
        let isFounding = hello.nodeID > 0 && hello.nodeID <= own.count
        let agrees =
            membership != nil || own.isEmpty || !isFounding
            ? isMember
            : hello.members.isEmpty
                ? isMember && (isKnown || own[Int(hello.nodeID) - 1] == hello.endpoint)
                : isKnown ? hello.members.count == own.count : hello.members == own
        guard isMember, agrees else {
            let theirs =
                hello.members.isEmpty
                ? "" : ", and that node's list is (\(hello.members.joined(separator: ", ")))"
            throw FlightError(
                .failedPrecondition,
                "node \(hello.nodeID) at \(hello.endpoint) isn't a peer in the node list of \(ownEndpoint) (\(own.joined(separator: ", ")))\(theirs); all nodes need the same list in the same order"
            )
        }
    }

    /// Whether a node that `check` accepts belongs to another cluster of the same name: it has joined, but nobody joins
    /// a cluster of one node without that node.
    func isOfAnotherCluster(caller hello: RaftHello) -> Bool {
        endpoints.isEmpty && hello.nodeID != identity.nodeID
    }

    /// The same of one that has answered, and knows this node by another directory, though this one has founded its
    /// cluster alone.
    func isOfAnotherCluster(answering hello: RaftHello) -> Bool {
        identity.members.count == 1 && ![0, identity.incarnation].contains(hello.knownIncarnation)
    }

    /// Notes what a peer says of itself, and adds to the answer what this node knows of it.
    ///
    /// - Returns: whether the disk doesn't know the peer yet.
    mutating func recognize(_ hello: RaftHello, _ reply: inout RaftHello) -> Bool {
        let peer = hello.nodeID
        let known = identity.incarnation(of: peer)
        reply.knownIncarnation = known ?? 0
        if known == nil { identity.peers[String(peer)] = hello.incarnation }
        var record = identity.peerRecords[String(peer)] ?? NodeIdentity.PeerRecord()
        // Another directory counts its own starts.
        if known == nil || known == hello.incarnation {
            reply.knownStart = record.start
            if hello.start.number > record.start.number { record.start = hello.start }
        }
        record.features = hello.features
        priorities[peer] = hello.leaderPriority
        identity.peerRecords[String(peer)] = record
        return saved.incarnation(of: peer) == nil
    }
}
