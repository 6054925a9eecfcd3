import MarbleCluster
import Testing

@testable import MarbleServer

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
