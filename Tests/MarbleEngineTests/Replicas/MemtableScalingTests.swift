import MarbleRaft
import MarbleReplication
import MarbleStore
import Testing

@testable import MarbleEngine

@Suite struct MemtableScalingTests {
    private let root = RaftMembership(voters: [1, 2, 3])

    /// Has three replicas of each shard.
    private func pool(nodeCount: Int, shardCount: Int = 10) -> ShardPool {
        let placements: [ShardPlacement] = (0..<shardCount).map { shard in
            let replicas: [RaftNodeID] = (0..<3).map {
                RaftNodeID((3 * shard + $0) % nodeCount + 1)
            }
            return ShardPlacement(replicas: replicas, leader: replicas[0])
        }
        return ShardPool(placements, root: root)
    }

    /// The scales are in twelfths.
    private func next(
        after current: Int, for pool: ShardPool, isPlanComplete: Bool = true,
        isSupported: Bool = true
    ) -> Int? {
        MemtableScaling.next(
            after: MemtableScale(shardCount: current, heldCount: 12), for: pool,
            isPlanComplete: isPlanComplete, isSupported: isSupported)?.numerator
    }

    @Test func `the scale follows the node with the most shards, and is logged once`() {
        #expect(next(after: 12, for: pool(nodeCount: 3)) == nil)
        #expect(next(after: 12, for: pool(nodeCount: 4)) == 15)
        #expect(next(after: 12, for: pool(nodeCount: 5)) == 20)
        #expect(next(after: 12, for: pool(nodeCount: 10)) == 40)
        #expect(next(after: 12, for: pool(nodeCount: 64, shardCount: 64)) == 96)
        var ten: ShardPool = pool(nodeCount: 10)
        #expect(next(after: 40, for: ten) == nil)
        ten.split()
        #expect(next(after: 40, for: ten) == nil)
    }

    @Test func `the scale rises only after the last move, and once all members support it`() {
        var ten: ShardPool = pool(nodeCount: 10)
        #expect(next(after: 12, for: ten, isPlanComplete: false) == nil)
        #expect(next(after: 12, for: ten, isSupported: false) == nil)
        ten.placements?[0].outgoing = [4]
        #expect(next(after: 12, for: ten) == nil)
    }

    @Test func `the scale falls as soon as a node copies a further shard`() {
        var ten: ShardPool = pool(nodeCount: 10)
        ten.placements?[0].incoming = 4
        #expect(next(after: 40, for: ten, isPlanComplete: false, isSupported: false) == 30)
    }

    @Test func `the scale is one after a restore, and while balancing is paused`() {
        #expect(next(after: 40, for: ShardPool(count: 10, founders: root)) == 12)
        var ten: ShardPool = pool(nodeCount: 10)
        ten.isPaused = true
        #expect(next(after: 40, for: ten) == 12)
        #expect(next(after: 12, for: ten) == nil)
    }
}
