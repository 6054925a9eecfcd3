package import MarbleRaft

/// Guesses the leaders of the shards that this node takes no part in, from the cluster's view and from failed calls.
package struct ShardRoutes: Sendable {
    private struct Route {
        var reported: RaftNodeID?
        var term: RaftTerm = 0
        /// Tried instead, since a call has failed.
        var alternative: RaftNodeID?
    }

    private var routes = [Route](repeating: Route(), count: ShardPool.countMax)

    package init() {}

    package mutating func observe(_ view: ClusterView, shardCount: Int) {
        for shard in 0..<shardCount {
            let leader = view.leader(of: shard)
            let term = leader?.report.term ?? routes[shard].term
            if term != routes[shard].term { routes[shard].alternative = nil }
            (routes[shard].reported, routes[shard].term) = (leader?.nodeID, term)
        }
    }

    /// The leader according to the latest view.
    package func leader(of shard: Int) -> RaftNodeID? { routes[shard].reported }

    /// The node to call.
    package func target(for shard: Int, _ placement: ShardPlacement) -> RaftNodeID {
        let guess = routes[shard].alternative ?? routes[shard].reported
        return guess.flatMap { placement.includes($0) ? $0 : nil } ?? placement.leader
    }

    /// Moves on to the next replica, beginning with the one that should lead.
    package mutating func noteFailure(
        of node: RaftNodeID, for shard: Int, _ placement: ShardPlacement
    ) {
        guard node == target(for: shard, placement) else { return }
        let isFirst = routes[shard].alternative == nil && node != placement.leader
        routes[shard].alternative =
            isFirst
            ? placement.leader : placement.replicas.first { $0 > node } ?? placement.replicas[0]
    }
}
