import MarbleCluster
import Testing

@testable import MarbleServer

@Suite struct PlacementStateTests {
    @Test func aSplitCountsOnceANodeHasAppliedIt() {
        #expect(PlacementState.shardCount(groupCount: 24, reported: [12, 12, 0]) == 12)
        #expect(PlacementState.shardCount(groupCount: 24, reported: [12, 24, 0]) == 24)
    }

    @Test func `a stale copy counts on a replica and on a move's target, but not on other nodes`() {
        var members = RaftMembers(founding: Array(repeating: "", count: 3))
        var placement = ShardPlacement(replicas: [1], leader: 1)
        placement.incoming = 2
        members.shardPool = ShardPool([placement], root: members.membership)
        let stale = ([1, 2, 3] as [RaftNodeID]).map {
            PlacementState(
                nodeID: $0, members: members, view: ClusterView(), viewAge: .zero,
                isViewCurrent: true, reachable: [], staleCopies: .all(1)
            ).staleShards
        }
        #expect(stale == [[0], [0], []])
    }

    @Test func `a node's own earlier report is no replacement for its stale copy`() {
        var members = RaftMembers(founding: [""])
        members.shardPool = ShardPool(
            [ShardPlacement(replicas: [1], leader: 1)], root: members.membership)
        var report = NodeReport(nodeID: 1)
        report.held = .all(1)
        let state = PlacementState(
            nodeID: 1, members: members, view: ClusterView(nodes: [1: .init(report: report)]),
            viewAge: .zero, isViewCurrent: true, reachable: [], staleCopies: .all(1))
        #expect(state.localFaults.map { $0.contains("no live node has a current one") } == [true])
    }

    @Test func theGroupsCountIfNoReportShowsFewerShards() {
        #expect(PlacementState.shardCount(groupCount: 12, reported: []) == 12)
        #expect(PlacementState.shardCount(groupCount: 12, reported: [0, 0]) == 12)
        #expect(PlacementState.shardCount(groupCount: 12, reported: [24]) == 12)
    }
}
