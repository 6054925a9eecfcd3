/// Explains the conditions of an assessment's shards.
struct ShardFindings {
    let assessment: ClusterAssessment

    private var facts: ClusterFacts { assessment.facts }

    /// One for each condition that a shard is in, the most severe first.
    var problems: [ShardProblem] {
        ShardProblem.Condition.allCases.compactMap { condition in
            let affected: [ClusterAssessment.Shard] = assessment.shards.filter {
                $0.conditions.contains(condition)
            }
            guard !affected.isEmpty else { return nil }
            let nodes: [UInt64] = Set(affected.flatMap { culprits(of: condition, $0) }).sorted()
            var problem: ShardProblem = ShardProblem(
                condition: condition, shards: affected.map(\.number), nodes: nodes,
                text: text(condition, affected), remedy: "")
            (problem.remedy, problem.automatic) = remedy(condition, affected, nodes)
            return problem
        }
    }

    var findings: [Finding] {
        problems.map { problem in
            let isOutage: Bool = problem.condition.isOutage || problem.condition == .noLeader
            return Finding(
                severity: isOutage ? .problem : .warning,
                subject: isOutage || facts.isDistributed ? "shards" : "copies",
                text: problem.text, remedy: problem.remedy, automatic: problem.automatic)
        }
    }

    /// Nil for a healthy shard.
    func reason(for shard: ClusterAssessment.Shard) -> String? {
        shard.conditions.first.map { text($0, [shard]) }
    }

    private func culprits(of condition: ShardProblem.Condition, _ shard: ClusterAssessment.Shard)
        -> [UInt64]
    {
        switch condition {
        case .noQuorum, .noLeader:
            (shard.missing + shard.outgoing).filter { !assessment.state(of: $0).votes }
        case .noHolder, .underReplicated: shard.missing
        case .unreported: shard.replicas.filter(assessment.isUnreported)
        }
    }

    private func text(_ condition: ShardProblem.Condition, _ shards: [ClusterAssessment.Shard])
        -> String
    {
        var groups: [[String]: Set<UInt64>] = [:]
        for shard in shards {
            for id in culprits(of: condition, shard) {
                groups[predicate(of: id, in: shard), default: []].insert(id)
            }
        }
        var causes: [String] = groups.map { predicate, ids in
            let names: String = ids.sorted().map { id in
                facts[id].map { "\(id) (\($0.endpoint))" } ?? "\(id)"
            }.joined(separator: ", ")
            return ids.count == 1
                ? "node \(names) \(predicate[0])" : "nodes \(names) \(predicate[1])"
        }.sorted()
        if condition == .underReplicated, facts.isDistributed,
            shards.contains(where: { $0.replicas.count < assessment.replicaCount })
        {
            causes.append("fewer than \(assessment.replicaCount) replicas are placed")
        }
        let effect: String = effect(condition, shards.map(\.number))
        return causes.isEmpty ? effect : "\(effect): \(causes.joined(separator: "; "))"
    }

    /// In the singular and the plural.
    private func predicate(of id: UInt64, in shard: ClusterAssessment.Shard) -> [String] {
        func be(_ rest: String) -> [String] { ["is \(rest)", "are \(rest)"] }
        func have(_ rest: String) -> [String] { ["has \(rest)", "have \(rest)"] }
        return switch assessment.state(of: id) {
        case .removed: have("been removed")
        case .down: be("down")
        case .stalled: facts[id]?.symptoms.isDiskFull == true ? have("a full disk") : be("stalled")
        case .isolated: be("cut off from the leader")
        case .notVoting: be("not voting")
        case _ where assessment.isUnreported(id): have("not reported to the leader")
        case _ where shard.stale.contains(id): have("a stale copy")
        case .catchingUp: be("catching up")
        case .damaged: have("damaged files")
        case .live: have("no copy yet")
        }
    }

    private func effect(_ condition: ShardProblem.Condition, _ shards: [Int]) -> String {
        let have: String = shards.listed(as: "shard", "has", "have")
        let them: String = shards.count == 1 ? "it" : "them"
        let leaderless: String =
            shards.count == assessment.shards.count ? "no shard has a leader" : "\(have) no leader"
        return switch condition {
        case .noHolder: "\(have) no current copy on a live node, so reads of \(them) fail"
        case .noQuorum: "\(have) no quorum, so streams and large commits to \(them) fail"
        case .noLeader: "\(leaderless), so writes to partitioned tables wait or fail"
        case .underReplicated: "\(shards.listed(as: "shard", "is", "are")) under-replicated"
        case .unreported: "the state of \(shards.listed(as: "shard")) is not known yet"
        }
    }

    private func remedy(
        _ condition: ShardProblem.Condition, _ shards: [ClusterAssessment.Shard], _ nodes: [UInt64]
    ) -> (String, isAutomatic: Bool?) {
        switch condition {
        case .underReplicated:
            let outlook: RepairOutlook = RepairOutlook(for: shards, assessment)
            return (outlook.text, outlook.isAutomatic)
        case .noLeader, .unreported:
            return (
                "each shard needs a majority of its replicas; if this persists, start the nodes that are down, and check the network between the nodes and their disks",
                nil
            )
        case .noHolder, .noQuorum:
            let members: [ClusterFacts.Node] = nodes.compactMap { facts[$0] }
            guard !members.isEmpty else {
                return ("shards of removed nodes are recovered automatically", true)
            }
            var steps: [String] = members.compactMap { RepairOutlook.action(for: $0, assessment) }
            if condition == .noHolder {
                steps += restarts(of: Set(shards.flatMap(\.stale)).sorted())
            }
            let rejoining: [UInt64] = members.filter(\.symptoms.isRegainingVote).map(\.id)
            if steps.isEmpty, condition == .noQuorum, !rejoining.isEmpty {
                steps.append(
                    "only a quorum can restore a lost vote, so if this persists, stop \(rejoining.listed(as: "node")) permanently"
                )
            }
            if steps.isEmpty { steps = ["check the logs of these nodes"] }
            let lost: [UInt64] = nodes.filter {
                [.down, .notVoting].contains(assessment.state(of: $0))
            }
            if !lost.isEmpty {
                steps.append(
                    "if \(lost.listed(as: "node", "is", "are")) permanently lost and stopped, run marble recover --endpoint HOST:PORT --lost \(lost.map { String($0) }.joined(separator: ","))"
                )
            }
            return (steps.joined(separator: "; "), false)
        }
    }

    /// Which of the nodes with stale copies to restart, so that they replay their logs, and which to keep running.
    private func restarts(of stale: [UInt64]) -> [String] {
        let safe: [UInt64] = stale.filter { facts[$0]?.lastCopies.isEmpty != false }
        // After one restart, another node can be left with a last copy.
        let advice: String =
            safe.count > 1
            ? "restart one of \(safe.listed(as: "node")) if the copy stays stale, and run marble doctor again before the next"
            : "restart \(safe.listed(as: "node")) if the copy stays stale"
        return (safe.isEmpty ? [] : [advice]) + stale.compactMap { facts[$0]?.restartWarning }
    }

    /// Nil if the node has no last copies.
    static func restartWarning(_ node: String, lastCopies: [Int]) -> String? {
        guard !lastCopies.isEmpty else { return nil }
        return
            "do not restart \(node), which has the last copy of \(lastCopies.listed(as: "shard")) only in memory"
    }
}
