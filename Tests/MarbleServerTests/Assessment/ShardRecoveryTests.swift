import MarbleCluster
import MarbleFlight
import Testing

@testable import MarbleServer

/// One shard on nodes 1, 2 and 3 of five.
@Suite struct ShardRecoveryTests {
    private func plan(lost: [RaftNodeID], holders: [RaftNodeID], removed: [RaftNodeID] = []) throws
        -> ShardRecovery
    {
        var members = RaftMembers(founding: Array(repeating: "", count: 5))
        members.shardPool = ShardPool(
            [ShardPlacement(replicas: [1, 2, 3], leader: 1)], root: members.membership)
        members = removed.reduce(members) { $0.removing($1) }
        var view = ClusterView()
        for id: RaftNodeID in 1...5 where !removed.contains(id) {
            var report = NodeReport(nodeID: id)
            (report.shardCount, report.appliedIndex, report.isEligible) = (1, 10, true)
            (report.held[0], report.secured[0]) = (holders.contains(id), holders.contains(id))
            view.nodes[id] = ClusterView.Node(report: report, isLive: !lost.contains(id))
        }
        let state = PlacementState(
            nodeID: 5, members: members, view: view, viewAge: .zero, isViewCurrent: true,
            reachable: Set(1...5).subtracting(lost + removed), staleCopies: [])
        return try ShardRecovery(lost: lost, through: 10, state, repairDelay: .seconds(60))
    }

    @Test func `only a replica's copy shows that a shard with a quorum loses nothing`() throws {
        #expect(try plan(lost: [1], holders: [2]).shards.map(\.copy) == [.current])
        #expect(try plan(lost: [1], holders: [4]).shards.map(\.copy) == [.none])
    }

    private func adoptions(_ copies: [LostShard.Copy], of shard: Int = 0) -> [LostShard] {
        copies.map { LostShard(shard: shard, survivor: 3, copy: $0, removed: [1, 2]) }
    }

    @Test func `the result names the worst copy that was adopted, not the planned one`() throws {
        var recovery = try plan(lost: [1, 2], holders: [4])
        #expect(recovery.shards[0].survivor == 4 && recovery.shards[0].copy == .current)
        recovery.include(adoptions([.stale(7), .current]))
        let shard = recovery.shards[0]
        #expect(shard.survivor == 3 && shard.copy == .stale && shard.staleIndex == 7)
    }

    @Test func `the result includes earlier adoptions only for the same nodes`() throws {
        var recovery = try plan(lost: [1], holders: [2])
        let other = LostShard(shard: 2, survivor: 3, copy: .none, removed: [9])
        recovery.include(adoptions([.none], of: 1) + [other])
        #expect(recovery.shards.map(\.copy) == [.current, .none])
    }

    @Test(arguments: [[1, 2], [1, 2, 3]] as [[RaftNodeID]])
    func `an earlier adoption doesn't hide a later loss`(lost: [RaftNodeID]) throws {
        var recovery = try plan(lost: lost, holders: [])
        recovery.include(adoptions([.current]) + adoptions([.current], of: 1))
        #expect(recovery.shards.map(\.copy) == [.none])
    }

    @Test(arguments: [[1, 2], [2]] as [[RaftNodeID]])
    func `a copy that an earlier leader may have adopted is not called current`(lost: [RaftNodeID])
        throws
    {
        var recovery = try plan(lost: lost, holders: [3], removed: [1])
        #expect(recovery.removed == [1])
        recovery.include(removedEarlier: [])
        #expect(recovery.shards.map(\.copy) == [.current])
        recovery.include(removedEarlier: [1])
        #expect(recovery.shards.map(\.copy) == [.stale] && recovery.shards[0].staleIndex == nil)
    }

    @Test func `an earlier removal casts no doubt on a shard that was not on that node`() throws {
        var recovery = try plan(lost: [1, 2, 4], holders: [3], removed: [4])
        recovery.include(removedEarlier: recovery.removed)
        #expect(recovery.removedEarlier == [4] && recovery.shards.map(\.copy) == [.current])
    }

    @Test func `a loss is still reported after its survivor was lost too`() throws {
        var recovery = try plan(lost: [1, 4, 5], holders: [2], removed: [4, 5])
        recovery.include([LostShard(shard: 0, survivor: 1, copy: .stale(7), removed: [4, 5])])
        #expect(recovery.shards.map(\.staleIndex) == [7] && recovery.shards[0].survivor != nil)
    }

    @Test func `a leader knows a removal only within the term in which the node was a member`() {
        var log = RemovalLog()
        #expect(log.record(lost: [1, 2], removed: [1], term: 3) == [1])
        #expect(log.record(lost: [1, 2], removed: [1, 2], term: 3) == [1])
        #expect(log.record(lost: [2], removed: [2], term: nil) == [2])
        #expect(log.record(lost: [2], removed: [2], term: 5) == [2])
    }

    @Test func `no copy is reported if a later leader may have selected another`() throws {
        var recovery = try plan(lost: [1, 2], holders: [3])
        recovery.include(adoptions([.current]))
        let error = #expect(throws: FlightError.self) { try recovery.complete(isSameLeader: false) }
        #expect(error?.code == .aborted && !recovery.recovered)
    }
}
