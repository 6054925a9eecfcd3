import MarbleJSON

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

    /// Nodes answer at slightly different times, so a busy cluster always shows some lag.
    private static let toleratedLagEntryCount: Int64 = 1000

    /// In ascending order of their numbers; never empty.
    let shards: [Shard]

    /// Returns nil if no node reports a shard.
    /// - Parameter nodes: the members that answered.
    init?(_ nodes: [(member: NodeStatus.Member, status: NodeStatus)]) {
        var shards: [Int64: Shard] = [:]
        for (member, status) in nodes {
            for (number, replica) in status.shards {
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

    /// The numbers of the shards without a leader.
    var leaderless: [Int64] { shards.filter { $0.leader == nil }.map(\.number) }

    /// The number of shards that a node leads.
    func leaderCount(of nodeID: Int64) -> Int { shards.count { $0.leader?.nodeID == nodeID } }

    /// A node's lag in the shard in which it is furthest behind.
    func lag(_ status: NodeStatus) -> Lag {
        shards.reduce(Lag(shard: shards[0].number, entryCount: 0)) { largest, shard in
            let count = shard.commitIndex - (status.shards[shard.number]?.commitIndex ?? 0)
            return count > largest.entryCount
                ? Lag(shard: shard.number, entryCount: count) : largest
        }
    }

    /// Describes a node's lag, if it is large enough to need attention.
    func lagText(_ status: NodeStatus) -> String? {
        let lag = lag(status)
        guard lag.entryCount > Self.toleratedLagEntryCount else { return nil }
        return "node \(status.nodeID) is \(lag.entryCount) entries behind in shard \(lag.shard)"
    }

    /// How many shards there are, and how many of them have a leader.
    var summary: String {
        let ledCount = shards.count - leaderless.count
        return "\(ledCount) of \(shards.count) shards have a leader"
    }

    /// Names the shards without a leader; nil if there are none.
    var leaderlessText: String? {
        let numbers = leaderless
        guard !numbers.isEmpty else { return nil }
        let list = numbers.map(String.init).joined(separator: ", ")
        let subject =
            numbers.count == shards.count
            ? "no shard has a leader"
            : numbers.count == 1 ? "shard \(list) has no leader" : "shards \(list) have no leader"
        return "\(subject), so writes to partitioned tables wait or fail"
    }

    /// Writes the shards as an array.
    func write(to writer: inout JSONWriter) {
        writer.array(shards) { writer, shard in
            writer.object { writer in
                writer.member("shard", shard.number)
                writer.member("group", shard.group)
                writer.key("leader")
                ClusterOverview.write(shard.leader, to: &writer)
                writer.member("term", shard.term)
                writer.member("commit_index", shard.commitIndex)
            }
        }
    }

    /// Writes the members that describe one node's part in the shards.
    func writeMembers(of status: NodeStatus, to writer: inout JSONWriter) {
        writer.member("shard_leaders", leaderCount(of: status.nodeID))
        writer.member("shard_lag", lag(status).entryCount)
    }
}
