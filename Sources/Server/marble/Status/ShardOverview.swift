import MarbleCluster
import MarbleJSON
import MarbleServer

/// The shards of a cluster, combined from what each node reports about its replicas.
struct ShardOverview: Sendable {
    struct Shard: Sendable {
        var number: Int64
        var group: Int64
        /// The latest term that any node knows.
        var term: Int64
        /// The highest commit index that any node knows.
        var commitIndex: Int64
        /// The node that reports itself as the leader in `term`.
        var leader: NodeStatus.Leader?
    }

    /// The committed entries of one shard that a node doesn't have yet.
    struct Lag: Sendable {
        var shard: Int64
        var entryCount: Int64
    }

    /// In ascending order of their numbers; never empty.
    let shards: [Shard]
    /// Nil unless the shards are distributed.
    private(set) var balance: BalanceReport?

    /// Returns nil if no node reports a shard.
    ///
    /// - Parameters:
    ///   - nodes: the members that answered.
    ///   - balance: of a distributed cluster.
    init?(_ nodes: [(member: NodeStatus.Member, status: NodeStatus)], balance: BalanceReport?) {
        self.balance = balance
        var shards: [Int64: Shard] = [:]
        // All replicas of a shard may be down.
        for number in (balance?.shards ?? []).indices {
            shards[Int64(number)] = Shard(
                number: Int64(number), group: Int64(ShardPool.groupID(ofShard: number)), term: 0,
                commitIndex: 0)
        }
        for (member, status) in nodes {
            for (number, replica) in status.shards {
                // The groups that a split has created are not shards until the tables are divided.
                if let balance, number >= Int64(balance.shardCount) { continue }
                var shard =
                    shards[number]
                    ?? Shard(number: number, group: replica.group, term: 0, commitIndex: 0)
                shard.commitIndex = max(shard.commitIndex, replica.commitIndex)
                if replica.term > shard.term { (shard.term, shard.leader) = (replica.term, nil) }
                if replica.isLeader, replica.term == shard.term {
                    shard.leader = .init(nodeID: member.nodeID, endpoint: member.endpoint)
                }
                shards[number] = shard
            }
        }
        guard !shards.isEmpty else { return nil }
        self.shards = shards.values.sorted { $0.number < $1.number }
    }

    /// Corrects the balance with an assessment of the nodes' own answers, which shows a failure seconds before the leader's
    /// view does.
    mutating func adopt(_ assessment: ClusterAssessment) {
        guard var report = balance else { return }
        for (position, judged) in zip(report.shards.indices, assessment.shards) {
            report.shards[position].missing = judged.missing
            report.shards[position].copyCount = judged.redundancy.copyCount
        }
        balance = report
    }

    /// The numbers of the shards without a leader.
    var leaderless: [Int64] { shards.filter { $0.leader == nil }.map(\.number) }

    /// The number of shards that a node leads.
    func leaderCount(of nodeID: Int64) -> Int { shards.count { $0.leader?.nodeID == nodeID } }

    /// A node's lag in the shard in which it is furthest behind.
    func lag(_ status: NodeStatus) -> Lag {
        shards.reduce(Lag(shard: shards[0].number, entryCount: 0)) { largest, shard in
            guard isReplica(status, of: shard.number) else { return largest }
            let count = shard.commitIndex - (status.shards[shard.number]?.commitIndex ?? 0)
            return count > largest.entryCount
                ? Lag(shard: shard.number, entryCount: count) : largest
        }
    }

    /// A node that is still copying a shard is not a replica yet.
    private func isReplica(_ status: NodeStatus, of shard: Int64) -> Bool {
        guard status.isDistributed else { return true }
        let placed = balance?.shards.first { $0.shard == shard }
        return status.shards[shard] != nil
            && placed?.replicas.contains { $0 == status.nodeID } ?? true
    }

    /// A node's share of a distributed cluster's shards.
    func placement(of nodeID: Int64) -> BalanceReport.Node? {
        balance?.nodes.first { $0.nodeID == nodeID }
    }

    /// How many shards there are, and how many of them have a leader.
    var summary: String {
        let ledCount = shards.count - leaderless.count
        return "\(ledCount) of \(shards.count) shards have a leader"
    }

    /// Writes the member `shards`.
    func write(to writer: inout JSONWriter) {
        writer.member("shards", objects: shards) { writer, shard in
            writer.member("shard", shard.number)
            writer.member("group", shard.group)
            ClusterOverview.write(leader: shard.leader, to: &writer)
            writer.member("term", shard.term)
            writer.member("commit_index", shard.commitIndex)
            guard let placed = balance?.shards.first(where: { $0.shard == shard.number }) else {
                return
            }
            writer.key("replicas")
            writer.array(placed.replicas) { $0.value($1) }
        }
    }

    /// Writes the members that describe one node's part in the shards.
    func writeMembers(of status: NodeStatus, to writer: inout JSONWriter) {
        writer.member("shard_leaders", leaderCount(of: status.nodeID))
        writer.member("shard_lag", lag(status).entryCount)
        guard let placement = placement(of: status.nodeID) else { return }
        writer.member("shard_replicas", placement.replicaCount)
        writer.member("state", placement.state.rawValue)
        if let zone = placement.zone { writer.member("zone", zone) }
    }
}
