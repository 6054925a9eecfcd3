package import MarbleRaft

/// Decides where the replicas and leaders of the shards should be, and which steps toward that are safe now.
///
/// It is a pure function of the root's membership and the nodes' reports. The root's leader logs the result of `next()`.
package struct PlacementPlanner {
    package enum NodeState: String, Sendable {
        case live
        /// Silent, stalled or unable to vote, but expected back.
        case down
        /// Its replicas are rebuilt on other nodes.
        case dead
        /// Being removed, whether or not it is running.
        case draining
    }

    /// How long the target of a move may be silent before the move is canceled.
    package static let cancelDelay: Duration = .seconds(10)
    /// A node copies one shard at a time, or several that are each smaller than this.
    package static let smallShardByteCount: UInt64 = 4 << 20
    package static let smallCopyCountMax = 4

    private let root: RaftMembership
    private let pool: ShardPool
    private let view: ClusterView
    private let roster: NodeRoster
    private let evidence: ShardEvidence
    private let layout: TargetLayout

    /// If the members have no pool, there are no shards to plan for.
    ///
    /// - Parameter leaderZone: the setting `leader_zone`; empty for none.
    package init(
        members: RaftMembers, view: ClusterView, repairDelay: Duration, leaderZone: String = ""
    ) {
        root = members.membership
        pool = members.shardPool ?? ShardPool(count: 0, founders: root)
        self.view = view
        roster = NodeRoster(members: members, view: view, repairDelay: repairDelay)
        evidence = ShardEvidence(view: view, roster: roster, shardCount: pool.count)
        let sizes: [UInt64] = (0..<pool.count).map { [evidence] in evidence.byteCount(of: $0) ?? 0 }
        layout = TargetLayout(
            roster: roster, leaderZone: leaderZone,
            room: NodeRoom(view: view, roster: roster, sizes: sizes, repairDelay: repairDelay))
    }

    /// A balanced layout for a new pool.
    package static func initial(
        count: Int, members: RaftMembers, replicaCount: Int, zones: [RaftNodeID: String]
    ) -> [ShardPlacement] {
        var nodes: [RaftNodeID: NodeRoster.Node] = [:]
        for member in members.members {
            nodes[member.nodeID] = NodeRoster.Node(
                health: .live, isMember: true, isWitness: member.isWitness,
                zone: zones[member.nodeID] ?? "")
        }
        let roster = NodeRoster(
            nodes, voters: members.membership.voters, replicaCount: replicaCount)
        let layout = TargetLayout(roster: roster)
        let witnesses = [roster.neededWitness].compactMap(\.self)
        let placements = layout.hosts(startingFrom: Array(repeating: [], count: count)).map {
            ShardPlacement(replicas: $0 + witnesses, leader: $0[0])
        }
        return zip(placements, layout.leaders(of: placements, keepsLeaders: false)).map {
            ShardPlacement(replicas: $0.replicas, leader: $1)
        }
    }

    // MARK: Status

    package func state(of node: RaftNodeID) -> NodeState {
        guard !roster[node].isDraining else { return .draining }
        return switch roster[node].health {
        case .live: .live
        case .down: .down
        case .dead: .dead
        }
    }

    /// False for a node that isn't live, is nearly full, or has just recovered from a long stall.
    package func acceptsReplicas(_ node: RaftNodeID) -> Bool {
        state(of: node) == .live && !layout.room.avoids(node)
    }

    /// The running moves, and then the remaining ones by priority. Pausing doesn't change them.
    package var plannedMoves: [PlannedMove] {
        let placements = pool.placements ?? []
        return placements.indices.compactMap { runningMove(of: $0, placements[$0]) }
            + remainingMoves(placements)
    }

    /// Whether the shards should be split now. Moves come first: they always finish, and leave each node less to split.
    package var wantsSplit: Bool {
        guard isSplitDue, pool.canSplit, !pool.isPaused, let placements = pool.placements
        else { return false }
        return placements.enumerated().allSatisfy { shard, placement in
            placement.replicas.allSatisfy { evidence.isSound($0, shard) }
        } && remainingMoves(placements).isEmpty
    }

    /// The lost shards whose best copy is known.
    ///
    /// - Parameter index: a root index at or after the last write to those shards.
    package func lostShards(through index: RaftIndex) -> [LostShard] {
        LostShard.find(
            in: pool.placements ?? [], through: index, roster: roster, evidence: evidence)
    }

    /// The nodes that must apply a root index before the best copies of all lost shards are known.
    package func recoveringNodes(behind index: RaftIndex) -> [RaftNodeID] {
        let nodes: [RaftNodeID] = (pool.placements ?? []).enumerated().filter {
            LostShard.isLost($0, $1, roster: roster, evidence: evidence)
        }.flatMap { LostShard.nodes(behind: index, of: $0, $1, roster: roster, evidence: evidence) }
        return Set(nodes).sorted()
    }

    /// Whether no move, split or change of leaders is due, no data node is down, and no replica is dead or draining.
    package var isBalanced: Bool {
        guard let placements = pool.placements else {
            return pool.count == 0 || roster.hosts.count <= roster.replicaCount
        }
        return !roster.isAnyHostDown && !layout.room.isAnyRecovering && !isSplitDue
            && placements.allSatisfy {
                $0.isSettled && $0.replicas.allSatisfy { roster[$0].isStaying }
            }
            && remainingMoves(placements).isEmpty
            && layout.leaders(of: placements, keepsLeaders: false)
                == placements.map(\.leader)
    }

    /// With fewer than two shards per node, one replica more or less makes a large difference, unless they divide evenly.
    private var isSplitDue: Bool {
        pool.count < 2 * roster.hosts.count && pool.count != roster.hosts.count
            && 2 * pool.count <= ShardPool.countMax
            && pool.placements?.contains { $0.replicas.contains(where: root.witnesses.contains) }
                == false
    }

    private func runningMove(of shard: Int, _ placement: ShardPlacement) -> PlannedMove? {
        if let incoming = placement.incoming {
            return PlannedMove(
                shard: shard, from: placement.replaced, to: incoming, state: .copying,
                replicas: placement.replicas, roster: roster)
        }
        guard let from = placement.outgoing.first else { return nil }
        let voters = evidence.leader(of: shard, placement)?.voters ?? []
        let to = voters.isEmpty ? nil : placement.replicas.first { !voters.contains($0) }
        return PlannedMove(
            shard: shard, from: from, to: to, state: .switching, replicas: voters, roster: roster)
    }

    /// The moves that remain once the running ones have finished.
    private func remainingMoves(_ placements: [ShardPlacement]) -> [PlannedMove] {
        layout.moves(from: placements.map(\.futureReplicas)).filter {
            !LostShard.isLost($0.shard, placements[$0.shard], roster: roster, evidence: evidence)
        }
    }

    // MARK: Steps

    /// The pool after all steps that are safe now; the current pool if there are none.
    ///
    /// - Parameter index: a root index at or after the switches of all running moves.
    package func next(after index: RaftIndex = 0) -> ShardPool {
        var next = pool
        next.draining = pool.draining.filter { roster[$0].isMember }
        guard var placements = pool.placements else {
            guard pool.count > 0, !root.isJoint else { return next }
            next.placements = (0..<pool.count).map {
                ShardPlacement(
                    replicas: root.voters, leader: LeaderPlacement.home(ofShard: $0, in: root))
            }
            return next
        }
        for shard in placements.indices { advance(shard, &placements[shard], after: index) }
        if !pool.isPaused { startMoves(&placements) }
        // Leaders that were balanced between moves would have to change again.
        let keepsLeaders =
            pool.isPaused || roster.isAnyHostDown || !placements.allSatisfy(\.isSettled)
            || placements != pool.placements && !remainingMoves(placements).isEmpty
        let leaders = layout.leaders(of: placements, keepsLeaders: keepsLeaders)
        for shard in placements.indices { placements[shard].leader = leaders[shard] }
        next.placements = placements
        return next
    }

    /// Takes the next step of a running move, or cancels the move.
    private func advance(_ shard: Int, _ placement: inout ShardPlacement, after index: RaftIndex) {
        if !placement.outgoing.isEmpty {
            // A replica may skip entries from before the switch, relying on the source's copy.
            if evidence.hasCommittedReplicas(shard, placement),
                evidence.isQuorum(placement.replicas, shard, through: index)
            {
                placement.outgoing = []
            }
        } else if let incoming = placement.incoming {
            if !isExpected(incoming) {
                (placement.incoming, placement.replaced) = (nil, nil)
            } else if evidence.hasCaughtUp(incoming, shard, placement),
                evidence.isQuorum(placement.futureReplicas, shard)
            {
                placement.replicas = placement.futureReplicas
                placement.outgoing = [placement.replaced].compactMap(\.self)
                (placement.incoming, placement.replaced) = (nil, nil)
            }
        }
    }

    /// Whether a node can be expected to finish a copy.
    private func isExpected(_ node: RaftNodeID) -> Bool {
        roster[node].isStaying && evidence.reports[node]?.isEligible != false
            && !layout.room.exhausted.contains(node)
            && (roster[node].health == .live
                || view.nodes[node].map { max($0.silence, $0.stalledTime) } ?? .zero
                    < Self.cancelDelay)
    }

    private func startMoves(_ placements: inout [ShardPlacement]) {
        let moves = remainingMoves(placements)
        guard !moves.isEmpty else { return }
        func slotCount(_ shard: Int) -> Int {
            evidence.byteCount(of: shard) ?? .max < Self.smallShardByteCount
                ? 1 : Self.smallCopyCountMax
        }
        var usedSlots: [RaftNodeID: Int] = [:]
        for (shard, placement) in placements.enumerated() {
            if let node = placement.incoming { usedSlots[node, default: 0] += slotCount(shard) }
        }
        var urgentReasons: [Int: PlannedMove.Reason] = [:]
        for move in moves {
            let (shard, placement) = (move.shard, placements[move.shard])
            guard placement.isSettled, mayStart(move, placement),
                urgentReasons[shard] ?? move.reason == move.reason
            else { continue }
            urgentReasons[shard] = move.reason
            guard let target = move.to else {
                placements[shard].replicas = move.applied(to: placement.replicas)
                placements[shard].outgoing = [move.from].compactMap(\.self)
                continue
            }
            // A move that has to wait uses slots too, so that less urgent moves don't overtake it.
            usedSlots[target, default: 0] += slotCount(shard)
            guard usedSlots[target, default: 0] <= Self.smallCopyCountMax else { continue }
            (placements[shard].incoming, placements[shard].replaced) = (target, move.from)
        }
    }

    private func mayStart(_ move: PlannedMove, _ placement: ShardPlacement) -> Bool {
        let replicas = move.applied(to: placement.replicas)
        let witnesses = root.witnesses.filter(replicas.contains)
        guard evidence.hasCommittedReplicas(move.shard, placement),
            evidence.byteCount(of: move.shard) != nil,
            RaftMembership(voters: replicas, witnesses: witnesses).isWellFormed
        else { return false }
        guard let target = move.to else { return evidence.isQuorum(replicas, move.shard) }
        // A former replica that still reports its copy is about to delete it. That report must not complete this move.
        return roster[target].health == .live && !evidence.hasSecured(target, move.shard)
    }
}
