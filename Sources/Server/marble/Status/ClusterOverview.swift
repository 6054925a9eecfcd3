import MarbleCluster
import MarbleFlight
import MarbleServer
import NIOCore

/// All nodes of a cluster, each as it describes itself.
struct ClusterOverview: Sendable {
    struct Node: Sendable {
        /// As the node that was asked first knows it.
        var member: NodeStatus.Member
        /// nil for a node that doesn't say how it is.
        var status: NodeStatus?
        /// Why it doesn't.
        var failure: ServerError?
        /// Of a node whose Raft loop hangs, so that it can't report its status.
        var health: HealthReport?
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
    private(set) var assessment: ClusterAssessment

    /// Long enough for a leadership transfer to complete.
    private static let transferTime = Duration.milliseconds(300)

    private init(
        clusterID: String, nodes: [Node], endpoint: String,
        _ configuration: FlightClientConfiguration
    ) async {
        self.clusterID = clusterID
        self.nodes = nodes
        assessment = ClusterAssessment(ClusterFacts(clusterID: clusterID, leader: nil, nodes: []))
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
        let judged: ClusterAssessment = ClusterAssessment(ClusterFacts(self))
        assessment = judged
        shards?.adopt(judged)
    }

    /// - Parameter configuration: TLS and credentials, if the nodes want any.
    static func fetch(
        from endpoint: String, _ configuration: FlightClientConfiguration
    ) async throws(ServerError) -> ClusterOverview {
        let overview = try await sample(from: endpoint, configuration)
        guard overview.leader != nil, !overview.assessment.areShardsServed else { return overview }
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
                        var node: Node = Node(member: member, failure: error)
                        if (error.cause as? FlightError)?.code == .deadlineExceeded {
                            node.health = try? await NodeStatus.act(
                                "health", ByteBuffer(), at: member.endpoint, configuration,
                                timeLimit: .seconds(1), as: HealthReport.self)
                        }
                        return node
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

    var findings: ClusterFindings { ClusterFindings(assessment) }

    /// What is wrong, apart from what the table of nodes shows.
    var problems: [String] {
        let expiry: [Finding] = ExpiryExamination(overview: self).findings
        let diagnosed: [String] = (findings.faults + findings.shards + expiry).map {
            $0.remedy == nil ? $0.text : "\($0.text); run marble doctor"
        }
        return findings.root.map(\.text) + diagnosed + findings.lags.map(\.text)
    }
}
