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

    /// Nodes 1 to 5 are in the zones a, b, a, c and a.
    private static func zones(leaderZone: String) -> [RaftNodeID: ZoneSettings] {
        Dictionary(
            uniqueKeysWithValues: zip(1..., ["a", "b", "a", "c", "a"]).map {
                ($0, ZoneSettings(zone: $1, leaderZone: leaderZone))
            })
    }

    private func leaders(available: Set<RaftNodeID>, _ zones: [RaftNodeID: ZoneSettings])
        -> [RaftNodeID?]
    {
        (0..<12).map {
            LeaderPlacement.leader(
                ofShard: $0, in: RaftMembership(voters: [1, 2, 3, 4, 5]), available: available,
                zones: zones)
        }
    }

    @Test func `the available nodes of the leader zone share all shards evenly`() {
        let zones = Self.zones(leaderZone: "a")
        let all = leaders(available: [1, 2, 3, 4, 5], zones)
        #expect([1, 3, 5].map { node in all.count { $0 == node } } == [4, 4, 4])
        let degraded = leaders(available: [1, 2, 3, 4], zones)
        #expect([1, 3].map { node in degraded.count { $0 == node } } == [6, 6])
        #expect(leaders(available: [2, 4], zones) == leaders(available: [2, 4], [:]))
    }

    @Test func `the leader zone has no effect until all available nodes agree on it`() {
        let all: Set<RaftNodeID> = [1, 2, 3, 4, 5]
        for other in [ZoneSettings(zone: "b", leaderZone: "b"), nil] {
            var zones = Self.zones(leaderZone: "a")
            zones[2] = other
            #expect(leaders(available: all, zones) == leaders(available: all, [:]))
            #expect(LeaderPlacement.preferred(among: [1, 3, 4], zones: zones) == [1, 3])
        }
    }

    @Test func `knowledge of an unavailable node does not change the leaders`() {
        var zones = Self.zones(leaderZone: "a")
        let informed = leaders(available: [1, 2, 3, 4], zones)
        zones[5] = nil
        #expect(leaders(available: [1, 2, 3, 4], zones) == informed)
    }
}
