import MarbleRaft
import MarbleReplication
import Testing

@testable import MarbleEngine

@Suite struct HolderSearchTests {
    /// Nodes 1 and 2 have reported shard 0, and nodes 2 and 3 shard 1. Nobody has reported shard 2.
    private struct Directory: HolderDirectory {
        func assign(
            _ shards: ShardSet, excluding: Set<RaftNodeID>
        ) -> (nodes: [RaftNodeID: ShardSet], unavailable: ShardSet) {
            var result = (nodes: [RaftNodeID: ShardSet](), unavailable: ShardSet())
            for shard in shards.shards {
                let holders: [RaftNodeID] = [[1, 2], [3, 2], []][shard]
                if let node = holders.first(where: { !excluding.contains($0) }) {
                    result.nodes[node, default: []][shard] = true
                } else {
                    result.unavailable[shard] = true
                }
            }
            return result
        }

        func candidates(for shard: Int) -> [RaftNodeID] { [1, 2, 3, 4] }
    }

    @Test func `another holder is asked when one fails or is slow`() {
        var search = HolderSearch(for: .all(2), avoiding: [])
        #expect(search.nodesToAsk(Directory()) == [1, 3])
        search.answered(3, held: ShardSet(shard: 1))
        #expect(search.nodesToAsk(Directory()) == [])
        search.tick()
        #expect(search.nodesToAsk(Directory()) == [2])
        search.answered(2, held: [])
        #expect(search.nodesToAsk(Directory()) == [4])
        search.answered(1, held: ShardSet(shard: 0))
        #expect(!search.isWaiting { _ in true })
    }

    @Test func `an avoided node is asked last`() {
        var search = HolderSearch(for: ShardSet(shard: 0), avoiding: [1])
        #expect(search.nodesToAsk(Directory()) == [2])
        search.answered(2, held: [])
        #expect(search.nodesToAsk(Directory()) == [1, 3, 4])
    }

    @Test func `a slow node is waited for only while it is live`() {
        var search = HolderSearch(for: ShardSet(shard: 2), avoiding: [])
        #expect(search.nodesToAsk(Directory()) == [1, 2, 3, 4])
        for node: RaftNodeID in 1...3 { search.answered(node, held: .all(2)) }
        #expect(search.isWaiting { _ in false })
        search.tick()
        #expect(search.isWaiting { _ in true })
        #expect(!search.isWaiting { _ in false })
        #expect(search.uncovered == ShardSet(shard: 2))
    }
}
