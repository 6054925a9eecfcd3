import MarbleEnvironment
import MarbleRaft
import MarbleReplication
import Testing

@Suite struct DiskPlacementTests {
    /// The view of four nodes after some seconds, with a new leader every ten.
    private func view(
        after seconds: UInt64, _ condition: (RaftNodeID, UInt64, inout NodeCondition) -> Void
    ) -> ClusterView {
        let members = RaftMembers(founding: ["", "", "", ""])
        var view = ClusterView()
        for start in stride(from: 0, to: seconds, by: 10) {
            var collector = ReportCollector(
                after: ClusterView(decoding: view.encoded), age: .zero,
                electionTimeout: .seconds(1), now: RaftInstant(nanoseconds: 0))
            for second: UInt64 in 1...10 {
                let now = RaftInstant(nanoseconds: second * 1_000_000_000)
                for id: RaftNodeID in 1...4 {
                    var report = NodeReport(nodeID: id)
                    condition(id, start + second, &report.condition)
                    collector.receive(report, now: now)
                }
                view = collector.view(of: members, repairDelay: .seconds(60), now: now)
            }
        }
        return view
    }

    @Test
    func `stalls add up across leaders and short recoveries, and are forgotten after a long one`() {
        func flap(_ id: RaftNodeID, _ second: UInt64, _ condition: inout NodeCondition) {
            if id == 1, second < 100, second % 10 >= 5 { condition.stall = .init(.hungDisk) }
        }
        #expect(view(after: 100, flap).nodes[1]?.stalledTime == .seconds(50))
        #expect(view(after: 170, flap).nodes[1]?.stalledTime == .zero)
    }

    @Test func `trouble that the cluster shares stalls no node`() {
        let views = [
            view(after: 10) { $2.stall = .init(.fullDisk) },
            view(after: 10) { if $0 <= 2 { $2.stall = .init(.notApplying) } },
            view(after: 10) {
                ($2.stall, $2.diskWait) =
                    $0 == 1 ? (.init(.hungDisk), .seconds(4)) : (nil, .seconds(2))
            },
        ]
        #expect(views.flatMap(\.nodes.values).filter(\.isStalled).isEmpty)
    }

    @Test func `a node that sent no condition gets a view without any`() {
        let stalled = view(after: 10) { if $0 == 1 { $2.stall = .init(.fullDisk) } }
        #expect(ClusterView(decoding: stalled.encoded) == stalled)
        #expect(
            ClusterView(decoding: stalled.encoded(withConditions: false))
                == view(after: 10) { _, _, _ in })
    }

    @Test func `a stalled node is replaced after the delay, but never by a witness`() {
        var model = PlacementModel(nodeCount: 4)
        model.nodes[1]?.stalledTime = .seconds(59)
        #expect(model.planner.state(of: 1) == .down && model.planner.plannedMoves.isEmpty)
        #expect((0..<12).allSatisfy { !model.view.sources(of: $0).contains(1) })
        model.nodes[1]?.stalledTime = .seconds(60)
        #expect(model.planner.plannedMoves.count { $0.reason == .repair } == 9)
        model = PlacementModel(nodeCount: 3, hasWitness: true)
        model.nodes[1]?.stalledTime = .seconds(60)
        #expect(model.planner.plannedMoves.isEmpty)
    }

    @Test func `a nearly full node gets a replica only if no node is better`() {
        var model = PlacementModel(nodeCount: 3)
        model.join()
        model.nodes[4]?.freeGibibytes = 5
        #expect(model.planner.plannedMoves.isEmpty)
        model.nodes[1]?.silence = .seconds(100)
        #expect(model.planner.plannedMoves.count == 12)
        model.nodes[1]?.silence = nil
        for id: RaftNodeID in 1...3 { model.nodes[id]?.freeGibibytes = 5 }
        #expect(model.planner.plannedMoves.count == 9)
    }

    @Test(arguments: 0..<60 as Range<UInt64>)
    func `moves come to an end whichever nodes are nearly full`(seed: UInt64) {
        var model = PlacementModel(nodeCount: 4 + Int(seed % 3), seed: seed)
        model.join()
        for id in model.nodes.keys.sorted() {
            let draw = model.random.next()
            model.nodes[id]?.zone = seed % 2 == 0 ? "" : "zone \(draw % 4)"
            model.nodes[id]?.freeGibibytes = draw % 3 == 0 ? 5 : 50
        }
        if seed % 5 < 2 { model.nodes[1]?.silence = .seconds(100) }
        for _ in 0..<400 {
            if model.planner.plannedMoves.isEmpty { break }
            model.step()
        }
        #expect(model.planner.plannedMoves.isEmpty)
    }
}
