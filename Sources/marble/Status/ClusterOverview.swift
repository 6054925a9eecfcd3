import MarbleCluster
import MarbleFlight
import MarbleServer

/// All nodes of a cluster, each as it describes itself.
struct ClusterOverview: Sendable {
    struct Node: Sendable {
        /// As the node that was asked first knows it.
        var member: NodeStatus.Member
        /// nil for a node that doesn't say how it is.
        var status: NodeStatus?
        /// Why it doesn't.
        var failure: ServerError?
        /// Whether it runs and answers, be it with a refusal.
        var isReachable: Bool { status != nil || failure?.isAnswer == true }

        /// As the node itself says, where it answers.
        var kind: String { status?.kind ?? member.kind }

        /// What a node that answers does in the cluster, for people.
        func part(_ status: NodeStatus) -> String {
            let part = kind == "voter" ? status.role : kind
            guard member.isWitness else { return part }
            return part == "follower" ? "witness" : "\(part) (witness)"
        }
    }

    /// The cluster ID that the node which was asked first gives.
    let clusterID: String
    let nodes: [Node]
    /// Nil until the cluster has a partitioned table.
    private(set) var shards: ShardOverview?

    /// Long enough for a leadership transfer to complete.
    private static let transferTime = Duration.milliseconds(300)

    private init(
        clusterID: String, nodes: [Node], endpoint: String,
        _ configuration: FlightClientConfiguration
    ) async {
        self.clusterID = clusterID
        self.nodes = nodes
        var balance: BalanceReport?
        if ownStatuses.contains(where: \.isDistributed) {
            // The leader has the most recent view.
            for source in [leader?.endpoint, endpoint].compactMap(\.self) where balance == nil {
                balance = try? await BalanceReport.fetch(from: source, configuration)
            }
        }
        shards = ShardOverview(
            nodes.compactMap { node in ownStatus(node).map { (node.member, $0) } },
            balance: balance?.isDistributed == true ? balance : nil)
    }

    /// - Parameter configuration: TLS and credentials, if the nodes want any.
    static func fetch(
        from endpoint: String, _ configuration: FlightClientConfiguration
    ) async throws(ServerError) -> ClusterOverview {
        let overview = try await sample(from: endpoint, configuration)
        guard overview.leader != nil, !overview.areShardsAvailable else { return overview }
        // Shard leaders move routinely, and a sample taken during a transfer shows none.
        try? await Task.sleep(for: transferTime)
        return (try? await sample(from: endpoint, configuration)) ?? overview
    }

    private static func sample(
        from endpoint: String, _ configuration: FlightClientConfiguration
    ) async throws(ServerError) -> ClusterOverview {
        let first = try await NodeStatus.fetch(from: endpoint, configuration)
        let nodes = await withTaskGroup(of: Node.self) { tasks in
            for member in first.members {
                tasks.addTask {
                    do throws(ServerError) {
                        let status = try await NodeStatus.fetch(
                            from: member.endpoint, configuration)
                        return Node(member: member, status: status)
                    } catch {
                        return Node(member: member, failure: error)
                    }
                }
            }
            return await tasks.reduce(into: [Node]()) { $0.append($1) }
                .sorted { $0.member.nodeID < $1.member.nodeID }
        }
        return await ClusterOverview(
            clusterID: first.clusterID, nodes: nodes, endpoint: endpoint, configuration)
    }

    /// The answers of the nodes that have the cluster ID and the node ID that are expected of them.
    var ownStatuses: [NodeStatus] { nodes.compactMap(ownStatus) }

    /// A node's answer, if it has the cluster ID and the node ID that are expected of it.
    func ownStatus(_ node: Node) -> NodeStatus? {
        node.status.flatMap { isOwn($0, node.member) ? $0 : nil }
    }

    /// Whether what answers at a member's endpoint is that member.
    func isOwn(_ status: NodeStatus, _ member: NodeStatus.Member) -> Bool {
        status.clusterID == clusterID && status.nodeID == member.nodeID
    }

    /// The highest commit index that any node knows.
    private var commitIndex: Int64 { ownStatuses.map(\.commitIndex).max() ?? 0 }

    /// How many committed entries a node has yet to apply.
    func lag(_ status: NodeStatus) -> Int64 {
        max(0, commitIndex - status.appliedIndex)
    }

    /// The node that leads by its own word, in the latest term that there is.
    var leader: NodeStatus.Leader? {
        let latest = ownStatuses.max { $0.term < $1.term }?.term
        return nodes.first { ownStatus($0)?.role == "leader" && $0.status?.term == latest }
            .map { NodeStatus.Leader(nodeID: $0.member.nodeID, endpoint: $0.member.endpoint) }
    }

    /// What a node says that has met another cluster of this name among the members. Then nothing can be counted.
    private var secondCluster: String? {
        ownStatuses.flatMap(\.problems).first { $0.cause == .secondCluster }?.reason
    }

    /// The members that are to vote.
    private var voters: [Node] { nodes.filter(\.member.isVoter) }

    /// Whether the root is healthy, and every shard is available.
    var isHealthy: Bool { isRootHealthy && areShardsAvailable }

    private var areShardsAvailable: Bool { shards?.isAvailable ?? true }

    /// A node's problems, without those that all nodes of a distributed cluster repeat: of shards, and of nodes that are down.
    func ownProblems(_ status: NodeStatus) -> [NodeStatus.Problem] {
        guard let balance = shards?.balance else { return status.problems }
        let down = balance.nodes.filter { !$0.isLive && status.isReady }
        let repeated = ["shards"] + down.map { "\(HealthComponent.peer($0.endpoint))" }
        return status.problems.filter { !repeated.contains($0.component) }
    }

    /// Whether there is a leader, and a majority of the voters votes and can serve clients.
    private var isRootHealthy: Bool {
        let wellCount = ownStatuses.count(where: { $0.isReady && $0.kind == "voter" })
        return leader != nil && secondCluster == nil && wellCount > voters.count / 2
    }

    /// The voters that answer, vote, can write their logs, and aren't catching up.
    private var workingCount: Int {
        voters.count { node in
            guard node.kind == "voter", let status = ownStatus(node) else { return false }
            return !status.problems.contains { ["log", "state", "vote"].contains($0.component) }
        }
    }

    /// How many voters the cluster can do without.
    private var spareableCount: Int { (voters.count - 1) / 2 }

    /// How many more voters may fail before the cluster stops; none where it has stopped.
    var spareCount: Int {
        leader == nil || secondCluster != nil
            ? 0 : max(0, spareableCount - (voters.count - workingCount))
    }

    /// The same for people.
    var spareText: String {
        guard secondCluster == nil else { return "these nodes aren't one cluster" }
        guard leader != nil else {
            return
                "the cluster can't accept writes: it needs a leader, and \(voters.count - spareableCount) of its \(voters.count) voters"
        }
        let working = "\(workingCount) of \(voters.count) voters are healthy"
        return spareCount == 0
            ? "\(working): the cluster stops if one fails"
            : "\(working): \(spareCount) may fail before the cluster stops"
    }

    /// The nodes that can't be reached, where none of the others has an entry yet: the cluster hasn't begun. Nil for any
    /// other cluster.
    private var missingFounders: String? {
        let missing = nodes.filter { !$0.isReachable }
        guard !missing.isEmpty, !ownStatuses.isEmpty, ownStatuses.allSatisfy({ $0.lastIndex == 0 })
        else { return nil }
        return missing.map { "node \($0.member.nodeID) (\($0.member.endpoint))" }
            .joined(separator: " and ")
    }

    /// Problems that show only when the nodes' answers are compared or counted.
    var problems: [String] { rootProblems + shardProblems }

    private var shardProblems: [String] {
        guard let shards, secondCluster == nil else { return [] }
        let faults =
            shards.placementProblems.map(\.text) + [shards.leaderlessText].compactMap(\.self)
        return faults.map { "\($0); run marble doctor" } + ownStatuses.compactMap(shards.lagText)
    }

    /// The problems that don't concern shards.
    var rootProblems: [String] {
        if let secondCluster { return [secondCluster] }
        var problems: [String] = []
        for node in nodes {
            guard let status = node.status, !isOwn(status, node.member) else { continue }
            problems.append(
                status.clusterID == clusterID
                    ? "node \(node.member.nodeID) identifies itself as node \(status.nodeID): if it has rejoined, replace the old member (marble members replace \(node.member.nodeID) \(status.nodeID)); otherwise, all nodes need the same node list, in the same order"
                    : "node \(node.member.nodeID) belongs to the cluster \"\(status.clusterID)\", not to \"\(clusterID)\": check both nodes' cluster IDs and node lists"
            )
        }
        let ableCount = voters.count(where: { $0.kind == "voter" })
        if leader == nil, let missing = missingFounders {
            problems.append(
                "no leader: a new cluster needs all its nodes to bootstrap; start \(missing). If the cluster has never run, --new-cluster bootstraps it with a majority; if it has run, these nodes have lost their data, and the missing nodes may still have it"
            )
        } else if leader == nil {
            problems.append(
                ableCount > voters.count / 2
                    ? "no leader: a majority of the nodes must run and reach each other; if a majority is permanently lost, see marble recover --help"
                    : "no leader can be elected: only \(ableCount) of \(voters.count) nodes vote; see marble recover --help"
            )
        } else {
            let own = voters.filter { node in node.status.map { isOwn($0, node.member) } ?? true }
            problems += own.filter { $0.kind != "voter" }.map {
                "node \($0.member.nodeID) has lost data and no longer votes; replace it with a new node"
            }
        }
        for status in ownStatuses where status.leader?.nodeID != leader?.nodeID {
            let known = status.leader.map { "node \($0.nodeID)" } ?? "no node"
            problems.append(
                "node \(status.nodeID) reports \(known) as the leader in term \(status.term)")
        }
        if leader != nil, !isRootHealthy {
            problems.append("fewer than a majority of the nodes are voters that are ready")
        }
        return problems
    }
}
