internal import MarbleCluster
internal import MarbleEngine

extension ClusterFacts {
    /// What a node knows without waiting.
    ///
    /// - Parameter answers: of a `PeerSurvey`; they stand in for an outdated view.
    init(
        _ state: PlacementState, _ router: LeaderRouter, own: HealthReport,
        answers: [RaftNodeID: HealthReport?] = [:]
    ) {
        let nodes: [Node] = state.members.members.map { member in
            let id: RaftNodeID = member.nodeID
            var node: Node = Node(
                id: id, endpoint: member.endpoint, isVoter: member.kind == .voter,
                isWitness: member.isWitness)
            let seen: ClusterView.Node? = state.view.nodes[id]
            node.isDraining = state.pool?.draining.contains(id) == true
            node.hasReported = !state.isDistributed || seen?.report != nil
            if state.isDistributed { node.lastCopies = state.view.lastCopies(of: id).shards }
            if state.isViewCurrent, let seen { node.read(seen, state) }
            if id == state.nodeID {
                node.read(own.redacted)
            } else if seen?.isLive != true {
                node.presence = .silent(nil)
            } else if !state.isViewCurrent, let answer = answers[id] {
                if let answer { node.read(answer.redacted) } else { node.presence = .silent(nil) }
            }
            return node
        }
        self.init(clusterID: router.configuration.clusterID, leader: nil, nodes: nodes)
        // A node remembers its leader for a while after it has lost that leader, or the quorum.
        if let known = router.node.raft.leaderID, self[known]?.presence == .running,
            voters.count(where: { $0.presence == .running }) > voters.count / 2
        {
            leader = known
        }
        (replicaCount, isPaused) = (state.replicaCount ?? 1, state.pool?.isPaused == true)
        guard let placements = state.pool?.placements else {
            let leaders: [RaftNodeID?] = (try? router.raft().shards?.leaders) ?? []
            shards = leaders.map { Shard(leader: $0, placement: nil) }
            return
        }
        let reports: [NodeReport] = state.view.liveReports
        shards = placements.prefix(state.shardCount).enumerated().map { number, placement in
            let stale: [RaftNodeID] = reports.filter {
                placement.replicas.contains($0.nodeID) && !$0.held[number]
                    && $0[shard: number]?.staleIndex ?? 0 > 0
            }.map(\.nodeID)
            let hasSwitched: Bool =
                state.view.leader(of: number)?.report.voters.sorted() == placement.replicas
            return Shard(
                leader: state.view.leader(of: number)?.nodeID,
                placement: (placement.replicas, state.view.holders(of: number), stale),
                outgoing: hasSwitched ? [] : placement.outgoing)
        }
    }

    /// Adds what the planner intends to do.
    mutating func read(_ planner: PlacementPlanner, _ state: PlacementState, repairDelay: Duration)
    {
        guard state.isViewCurrent, state.isDistributed else { return }
        for (position, node) in nodes.enumerated() {
            guard let seen = state.view.nodes[node.id] else { continue }
            nodes[position].acceptsReplicas = planner.acceptsReplicas(node.id)
            if [.dead, .draining].contains(planner.state(of: node.id)) {
                nodes[position].repairMilliseconds = 0
            } else if !seen.isWorking {
                let left: Duration = repairDelay - max(seen.silence, seen.stalledTime)
                // A stalled node that is overdue is one that the planner keeps.
                nodes[position].repairMilliseconds =
                    left > .zero ? Int64(left / .milliseconds(1)) : nil
            }
        }
    }
}

extension ClusterFacts.Node {
    /// Reports are not simultaneous, so a busy cluster always shows some lag.
    private static let toleratedLagEntryCount: UInt64 = 100_000

    fileprivate mutating func read(
        _ seen: ClusterView.Node, _ state: PlacementState
    ) {
        guard let report = seen.report else { return }
        symptoms = HealthReport.Symptoms(report.condition)
        isEligible = report.isEligible
        disk = (report.diskFreeByteCount, report.diskByteCount)
        let newest: RaftIndex =
            state.view.nodes.values.compactMap(\.report?.appliedIndex).max() ?? 0
        isBehind = newest - report.appliedIndex > Self.toleratedLagEntryCount
    }
}
