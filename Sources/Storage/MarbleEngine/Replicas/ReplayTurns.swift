internal import MarbleRaft
internal import MarbleReplication

/// Decides when a node may restart in order to replay its log, because a shard has no current copy that it could fetch.
///
/// The replicas of such shards take turns by the calendar clock, so that they do not restart together. The reports do not show
/// which of them a restart would help, so a turn can pass unused.
struct ReplayTurns {
    /// A node restarts only in the first third of its turn. The rest lets the other nodes notice that it is down.
    private let turn: Duration
    /// The nodes that take turns, and since when nothing has changed about that.
    private var waiting: (nodes: [RaftNodeID], since: Instant)?
    /// The third of a turn in which shards were last due, counted from the Unix epoch.
    private var lastDueThird: Int?

    init(turn: Duration) { self.turn = turn }

    /// Once in each turn of a node, returns the shards for which it may restart. At all other times, returns none.
    ///
    /// - Parameters:
    ///   - view: nil unless the node has a recent view.
    ///   - repairDelay: how long a node that is down or stalled is expected back. It may have a current copy, or be needed for a quorum.
    ///   - wallTime: the time since the Unix epoch.
    mutating func dueShards(
        of nodeID: RaftNodeID, in view: ClusterView?, repairDelay: Duration, now: Instant,
        wallTime: Duration
    ) -> ShardSet {
        guard let view,
            view.nodes.values.allSatisfy({
                $0.isWorking || max($0.silence, $0.stalledTime) >= repairDelay
            }),
            case let stranded = Self.strandedShards(in: view), let own = stranded[nodeID]
        else {
            waiting = nil
            return []
        }
        let nodes: [RaftNodeID] = stranded.keys.sorted()
        guard let (known, since) = waiting, known == nodes else {
            waiting = (nodes, now)
            return []
        }
        let third: Int = Int(max(wallTime, .zero) / (turn / 3))
        guard since + turn <= now,
            third % (3 * nodes.count) == 3 * nodes.count(where: { $0 < nodeID }),
            exchange(&lastDueThird, with: third) != third
        else { return [] }
        return own
    }

    /// By working node: its shards that no working node holds, and whose leader can supply the pieces for a replay.
    private static func strandedShards(in view: ClusterView) -> [RaftNodeID: ShardSet] {
        // A witness reports no shard count. While the counts differ, so do the meanings of the shards' numbers.
        let reports: [NodeReport] = view.workingReports.filter { $0.shardCount > 0 }
        guard let count = reports.first?.shardCount, reports.allSatisfy({ $0.shardCount == count })
        else { return [:] }
        let unheld: ShardSet = reports.reduce(.all(count)) { $0.subtracting($1.held) }
        var stranded: [RaftNodeID: ShardSet] = [:]
        for report in reports {
            // A split drops stale copies, so a replica counts without any copy.
            for replica in report.shards
            where replica.term > 0 && unheld[replica.shard] && view.leader(of: replica.shard) != nil
            {
                stranded[report.nodeID, default: []][replica.shard] = true
            }
        }
        return stranded
    }
}
