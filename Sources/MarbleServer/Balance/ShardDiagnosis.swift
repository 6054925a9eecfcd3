internal import MarbleCluster

/// Judges the shards of a distributed cluster from the nodes' reports, and explains what is wrong with them.
struct ShardDiagnosis {
    /// What a replica contributes to its shard.
    enum ReplicaState {
        /// It votes, and has a current copy unless it is a witness.
        case current
        /// It votes, but its copy has missed a write.
        case stale
        /// It votes, but has no copy yet.
        case empty
        /// It runs, but has lost durable state, is stopping, or has a full disk.
        case ineligible
        case down
        /// It is no longer a member, and the planner has yet to replace it.
        case removed
        case unreported
    }

    struct Shard {
        var number: Int
        var replicas: [RaftNodeID: ReplicaState]
        var holders: [RaftNodeID]
        var leader: RaftNodeID?
        var isSecured: Bool
        /// The most severe first; empty for a healthy shard.
        var conditions: [ShardProblem.Condition] = []

        var isAvailable: Bool { !conditions.contains(where: \.isOutage) }

        func nodes(_ state: ReplicaState) -> [RaftNodeID] {
            replicas.filter { $0.value == state }.keys.sorted()
        }
    }

    let shards: [Shard]
    private let members: RaftMembers
    /// The number of replicas that each shard should have, and can have in a cluster of this size.
    private let replicaCount: Int

    /// - Parameter replicaCount: the cluster's `shard_replicas`.
    init(members: RaftMembers, view: ClusterView, replicaCount: Int) {
        let pool = members.shardPool
        let usableCount = members.members.count {
            !$0.isWitness && pool?.draining.contains($0.nodeID) != true
        }
        let target = min(replicaCount, usableCount)
        self.members = members
        self.replicaCount = target
        shards = (pool?.placements ?? []).enumerated().map { number, placement in
            var shard = Self.observe(number, placement, members, view)
            shard.conditions = Self.conditions(of: shard, replicaCount: target)
            return shard
        }
    }

    private static func observe(
        _ number: Int, _ placement: ShardPlacement, _ members: RaftMembers, _ view: ClusterView
    ) -> Shard {
        var replicas: [RaftNodeID: ReplicaState] = [:]
        var securedCount = 0
        for id in placement.replicas {
            guard let member = members[id], let node = view.nodes[id], node.isLive else {
                replicas[id] = members[id] == nil ? .removed : .down
                continue
            }
            if member.isWitness || node.report?.secured[number] != false { securedCount += 1 }
            replicas[id] =
                switch node.report {
                case nil: .unreported
                case let report? where !report.isEligible: .ineligible
                case let report? where member.isWitness || report.held[number]: .current
                case let report?: report[shard: number]?.staleIndex ?? 0 > 0 ? .stale : .empty
                }
        }
        return Shard(
            number: number, replicas: replicas, holders: view.holders(of: number),
            leader: view.leader(of: number)?.nodeID, isSecured: securedCount > replicas.count / 2)
    }

    private static func conditions(of shard: Shard, replicaCount: Int) -> [ShardProblem.Condition] {
        let votingCount = shard.replicas.values.count {
            ![.down, .removed, .ineligible].contains($0)
        }
        let hasQuorum = votingCount > shard.replicas.count / 2
        guard shard.nodes(.unreported).isEmpty else { return [hasQuorum ? .unreported : .noQuorum] }
        var conditions: [ShardProblem.Condition] = []
        if shard.holders.isEmpty { conditions.append(.noHolder) }
        if !hasQuorum { conditions.append(.noQuorum) }
        guard conditions.isEmpty else { return conditions }
        if shard.leader == nil { conditions.append(.noLeader) }
        if shard.nodes(.current).count < max(shard.replicas.count, replicaCount) {
            conditions.append(.underReplicated)
        }
        return conditions
    }

    // MARK: Explanations

    /// One problem for each condition that a shard is in, the most severe first.
    var problems: [ShardProblem] {
        ShardProblem.Condition.allCases.compactMap { condition in
            let affected = shards.filter { $0.conditions.contains(condition) }
            return affected.isEmpty ? nil : problem(condition, of: affected)
        }
    }

    /// Nil for a healthy shard.
    func reason(for shard: Shard) -> String? {
        shard.conditions.first.map { problem($0, of: [shard]).text }
    }

    private func problem(_ condition: ShardProblem.Condition, of shards: [Shard]) -> ShardProblem {
        let numbers = shards.map(\.number)
        let states: [ReplicaState] =
            switch condition {
            case .noQuorum, .noLeader: [.down, .removed, .ineligible]
            case .noHolder, .underReplicated: [.down, .removed, .ineligible, .stale, .empty]
            case .unreported: [.unreported]
            }
        var nodes: [ReplicaState: [RaftNodeID]] = [:]
        for state in states { nodes[state] = Set(shards.flatMap { $0.nodes(state) }).sorted() }
        var causes = states.compactMap { cause($0, nodes[$0] ?? []) }
        if condition == .underReplicated,
            shards.contains(where: { $0.replicas.count < replicaCount })
        {
            causes.append("fewer than \(replicaCount) replicas are placed")
        }
        let effect = Self.effect(condition, numbers)
        return ShardProblem(
            condition: condition, shards: numbers, nodes: Set(nodes.values.joined()).sorted(),
            text: causes.isEmpty ? effect : "\(effect): \(causes.joined(separator: "; "))",
            remedy: Self.remedy(condition, down: nodes[.down] ?? [], stale: nodes[.stale] ?? []))
    }

    private static func effect(_ condition: ShardProblem.Condition, _ shards: [Int]) -> String {
        let have = shards.listed(as: "shard", "has", "have")
        let them = shards.count == 1 ? "it" : "them"
        return switch condition {
        case .noHolder: "\(have) no current copy on a live node, so reads of \(them) fail"
        case .noQuorum: "\(have) no quorum, so writes to \(them) fail"
        case .noLeader: "\(have) no leader, so writes to \(them) wait"
        case .underReplicated: "\(shards.listed(as: "shard", "is", "are")) under-replicated"
        case .unreported: "the state of \(shards.listed(as: "shard")) is not known yet"
        }
    }

    private func cause(_ state: ReplicaState, _ nodes: [RaftNodeID]) -> String? {
        guard !nodes.isEmpty else { return nil }
        let names = nodes.map { id in members[id].map { "\(id) (\($0.endpoint))" } ?? "\(id)" }
        let subject = (nodes.count == 1 ? "node " : "nodes ") + names.joined(separator: ", ")
        let (be, have) = nodes.count == 1 ? ("is", "has") : ("are", "have")
        return switch state {
        case .current: nil
        case .stale: "\(subject) \(have) a stale copy"
        case .empty: "\(subject) \(have) no copy yet"
        case .ineligible: "\(subject) can't vote (lost data, full disk or shutdown)"
        case .down: "\(subject) \(be) down"
        case .removed: "\(subject) \(have) been removed"
        case .unreported: "\(subject) \(have) not reported to the leader"
        }
    }

    private static func remedy(
        _ condition: ShardProblem.Condition, down: [RaftNodeID], stale: [RaftNodeID]
    ) -> String {
        let start = "start \(down.listed(as: "node"))"
        let recover =
            "if \(down.listed(as: "node", "is", "are")) permanently lost, run marble recover --endpoint HOST:PORT --lost \(down.map { String($0) }.joined(separator: ","))"
        switch condition {
        case .noHolder where down.isEmpty && !stale.isEmpty:
            return
                "restart \(stale.listed(as: "node")), one at a time; a stale copy can become current from the shard's log at startup"
        case .noHolder where !stale.isEmpty:
            return
                "\(start), then restart \(stale.listed(as: "node")) if the copy stays stale; \(recover)"
        case .noHolder where !down.isEmpty, .noQuorum where !down.isEmpty:
            return "\(start); \(recover)"
        case .underReplicated where !down.isEmpty:
            return
                "\(start); otherwise the replicas are rebuilt after repair_after_ms, if another node can store them"
        case .underReplicated:
            return "the missing copies are rebuilt automatically; see marble balance"
        case .noHolder:
            return
                "shards of removed nodes are recovered automatically; otherwise check the logs of these nodes"
        case .noQuorum:
            return
                "shards of removed nodes are recovered automatically; stop a node that has lost its data, and run marble recover --endpoint HOST:PORT --lost with its ID"
        case .noLeader, .unreported:
            return "if this persists, check the network between the nodes and their disks"
        }
    }
}
