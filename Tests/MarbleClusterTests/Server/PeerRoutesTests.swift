import MarbleRaft
import MarbleReplication
import Testing

@Suite struct PeerRoutesTests {
    /// Node 1, whose link to node 2 is under test. Nodes 3 and 4 can relay.
    private struct Node {
        var routes = PeerRoutes()
        /// What a direct connection to node 2 achieves; nil if its packets are dropped.
        var link: PeerRoutes.ProbeProgress? = .answered
        var answers: [RaftNodeID: PeerRoutes.Reach] = [
            3: .init(direct: [1, 2]), 4: .init(direct: [1, 2]),
        ]
        var changes: [PeerRoutes.Action] = []
        var probeCount = 0

        init(ticks: Int = 2) {
            for peer: RaftNodeID in 2...4 {
                routes.add(peer)
                routes.opened(peer, answersPings: true)
            }
            run(ticks)
        }

        mutating func run(_ ticks: Int) {
            for _ in 0..<ticks {
                for action in routes.tick() { perform(action) }
            }
        }

        private mutating func perform(_ action: PeerRoutes.Action) {
            let works = routes.relay(to: 2).map { answers[$0] != nil } ?? (link == .answered)
            switch action {
            case .ping(2): if works { routes.answered(by: 2, .init()) }
            case .ping(let peer): if let reach = answers[peer] { routes.answered(by: peer, reach) }
            case .probe(let peer, let number):
                probeCount += 1
                if let link { routes.probed(peer, number: number, link) }
            case .route:
                changes.append(action)
                if works { routes.opened(2, answersPings: true) }
            }
        }
    }

    @Test(arguments: [2, 3], [true, false])
    func aBrokenLinkIsRelayedWithinSevenTicks(phase: Int, refuses: Bool) {
        var node = Node(ticks: phase)
        node.link = refuses ? .failed : nil
        node.run(7)
        #expect(node.routes.brokenLinks == [.init(peer: 2, relay: 3)])
        node.run(100)
        #expect(node.changes == [.route(2, relay: 3, hasFailed: true)])
        #expect(node.routes.reach == .init(direct: [3, 4], relayed: [2]))
    }

    @Test func aDeadPeerIsNeitherProbedNorReported() {
        var node = Node()
        (node.link, node.answers) = (.failed, [3: .init(), 4: .init()])
        node.routes.closed(2, isRejected: false)
        node.run(100)
        #expect(node.probeCount == 0 && node.changes.isEmpty && node.routes.brokenLinks.isEmpty)
    }

    @Test func aSlowPeerIsRelayedToOnlyAfterItsStreamHasEnded() {
        var node = Node()
        node.link = .accepted
        node.run(100)
        #expect(node.changes.isEmpty && node.routes.brokenLinks.isEmpty)
        node.routes.closed(2, isRejected: false)
        node.run(7)
        #expect(node.routes.relay(to: 2) == 3)
    }

    @Test func aSilentRelayIsReplaced() {
        var node = Node()
        node.link = nil
        node.run(10)
        node.answers[3] = nil
        node.run(4)
        #expect(node.routes.brokenLinks == [.init(peer: 2, relay: 4)])
    }

    @Test func trafficReturnsOnlyToAStableLink() {
        var node = Node()
        for _ in 0..<10 {
            node.link = nil
            node.run(7)
            node.link = .answered
            node.run(5)
        }
        #expect(node.changes.count == 1)
        node.run(10)
        #expect(node.changes.last == .route(2, relay: nil, hasFailed: false))
        #expect(node.routes.brokenLinks.isEmpty)
    }

    @Test func aRouteNeverHasTwoRelays() {
        var node = Node()
        (node.link, node.answers) = (nil, [3: .init(relayed: [2]), 4: .init()])
        node.routes.closed(2, isRejected: false)
        node.run(12)
        #expect(node.changes.isEmpty)
        #expect(node.routes.brokenLinks == [.init(peer: 2, relay: nil)])
    }
}
