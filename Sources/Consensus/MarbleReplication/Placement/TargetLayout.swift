import MarbleRaft

/// Where replicas and leaders should be, regardless of which steps are safe now.
struct TargetLayout {
    let roster: NodeRoster
    /// The zone whose replicas are preferred as leaders; empty for none.
    var leaderZone: String = ""
    var room: NodeRoom = NodeRoom()

    /// The data replicas of each shard in the balanced layout that is nearest to `replicas`.
    func hosts(startingFrom replicas: [[RaftNodeID]]) -> [[RaftNodeID]] {
        let original = Self.shardsByNode(replicas)
        let allowed: [RaftNodeID: ShardSet] = room.allowedShards(in: roster, replicas: replicas)
        var assignment = BalancedAssignment(
            zip(roster.hosts, roster.hostZones).map { id, zone in
                BalancedAssignment.Node(
                    zone: zone, original: original[id] ?? [],
                    allowed: allowed[id] ?? [])
            })
        assignment.solve(
            shardCount: replicas.count, size: roster.dataReplicaCount,
            keepsOriginals: roster.isAnyHostDown)
        return assignment.nodesByShard(count: replicas.count).map { $0.map { roster.hosts[$0] } }
    }

    /// The moves from `replicas` to the balanced layout, the most urgent first.
    func moves(from replicas: [[RaftNodeID]]) -> [PlannedMove] {
        guard !roster.hosts.isEmpty else { return [] }
        var moves: [PlannedMove] = []
        for (shard, var target) in hosts(startingFrom: replicas).enumerated() {
            if let witness = roster.neededWitness,
                roster[witness].health == .live || replicas[shard].contains(witness)
            {
                target.append(witness)
            }
            guard target != replicas[shard] else { continue }
            moves += changes(from: replicas[shard], to: target).map {
                PlannedMove(
                    shard: shard, from: $0.from, to: $0.to, state: .planned,
                    replicas: replicas[shard], roster: roster)
            }
        }
        // Every batch has rows for all shards, so writes become faster only when the fullest node is relieved.
        let shards = Self.shardsByNode(replicas)
        func priority(_ move: PlannedMove) -> (Int, Int) {
            let source = move.reason == .balance ? move.from : nil
            return (move.reason.rank, -(source.flatMap { shards[$0]?.count } ?? 0))
        }
        return moves.sorted { priority($0) < priority($1) }
    }

    /// Pairs the nodes that leave a shard with those that join it.
    private func changes(from replicas: [RaftNodeID], to target: [RaftNodeID])
        -> [(from: RaftNodeID?, to: RaftNodeID?)]
    {
        func urgency(_ node: NodeRoster.Node) -> Int {
            !node.isMember ? 0 : node.health == .dead ? 1 : node.isDraining ? 2 : 3
        }
        var leaving = replicas.filter { !target.contains($0) }
            .sorted { urgency(roster[$0]) < urgency(roster[$1]) }
        var joining = target.filter { !replicas.contains($0) }
        var changes: [(from: RaftNodeID?, to: RaftNodeID?)] = []
        // Like replaces like, so that no single move loses a zone or adds a second witness.
        for from in leaving {
            let old = roster[from]
            let position = joining.firstIndex {
                let new = roster[$0]
                return old.isWitness == new.isWitness
                    && (old.isWitness || !old.zone.isEmpty && old.zone == new.zone)
            }
            guard let position else { continue }
            changes.append((from, joining.remove(at: position)))
            leaving.removeAll { $0 == from }
        }
        changes += joining.map { (leaving.isEmpty ? nil : leaving.removeFirst(), $0) }
        var count = target.count + leaving.count
        for from in leaving {
            // A dead member may return, and dropping it wouldn't make the quorum any smaller.
            let node = roster[from]
            let countMin =
                node.isMember && node.health == .dead && !node.isDraining
                ? roster.replicaCount
                : roster.dataReplicaCount + (roster.neededWitness == nil ? 0 : 1)
            guard count > countMin else { continue }
            changes.append((from, nil))
            count -= 1
        }
        return changes
    }

    /// A leader for each shard, from among its replicas, and in the leader zone if the shard has a live replica there.
    ///
    /// - Parameter keepsLeaders: whether to replace only the leaders that are draining, dead or no longer replicas.
    func leaders(of placements: [ShardPlacement], keepsLeaders: Bool) -> [RaftNodeID] {
        let replicas = Self.shardsByNode(placements.map(\.replicas))
        let led = Self.shardsByNode(placements.map { [$0.leader] })
        let preferred: [RaftNodeID] = roster.hosts.filter {
            !leaderZone.isEmpty && roster[$0].zone == leaderZone
        }
        let reserved: ShardSet = preferred.filter { roster[$0].health == .live }
            .reduce([]) { $0.union(replicas[$1] ?? []) }
        var assignment = BalancedAssignment(
            roster.hosts.enumerated().map { position, id in
                let own = replicas[id] ?? []
                let eligible: ShardSet = preferred.contains(id) ? own : own.subtracting(reserved)
                return BalancedAssignment.Node(
                    zone: position,
                    original: (keepsLeaders ? own : eligible).intersection(led[id] ?? []),
                    allowed: roster[id].health == .live ? eligible : [])
            })
        assignment.solve(shardCount: placements.count, size: 1, keepsOriginals: keepsLeaders)
        return zip(placements, assignment.nodesByShard(count: placements.count)).map { old, nodes in
            if let position = nodes.first { return roster.hosts[position] }
            if old.replicas.contains(old.leader) { return old.leader }
            return old.replicas.first { !roster[$0].isWitness } ?? old.replicas[0]
        }
    }

    private static func shardsByNode(_ nodesByShard: [[RaftNodeID]]) -> [RaftNodeID: ShardSet] {
        var shards: [RaftNodeID: ShardSet] = [:]
        for (shard, nodes) in nodesByShard.enumerated() {
            for node in nodes { shards[node, default: []].rawValue |= 1 << UInt64(shard) }
        }
        return shards
    }
}
