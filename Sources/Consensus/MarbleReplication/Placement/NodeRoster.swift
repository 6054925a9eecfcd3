import MarbleRaft

/// The members of a cluster, classified by what they can do for shards.
struct NodeRoster {
    enum Health { case live, down, dead }

    struct Node {
        var health = Health.dead
        var isMember = false
        var isWitness = false
        var isDraining = false
        /// Empty for none.
        var zone = ""
        /// It runs and has its copies, but makes no progress.
        var isStalled: Bool = false

        /// Whether the node is expected to keep replicas.
        var isStaying: Bool { health != .dead && !isDraining }
    }

    private let nodes: [RaftNodeID: Node]
    /// The data nodes that are neither draining nor dead, in ascending order.
    let hosts: [RaftNodeID]
    /// The configured number of replicas.
    let replicaCount: Int
    /// The voting witness, if there are too few hosts.
    let neededWitness: RaftNodeID?
    let isAnyHostDown: Bool

    init(_ nodes: [RaftNodeID: Node], voters: [RaftNodeID], replicaCount: Int) {
        self.nodes = nodes
        self.replicaCount = max(replicaCount, 1)
        hosts = nodes.filter { $0.value.isStaying && !$0.value.isWitness }.keys.sorted()
        isAnyHostDown = hosts.contains { nodes[$0]?.health == .down }
        let witness = voters.first { nodes[$0].map { $0.isWitness && $0.isStaying } ?? false }
        neededWitness = hosts.count < replicaCount ? witness : nil
    }

    init(members: RaftMembers, view: ClusterView, repairDelay: Duration) {
        var nodes: [RaftNodeID: Node] = [:]
        var replicaCount: Int?
        let draining = members.shardPool?.draining ?? []
        for member in members.members {
            let seen = view.nodes[member.nodeID]
            var health = Health.down
            if let seen, seen.isLive, let report = seen.report {
                health = report.isEligible ? .live : report.held.isEmpty ? .dead : .down
                // A cluster that is full everywhere loses no node, not even one without copies.
                if seen.isStalled || health == .dead && report.condition.stall != nil {
                    health = .down
                }
                replicaCount = max(replicaCount ?? 1, report.replicaCount)
            } else if let seen, seen.silence >= repairDelay {
                health = .dead
            }
            nodes[member.nodeID] = Node(
                health: health, isMember: true, isWitness: member.isWitness,
                isDraining: draining.contains(member.nodeID), zone: seen?.report?.zone ?? "",
                isStalled: seen?.isStalled == true && health != .dead)
        }
        let count: Int = replicaCount ?? members.shardPool?.placements?.first?.replicas.count ?? 3
        for id in members.members.map(\.nodeID) where nodes[id]?.isStalled == true {
            // Its copies are better than none, and better than a witness.
            let otherCount: Int = nodes.count {
                $0.key != id && $0.value.isStaying && !$0.value.isWitness
            }
            if otherCount >= count, view.nodes[id]?.stalledTime ?? .zero >= repairDelay {
                nodes[id]?.health = .dead
            }
        }
        self.init(
            nodes, voters: members.members.filter { $0.kind == .voter }.map(\.nodeID),
            replicaCount: count)
    }

    /// A node that isn't a member is dead.
    subscript(id: RaftNodeID) -> Node { nodes[id] ?? Node() }

    /// How many data replicas a shard should have.
    var dataReplicaCount: Int { min(replicaCount, hosts.count) }

    /// A number for the zone of each host. A node without a zone shares it with no other node.
    var hostZones: [Int] {
        var numbers: [String: Int] = [:]
        return hosts.enumerated().map { position, id in
            let zone = self[id].zone
            if numbers[zone] == nil, !zone.isEmpty { numbers[zone] = position }
            return numbers[zone] ?? position
        }
    }

    /// The number of different zones among the nodes.
    func spread(of ids: [RaftNodeID]) -> Int {
        let zones = ids.map { self[$0].zone }
        return zones.count(where: \.isEmpty) + Set(zones.filter { !$0.isEmpty }).count
    }
}
