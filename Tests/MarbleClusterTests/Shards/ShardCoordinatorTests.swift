import MarbleRaft
import Testing

@testable import MarbleReplication

@Suite struct ShardCoordinatorTests {
    @Test func `a shard adds a voter that it doesn't know as a learner first`() {
        let root = DriverFixture { $0.core.witnesses = [3] }
        let shard = DriverFixture { $0.core.voters = [1] }
        let now = root.now.advanced(by: .seconds(5))
        let coordinator = ShardCoordinator(root: root.driver, shards: [shard.driver], now: root.now)
        shard.driver.tick(now: now)
        for _ in 0..<3 {
            shard.driver.flush(now: now)
            shard.driver.logPersisted(sequence: shard.ports.writes.last?.sequence ?? 0, now: now)
        }
        #expect(shard.driver.core.role == .leader)
        coordinator.tick(now: now)
        #expect(
            shard.driver.members.membership
                == RaftMembership(voters: [1], learners: [2, 3], witnesses: [3]))
        #expect(!coordinator.haveRootVoters)
    }

    @Test func `a forgotten shard that opens after the root has its vote back doesn't vote`() {
        let (root, old, new) = (DriverFixture(), DriverFixture(), DriverFixture())
        root.driver.forgottenShards = ForgottenShards(
            ShardPool(count: 1, founders: root.driver.core.membership))
        _ = ShardCoordinator(root: root.driver, shards: [old.driver, new.driver], now: root.now)
        #expect(!old.driver.core.mayVote)
        #expect(new.driver.core.mayVote)
    }

    @Test func `the shards together retain as much for offered snapshots as the root`() {
        let root = DriverFixture().driver.configuration
        let pool = ShardPool(count: 16, founders: root.core.membership)
        #expect(
            pool.configuration(ofShard: 0, root: root).offeredByteCountMax * 16
                == root.offeredByteCountMax)
    }
}
