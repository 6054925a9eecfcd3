import MarbleServer

extension ClusterFacts {
    /// What the nodes' own answers show, which needs neither a leader nor a recent version.
    init(_ overview: ClusterOverview) {
        self.init(
            clusterID: overview.clusterID, leader: overview.leader?.id,
            nodes: overview.nodes.map { Node($0, overview) })
        let balance: BalanceReport? = overview.shards?.balance
        (replicaCount, isPaused) = (balance?.replicaCount ?? 1, balance?.isPaused == true)
        shards = (overview.shards?.shards ?? []).map { shard in
            let placed: BalanceReport.Shard? = balance?.shards.first { $0.shard == shard.number }
            return Shard(
                leader: shard.leader?.id,
                placement: placed.map { ($0.replicas, $0.holders, $0.stale) },
                outgoing: placed?.outgoing ?? [])
        }
    }
}

extension ClusterFacts.Node {
    fileprivate init(_ node: ClusterOverview.Node, _ overview: ClusterOverview) {
        let member: NodeStatus.Member = node.member
        self.init(
            id: UInt64(clamping: member.nodeID), endpoint: member.endpoint, isVoter: member.isVoter,
            isWitness: member.isWitness)
        if let status = overview.ownStatus(node) {
            read(status.health)
            root = (status.leader?.id, status.term, status.lastIndex > 0)
            if let lag = overview.shards?.lag(status) { shardLag = (lag.shard, lag.entryCount) }
        } else if let status = node.status {
            presence = .replaced(
                clusterID: status.clusterID, nodeID: UInt64(clamping: status.nodeID))
        } else if let health = node.health, !health.isReady {
            read(health)
        } else {
            let error: String = node.failure?.message ?? "\(endpoint) doesn't answer"
            presence = node.isReachable ? .refusing(error) : .silent(error)
        }
        if isVoter, node.kind != "voter" { symptoms.hasLostVote = true }
        guard let placed = overview.shards?.placement(of: member.nodeID) else { return }
        (isDraining, acceptsReplicas) = (placed.state == .draining, placed.acceptsReplicas ?? true)
        repairMilliseconds = placed.state == .dead ? 0 : placed.repairMilliseconds
        hasReported = placed.isLive && placed.rowCount != nil
        lastCopies = placed.lastCopies ?? []
    }
}

extension NodeStatus.Leader {
    fileprivate var id: UInt64 { UInt64(clamping: nodeID) }
}
