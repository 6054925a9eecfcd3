internal import MarbleEnvironment
package import MarbleRaft
package import MarbleReplication
internal import NIOConcurrencyHelpers

/// Selects the nodes to ask for a shard, from the latest view of the cluster. That may be out of date, so callers try the next node.
package final class ShardDirectory: Sendable {
    private struct Received {
        var view: ClusterView
        var time: Instant
        /// `ClusterView.sources`, by shard.
        var holders: [[RaftNodeID]]
    }

    private let raft: any RaftPort
    private let runtime: any EngineRuntime
    private let received = NIOLockedValueBox<Received?>(nil)

    private var current: Received? { received.withLockedValue { $0 } }
    private var shards: (any ShardsPort)? { raft.shards }

    init(raft: any RaftPort, runtime: any EngineRuntime) {
        (self.raft, self.runtime) = (raft, runtime)
    }

    package func update(_ view: ClusterView) {
        let reports = view.liveReports
        let holders = (0..<ShardPool.countMax).map { shard in
            view.preferringWorking(reports.filter { $0.held[shard] }.map(\.nodeID))
        }
        received.withLockedValue { $0 = Received(view: view, time: runtime.now, holders: holders) }
    }

    package var view: ClusterView? { current?.view }

    /// How long ago the view came.
    package var viewAge: Duration? { current.map { runtime.now - $0.time } }

    package var pool: ShardPool? { shards?.pool }

    /// The other nodes that are likely to have a shard now, best first.
    package func likelyHolders(of shard: Int) -> [RaftNodeID] {
        let latest = current
        let holders = latest?.holders.dropFirst(shard).first ?? []
        let replicas = replicas(of: shard).filter { replica in
            !holders.contains(replica) && latest?.view.nodes[replica]?.isLive != false
        }
        let stalled: [RaftNodeID] = replicas.filter { latest?.view.nodes[$0]?.isStalled == true }
        let others: [RaftNodeID] = nearestFirst(replicas.filter { !stalled.contains($0) }) + stalled
        let members = shards?.members
        return (nearestFirst(runtime.shuffled(holders)) + others).filter {
            $0 != raft.nodeID && members?[$0]?.isWitness == false
        }
    }

    /// All other nodes with tables, best first: the likely holders, then the live nodes, which may have an earlier state.
    package func candidates(for shard: Int) -> [RaftNodeID] {
        let likely = likelyHolders(of: shard)
        let (view, replicas) = (view, replicas(of: shard))
        func rank(_ node: RaftNodeID) -> Int {
            view?.nodes[node]?.isWorking != false ? 0 : replicas.contains(node) ? 1 : 2
        }
        let others = (shards?.members?.members ?? []).filter { !$0.isWitness }.map(\.nodeID)
            .filter { $0 != raft.nodeID && !likely.contains($0) }
        return likely + nearestFirst(others).sorted { rank($0) < rank($1) }
    }

    /// Covers shards with few other nodes, each shard with one of its nearest holders.
    ///
    /// - Returns: the shards to ask each node for, and those for which no node is left.
    package func assign(_ wanted: ShardSet, excluding excluded: Set<RaftNodeID>) -> (
        nodes: [RaftNodeID: ShardSet], unavailable: ShardSet
    ) {
        let holders = current?.holders ?? []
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
        let shuffled = runtime.shuffled(offers.sorted { $0.key < $1.key })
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
    package func nearestFirst(_ nodes: [RaftNodeID]) -> [RaftNodeID] {
        Array(tiers(of: nodes).joined())
    }

    private func tiers(of nodes: [RaftNodeID]) -> [[RaftNodeID]] {
        guard nodes.count > 1 else { return [nodes] }
        return NearestFirst.tiers(nodes, distance: raft.distance(to:))
    }

    /// The error of a request that can't be answered without some shards.
    package func unavailable(_ wanted: ShardSet) -> EngineError {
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
        return EngineError(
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
