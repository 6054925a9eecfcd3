internal import MarbleCluster
internal import MarbleFlight
internal import MarbleRaft
internal import NIOConcurrencyHelpers

/// The latest view that this node has of its cluster.
final class LatestView: Sendable {
    struct Received {
        var view: ClusterView
        var time: ContinuousClock.Instant
        /// `ClusterView.holders`, by shard.
        var holders: [[RaftNodeID]]
    }

    private let received = NIOLockedValueBox<Received?>(nil)

    var current: Received? { received.withLockedValue { $0 } }

    func update(_ view: ClusterView) {
        let reports = view.liveReports
        let holders = (0..<ShardPool.countMax).map { shard in
            reports.filter { $0.held[shard] }.map(\.nodeID)
        }
        received.withLockedValue { $0 = Received(view: view, time: .now, holders: holders) }
    }
}

/// Tells which other nodes to ask for a shard. Its knowledge may be out of date, so callers go on to the next node.
struct ShardDirectory: Sendable {
    let router: LeaderRouter

    private var shards: RaftShards? { (try? router.raft())?.shards }

    var view: ClusterView? { router.latestView.current?.view }

    /// How long ago the view came.
    var viewAge: Duration? { router.latestView.current.map { .now - $0.time } }

    var pool: ShardPool? { shards?.pool }

    /// The other nodes that are likely to have a shard now, best first.
    func likelyHolders(of shard: Int) -> [RaftNodeID] {
        let latest = router.latestView.current
        let holders = latest?.holders.dropFirst(shard).first ?? []
        let replicas = replicas(of: shard).filter { replica in
            !holders.contains(replica) && latest?.view.nodes[replica]?.isLive != false
        }
        let members = shards?.members
        return (nearestFirst(holders.shuffled()) + nearestFirst(replicas)).filter {
            $0 != router.nodeID && members?[$0]?.isWitness == false
        }
    }

    /// All other nodes with tables, best first: the likely holders, then the live nodes, which may have an earlier state.
    func candidates(for shard: Int) -> [RaftNodeID] {
        let likely = likelyHolders(of: shard)
        let (view, replicas) = (view, replicas(of: shard))
        func rank(_ node: RaftNodeID) -> Int {
            view?.nodes[node]?.isLive != false ? 0 : replicas.contains(node) ? 1 : 2
        }
        let others = (shards?.members?.members ?? []).filter { !$0.isWitness }.map(\.nodeID)
            .filter { $0 != router.nodeID && !likely.contains($0) }
        return likely + nearestFirst(others).sorted { rank($0) < rank($1) }
    }

    /// Covers shards with few other nodes, each shard with one of its nearest holders.
    ///
    /// - Returns: the shards to ask each node for, and those for which no node is left.
    func assign(_ wanted: ShardSet, excluding excluded: Set<RaftNodeID>) -> (
        nodes: [RaftNodeID: ShardSet], unavailable: ShardSet
    ) {
        let holders = router.latestView.current?.holders ?? []
        var offers: [RaftNodeID: ShardSet] = [:]
        for shard in wanted.shards {
            let likely = likelyHolders(of: shard).filter { !excluded.contains($0) }
            let known = likely.filter((holders.dropFirst(shard).first ?? []).contains)
            for node in tiers(of: known.isEmpty ? likely : known).first ?? [] {
                offers[node, default: []][shard] = true
            }
        }
        var (nodes, left): ([RaftNodeID: ShardSet], ShardSet) = ([:], wanted)
        // Shuffled, so that equally good nodes share the load.
        let shuffled = offers.shuffled()
        while let best = shuffled.max(by: {
            $0.value.intersection(left).count < $1.value.intersection(left).count
        }),
            !best.value.isDisjoint(with: left)
        {
            nodes[best.key] = best.value.intersection(left)
            left.subtract(best.value)
        }
        return (nodes, left)
    }

    /// Equally near nodes keep their order.
    func nearestFirst(_ nodes: [RaftNodeID]) -> [RaftNodeID] { Array(tiers(of: nodes).joined()) }

    private func tiers(of nodes: [RaftNodeID]) -> [[RaftNodeID]] {
        guard nodes.count > 1, let raft = try? router.raft() else { return [nodes] }
        return NearestFirst.tiers(nodes, distance: raft.distance(to:))
    }

    /// A client of another member, with this node's credentials.
    func client(of node: RaftNodeID) throws(FlightError) -> FlightClient {
        guard let endpoint = shards?.endpoint(of: node), !endpoint.isEmpty else {
            throw FlightError(.unavailable, "node \(node) is not a member")
        }
        return try router.client(for: endpoint)
    }

    /// The error of a request that can't be answered without some shards.
    func unavailable(_ wanted: ShardSet) -> FlightError {
        let view = view
        let named = wanted.shards.prefix(4).map { shard in
            let nodes = replicas(of: shard).map { replica in
                "\(replica)" + (view?.nodes[replica]?.isLive == true ? "" : " (down)")
            }
            return
                "shard \(shard) on node\(nodes.count == 1 ? "" : "s") \(nodes.joined(separator: ", "))"
        }
        let rest = wanted.count - named.count
        let isAnyDown = wanted.shards.flatMap(replicas(of:)).contains {
            view?.nodes[$0]?.isLive != true
        }
        return FlightError(
            .unavailable,
            "\(named.joined(separator: " and "))\(rest > 0 ? " and \(rest) more" : "") \(wanted.count == 1 ? "is" : "are") unavailable; \(isAnyDown ? "start the nodes that are down and " : "")try again, or see marble doctor",
            reason: .shardUnavailable)
    }

    private func replicas(of shard: Int) -> [RaftNodeID] {
        guard let placements = pool?.placements else {
            return shards?.members?.membership.voters ?? []
        }
        // A shard that this node doesn't know yet is on the nodes of the one that it was split from.
        return placements[shard % placements.count].replicas
    }
}
