import MarbleCluster
import MarbleDB
import MarbleFlight
import Testing

@testable import MarbleServer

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

@Suite struct ShardEndpointsTests {
    private func replicas(of shard: Int) -> [RaftNodeID] {
        (0..<3).map { RaftNodeID((shard + $0) % 6 + 1) }
    }

    @Test(arguments: [2, 3, 5, 12, 256])
    func `every shard is in one endpoint, and endpoints are of similar size`(countMax: Int) {
        let groups = ShardEndpoints.groups(of: .all(12), countMax: countMax, nodes: replicas)
        #expect(groups.count == min(countMax, 12))
        #expect(groups.flatMap(\.shards.shards).sorted() == Array(0..<12))
        #expect(groups.allSatisfy { abs($0.shards.count * groups.count - 12) < groups.count })
    }

    @Test func `an endpoint per shard is located at all its replicas, and each node comes first`() {
        let groups = ShardEndpoints.groups(of: .all(12), countMax: 12, nodes: replicas)
        #expect(groups.allSatisfy { Set($0.nodes) == Set(replicas(of: $0.shards.shards[0])) })
        #expect(Set(groups.map(\.nodes[0])).count == 6)
    }

    @Test func `shards with a common node share an endpoint`() {
        let groups = ShardEndpoints.groups(of: .all(12), countMax: 2, nodes: replicas)
        for (shards, nodes) in groups {
            #expect(shards.shards.allSatisfy { replicas(of: $0).contains(nodes[0]) })
        }
    }
}

@Suite struct LeasedCutsTests {
    @Test func `a cut that isn't renewed expires, which makes room for another`() async throws {
        let cuts = LeasedCuts(watchDuration: .seconds(3600), leaseDuration: .milliseconds(20))
        let database = Database()
        let watch = try await database.watch(nil)
        for id in 1..<UInt64(LeasedCuts.countMax) { try cuts.open(id, as: .watch(watch)) }
        try cuts.open(0, as: .state(watch.first))
        while (try? cuts.open(.max, as: .watch(watch))) == nil {
            try await Task.sleep(for: .milliseconds(10))
        }
        #expect(cuts.renew(0) == nil)
        #expect(cuts.renew(1) != nil)
        let refusal = #expect(throws: FlightError.self) { try cuts.open(0, as: .watch(watch)) }
        #expect(refusal?.code == .resourceExhausted)
    }
}
