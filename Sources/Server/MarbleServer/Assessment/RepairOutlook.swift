/// Whether and when the cluster restores missing copies by itself, or else what an operator must do.
struct RepairOutlook {
    let text: String
    let isAutomatic: Bool

    private init(_ text: String, isAutomatic: Bool = false) {
        (self.text, self.isAutomatic) = (text, isAutomatic)
    }

    /// - Parameter shards: under-replicated shards that have a quorum.
    init(for shards: [ClusterAssessment.Shard], _ assessment: ClusterAssessment) {
        let facts: ClusterFacts = assessment.facts
        let missing: Set<UInt64> = Set(shards.flatMap(\.missing))
        let failed: [ClusterFacts.Node] = facts.nodes.filter {
            missing.contains($0.id) && Self.action(for: $0, assessment) != nil
        }
        let actions: String = failed.compactMap { Self.action(for: $0, assessment) }
            .joined(separator: ", ")
        let gone: [UInt64] = failed.map(\.id) + missing.filter { facts[$0] == nil }
        func newReplicaCount(_ shard: ClusterAssessment.Shard) -> Int {
            let target: Int = facts.isDistributed ? assessment.replicaCount : 0
            let failedCount: Int = failed.count { shard.replicas.contains($0.id) }
            return max(failedCount, target - shard.replicas.count { !gone.contains($0) })
        }
        let hosts: [UInt64] = facts.nodes.filter {
            assessment.state(of: $0.id).votes && $0.acceptsReplicas && !$0.isWitness
                && !$0.isDraining
        }.map(\.id)
        let lacksHosts: Bool = shards.contains { shard in
            hosts.count { !shard.replicas.contains($0) } < newReplicaCount(shard)
        }
        let needsMoves: Bool = shards.contains { newReplicaCount($0) > 0 }
        let first: String = failed.isEmpty ? "" : "\(actions); "
        if facts.leader == nil {
            self.init("\(first)nothing is rebuilt until the cluster has a leader")
        } else if shards.contains(where: {
            $0.redundancy.copyCount == 0
                && $0.replicas.contains { assessment.state(of: $0) == .damaged }
        }) {
            self.init(
                "\(first)no running node is known to have an intact copy, so restore a backup if the damage persists"
            )
        } else if needsMoves, !facts.isDistributed {
            self.init(
                "\(first)no spare node can take over, so replace a node that is permanently lost with marble members replace"
            )
        } else if needsMoves, lacksHosts {
            self.init(
                "\(first)the replicas can't be rebuilt, because there is no spare node with free disk space: add one"
            )
        } else if needsMoves, facts.isPaused {
            self.init("\(first)nothing is rebuilt until you run marble balance resume")
        } else {
            self = Self.schedule(for: failed, actions: actions)
        }
    }

    private static func schedule(for failed: [ClusterFacts.Node], actions: String) -> RepairOutlook
    {
        if failed.contains(where: { $0.repairMilliseconds == nil && $0.presence == .running }) {
            return RepairOutlook(
                "\(actions); no rebuild is scheduled, but stopping the node schedules one")
        }
        let delays: [Int64] = failed.compactMap(\.repairMilliseconds)
        guard delays.count < failed.count || delays.contains(where: { $0 > 0 }) else {
            return RepairOutlook(
                "the missing copies are being rebuilt automatically; see marble balance",
                isAutomatic: true)
        }
        let time: String =
            delays.count < failed.count
            ? "after repair_after_ms" : "in \(durationText(milliseconds: delays.max() ?? 0))"
        let vote: String =
            failed.contains(where: \.isVoter)
            ? ", but only marble members replace restores a lost voter's vote" : ""
        return RepairOutlook(
            "\(actions); otherwise the replicas are rebuilt on other nodes \(time)\(vote)",
            isAutomatic: true)
    }

    /// What brings a node back; nil if it works, or recovers by itself.
    static func action(for node: ClusterFacts.Node, _ assessment: ClusterAssessment) -> String? {
        switch assessment.state(of: node.id) {
        case .down: "start node \(node.id)"
        case .stalled where node.symptoms.isDiskFull: "free disk space on node \(node.id)"
        case .stalled: "check the disk and the log of node \(node.id)"
        case .isolated: "restore the network of node \(node.id)"
        case .notVoting where !node.symptoms.isRegainingVote:
            node.symptoms.hasLostVote
                ? "replace node \(node.id)" : "check the health of node \(node.id)"
        case .notVoting, .catchingUp, .damaged, .live, .removed: nil
        }
    }
}
