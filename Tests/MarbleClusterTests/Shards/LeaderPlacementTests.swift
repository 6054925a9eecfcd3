import MarbleRaft
import MarbleReplication
import Testing

@Suite struct LeaderPlacementTests {
    @Test func `homes rotate over the voters that store data`() {
        let membership = RaftMembership(voters: [7, 2, 3, 5], learners: [1], witnesses: [3])
        let homes = (0..<7).map { LeaderPlacement.home(ofShard: $0, in: membership) }
        #expect(homes == [2, 5, 7, 2, 5, 7, 2])
    }

    @Test func `a witness or a learner never leads`() {
        let membership = RaftMembership(voters: [1, 2, 3], learners: [4], witnesses: [3])
        #expect(LeaderPlacement.leader(ofShard: 0, in: membership, available: [3, 4]) == nil)
        #expect(LeaderPlacement.leader(ofShard: 0, in: membership, available: [2, 3, 4]) == 2)
    }

    @Test(arguments: 1...7, [1, 5, 12, 20, 64])
    func `only the shards of unavailable nodes move, and leaders stay even`(
        voterCount: Int, shardCount: Int
    ) {
        let membership = RaftMembership(voters: (1...voterCount).map { RaftNodeID($0) })
        for mask in 1..<1 << voterCount {
            let available = Set(membership.voters.filter { mask >> ($0 - 1) & 1 == 1 })
            let leaders = (0..<shardCount).map {
                LeaderPlacement.leader(ofShard: $0, in: membership, available: available)
            }
            let counts = available.map { node in leaders.count { $0 == node } }
            #expect(counts.reduce(0, +) == shardCount)
            #expect((counts.max() ?? 0) - (counts.min() ?? 0) <= 1, "\(leaders)")
            let movedNeedlessly = leaders.indices.filter { shard in
                let home = LeaderPlacement.home(ofShard: shard, in: membership)
                return available.contains(home) && leaders[shard] != home
            }
            #expect(movedNeedlessly == [])
        }
    }
}
