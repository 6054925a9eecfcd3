import MarbleRaft
import MarbleReplication
import Testing

@Suite struct StateReplacementTests {
    /// - Parameter shards: the one file of each shard; nil for a shard that the node lacks.
    private func state(at index: RaftIndex, _ common: String, shards: [String?] = [])
        -> StateOutline
    {
        var outline = StateOutline()
        outline.index = index
        outline.commonFiles = [RaftStateFile(name: common, byteCount: 1)]
        outline.shardFiles = shards.map { $0.map { [RaftStateFile(name: $0, byteCount: 1)] } ?? [] }
        outline.held = ShardSet(shards: shards.indices.filter { shards[$0] != nil })
        return outline
    }

    private func replacement(of own: StateOutline, _ offers: StateOutline...) -> StateReplacement? {
        StateReplacement(of: own, lost: ["lost"], offers: offers)
    }

    @Test func `a snapshot must be as new, and must not need the lost file`() {
        let own: StateOutline = state(at: 5, "lost")
        #expect(replacement(of: own, state(at: 4, "a"), state(at: 9, "lost")) == nil)
        #expect(replacement(of: own, state(at: 4, "a"), state(at: 5, "b")) == .snapshot(1))
        #expect(replacement(of: state(at: 5, "a"), state(at: 9, "b")) == nil)
    }

    @Test func `a shard is dropped only for an intact copy on a peer`() {
        let own: StateOutline = state(at: 5, "a", shards: ["b", "lost"])
        #expect(replacement(of: own, state(at: 9, "a", shards: ["b", nil])) == nil)
        #expect(replacement(of: own, state(at: 9, "a", shards: ["b", "lost"])) == nil)
        #expect(replacement(of: own, state(at: 4, "a", shards: ["b", "c"])) == nil)
        #expect(replacement(of: own, state(at: 9, "a", shards: [nil, "c"])) == .shards([1: 0]))
    }

    @Test(arguments: [("lost", ["b", "c"]), ("a", ["lost"])])
    func `a snapshot is installed only if the peers hold every shard`(
        common: String, shards: [String]
    ) {
        let own: StateOutline = state(at: 5, common, shards: shards)
        let first: StateOutline = state(at: 9, "a", shards: ["b", nil])
        #expect(replacement(of: own, first) == nil)
        #expect(replacement(of: own, first, state(at: 8, "a", shards: [nil, "c"])) == .snapshot(1))
    }
}
