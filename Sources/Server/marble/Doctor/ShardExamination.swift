import MarbleServer

/// Gives advice on how leaders and rows are spread over the shards.
struct ShardExamination: Sendable {
    private static let subject = "shards"
    /// A shard with more than this multiple of the mean number of rows is skewed.
    private static let skewFactor = 3.0
    /// Skew doesn't matter in a shard with fewer rows than this.
    private static let skewRowCountMin = 100_000.0

    var overview: ClusterOverview
    var shards: ShardOverview
    /// By node ID.
    var metrics: [Int64: NodeMetrics]

    var findings: [Finding] {
        let placement: [Finding] =
            shards.balance.map { PlacementExamination(balance: $0).findings } ?? []
        return placement + [unevenLeaders, skewedRows].compactMap(\.self)
    }

    /// Leaders are expected to be uneven while a node is down or catching up, while shards move, and with a leader zone.
    private var unevenLeaders: Finding? {
        let statuses = overview.ownStatuses
        guard statuses.count == overview.nodes.count, shards.leaderless.isEmpty,
            statuses.allSatisfy({
                $0.settings[NodeSetting.leaderZone.rawValue, default: ""].isEmpty
            }),
            shards.balance.map({ $0.moves.isEmpty && !$0.isPaused }) ?? true,
            statuses.allSatisfy({ $0.isReady && $0.health.failures.isEmpty }),
            overview.findings.lags.isEmpty
        else { return nil }
        // The root's learners lead shards only in a distributed cluster.
        let counts = overview.nodes
            .filter { ($0.kind == "voter" || shards.balance != nil) && !$0.member.isWitness }
            .map { (nodeID: $0.member.nodeID, count: shards.leaderCount(of: $0.member.nodeID)) }
        guard let most = counts.map(\.count).max(), let fewest = counts.map(\.count).min(),
            most - fewest > 1
        else { return nil }
        let list = counts.map { "\($0.count) on node \($0.nodeID)" }.joined(separator: ", ")
        return .warning(
            Self.subject,
            "shard leaders are spread unevenly although all nodes are healthy: \(list)",
            "leaders move back automatically after a restart or a membership change; if this persists, check the disk, network and log of the node with the fewest"
        )
    }

    /// The rows of each shard.
    private var samples: [(shard: String, value: Double)] {
        if let balance = shards.balance {
            return balance.shards.map { (String($0.shard), Double($0.rowCount ?? 0)) }
        }
        // Every node with tables has all shards; the one that has applied the most is current.
        let found =
            overview.ownStatuses.sorted { $0.appliedIndex > $1.appliedIndex }
            .compactMap { metrics[$0.nodeID]?["shard_rows"] }
            .first { $0.contains { $0.value > 0 } } ?? []
        return found.compactMap { sample in sample.labels["shard"].map { ($0, sample.value) } }
    }

    private var skewedRows: Finding? {
        let samples = samples
        let total = samples.reduce(0) { $0 + $1.value }
        guard let largest = samples.max(by: { $0.value < $1.value }),
            largest.value >= Self.skewRowCountMin,
            largest.value > Self.skewFactor * total / Double(shards.shards.count),
            let percent = Int(exactly: (100 * largest.value / total).rounded())
        else { return nil }
        return .warning(
            Self.subject,
            "rows are skewed: shard \(largest.shard), one of \(shards.shards.count), holds \(percent)% of the rows of partitioned tables",
            "copy the table to one whose partition key has many evenly used values, such as the whole primary key; write to a table without a key over several streams, because each stream writes to one shard"
        )
    }
}
