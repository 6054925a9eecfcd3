internal import MarbleCluster

extension BalanceReport {
    /// - Parameters:
    ///   - shards: in the order of their numbers.
    ///   - settings: this node's, which stand in for the leader's.
    ///   - clientEndpoint: where clients reach a member, if that is known.
    init(
        _ state: PlacementState, _ planner: PlacementPlanner, _ assessment: ClusterAssessment,
        shards: [Shard], settings: NodeConfiguration,
        clientEndpoint: (RaftNodeID) -> Endpoint?
    ) {
        let nodes = state.members.members.map { member in
            let id = member.nodeID
            let seen = state.view.nodes[id]
            let isLive = seen?.isLive == true
            let report = seen?.report
            let isWorking: Bool = ![.down, .stalled, .isolated].contains(assessment.state(of: id))
            // The planner counts a node as down until it has a report.
            let known: Node.State =
                switch planner.state(of: id) {
                case .draining: .draining
                case .live where !isWorking, .down where !isWorking: .down
                case _ where isLive && report == nil, .live: .live
                case .down: .down
                case .dead: .dead
                }
            let zone = id == state.nodeID ? settings.zone : report?.zone
            return Node(
                nodeID: id, endpoint: member.endpoint,
                clientEndpoint: clientEndpoint(id)?.description ?? member.endpoint,
                zone: zone?.isEmpty == false ? zone : nil, state: known, isLive: isLive,
                isVoter: member.kind != .learner, isWitness: member.isWitness,
                replicaCount: shards.count { $0.replicas.contains(id) },
                leaderCount: shards.count { $0.leader == id },
                rowCount: report?.shards.reduce(0) { $0 &+ $1.rowCount },
                byteCount: report?.shards.reduce(0) { $0 &+ $1.byteCount },
                diskFreeByteCount: report?.diskFreeByteCount, diskByteCount: report?.diskByteCount,
                repairMilliseconds: assessment.facts[id]?.repairMilliseconds,
                acceptsReplicas: assessment.facts[id]?.acceptsReplicas,
                lastCopies: assessment.facts[id]?.lastCopies)
        }
        // The lists also differ during a split, whose new groups are not among the shards yet.
        let areLeadersPlaced = state.pool?.placements.map {
            $0.map(\.leader) == shards.map(\.leader)
        }
        self.init(
            isDistributed: state.isDistributed, isPaused: state.pool?.isPaused ?? false,
            isBalanced: planner.isBalanced
                && (!state.isDistributed || state.isViewCurrent && areLeadersPlaced == true),
            shardCount: shards.count,
            replicaCount: state.replicaCount ?? settings.shardReplicaCount,
            viewAgeMilliseconds: state.viewAge.map { Int64($0 / .milliseconds(1)) },
            isViewCurrent: state.isViewCurrent, nodes: nodes, shards: shards,
            moves: planner.plannedMoves.filter { $0.shard < shards.count }.map { Move($0, state) },
            problems: ShardFindings(assessment: assessment).problems,
            assessment: AssessmentReport(assessment))
    }
}

extension BalanceReport.Move {
    fileprivate init(_ move: PlannedMove, _ placement: PlacementState) {
        let target = move.to.flatMap { placement.view.nodes[$0]?.report }
        let size = placement.size(of: move.shard)?.byteCount ?? 0
        let (state, copied, total): (State, UInt64, UInt64) =
            switch (move.state, target?[shard: move.shard]) {
            case (.planned, _): (.planned, 0, move.to == nil ? 0 : size)
            case (.copying, let copy?) where copy.copyByteCount > 0:
                (.copying, min(copy.copiedByteCount, copy.copyByteCount), copy.copyByteCount)
            case (.copying, _): (.copying, target?.held[move.shard] == true ? size : 0, size)
            case (.switching, _): (.switching, size, size)
            }
        self.init(
            shard: move.shard, from: move.from, to: move.to, reason: move.reason.rawValue,
            state: state, copiedByteCount: copied, byteCount: total)
    }
}
