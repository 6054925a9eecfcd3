import MarbleReplication
import Testing

@Suite struct NearestFirstTests {
    /// The tiers of nodes that are numbered by their position.
    private func tiers(_ nodes: [(isInOwnZone: Bool, milliseconds: Int?)]) -> [[Int]] {
        NearestFirst.tiers(Array(nodes.indices)) { node in
            PeerDistance(
                isInOwnZone: nodes[node].isInOwnZone,
                roundTrip: nodes[node].milliseconds.map { .milliseconds($0) })
        }
    }

    @Test func `the own zone comes first, whatever its round trip`() {
        #expect(tiers([(false, 1), (true, 80), (true, nil)]) == [[1], [2], [0]])
    }

    @Test func `other nodes follow by round trip, and unmeasured ones come last`() {
        #expect(
            tiers([(false, nil), (false, 150), (false, 30), (false, 80)]) == [[2], [3], [1], [0]])
    }

    @Test func `nodes at about the same distance keep their order`() {
        #expect(tiers([(false, 11), (false, 1), (false, 12)]) == [[0, 1], [2]])
        #expect(tiers([(false, 101), (false, 100), (false, 80)]) == [[1, 2], [0]])
        #expect(tiers([(false, nil), (false, nil)]) == [[0, 1]])
        #expect(tiers([]) == [])
    }

    @Test func `turns rotate within tiers only`() {
        let orders = (0..<3).map { NearestFirst.rotated([[1, 2], [3, 4, 5]], turn: $0) }
        #expect(orders == [[1, 2, 3, 4, 5], [2, 1, 4, 5, 3], [1, 2, 5, 3, 4]])
    }
}
