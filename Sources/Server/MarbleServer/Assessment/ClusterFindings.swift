/// Puts an assessment into words.
package struct ClusterFindings {
    /// Nodes answer at slightly different times, so a busy cluster always shows some lag.
    private static let toleratedLagEntryCount: Int64 = 1000

    private let assessment: ClusterAssessment

    private var facts: ClusterFacts { assessment.facts }

    package init(_ assessment: ClusterAssessment) { self.assessment = assessment }

    /// Everything that is wrong, the problems before the warnings.
    var all: [Finding] {
        let found: [Finding] =
            root + shards + faults + lags + facts.nodes.flatMap(checks) + diskSpace
        return found.filter { $0.severity == .problem } + found.filter { $0.severity != .problem }
    }

    // MARK: Summaries

    package var votersText: String {
        let count: Int = facts.voters.count
        guard assessment.secondCluster == nil else { return "these nodes aren't one cluster" }
        guard facts.leader != nil else {
            return
                "the cluster can't accept writes: it needs a leader, and \(count / 2 + 1) of its \(count) voters"
        }
        let working: String = "\(assessment.workingVoterCount) of \(count) voters are healthy"
        // Damage on every node leaves no spare copy, although the cluster may survive a failure.
        if assessment.root.copyCount == 0,
            facts.nodes.contains(where: { assessment.state(of: $0.id) == .damaged })
        {
            return "\(working), but no node is known to have all tables intact"
        }
        return assessment.root.spareCount == 0
            ? "\(working): the cluster stops if one fails"
            : "\(working): \(assessment.root.spareCount) may fail before the cluster stops"
    }

    package var copiesText: String {
        let worst: ClusterAssessment.Redundancy = assessment.worst
        let shard: Int? = assessment.shards.map(\.redundancy.copyCount).min()
        let copies: String =
            shard.map {
                "\(assessment.root.copyCount) of ordinary tables, \($0) of the weakest shard"
            }
            ?? "\(worst.copyCount)"
        return "current copies: \(copies); further node failures tolerated: \(worst.spareCount)"
    }

    /// A warning if a fault has reduced the redundancy.
    package var copies: Finding {
        let isReduced: Bool =
            facts.leader == nil || !assessment.brokenLinks.isEmpty
            || facts.voters.contains { assessment.state(of: $0.id) != .live }
            || assessment.shards.contains { !$0.missing.isEmpty }
            || !assessment.shardsLackingNodes.isEmpty
        return Finding(severity: isReduced ? .warning : .good, subject: "copies", text: copiesText)
    }

    // MARK: The cluster

    /// What shows when the nodes' views of the root are compared or counted.
    package var root: [Finding] {
        if let text = assessment.secondCluster { return [.problem("cluster", text, nil)] }
        var texts: [String] = []
        for node in facts.nodes {
            guard case .replaced(let clusterID, let id) = node.presence else { continue }
            texts.append(
                clusterID == facts.clusterID
                    ? "node \(node.id) identifies itself as node \(id): if it has rejoined, replace the old member (marble members replace \(node.id) \(id)); otherwise, all nodes need the same node list, in the same order"
                    : "node \(node.id) belongs to the cluster \"\(clusterID)\", not to \"\(facts.clusterID)\": check both nodes' cluster IDs and node lists"
            )
        }
        if facts.leader == nil { texts.append(leaderlessText) }
        for node in facts.nodes {
            guard let root = node.root, root.leader != facts.leader else { continue }
            let known: String = root.leader.map { "node \($0)" } ?? "no node"
            texts.append("node \(node.id) reports \(known) as the leader in term \(root.term)")
        }
        if facts.leader != nil, !assessment.isRootHealthy {
            texts.append("fewer than a majority of the nodes are voters that are ready")
        }
        return texts.map { .problem("cluster", $0, nil) }
    }

    private var leaderlessText: String {
        let silent: [String] = facts.nodes.compactMap {
            if case .silent = $0.presence { "node \($0.id) (\($0.endpoint))" } else { nil }
        }
        let logs: [Bool] = facts.nodes.compactMap { $0.root?.hasEntries }
        if !silent.isEmpty, !logs.isEmpty, !logs.contains(true) {
            return
                "no leader: a new cluster needs all its nodes to bootstrap; start \(silent.joined(separator: " and ")). If the cluster has never run, --new-cluster bootstraps it with a majority; if it has run, these nodes have lost their data, and the missing nodes may still have it"
        }
        let ableCount: Int = facts.voters.count { !$0.symptoms.hasLostVote }
        return ableCount > facts.voters.count / 2
            ? "no leader: a majority of the nodes must run and reach each other; if a majority is permanently lost, see marble recover --help"
            : "no leader can be elected: only \(ableCount) of \(facts.voters.count) nodes vote; see marble recover --help"
    }

    package var shards: [Finding] {
        guard assessment.secondCluster == nil else { return [] }
        return ShardFindings(assessment: assessment).findings + lackOfNodes
    }

    private var lackOfNodes: [Finding] {
        let count: Int = assessment.shardsLackingNodes.count
        guard count > 0 else { return [] }
        let subject: String = count == 1 ? "1 shard is" : "\(count) shards are"
        let nodes: String =
            assessment.replicaCount == 1 ? "1 data node" : "\(assessment.replicaCount) data nodes"
        return [
            Finding.warning(
                "shards",
                "\(subject) under-replicated: shard_replicas is \(facts.replicaCount), but only \(nodes) can store replicas",
                "add data nodes, or lower shard_replicas on all nodes"
            ).repaired(automatically: false)
        ]
    }

    package var lags: [Finding] {
        facts.nodes.compactMap { node in
            guard let lag = node.shardLag, lag.entryCount > Self.toleratedLagEntryCount else {
                return nil
            }
            return .warning(
                "shards",
                "node \(node.id) is \(lag.entryCount) entries behind in shard \(lag.shard)",
                "if the lag doesn't shrink, check that node's disk and network")
        }
    }

    // MARK: Partial failures

    /// The faults of running nodes, and of the links between them.
    package var faults: [Finding] {
        facts.nodes.filter { $0.presence == .running }.flatMap {
            [stall($0), damage($0), lostVote($0)].compactMap(\.self)
        } + links
    }

    private func stall(_ node: ClusterFacts.Node) -> Finding? {
        guard let cause = node.symptoms.stall else { return nil }
        let time: String = durationText(milliseconds: node.symptoms.stalledMilliseconds)
        let action: String = RepairOutlook.action(for: node, assessment) ?? "check the node's log"
        return Finding.problem(
            "node \(node.id)", "node \(node.id) has been stalled for \(time): \(cause)",
            "\(action), or replace the node; it resumes once the cause is gone"
        ).repaired(automatically: false)
    }

    private func groups(of node: ClusterFacts.Node) -> [ClusterAssessment.Shard] {
        assessment.shards.filter { $0.replicas.contains(node.id) }
    }

    private func damage(_ node: ClusterFacts.Node) -> Finding? {
        let count: Int = node.symptoms.damagedFileCount
        guard count > 0 else { return nil }
        let hasSource: Bool =
            assessment.root.copyCount > 0
            && groups(of: node).allSatisfy { $0.redundancy.copyCount > 0 }
        return Finding.problem(
            "node \(node.id)", "node \(node.id) has \(count) damaged file\(count == 1 ? "" : "s")",
            hasSource
                ? "the node fetches the data from another node; if this persists, check its disk, its log and transfer_bytes_per_second"
                : "no running node is known to have an intact copy: start any node that is down, and see \"A table is damaged\" in docs/operations/troubleshooting.md before you restore a backup; marble store verify DATA_DIR names the files"
        ).repaired(automatically: hasSource)
    }

    private func lostVote(_ node: ClusterFacts.Node) -> Finding? {
        guard node.symptoms.isRegainingVote else {
            guard node.symptoms.hasLostVote, facts.leader != nil else { return nil }
            return Finding.problem(
                "cluster",
                "node \(node.id) has lost data and no longer votes; replace it with a new node", nil
            ).repaired(automatically: false)
        }
        let hasQuorums: Bool = facts.leader != nil && groups(of: node).allSatisfy(\.isAvailable)
        return Finding.warning(
            "node \(node.id)", "node \(node.id) has lost data, and is regaining its vote",
            hasQuorums
                ? "the node votes again once it has caught up, unless a leader runs version 0.3 or earlier"
                : "this needs a quorum without the node: start the other nodes, or see marble recover --help"
        ).repaired(automatically: hasQuorums)
    }

    private var links: [Finding] {
        assessment.brokenLinks.compactMap { from, to in
            let isMutual: Bool = assessment.brokenLinks.contains { $0 == (to, from) }
            guard !isMutual || from < to else { return nil }
            let text: String =
                isMutual
                ? "node \(from) and node \(to) can't reach each other directly"
                : "node \(from) can't reach node \(to) directly"
            let endpoints: [String] = [from, to].map { facts[$0]?.endpoint ?? "" }
            return Finding.warning(
                "link", text,
                "check the firewalls and routes from \(endpoints[0]) to \(endpoints[1]) and back; until then, their traffic depends on another node to relay it"
            ).repaired(automatically: false)
        }
    }

    // MARK: Single nodes

    package var diskSpace: [Finding] {
        facts.nodes.flatMap { node -> [Finding] in
            guard let disk = node.disk, disk.byteCount > 0, node.presence == .running else {
                return []
            }
            return Finding.disk(
                "node \(node.id)", freeByteCount: Double(disk.freeByteCount),
                byteCount: Double(disk.byteCount))
        }
    }

    /// A node's absence, or its unhealthy components.
    package func checks(of node: ClusterFacts.Node) -> [Finding] {
        let subject: String = "node \(node.id)"
        switch node.presence {
        case .replaced: return []
        case .refusing(let error): return [.problem(subject, error, nil)]
        case .silent(let error):
            return [
                Finding.problem(
                    subject, error ?? "node \(node.id) is down or unreachable",
                    remedy(
                        forSilent: node,
                        first:
                            "check that the node is running and not frozen, then run marble doctor --config with its settings on its machine"
                    )
                ).repaired(automatically: false)
            ]
        case .running:
            return failures(of: node.id).map {
                Finding(
                    severity: node.health?.isReady == false ? .problem : .warning, subject: subject,
                    text: "\($0.name): \($0.reason)")
            }
        }
    }

    /// Adds how to replace a voter, whose vote the cluster never moves by itself. Without a leader, no replacement is possible.
    package func remedy(forSilent node: ClusterFacts.Node, first: String) -> String {
        guard node.isVoter, facts.leader != nil else { return first }
        let learners: [UInt64] = facts.nodes.filter { (other: ClusterFacts.Node) -> Bool in
            guard !other.isVoter, !other.isDraining else { return false }
            return other.isWitness == node.isWitness && assessment.state(of: other.id) == .live
        }.map(\.id)
        let command: String = "marble members replace \(node.id)"
        let replacement: String =
            learners.isEmpty
            ? "join a new node, and give it the vote with \(command) NEW-ID"
            : "give its vote to a learner with \(command) LEARNER (\(learners.listed(as: "node", "is", "are")) ready)"
        return "\(first); if it is permanently lost, \(replacement)"
    }

    /// A node's unhealthy components, without those that every node repeats: placed shards, and peers that are down.
    package func failures(of id: UInt64) -> [(name: String, reason: String)] {
        guard let health = facts[id]?.health else { return [] }
        var repeated: [String] = facts.isDistributed ? ["shards"] : []
        for peer in facts.nodes where health.isReady {
            if case .silent = peer.presence { repeated.append("peer \(peer.endpoint)") }
        }
        return health.failures.filter { !repeated.contains($0.name) }
    }
}
