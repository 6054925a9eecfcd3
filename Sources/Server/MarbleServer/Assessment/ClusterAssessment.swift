internal import MarbleFlight

/// The judgement of a cluster that all tools present. It is a pure function of the facts, which mention no table.
package struct ClusterAssessment: Sendable {
    /// What a node contributes, from least to most.
    enum NodeState: String {
        case removed, down, stalled
        /// It runs, but is cut off from the leader.
        case isolated
        case catchingUp = "catching_up"
        case notVoting = "not_voting"
        case damaged, live

        var votes: Bool { self == .live || self == .damaged }
        /// Which of a damaged node's copies are intact is unknown, so none counts.
        var hasCopies: Bool { self == .live || self == .notVoting }
        var isRunning: Bool { self != .down && self != .removed }
    }

    /// What is left of a Raft group.
    package struct Redundancy: Sendable {
        /// The intact copies that follow the log, including those of learners.
        package var copyCount: Int
        /// How many further nodes, chosen in the worst way, can fail while reads and writes continue.
        package var spareCount: Int
    }

    package struct Shard: Sendable {
        let number: Int
        let replicas: [UInt64]
        let outgoing: [UInt64]
        let stale: [UInt64]
        /// The replicas that don't vote, or lack an intact, current copy.
        package let missing: [UInt64]
        let leader: UInt64?
        /// The most severe first; empty for a healthy shard.
        let conditions: [ShardProblem.Condition]
        /// False without a quorum or a copy. An election counts only if shards aren't distributed.
        let isAvailable: Bool
        package let redundancy: Redundancy
    }

    /// Larger groups get a lower bound instead of a search through all combinations of failures.
    private static let searchedVoterCountMax: Int = 9

    let facts: ClusterFacts
    /// What a node reports that has met another cluster of this name. Then nothing can be counted.
    let secondCluster: String?
    /// The number of replicas that each shard should have, and can have in a cluster of this size.
    let replicaCount: Int
    /// Between running nodes.
    let brokenLinks: [(from: UInt64, to: UInt64)]
    /// Of the catalog and the ordinary tables.
    package private(set) var root: Redundancy = Redundancy(copyCount: 0, spareCount: 0)
    package private(set) var shards: [Shard] = []
    private let states: [UInt64: NodeState]

    package init(_ facts: ClusterFacts) {
        self.facts = facts
        secondCluster = facts.nodes.compactMap(\.health).flatMap(\.components.values)
            .filter { $0.cause == ErrorReason.secondCluster.rawValue }.compactMap(\.reason).min()
        replicaCount = min(
            facts.replicaCount, facts.nodes.count { !$0.isWitness && !$0.isDraining })
        states = Dictionary(facts.nodes.map { ($0.id, Self.state(of: $0, facts)) }) { $1 }
        brokenLinks = facts.nodes.filter { $0.presence == .running }.flatMap { node in
            node.symptoms.brokenLinks.filter { facts[$0]?.presence == .running }
                .map { (node.id, $0) }
        }
        let everywhere: [UInt64] = facts.nodes.filter { !$0.isWitness }.map(\.id)
        root = redundancy(voters: facts.voters.map(\.id), holders: everywhere)
        shards = facts.shards.enumerated().map { judge($1, number: $0, everywhere: everywhere) }
    }

    // MARK: Verdicts

    func state(of id: UInt64) -> NodeState { states[id] ?? .removed }

    /// Whether a node works well enough to count toward a quorum that it belongs to.
    package func canVote(_ id: UInt64) -> Bool { state(of: id).votes }

    /// Whether the root and every shard serve reads and writes.
    package var isHealthy: Bool { isRootHealthy && areShardsServed }

    package var areShardsServed: Bool { shards.allSatisfy { $0.isAvailable && $0.leader != nil } }

    var isRootHealthy: Bool {
        let readyCount: Int = facts.voters.count {
            state(of: $0.id).votes && $0.health?.isReady != false
        }
        return facts.leader != nil && secondCluster == nil && readyCount > facts.voters.count / 2
    }

    var workingVoterCount: Int { facts.voters.count { state(of: $0.id).votes } }

    /// The placed shards that have fewer replicas than `shard_replicas`, because the cluster has too few data nodes.
    ///
    /// They have no condition for it, because no move or repair can change it, and `marble balance --wait` would never end.
    var shardsLackingNodes: [Shard] {
        guard facts.isDistributed, replicaCount < facts.replicaCount else { return [] }
        return shards.filter { $0.replicas.count < facts.replicaCount }
    }

    /// The shards with a quorum that have fewer working replicas than `shard_replicas`, whatever the cause.
    var underReplicatedShardCount: Int {
        let lacking: Set<Int> = Set(shardsLackingNodes.map(\.number))
        return shards.count {
            $0.conditions.contains(.underReplicated)
                || $0.isAvailable && lacking.contains($0.number)
        }
    }

    /// The minimum over the root and all shards.
    package var worst: Redundancy {
        shards.map(\.redundancy).reduce(root) {
            Redundancy(
                copyCount: min($0.copyCount, $1.copyCount),
                spareCount: min($0.spareCount, $1.spareCount))
        }
    }

    // MARK: Rules

    private static func state(of node: ClusterFacts.Node, _ facts: ClusterFacts) -> NodeState {
        guard node.presence == .running, !node.fails("raft") else { return .down }
        if node.symptoms.stall != nil || node.fails("log") { return .stalled }
        if node.fails("leader"), let leader = facts.leader.flatMap({ facts[$0] }),
            node.fails("peer \(leader.endpoint)") || leader.fails("peer \(node.endpoint)")
        {
            return .isolated
        }
        if node.isBehind || node.fails("state") { return .catchingUp }
        if !node.isEligible || node.fails("vote") || node.symptoms.hasLostVote
            || node.symptoms.isRegainingVote
        {
            return .notVoting
        }
        return node.symptoms.damagedFileCount > 0 ? .damaged : .live
    }

    private func judge(_ shard: ClusterFacts.Shard, number: Int, everywhere: [UInt64]) -> Shard {
        let isPlaced: Bool = shard.placement != nil
        let replicas: [UInt64] = shard.placement?.replicas ?? facts.voters.map(\.id)
        let holders: [UInt64] = shard.placement?.holders ?? everywhere
        // A move also needs a quorum of the former voters. Any of the replicas may be the new one.
        let former: [[UInt64]] =
            shard.outgoing.isEmpty
            ? [] : replicas.map { new in replicas.filter { $0 != new } + shard.outgoing }
        let isLed: Bool = shard.leader.map { state(of: $0).isRunning } ?? false
        let hasQuorum: Bool = isQuorate(replicas) && (isLed || former.allSatisfy(isQuorate))
        var left: Redundancy = redundancy(voters: replicas, holders: holders)
        for voters in former {
            left.spareCount = min(
                left.spareCount, redundancy(voters: voters, holders: holders).spareCount)
        }
        let leader: UInt64? = shard.leader.flatMap {
            hasQuorum && state(of: $0).isRunning ? $0 : nil
        }
        let missing: [UInt64] = replicas.filter {
            state(of: $0) != .live || !holders.contains($0) && facts[$0]?.isWitness == false
        }
        var conditions: [ShardProblem.Condition] = []
        if isPlaced, replicas.contains(where: isUnreported) {
            conditions = [hasQuorum ? .unreported : .noQuorum]
        } else if isPlaced {
            if !holders.map(state).contains(where: \.isRunning) { conditions.append(.noHolder) }
            if !hasQuorum { conditions.append(.noQuorum) }
        }
        if conditions.isEmpty {
            if leader == nil { conditions.append(.noLeader) }
            if hasQuorum, !missing.isEmpty || isPlaced && replicas.count < replicaCount {
                conditions.append(.underReplicated)
            }
        }
        return Shard(
            number: number, replicas: replicas, outgoing: shard.outgoing,
            stale: shard.placement?.stale ?? [],
            missing: missing, leader: leader, conditions: conditions,
            isAvailable: isPlaced ? !conditions.contains(where: \.isOutage) : leader != nil,
            redundancy: left)
    }

    /// A node that is behind in applying still votes.
    private func isQuorate(_ voters: [UInt64]) -> Bool {
        voters.map(state).count { $0.votes || $0 == .catchingUp } > voters.count / 2
    }

    func isUnreported(_ id: UInt64) -> Bool {
        facts[id]?.hasReported == false && ![.down, .stalled, .isolated].contains(state(of: id))
    }

    private func redundancy(voters: [UInt64], holders: [UInt64]) -> Redundancy {
        let copies: [UInt64] = holders.filter { state(of: $0).hasCopies }
        guard facts.leader != nil, secondCluster == nil else {
            return Redundancy(copyCount: copies.count, spareCount: 0)
        }
        let working: [UInt64] = voters.filter { state(of: $0).votes }
        let spareCount: Int = min(
            spareVotes(among: working, quorum: voters.count / 2 + 1),
            copies.count(where: voters.contains) - 1)
        return Redundancy(copyCount: copies.count, spareCount: max(0, spareCount))
    }

    /// How many voters can fail while one of the others still has direct links to a quorum. A relay doesn't count,
    /// because it may be the node that fails.
    private func spareVotes(among working: [UInt64], quorum: Int) -> Int {
        let broken: [(Int, Int)] = brokenLinks.compactMap { link in
            guard let from = working.firstIndex(of: link.from) else { return nil }
            return working.firstIndex(of: link.to).map { (from, $0) }
        }
        guard !broken.isEmpty, working.count <= Self.searchedVoterCountMax else {
            return working.count - quorum - broken.count
        }
        var linked: [Int] = working.map { _ in ~0 }
        for (from, to) in broken {
            linked[from] &= ~(1 << to)
            linked[to] &= ~(1 << from)
        }
        let leaderless: [Int] = (0..<1 << working.count).filter { (survivors: Int) in
            !working.indices.contains { (leader: Int) in
                let reached: Int = survivors & linked[leader]
                return reached & (1 << leader) != 0 && reached.nonzeroBitCount >= quorum
            }
        }
        return working.count - (leaderless.map(\.nonzeroBitCount).max() ?? 0) - 1
    }
}
