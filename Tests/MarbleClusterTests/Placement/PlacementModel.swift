import MarbleEnvironment
import MarbleRaft
import MarbleReplication
import Testing

/// Nodes and shard leaders that carry out the planner's steps after random delays. It checks that each step is safe.
struct PlacementModel {
    struct Node {
        var zone = ""
        /// Nil while the node runs.
        var silence: Duration?
        var isEligible = true
        var copies: ShardSet = []
        /// Nil while the node makes progress.
        var stalledTime: Duration?
        /// Of a disk of 100 GiB.
        var freeGibibytes: UInt64 = 50
    }

    static let repairDelay: Duration = .seconds(60)

    var members: RaftMembers
    var nodes: [RaftNodeID: Node] = [:]
    var replicaCount: Int
    var shardByteCount: UInt64 = 1 << 20
    var splits = false
    var leaderZone = ""
    var random: SplitMix64
    /// The committed voters of each shard.
    var voters: [[RaftNodeID]]
    private(set) var copyCount = 0
    private(set) var leaderChangeCount = 0

    /// A balanced cluster with one data node for each element of `zones`.
    init(
        zones: [String], shardCount: Int = 12, replicaCount: Int = 3, hasWitness: Bool = false,
        seed: UInt64 = 1
    ) {
        (self.replicaCount, random) = (replicaCount, SplitMix64(seed: seed))
        members = RaftMembers(founding: zones.map { _ in "" })
        for (id, zone) in zip(1..., zones) { nodes[RaftNodeID(id)] = Node(zone: zone) }
        if hasWitness {
            members = members.adding("", isWitness: true)
            members = members.changing(members.lastNodeID, to: .voter)
            nodes[members.lastNodeID] = Node()
        }
        let placements = PlacementPlanner.initial(
            count: shardCount, members: members, replicaCount: replicaCount,
            zones: nodes.mapValues(\.zone))
        members.shardPool = ShardPool(placements, root: members.membership)
        voters = placements.map(\.replicas)
        for (id, shards) in nodes.keys.map({ ($0, pool.shards(of: $0)) }) {
            nodes[id]?.copies = shards
        }
    }

    init(nodeCount: Int, shardCount: Int = 12, hasWitness: Bool = false, seed: UInt64 = 1) {
        self.init(
            zones: Array(repeating: "", count: nodeCount), shardCount: shardCount,
            hasWitness: hasWitness, seed: seed)
    }

    var pool: ShardPool {
        get { members.shardPool! }
        set { members.shardPool = newValue }
    }

    var placements: [ShardPlacement] { pool.placements ?? [] }

    var planner: PlacementPlanner { planner(view) }

    func planner(_ view: ClusterView) -> PlacementPlanner {
        PlacementPlanner(
            members: members, view: view, repairDelay: Self.repairDelay, leaderZone: leaderZone)
    }

    var view: ClusterView {
        let (pool, leaders) = (pool, voters.indices.map(leader))
        var view = ClusterView()
        for (id, node) in nodes {
            var report = NodeReport(nodeID: id)
            (report.zone, report.replicaCount) = (node.zone, replicaCount)
            report.isEligible = node.isEligible
            (report.diskByteCount, report.diskFreeByteCount) = (100 << 30, node.freeGibibytes << 30)
            if !isWitness(id) {
                (report.shardCount, report.held, report.secured) = (
                    pool.count, node.copies, node.copies
                )
            }
            report.shards = pool.shards(of: id).shards.map { number in
                var shard = NodeReport.Shard(shard: number)
                (shard.term, shard.commitIndex, shard.byteCount) = (1, 10_000, shardByteCount)
                (shard.isLeader, shard.voters) = (leaders[number] == id, voters[number])
                return shard
            }
            view.nodes[id] = ClusterView.Node(
                report: report, silence: node.silence ?? .zero, isLive: node.silence == nil)
            view.nodes[id]?.isStalled = node.stalledTime != nil
            view.nodes[id]?.stalledTime = node.stalledTime ?? .zero
        }
        return view
    }

    func isWitness(_ id: RaftNodeID) -> Bool { members[id]?.isWitness == true }

    private func isRunning(_ id: RaftNodeID) -> Bool {
        nodes[id].map { $0.silence == nil && $0.isEligible && $0.stalledTime == nil } ?? false
    }

    private func leader(of shard: Int) -> RaftNodeID? {
        let running = voters[shard].filter(isRunning)
        guard 2 * running.count > voters[shard].count else { return nil }
        return running.first { !isWitness($0) && placements[shard].includes($0) }
    }

    // MARK: Events

    mutating func join(zone: String = "") {
        members = members.adding("")
        nodes[members.lastNodeID] = Node(zone: zone)
    }

    mutating func remove(_ id: RaftNodeID) {
        members = members.removing(id)
        nodes[id] = nil
    }

    /// One second: the planner acts, and then some of the nodes do.
    mutating func step() {
        let planner = planner
        if splits, planner.wantsSplit {
            let count = pool.count
            voters += placements.map(\.replicas)
            pool.split()
            for (id, node) in nodes {
                nodes[id]?.copies = node.copies.converted(from: count, to: 2 * count)
            }
        } else {
            let next = planner.next()
            check(next)
            pool = next
        }
        for (shard, placement) in placements.enumerated() where random.chance(2, in: 3) {
            let running = placement.replicas.count(where: isRunning)
            let hasLeader = 2 * voters[shard].count(where: isRunning) > voters[shard].count
            if hasLeader, 2 * running > placement.replicas.count {
                voters[shard] = placement.replicas
            }
            if let id = placement.incoming, isRunning(id) { nodes[id]?.copies[shard] = true }
        }
        for id in nodes.keys.sorted() {
            if let silence = nodes[id]?.silence {
                nodes[id]?.silence = silence + .seconds(1)
            } else if random.chance(2, in: 3) {
                let shards = pool.shards(of: id)
                nodes[id]?.copies.formIntersection(shards)
            }
            if pool.draining.contains(id), pool.shards(of: id).isEmpty { remove(id) }
        }
    }

    /// Runs until the cluster is balanced, and checks that independently of the planner.
    mutating func settle(sourceLocation: SourceLocation = #_sourceLocation) throws {
        for _ in 0..<400 {
            if pool.draining.isEmpty, planner.isBalanced { break }
            step()
        }
        try #require(planner.isBalanced, "\(planner.plannedMoves)", sourceLocation: sourceLocation)
        #expect(
            planner.next() == pool && planner.plannedMoves.isEmpty, sourceLocation: sourceLocation)
        #expect(imbalances == [], sourceLocation: sourceLocation)
    }

    // MARK: Checks

    private mutating func check(_ next: ShardPool) {
        let placed = next.placements ?? []
        for (shard, (old, new)) in zip(placements, placed).enumerated() where old != new {
            func isSound(_ id: RaftNodeID) -> Bool {
                isRunning(id) && (isWitness(id) || nodes[id]?.copies[shard] == true)
            }
            #expect(new.membership(witnesses: members.membership.witnesses).isWellFormed)
            #expect(new.replicas.contains(new.leader) && !isWitness(new.leader))
            #expect(new.learners.count <= 1)
            if new.leader != old.leader { leaderChangeCount += 1 }
            if new.incoming != nil, new.incoming != old.incoming { copyCount += 1 }
            if new.replicas != old.replicas {
                #expect(voters[shard] == old.replicas)
                #expect(2 * new.replicas.count(where: isSound) > new.replicas.count)
                #expect(new.replicas.allSatisfy { old.replicas.contains($0) || isSound($0) })
                #expect(old.replicas.allSatisfy(new.includes))
            }
            if !old.outgoing.allSatisfy(new.outgoing.contains) {
                #expect(voters[shard] == old.replicas)
            }
        }
        let copies = Dictionary(grouping: placed.compactMap(\.incoming), by: \.self)
        #expect(copies.values.allSatisfy { $0.count <= (shardByteCount < 4 << 20 ? 4 : 1) })
    }

    /// The ways in which the layout isn't balanced over the running data nodes.
    private var imbalances: [String] {
        let hosts = nodes.keys.filter { isRunning($0) && !isWitness($0) }
        func spread(_ ids: [RaftNodeID]) -> Int {
            Set(ids.map { nodes[$0]!.zone.isEmpty ? "node \($0)" : nodes[$0]!.zone }).count
        }
        let loads = Dictionary(grouping: placements.flatMap(\.replicas), by: \.self).mapValues(
            \.count)
        var found: [String] = []
        for (shard, placement) in placements.enumerated() {
            let replicas = placement.replicas.filter { !isWitness($0) }
            guard replicas.count == min(replicaCount, hosts.count),
                replicas.allSatisfy(hosts.contains),
                spread(replicas) == min(replicas.count, spread(hosts))
            else { return ["shard \(shard) is on \(replicas)"] }
            for from in replicas {
                for to in hosts
                where loads[from]! - loads[to, default: 0] > 1 && !replicas.contains(to) {
                    guard spread(replicas.map { $0 == from ? to : $0 }) == spread(replicas) else {
                        continue
                    }
                    found.append("shard \(shard) could move from \(from) to \(to)")
                }
            }
        }
        let replicaCounts = hosts.map { loads[$0, default: 0] }
        let leaderCounts = hosts.map { id in placements.count { $0.leader == id } }
        if replicaCounts.max()! - replicaCounts.min()! <= 1,
            leaderCounts.max()! - leaderCounts.min()! > 1
        {
            found.append("the nodes lead \(leaderCounts) shards")
        }
        return found
    }
}
