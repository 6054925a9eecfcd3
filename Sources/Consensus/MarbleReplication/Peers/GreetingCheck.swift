internal import MarbleRaft

/// Whether a node that calls can be a peer, by its greeting and what this node knows.
struct GreetingCheck {
    typealias Refusal = PeerRecords.Refusal

    let identity: NodeIdentity
    let settings: MemberSettings
    /// Where each peer is reached.
    let endpoints: [RaftNodeID: String]
    /// Why there is no link to a peer; the others have one.
    let outages: [RaftNodeID: String]
    /// Whether this node has voted or followed in its cluster.
    let hasTakenPart: Bool

    /// Why a node belongs to another cluster of this name; nil where nothing shows that.
    func secondCluster(of hello: RaftHello) -> String? {
        let differs: Bool
        switch (identity.firstMajority, hello.firstMajority) {
        case (let own?, let other?): differs = other.contradicts { own[$0] }
        case (nil, let other?):
            // A node that has never voted may have lost the directory with which its cluster has begun.
            differs =
                hasTakenPart
                && other.contradicts {
                    $0 != identity.nodeID || identity.isProven ? identity.incarnation(of: $0) : nil
                }
        // The other one finds out by the answer, unless that says that it was removed.
        case (_?, nil):
            let isUnknownFounder =
                !hello.members.isEmpty
                && identity.incarnation(of: hello.nodeID) != hello.incarnation
            differs =
                isUnknownFounder && hello.hasTakenPart
                && identity.membership?.hasRemoved(hello.nodeID) == true
        case (nil, nil): differs = false
        }
        guard differs else { return nil }
        return
            """
            there are two clusters named "\(settings.clusterID)", each with its own \
            data: \(settings.endpoint) belongs to one and \(hello.endpoint) to the \
            other. This can happen when new_cluster is set on a node that has lost its \
            data directory. The clusters won't merge; stop the nodes of the unwanted \
            cluster, and let them join the other with empty directories (run marble \
            recover first if that cluster has no majority)
            """
    }

    /// What to do where a new node runs at the endpoint of a member.
    static func succession(of old: RaftNodeID, by new: RaftNodeID, at endpoint: String)
        -> String
    {
        """
        node \(new) now runs at \(endpoint), the former endpoint of node \(old); \
        replace the old node: marble members replace \(old) \(new)
        """
    }

    /// How one that was removed is refused.
    func removalNotice(for peer: RaftNodeID) -> Refusal {
        Refusal(
            kind: .removed,
            message: "node \(peer) was removed from cluster \"\(settings.clusterID)\"")
    }

    /// Nil if the caller can be a peer. A peer that is known may have moved; an unknown one must
    /// have the same node list, or two parts of a cluster could each elect a leader.
    func refusal(of hello: RaftHello) -> Refusal? {
        func mismatch(_ message: String) -> Refusal { Refusal(kind: .mismatch, message: message) }
        guard hello.clusterID == settings.clusterID else {
            return mismatch(
                "\(hello.endpoint) is a node of cluster \"\(hello.clusterID)\", but this node (\(settings.endpoint)) belongs to \"\(settings.clusterID)\"; check both nodes' cluster ID and node list"
            )
        }
        guard hello.versionMin <= RaftHello.version, RaftHello.version <= hello.versionMax else {
            return mismatch(
                """
                \(hello.endpoint) supports versions \(hello.versionMin) to \
                \(hello.versionMax) of the Raft wire format, but this node uses version \
                \(RaftHello.version); upgrade the older of the two
                """
            )
        }
        // It has joined at the endpoint of a member that has lost its directory, and calls itself.
        if hello.nodeID == identity.nodeID, hello.incarnation == identity.incarnation,
            let old = endpoints.filter({ $0.value == settings.endpoint }).keys.min()
        {
            return mismatch(Self.succession(of: old, by: identity.nodeID, at: settings.endpoint))
        }
        // Before a removal, which is of that cluster alone. A node without peers stops instead.
        if !endpoints.isEmpty, let reason = secondCluster(of: hello) {
            return Refusal(kind: .secondCluster, message: reason)
        }
        let (own, membership) = (identity.members, identity.membership)
        let isKnown = identity.incarnation(of: hello.nodeID) != nil
        let isMember = endpoints[hello.nodeID] != nil
        if let membership, membership.hasRemoved(hello.nodeID) {
            return removalNotice(for: hello.nodeID)
        }
        // Hearing of another start, the node would take itself for an old copy later, and lose its vote.
        if let endpoint = endpoints[hello.nodeID], endpoint != hello.endpoint,
            outages[hello.nodeID] == nil, hello.start.isKnown,
            let start = identity.peerRecords[String(hello.nodeID)]?.start, start.isKnown,
            start != hello.start
        {
            return mismatch(
                """
                node \(hello.nodeID) runs at \(endpoint), so the data directory at \
                \(hello.endpoint) is a copy of that node's; stop the node that uses the \
                copy, and remove the copy
                """
            )
        }
        // A member that came while this node was away: its leader, perhaps, from which it will hear so.
        let lastKnown = membership?.lastNodeID ?? UInt64(own.count)
        if hello.nodeID > lastKnown, hello.members.isEmpty, hello.features.contains(.members) {
            return nil
        }
        let isFounding = hello.nodeID > 0 && hello.nodeID <= own.count
        let agrees =
            membership != nil || own.isEmpty || !isFounding
            ? isMember
            : hello.members.isEmpty
                ? isMember && (isKnown || own[Int(hello.nodeID) - 1] == hello.endpoint)
                : isKnown ? hello.members.count == own.count : hello.members == own
        guard !isMember || !agrees else { return nil }
        let theirs =
            hello.members.isEmpty
            ? "" : ", and that node's list is (\(hello.members.joined(separator: ", ")))"
        return mismatch(
            "node \(hello.nodeID) at \(hello.endpoint) isn't a peer in the node list of \(settings.endpoint) (\(own.joined(separator: ", ")))\(theirs); all nodes need the same list in the same order"
        )
    }
}
