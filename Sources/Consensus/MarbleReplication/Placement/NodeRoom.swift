import MarbleRaft

/// Decides which nodes may be given further replicas. It never takes a replica away, so changing free space can't make one move back
/// and forth.
struct NodeRoom {
    /// The nodes that are nearly full or have just recovered from a long stall, with the shards that would still fit on them.
    private var avoided: [RaftNodeID: ShardSet] = [:]
    /// Those that can't finish a copy.
    private(set) var exhausted: Set<RaftNodeID> = []
    /// Whether a node is avoided only until its recovery has lasted.
    private(set) var isAnyRecovering: Bool = false

    private static let marginByteCount: UInt64 = 32 << 20

    init() {}

    /// - Parameter sizes: the bytes of each shard.
    init(view: ClusterView, roster: NodeRoster, sizes: [UInt64], repairDelay: Duration) {
        let nodes: [ClusterView.Node] = roster.hosts.filter { roster[$0].health == .live }
            .compactMap { view.nodes[$0] }
        let mostFree: UInt64 = nodes.compactMap { $0.report?.diskFreeByteCount }.max() ?? 0
        for node in nodes {
            guard let report = node.report else { continue }
            let free: UInt64 = report.diskFreeByteCount
            /// A compaction needs a shard's size again.
            func fits(_ size: UInt64, leaving rest: UInt64) -> Bool {
                free > rest && (free - rest) / 2 >= size
            }
            let rest: UInt64 = max(report.diskByteCount / 10, Self.marginByteCount)
            // Nothing is gained if the other disks are as full, or are the same disk.
            if report.diskByteCount > 0, free < mostFree / 2, !fits(sizes.max() ?? 0, leaving: rest)
            {
                avoided[report.nodeID] = ShardSet(
                    shards: sizes.indices.filter { fits(sizes[$0], leaving: Self.marginByteCount) })
                if free < Self.marginByteCount / 4 { exhausted.insert(report.nodeID) }
            } else if node.stalledTime > repairDelay {
                (avoided[report.nodeID], isAnyRecovering) = (.all(sizes.count), true)
            }
        }
    }

    func avoids(_ node: RaftNodeID) -> Bool { avoided[node] != nil }

    /// The shards that each host may be given. An avoided node gets only those that would otherwise lack a replica.
    func allowedShards(in roster: NodeRoster, replicas: [[RaftNodeID]]) -> [RaftNodeID: ShardSet] {
        let live: [RaftNodeID] = roster.hosts.filter { roster[$0].health == .live }
        var lacking: ShardSet = []
        for (shard, nodes) in replicas.enumerated() where !avoided.isEmpty {
            let count: Int = roster.hosts.count {
                nodes.contains($0) || live.contains($0) && avoided[$0] == nil
            }
            lacking[shard] = count < roster.dataReplicaCount
        }
        return Dictionary(
            uniqueKeysWithValues: live.map {
                ($0, avoided[$0]?.intersection(lacking) ?? .all(replicas.count))
            })
    }
}
