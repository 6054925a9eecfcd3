import MarbleServer

/// Gives advice on the zones, moves and retained logs of a distributed cluster.
struct PlacementExamination: Sendable {
    private static let subject = "shards"

    var balance: BalanceReport

    var findings: [Finding] {
        [retainedLogs, singleZone, missingZones, progress].compactMap(\.self)
            + balance.nodes.compactMap(state)
    }

    private var retainedLogs: Finding? {
        let shards = balance.shards.filter { !$0.isSecured }.map(\.shard)
        guard !shards.isEmpty else { return nil }
        return .warning(
            Self.subject,
            "logs are retained and keep growing, because fewer than a majority of the replicas of \(shards.listed(as: "shard")) are live and have the rows on disk",
            "bring back or recover those replicas, and watch the nodes' free disk space until then")
    }

    private var dataNodes: [BalanceReport.Node] {
        balance.nodes.filter { !$0.isWitness && $0.state != .dead && $0.state != .draining }
    }

    /// The shards that lose their quorum together with one zone.
    private var singleZone: Finding? {
        let zones = Dictionary(balance.nodes.map { ($0.nodeID, $0.zone) }) { first, _ in first }
        var exposed: [String: [Int]] = [:]
        for shard in balance.shards where shard.replicas.count > 2 {
            let own = shard.replicas.compactMap { zones[$0] ?? nil }
            for zone in Set(own) where 2 * own.count(where: { $0 == zone }) >= shard.replicas.count
            {
                exposed[zone, default: []].append(shard.shard)
            }
        }
        guard !exposed.isEmpty else { return nil }
        let texts = exposed.sorted { $0.key < $1.key }.map { zone, shards in
            "\(shards.listed(as: "shard", "has", "have")) at least half of the replicas in zone \"\(zone)\""
        }
        return .warning(
            "zones", "the failure of one zone can stop writes: \(texts.joined(separator: "; "))",
            balance.moves.contains { $0.reason == "zone" }
                ? "replicas are being moved to other zones; see marble balance"
                : "run data nodes in at least three zones")
    }

    private var missingZones: Finding? {
        let unzoned = dataNodes.filter { $0.zone == nil && $0.isLive }.map(\.nodeID)
        guard !unzoned.isEmpty, dataNodes.contains(where: { $0.zone != nil }) else { return nil }
        return .warning(
            "zones",
            "\(unzoned.listed(as: "node", "has", "have")) no zone although other nodes do; a node without a zone counts as a zone of its own",
            "set zone on all nodes")
    }

    private var progress: Finding? {
        guard balance.isPaused else {
            return balance.isViewCurrent && balance.problems.isEmpty
                ? .good("balance", balance.summary) : nil
        }
        return .warning(
            "balance",
            "balancing is paused, so lost replicas are not rebuilt and nodes can't be drained",
            "run marble balance resume")
    }

    private func state(of node: BalanceReport.Node) -> Finding? {
        let replicas =
            node.replicaCount == 1 ? "1 shard replica" : "\(node.replicaCount) shard replicas"
        switch node.state {
        case .live, .down: return nil
        case .dead:
            return .warning(
                "node \(node.nodeID)",
                node.replicaCount == 0
                    ? "the node is considered dead, and has no shard replicas left"
                    : "the node is considered dead, and still has \(replicas)",
                "start or repair the node, or remove it with marble members remove \(node.nodeID)")
        case .draining:
            return .warning(
                "node \(node.nodeID)", "the node is being drained, and has \(replicas) left",
                "marble members remove \(node.nodeID) shows the progress and completes the removal")
        }
    }
}
