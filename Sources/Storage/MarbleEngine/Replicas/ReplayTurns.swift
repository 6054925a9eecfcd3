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

    init(turn: Duration) { self.turn = turn }

    /// Returns the shards for which a node may restart now.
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
        let third: Int = Int(max(wallTime, .zero) / (turn / 3)) % (3 * nodes.count)
        let isDue: Bool = since + turn <= now && third == 3 * nodes.count { $0 < nodeID }
        return isDue && !Self.wouldLoseLastCopy(nodeID, in: view) ? own : []
    }

    /// By working node: its shards that no working node holds, and whose leader can supply the pieces for a replay.
    private static func strandedShards(in view: ClusterView) -> [RaftNodeID: ShardSet] {
        let reports: [NodeReport] = workingReports(in: view)
        let held: ShardSet = reports.reduce([]) { $0.union($1.held) }
        var stranded: [RaftNodeID: ShardSet] = [:]
        // A witness reports no shard count. A split drops stale copies, so a replica counts without any copy.
        for report in reports where report.shardCount > 0 {
            for replica in report.shards
            where replica.term > 0 && !held[replica.shard] && view.leader(of: replica.shard) != nil
            {
                stranded[report.nodeID, default: []][replica.shard] = true
            }
        }
        return stranded
    }

    /// Whether a node has a copy that exists only in its memory, and that may be the best one left of its shard. That is a
    /// current copy that is not secured yet, or a stale copy of a shard that `marble recover` may have to continue from it.
    private static func wouldLoseLastCopy(_ nodeID: RaftNodeID, in view: ClusterView) -> Bool {
        guard let own = view.nodes[nodeID]?.report else { return true }
        let stale: [Int] = own.shards.filter {
            $0.staleIndex > 0 && view.leader(of: $0.shard) == nil
        }.map(\.shard)
        let secured: ShardSet = workingReports(in: view).reduce([]) { $0.union($1.secured) }
        return !own.held.union(ShardSet(shards: stale)).isSubset(of: secured)
    }

    private static func workingReports(in view: ClusterView) -> [NodeReport] {
        view.liveReports.filter { view.nodes[$0.nodeID]?.isWorking == true }
    }
}
