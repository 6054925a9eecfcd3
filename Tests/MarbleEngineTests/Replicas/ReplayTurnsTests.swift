import MarbleRaft
import MarbleReplication
import Testing

@testable import MarbleEngine

/// Nodes 1, 3 and 5 have stale copies of shard 1, which node 3 leads. Node 2 has no copy.
@Suite struct ReplayTurnsTests {
    private let start = Instant.now
    private let stranded = ClusterView(
        nodes: Dictionary(
            uniqueKeysWithValues: [1, 2, 3, 5].map { (node: RaftNodeID) in
                var (report, copy) = (NodeReport(nodeID: node), NodeReport.Shard(shard: 1))
                (copy.term, copy.isLeader, copy.staleIndex) = (1, node == 3, 100)
                (report.shardCount, report.shards) = (2, node == 2 ? [] : [copy])
                return (node, ClusterView.Node(report: report))
            }))

    /// The seconds at which a node may restart, if a turn takes three.
    private func dueSeconds(of node: RaftNodeID, view: (Int) -> ClusterView?) -> [Int] {
        var turns = ReplayTurns(turn: .seconds(3))
        // The node asks twice in each second.
        return (0...20).flatMap { [$0, $0] }.filter { second in
            let due = turns.dueShards(
                of: node, in: view(second), repairDelay: .seconds(10),
                now: start + .seconds(second), wallTime: .seconds(1_800_000_000 + second))
            #expect(due.isSubset(of: ShardSet(shard: 1)))
            return !due.isEmpty
        }
    }

    @Test(arguments: [100, 0])
    func theReplicasTakeTurnsEvenIfASplitHasDroppedTheirCopies(staleIndex: RaftIndex) {
        var view = stranded
        for node: RaftNodeID in [1, 3, 5] {
            view.nodes[node]?.report?.shards[0].staleIndex = staleIndex
        }
        let seconds: [[Int]] = [1, 2, 3, 5].map { node in dueSeconds(of: node) { _ in view } }
        #expect(seconds == [[9, 18], [], [3, 12], [6, 15]])
    }

    @Test func noNodeRestartsWithAHolderOrWithoutALeader() {
        var (held, leaderless) = (stranded, stranded)
        held.nodes[2]?.report?.held = ShardSet(shard: 1)
        leaderless.nodes[3]?.report?.shards[0].isLeader = false
        for view in [held, leaderless] { #expect(dueSeconds(of: 1) { _ in view }.isEmpty) }
    }

    @Test(arguments: [true, false])
    func aHolderThatIsDownOrStalledIsAwaitedUntilItIsDead(isStalled: Bool) {
        let seconds = dueSeconds(of: 1) { second in
            var (view, holder) = (stranded, ClusterView.Node(report: NodeReport(nodeID: 2)))
            holder.report?.held = ShardSet(shard: 1)
            if isStalled {
                (holder.isStalled, holder.stalledTime) = (true, .seconds(second))
            } else {
                (holder.isLive, holder.silence) = (false, .seconds(second))
            }
            view.nodes[2] = holder
            return view
        }
        #expect(seconds == [18])
    }

    @Test func anInterruptionOnOneNodeDoesNotMoveItIntoTheTurnOfAnother() {
        #expect(dueSeconds(of: 1) { $0 == 8 ? nil : stranded } == [18])
        var fewer = stranded
        fewer.nodes[5]?.report?.shards = []
        #expect(dueSeconds(of: 1) { $0 < 5 ? stranded : fewer } == [12, 18])
    }

    @Test func aSplitThatIsUnderWayStrandsNoShard() {
        var (pending, partial) = (stranded, stranded)
        // Shard 1 has a leader, but the tables still have only shard 0.
        for node: RaftNodeID in [1, 2, 3, 5] { pending.nodes[node]?.report?.shardCount = 1 }
        partial.nodes[2]?.report?.shardCount = 1
        for view in [pending, partial] { #expect(dueSeconds(of: 1) { _ in view }.isEmpty) }
    }

    @Test(arguments: [true, false], [nil, 0, 1] as [RaftTerm?])
    func aCopyInMemoryIsTheLastUnlessAnotherReplicaHoldsTheShard(
        isStale: Bool, holderTerm: RaftTerm?
    ) {
        var (view, copy, other) = (stranded, NodeReport.Shard(shard: 0), NodeReport.Shard(shard: 0))
        (copy.staleIndex, other.term) = (isStale ? 50 : 0, holderTerm ?? 1)
        view.nodes[1]?.report?.shards.append(copy)
        view.nodes[1]?.report?.held[0] = !isStale
        view.nodes[2]?.report?.shards = [other]
        view.nodes[2]?.report?.held[0] = holderTerm != nil
        #expect(view.lastCopies(of: 1).shards == (holderTerm == 1 ? [] : [0]))
        guard !isStale else { return }
        view.nodes[1]?.report?.secured[0] = true
        #expect(view.lastCopies(of: 1).isEmpty)
    }
}
