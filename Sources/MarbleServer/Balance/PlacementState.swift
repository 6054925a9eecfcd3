internal import MarbleCluster
internal import MarbleFlight

/// What a node knows about the placement of shards at one time. Reading it requires no quorum.
struct PlacementState {
    /// A view is outdated after this many election timeouts; nodes request two per timeout.
    private static let viewLifetimeFactor = 3

    let nodeID: RaftNodeID
    let members: RaftMembers
    /// Has an element for every member. In an outdated view, only nodes that this node can reach are live.
    let view: ClusterView
    /// Nil if the node has had no view.
    let viewAge: Duration?
    let isViewCurrent: Bool

    /// Throws while the node is starting.
    init(_ router: LeaderRouter) throws(FlightError) {
        let raft = try router.raft()
        guard let members = raft.shards?.members else {
            throw FlightError(.unavailable, "node \(router.nodeID) is starting; try again")
        }
        let latest = router.directory.view
        let age = latest == nil ? nil : router.directory.viewAge
        let lifetime = router.configuration.electionTimeout * Self.viewLifetimeFactor
        let isCurrent = age.map { $0 <= lifetime } ?? false
        let health = raft.health
        var view = ClusterView()
        for member in members.members {
            let known = latest?.nodes[member.nodeID]
            var node = known ?? ClusterView.Node(report: nil)
            if !isCurrent || known == nil {
                node.isLive =
                    member.nodeID == router.nodeID
                    || health[.peer(member.endpoint)]?.isHealthy == true
            }
            view.nodes[member.nodeID] = node
        }
        (nodeID, self.members, self.view) = (router.nodeID, members, view)
        (viewAge, isViewCurrent) = (age, isCurrent)
    }

    var pool: ShardPool? { members.shardPool }

    /// Whether shards are placed on subsets of the nodes.
    var isDistributed: Bool { pool?.placements != nil }

    /// The cluster's `shard_replicas`; nil without reports.
    var replicaCount: Int? { view.liveReports.map(\.replicaCount).max() }

    /// Has no shards unless the cluster is distributed.
    var diagnosis: ShardDiagnosis {
        ShardDiagnosis(members: members, view: view, replicaCount: replicaCount ?? 1)
    }

    /// The shards whose copy on this node is stale.
    var staleShards: [Int] {
        (view.nodes[nodeID]?.report?.shards ?? []).filter {
            $0.staleIndex > 0 && pool?.shards(of: nodeID)[$0.shard] == true
        }.map(\.shard)
    }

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
