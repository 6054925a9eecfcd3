import MarbleEnvironment
import MarbleRaft
import MarbleReplication
import TestTier
import Testing

@Suite struct PlacementPlannerTests {
    private static let seeds: Range<UInt64> = 0..<tiered(quick: 6, slow: 24)

    // MARK: Properties

    @Test(arguments: seeds)
    func `a growing cluster relieves its fullest node first`(seed: UInt64) {
        var model = PlacementModel(nodeCount: 3, shardCount: 24, seed: seed)
        model.shardByteCount = 1 << 30
        model.join()
        for _ in 0..<500 where !model.planner.isBalanced {
            model.step()
            let counts = (1...3).map { id in model.placements.count { $0.replicas.contains(id) } }
            #expect(counts.max()! - counts.min()! <= 1)
        }
        #expect(model.copyCount == 18)
    }

    @Test func `a copy comes from the replica with the fewest shards`() {
        let pool = ShardPool(
            [[1, 2, 4], [1, 2, 3]].map { ShardPlacement(replicas: $0, leader: 1) },
            root: RaftMembership(voters: [1, 2, 3]))
        #expect(pool.leastBusyFirst([3, 1, 2, 4], holding: 0, leader: 1) == [4, 2, 1, 3])
    }

    @Test func `leaders move to the leader zone once, and spread evenly over its nodes`() {
        var model = PlacementModel(zones: ["a", "b", "c", "a", "b", "c", "a"], shardCount: 18)
        #expect(model.planner.isBalanced)
        model.leaderZone = "a"
        func leaderCounts() -> [Int] {
            [1, 4, 7].map { id in model.placements.count { $0.leader == id } }
        }
        #expect(!model.planner.isBalanced)
        model.step()
        #expect(leaderCounts() == [6, 6, 6])
        #expect(model.planner.isBalanced && model.planner.next() == model.pool)
        model.nodes[4]?.silence = PlacementModel.repairDelay
        for _ in 0..<100 { model.step() }
        #expect(leaderCounts() == [9, 0, 9])
        #expect(model.planner.next() == model.pool)
    }

    @Test(arguments: seeds)
    func `any history of joins, drains and failures ends in balance`(seed: UInt64) throws {
        var random = SplitMix64(seed: seed)
        let zones = [[""], ["a", "b"], ["a", "b", "c"], ["a", "a", "b", "c", "d", ""]][
            Int(seed % 4)]
        var model = PlacementModel(
            zones: (0...random.next(below: 12)).map { _ in zones.randomElement(using: &random)! },
            shardCount: 1 + Int(random.next(below: 24)),
            replicaCount: 1 + Int(random.next(below: 5)),
            hasWitness: random.chance(1, in: 3), seed: seed)
        model.splits = true
        model.shardByteCount = random.chance(1, in: 2) ? 1 << 30 : 1 << 10
        for _ in 0..<10 {
            let hosts = model.nodes.keys.sorted().filter {
                !model.isWitness($0) && !model.pool.draining.contains($0)
            }
            let node = hosts.randomElement(using: &random)!
            switch random.next(below: 7) {
            case 0, 1: model.join(zone: zones.randomElement(using: &random)!)
            case 2 where hosts.count > 1: model.pool.draining.append(node)
            case 3: model.nodes[node]?.silence = .seconds(random.next(below: 70))
            case 4: model.nodes[node]?.zone = zones.randomElement(using: &random)!
            case 5: model.replicaCount = 1 + Int(random.next(below: 5))
            default: model.pool.isPaused.toggle()
            }
            for _ in 0..<random.next(below: 8) { model.step() }
        }
        model.pool.isPaused = false
        for id in model.nodes.keys { model.nodes[id]?.silence = nil }
        try model.settle()
    }

    @Test(arguments: seeds)
    func `a new pool is balanced, and growth copies only what the plan lists`(seed: UInt64) throws {
        var random = SplitMix64(seed: seed)
        func zone() -> String { seed % 3 == 0 ? "" : "zone \(random.next(below: 2 + seed % 5))" }
        let nodeCount = 1 + Int(random.next(below: 20))
        var model = PlacementModel(
            zones: (0..<nodeCount).map { _ in zone() }, shardCount: 40, seed: seed)
        model.splits = true
        let initial = model.pool
        try model.settle()
        #expect(model.pool == initial)
        for _ in 0..<3 { model.join(zone: zone()) }
        let planned = model.planner.plannedMoves.count
        try model.settle()
        #expect(model.copyCount == planned)
    }

    // MARK: Growing and shrinking

    @Test func `three nodes grow to ten and shrink to three with the fewest moves`() throws {
        var model = PlacementModel(nodeCount: 3, shardCount: 24)
        for _ in 0..<7 { model.join() }
        try model.settle()
        // Of 72 replicas, the first three nodes keep 8, 8 and 7.
        #expect(model.copyCount == 49)
        #expect(model.leaderChangeCount <= 30)
        model.pool.draining = Array(4...10)
        try model.settle()
        #expect(model.copyCount == 2 * 49)
        #expect(model.placements.allSatisfy { $0.replicas == [1, 2, 3] })
    }

    @Test func `thirty nodes share 64 shards`() throws {
        var model = PlacementModel(zones: ["a", "b", "c"], shardCount: 16)
        model.splits = true
        for number in 0..<27 { model.join(zone: ["a", "b", "c"][number % 3]) }
        try model.settle()
        #expect(model.pool.count == 64)
        #expect(Set(model.nodes.keys.map { model.pool.shards(of: $0).count }) == [6, 7])
    }

    @Test func `a split waits for the moves, and for every replica`() {
        var model = PlacementModel(nodeCount: 3)
        for _ in 0..<4 { model.join() }
        while !model.planner.plannedMoves.isEmpty {
            #expect(!model.planner.wantsSplit)
            model.step()
        }
        #expect(model.planner.wantsSplit && !model.planner.isBalanced)
        var view = model.view
        view.nodes[1]?.report?.shardCount = 6
        #expect(!model.planner(view).wantsSplit)
        model.pool.isPaused = true
        #expect(!model.planner.wantsSplit)
    }

    @Test func `shards without placements are placed on the root's voters`() {
        var model = PlacementModel(nodeCount: 2, hasWitness: true)
        model.join()
        let view = model.view
        model.pool = ShardPool(count: 4, founders: model.members.membership)
        let placements = model.planner(view).next().placements
        #expect(
            placements == [1, 2, 1, 2].map { ShardPlacement(replicas: [1, 2, 3], leader: $0) })
    }

    @Test func `a witness is a replica only while data nodes are too few`() throws {
        var model = PlacementModel(nodeCount: 2, hasWitness: true)
        #expect(model.placements.allSatisfy { $0.replicas == [1, 2, 3] })
        model.join()
        try model.settle()
        #expect(model.placements.allSatisfy { $0.replicas == [1, 2, 4] })
        model.pool.draining = [1]
        try model.settle()
        #expect(model.placements.allSatisfy { $0.replicas == [2, 3, 4] })
    }

    @Test func `a pause finishes the running moves and starts no others`() {
        var model = PlacementModel(nodeCount: 3)
        model.join()
        model.step()
        model.pool.isPaused = true
        for _ in 0..<30 { model.step() }
        #expect(model.pool.shards(of: 4).count == 4)
        #expect(model.planner.plannedMoves.map(\.state) == Array(repeating: .planned, count: 5))
    }

    // MARK: Failures

    @Test func `a node that is down stops balancing, and is replaced once it is dead`() throws {
        var model = PlacementModel(nodeCount: 5, shardCount: 20)
        model.nodes[2]?.silence = .seconds(59)
        model.join()
        #expect(model.planner.state(of: 2) == .down)
        #expect(model.planner.next() == model.pool && !model.planner.isBalanced)
        model.step()
        #expect(model.planner.state(of: 2) == .dead)
        #expect(model.planner.plannedMoves.map(\.reason) == Array(repeating: .repair, count: 12))
        try model.settle()
        #expect(model.pool.shards(of: 2).isEmpty && model.copyCount == 12)
    }

    @Test func `without a spare node a dead replica stays until it is drained`() throws {
        var model = PlacementModel(nodeCount: 3)
        model.nodes[3]?.silence = .seconds(100)
        #expect(model.planner.plannedMoves.isEmpty && !model.planner.isBalanced)
        model.pool.draining = [3]
        try model.settle()
        #expect(model.placements.allSatisfy { $0.replicas == [1, 2] })
    }

    @Test func `a node that has lost its disk is dead at once`() {
        var model = PlacementModel(nodeCount: 4)
        model.nodes[1]?.isEligible = false
        #expect(model.planner.state(of: 1) == .down)
        model.nodes[1]?.copies = []
        #expect(model.planner.state(of: 1) == .dead)
    }

    @Test func `a move switches only to a durable copy that keeps up, and with a quorum`() {
        var model = PlacementModel(nodeCount: 3, shardCount: 1)
        model.join()
        model.pool.draining = [3]
        model.pool = model.planner.next()
        model.nodes[4]?.copies = [ShardSet(shard: 0)]
        #expect(model.planner.next().placements?[0].replicas == [1, 2, 4])
        let obstacles: [(inout ClusterView) -> Void] = [
            { $0.nodes[4]?.report?.secured = [] },
            { $0.nodes[4]?.report?.shardCount = 0 },
            { $0.nodes[4]?.report?.shards[0].commitIndex = 1 },
            { $0.nodes[4]?.isLive = false },
            { $0.nodes[1]?.report?.shards[0].isLeader = false },
            { for id: RaftNodeID in [1, 2] { $0.nodes[id]?.report?.secured = [] } },
        ]
        for obstacle in obstacles {
            var view = model.view
            obstacle(&view)
            #expect(model.planner(view).next() == model.pool)
        }
        model.nodes[4]?.silence = .seconds(10)
        #expect(model.planner.next().placements?[0].incoming == nil)
    }

    @Test func `a lost shard continues on the best copy`() {
        var model = PlacementModel(nodeCount: 3, shardCount: 1)
        for _ in 0..<2 { model.join() }
        model.remove(1)
        #expect(model.planner.lostShards(through: 0).isEmpty)
        model.remove(2)
        #expect(model.planner.lostShards(through: 0).map(\.survivor) == [3])
        #expect(model.planner.lostShards(through: 0).map(\.copy) == [.current])
        model.nodes[3]?.silence = .seconds(5)
        #expect(model.planner.lostShards(through: 0).isEmpty)
        model.nodes[3]?.silence = .seconds(60)
        #expect(model.planner.lostShards(through: 0).map(\.copy) == [.none])
        var (view, stale) = (model.view, NodeReport.Shard(shard: 0))
        stale.staleIndex = 7
        view.nodes[5]?.report?.shards = [stale]
        #expect(model.planner(view).lostShards(through: 0).map(\.survivor) == [5])
        #expect(model.planner(view).lostShards(through: 0).map(\.copy) == [.stale(7)])
    }

    /// Node 3 is the remaining replica, and node 4 reports a copy only while it replays the creation of a table.
    @Test(arguments: [6, 14] as [RaftIndex], [6, 14] as [RaftIndex])
    func `the best copy is not chosen from the report of a node that replays its log`(
        replicaIndex: RaftIndex, otherIndex: RaftIndex
    ) {
        var model = PlacementModel(nodeCount: 3, shardCount: 1)
        for _ in 0..<2 { model.join() }
        for id: RaftNodeID in [1, 2] { model.remove(id) }
        var view = model.view
        view.nodes[3]?.report?.appliedIndex = replicaIndex
        view.nodes[4]?.report?.appliedIndex = otherIndex
        view.nodes[4]?.report?.held[0] = otherIndex < 14
        let behind: [RaftNodeID] = replicaIndex == 14 ? [] : otherIndex == 14 ? [3] : [3, 4]
        let planner = model.planner(view)
        #expect(planner.recoveringNodes(behind: 14) == behind)
        #expect(planner.lostShards(through: 14).map(\.survivor) == (behind.isEmpty ? [3] : []))
    }

    @Test func `a durable copy of a lost shard is preferred to one that was just fetched`() {
        var model = PlacementModel(nodeCount: 3, shardCount: 1)
        model.join()
        for id: RaftNodeID in [1, 2] { model.remove(id) }
        var view = model.view
        view.nodes[4]?.report?.held[0] = true
        view.nodes[4]?.report?.appliedIndex = 100
        #expect(model.planner(view).lostShards(through: 0).map(\.survivor) == [3])
    }

    @Test func `a copy that was just fetched waits for the report of a durable one`() {
        var model = PlacementModel(nodeCount: 3, shardCount: 1)
        model.join()
        for id: RaftNodeID in [1, 2] { model.remove(id) }
        var view = model.view
        view.nodes[3]?.report?.appliedIndex = 13
        view.nodes[4]?.report?.held[0] = true
        view.nodes[4]?.report?.appliedIndex = 14
        #expect(model.planner(view).recoveringNodes(behind: 14) == [3])
        #expect(model.planner(view).lostShards(through: 14).isEmpty)
        view.nodes[3]?.report?.appliedIndex = 14
        #expect(model.planner(view).lostShards(through: 14).map(\.survivor) == [3])
    }

    @Test func `of two equally stale copies, that of a replica is adopted`() {
        var model = PlacementModel(nodeCount: 3, shardCount: 1)
        model.join()
        for id: RaftNodeID in [1, 2] { model.remove(id) }
        model.nodes[3]?.copies = []
        var (view, stale) = (model.view, NodeReport.Shard(shard: 0))
        stale.staleIndex = 7
        for id: RaftNodeID in [3, 4] { view.nodes[id]?.report?.shards = [stale] }
        #expect(model.planner(view).lostShards(through: 0).map(\.survivor) == [3])
    }

    @Test func `a source stays until the new replicas have secured the switch`() {
        var model = PlacementModel(zones: ["", ""], shardCount: 1, replicaCount: 1)
        model.pool.placements?[0] = ShardPlacement(replicas: [2], leader: 2)
        model.pool.placements?[0].outgoing = [1]
        model.voters[0] = [2]
        func outgoing(hasCopy: Bool, at index: RaftIndex) -> [RaftNodeID]? {
            model.nodes[2]?.copies[0] = hasCopy
            var view: ClusterView = model.view
            view.nodes[2]?.report?.appliedIndex = index
            return model.planner(view).next(after: 100).placements?[0].outgoing
        }
        #expect(outgoing(hasCopy: false, at: 120) == [1])
        #expect(outgoing(hasCopy: true, at: 99) == [1])
        #expect(outgoing(hasCopy: true, at: 100) == [])
    }

    @Test func `a shard is lost if its former voters can't agree to a switch`() {
        var model = PlacementModel(nodeCount: 3, shardCount: 1)
        model.join()
        model.pool.placements?[0] = ShardPlacement(replicas: [2, 3, 4], leader: 3)
        model.pool.placements?[0].outgoing = [1]
        for id: RaftNodeID in [1, 2] { model.remove(id) }
        #expect(model.planner.lostShards(through: 0).map(\.shard) == [0])
        model.voters[0] = [2, 3, 4]
        #expect(model.planner.lostShards(through: 0).isEmpty)
    }
}
