internal import MarbleCluster
internal import MarbleEngine
internal import MarbleFlight

/// What a node knows about the placement of shards at one time. Reading it requires no quorum.
struct PlacementState {
    let nodeID: RaftNodeID
    let members: RaftMembers
    /// Has an element for every member. In an outdated view, only nodes that this node can reach are live.
    let view: ClusterView
    /// Nil if the node has had no view.
    let viewAge: Duration?
    let isViewCurrent: Bool
    /// This node, and the members that it is connected to.
    let reachable: Set<RaftNodeID>
    /// See `NodeContext.staleCopies`.
    let staleCopies: ShardSet
}

extension PlacementState {
    /// Throws while the node is starting.
    init(_ router: LeaderRouter) throws(FlightError) {
        let raft = try router.raft()
        guard let members = raft.shards?.members else {
            throw FlightError(.unavailable, "node \(router.nodeID) is starting; try again")
        }
        let latest = router.directory.view
        let age = latest == nil ? nil : router.directory.viewAge
        let lifetime = ClusterView.lifetime(electionTimeout: router.configuration.electionTimeout)
        let isCurrent = age.map { $0 <= lifetime } ?? false
        let health = raft.health
        reachable = Set(
            members.members.filter { health[.peer($0.endpoint)]?.isHealthy == true }.map(\.nodeID)
                + [router.nodeID])
        var view = ClusterView()
        for id in members.members.map(\.nodeID) {
            var node = latest?.nodes[id] ?? ClusterView.Node(report: nil, isLive: false)
            // A release without placement has shards, but never reports.
            if !isCurrent || node.report == nil && members.shardPool?.placements == nil {
                node.isLive = reachable.contains(id)
            } else if !node.isLive, node.silence < lifetime, reachable.contains(id) {
                // The leader or the member is new, and the first report is on its way.
                (node.report, node.isLive) = (nil, true)
            }
            view.nodes[id] = node
        }
        (nodeID, self.members, self.view) = (router.nodeID, members, view)
        (viewAge, isViewCurrent, staleCopies) = (age, isCurrent, router.node.staleCopies)
    }

    var pool: ShardPool? { members.shardPool }

    /// Whether shards are placed on subsets of the nodes.
    var isDistributed: Bool { pool?.placements != nil }

    /// The number of shards that the tables are divided into.
    var shardCount: Int {
        Self.shardCount(groupCount: pool?.count ?? 0, reported: view.liveReports.map(\.shardCount))
    }

    /// A split doubles the Raft groups before a later entry divides the tables. The new groups are shards only once some node
    /// has applied that entry.
    ///
    /// - Parameter reported: the shard count of each live node's tables, which is 0 if the node has no distributed tables.
    static func shardCount(groupCount: Int, reported: [Int]) -> Int {
        guard let applied = reported.max(), applied > 0 else { return groupCount }
        return min(applied, groupCount)
    }

    /// The cluster's `shard_replicas`; nil without reports.
    var replicaCount: Int? { view.liveReports.map(\.replicaCount).max() }

    /// The reachable members whose state only a `PeerSurvey` can show.
    var unreportedPeers: Set<RaftNodeID> { isViewCurrent ? [] : reachable.subtracting([nodeID]) }

    /// What is wrong with this node's own part in a distributed cluster.
    var localFaults: [String] {
        guard isDistributed else { return [] }
        // The view can still have this node's report from before its copy became stale.
        let orphaned: [Int] = staleShards.filter {
            view.holders(of: $0).allSatisfy { $0 == nodeID }
        }
        let advice: String =
            ShardFindings.restartWarning(
                "this node", lastCopies: view.lastCopies(of: nodeID).shards)
            ?? "restart this node once the other replicas are back"
        let outlooks: [([Int], String)] = [
            (orphaned, "no live node has a current one; \(advice)"),
            (staleShards.filter { !orphaned.contains($0) }, "is being replaced from another node"),
        ]
        let faults: [String] = outlooks.filter { !$0.0.isEmpty }.map {
            "this node's copy of \($0.listed(as: "shard")) is stale, and \($1)"
        }
        return isViewCurrent
            ? faults : ["this node has no recent view of the cluster from a leader"] + faults
    }

    /// Whether a majority of a shard's replicas is live and has the rows on disk.
    func isSecured(_ shard: Int) -> Bool {
        guard let replicas = pool?.placements?[shard].replicas else { return true }
        let count: Int = replicas.count { id in
            guard let node = view.nodes[id], node.isLive else { return false }
            return members[id]?.isWitness == true || node.report?.secured[shard] != false
        }
        return count > replicas.count / 2
    }

    /// The shards that are placed on this node, and whose copy here has missed a write.
    var staleShards: [Int] { staleCopies.intersection(pool?.shards(of: nodeID) ?? []).shards }

    /// The best report of a shard's size: that of a live holder, or else the last one of any holder.
    func size(of shard: Int) -> NodeReport.Shard? {
        let holders = view.nodes.values.filter { $0.report?.held[shard] == true }
        let best = holders.max {
            ($0.isLive ? 1 : 0, $0.report?.appliedIndex ?? 0)
                < ($1.isLive ? 1 : 0, $1.report?.appliedIndex ?? 0)
        }
        return best?.report?[shard: shard]
    }
}
