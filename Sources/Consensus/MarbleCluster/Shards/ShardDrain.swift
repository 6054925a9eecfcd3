internal import MarbleRaft
internal import NIOConcurrencyHelpers
internal import NIOCore

/// Has the planner move a member's replicas to other nodes, and waits until it has none. It runs on the root's leader.
struct ShardDrain {
    let change: MemberChange
    let nodeID: RaftNodeID

    private static let pollInterval = Duration.milliseconds(100)

    /// Returns at once unless the shards are placed. If the caller goes away, the node goes on draining.
    func run() async throws {
        guard let shards = change.peers.shards, shards.pool?.placements != nil else { return }
        try await change.changePool { [nodeID] in $0.draining.append(nodeID) }
        var leaderlessSince: ContinuousClock.Instant?
        while let pool = shards.pool, case let left = pool.shards(of: nodeID), !left.isEmpty {
            guard change.group.published.withLockedValue({ $0.role == .leader }) else {
                throw RaftError(.notLeader, "this node is no longer the leader")
            }
            if pool.isPaused {
                try await giveUp("balancing is paused; resume it with marble balance resume")
            }
            let leaders = shards.leaders
            let leaderless = ShardSet(
                shards: left.shards.filter { $0 >= leaders.count || leaders[$0] == nil })
            leaderlessSince = leaderless == left ? leaderlessSince ?? .now : nil
            if let leaderlessSince, .now > leaderlessSince + change.group.changeTimeout * 4 {
                try await giveUp(
                    "no leader is known for \(leaderless); start the nodes that are down, or use marble recover if they are lost"
                )
            }
            try await Task.sleep(for: Self.pollInterval)
        }
    }

    private func giveUp(_ reason: String) async throws {
        try await change.changePool { [nodeID] in $0.draining.removeAll { $0 == nodeID } }
        throw RaftError(.unavailable, "node \(nodeID) can't be drained, because \(reason)")
    }
}
