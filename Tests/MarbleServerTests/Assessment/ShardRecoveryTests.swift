import MarbleCluster
import MarbleFlight
import Testing

@testable import MarbleServer

/// One shard on nodes 1, 2 and 3 of five.
@Suite struct ShardRecoveryTests {
    private func plan(lost: [RaftNodeID], holders: [RaftNodeID]) throws -> ShardRecovery {
        var members = RaftMembers(founding: Array(repeating: "", count: 5))
        members.shardPool = ShardPool(
            [ShardPlacement(replicas: [1, 2, 3], leader: 1)], root: members.membership)
        var view = ClusterView()
        for id: RaftNodeID in 1...5 {
            var report = NodeReport(nodeID: id)
            (report.shardCount, report.appliedIndex, report.isEligible) = (1, 10, true)
            (report.held[0], report.secured[0]) = (holders.contains(id), holders.contains(id))
            view.nodes[id] = ClusterView.Node(report: report, isLive: !lost.contains(id))
        }
        let state = PlacementState(
            nodeID: 5, members: members, view: view, viewAge: .zero, isViewCurrent: true,
            reachable: Set(1...5).subtracting(lost))
        return try ShardRecovery(lost: lost, through: 10, state, repairDelay: .seconds(60))
    }

    @Test func `only a replica's copy shows that a shard with a quorum loses nothing`() throws {
        #expect(try plan(lost: [1], holders: [2]).shards.map(\.copy) == [.current])
        #expect(try plan(lost: [1], holders: [4]).shards.map(\.copy) == [.none])
    }

    @Test func `the result names the worst copy that was adopted, not the planned one`() throws {
        var recovery = try plan(lost: [1, 2], holders: [4])
        #expect(recovery.shards[0].survivor == 4 && recovery.shards[0].copy == .current)
        try recovery.complete(
            with: [.stale(7), .current].map { LostShard(shard: 0, survivor: 3, copy: $0) },
            isSameLeader: true)
        let shard = recovery.shards[0]
        #expect(recovery.recovered && shard.survivor == 3)
        #expect(shard.copy == .stale && shard.staleIndex == 7)
    }

    @Test(arguments: [[], [LostShard(shard: 0, survivor: 3, copy: .current)]])
    func `no copy is reported if a later leader may have selected another`(own: [LostShard]) throws
    {
        var recovery = try plan(lost: [1, 2], holders: [3])
        let error = #expect(throws: FlightError.self) {
            try recovery.complete(with: own, isSameLeader: false)
        }
        #expect(error?.code == .aborted && !recovery.recovered)
    }
}
