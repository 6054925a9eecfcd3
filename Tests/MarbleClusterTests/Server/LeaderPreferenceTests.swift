import MarbleReplication
import Testing

@Suite struct LeaderPreferenceTests {
    private func node(_ zone: String, prefers leaderZone: String, priority: UInt64 = 0)
        -> LeaderPreference
    {
        var hello = RaftHello(clusterID: "c", nodeID: 1, endpoint: "a:1", incarnation: 1)
        (hello.zone, hello.leaderZone, hello.leaderPriority) = (zone, leaderZone, priority)
        return LeaderPreference(hello)
    }

    @Test func `the leader zone takes precedence, and the priority decides within it`() {
        let ascending = [
            node("", prefers: ""), node("b", prefers: "a", priority: 9), node("a", prefers: "a"),
            node("a", prefers: "a", priority: 1),
        ]
        for (low, first) in ascending.enumerated() {
            for (high, second) in ascending.enumerated() {
                #expect(second.outranks(first) == (high > low))
            }
        }
    }

    @Test func `nodes that prefer each other's zone don't exchange leadership`() {
        let (first, second) = (node("a", prefers: "b"), node("b", prefers: "a"))
        #expect(!first.outranks(second) && !second.outranks(first))
    }
}
