internal import MarbleCluster
internal import MarbleFlight

/// The result of the action `recover_shards`: what remains of each shard once some nodes are removed without draining.
package struct ShardRecovery: Codable, Sendable {
    package struct Shard: Codable, Sendable {
        /// The best copy on a live node.
        package enum Copy: String, Codable, Sendable { case current, stale, none }

        package var shard: Int
        /// The replicas that are not lost.
        package var remaining: [UInt64]
        /// Those of them that are down.
        package var down: [UInt64]
        /// The node that becomes the only replica; nil if the shard keeps a majority of its replicas.
        @Nullable package var survivor: UInt64?
        package var copy: Copy
        /// The root index of the first write that a stale copy may lack; nil if only an earlier leader knew whether it lacks any.
        @Nullable package var staleIndex: UInt64?
        /// According to the last report of a node with a current copy.
        @Nullable package var rowCount: UInt64?
        /// The shard's nodes that were no longer members before the request. It is not part of the result.
        var removed: [UInt64] = []

        /// `copy` and `staleIndex` together.
        fileprivate var best: LostShard.Copy {
            get { copy == .current ? .current : staleIndex.map { .stale($0) } ?? .none }
            set {
                switch newValue {
                case .current: (copy, staleIndex) = (.current, nil)
                case .stale(let index): (copy, staleIndex) = (.stale, index)
                case .none: (copy, staleIndex) = (.none, nil)
                }
            }
        }

        private enum CodingKeys: String, CodingKey {
            case shard, remaining, down, survivor, copy
            case staleIndex = "stale_index"
            case rowCount = "rows"
        }
    }

    package var lost: [UInt64]
    /// False for a dry run.
    package var recovered = false
    /// The shards that have a replica on a lost node.
    package var shards: [Shard]
    /// The removed nodes whose shards an earlier leader may have recovered, with losses that `shards` omits. Nodes before 0.6.0
    /// don't report it.
    package var removedEarlier: [UInt64]?
    /// The lost nodes, and the other nodes of their shards, that were no longer members before the request. It is not part of
    /// the result.
    var removed: [UInt64] = []

    private enum CodingKeys: String, CodingKey {
        case lost, recovered, shards
        case removedEarlier = "removed_earlier"
    }
}

extension ShardRecovery {
    /// Plans a recovery on the root's leader. Nodes that were removed already may be among the lost ones.
    ///
    /// - Parameter index: a root index that includes all writes from before the request.
    /// - Throws: if a lost node is running, or if a node that is down may have a better copy than any live node; `unavailable` while
    ///   the nodes' reports are too old to tell.
    init(
        lost: [RaftNodeID], through index: RaftIndex, _ state: PlacementState, repairDelay: Duration
    ) throws(FlightError) {
        guard let placements = state.pool?.placements else {
            throw FlightError(
                .failedPrecondition,
                "no shard needs recovery, because this cluster's shards are not distributed; remove a lost node with marble members remove"
            )
        }
        try Self.check(lost: lost, state)
        let members = lost.reduce(state.members) { $0.removing($1) }
        var view = state.view
        for id in lost { view.nodes[id] = nil }
        let planner = PlacementPlanner(members: members, view: view, repairDelay: repairDelay)
        let behind: [RaftNodeID] = planner.recoveringNodes(behind: index)
        guard behind.isEmpty else {
            throw FlightError(
                .unavailable,
                "the best copies are not known yet, because \(behind.listed(as: "node", "is", "are")) still applying the log; try again, and run marble doctor if this persists"
            )
        }
        let lostShards = planner.lostShards(through: index)
        self.lost = lost
        shards = []
        for (number, placement) in placements.enumerated() {
            let nodes = placement.replicas + placement.outgoing
            guard nodes.contains(where: lost.contains) else { continue }
            let remaining = placement.replicas.filter { members[$0] != nil }
            let found = lostShards.first { $0.shard == number }
            if found?.copy != .current,
                found != nil || 2 * remaining.count <= placement.replicas.count
            {
                try Self.requireSurvivor(of: number, found, among: nodes, members, view)
            }
            let staleIndex =
                view.liveReports.compactMap { $0[shard: number]?.staleIndex }.max() ?? 0
            // Another node may have a new table's empty copy only because it is replaying its log.
            let isHeld: Bool = view.holders(of: number).contains(where: nodes.contains)
            let best: LostShard.Copy =
                found?.copy ?? (isHeld ? .current : staleIndex > 0 ? .stale(staleIndex) : .none)
            var shard = Shard(
                shard: number, remaining: remaining,
                down: remaining.filter { view.nodes[$0]?.isLive != true },
                survivor: found?.survivor, copy: .none,
                staleIndex: nil, rowCount: state.size(of: number)?.rowCount)
            shard.best = best
            shard.removed = nodes.filter { state.members[$0] == nil }
            shards.append(shard)
        }
        removed = Set(lost.filter { state.members[$0] == nil } + shards.flatMap(\.removed)).sorted()
    }

    /// Adds what the leader has done about the lost nodes, for this request or an earlier one. It never makes a loss smaller.
    ///
    /// A copy can disappear before its adoption. Afterward, the adopted copy counts as current, whatever it lacked.
    mutating func include(_ adoptions: [LostShard]) {
        let gone: [RaftNodeID] = lost + removed
        // An adoption by a node that was lost afterward says nothing about the present copies, but its loss remains.
        let own: [LostShard] = adoptions.filter {
            $0.removed.contains(where: gone.contains)
                && (!gone.contains($0.survivor) || $0.copy != .current)
        }
        for (number, attempts) in Dictionary(grouping: own, by: \.shard) {
            guard let survivor = attempts.last?.survivor, let worst = attempts.map(\.copy).min()
            else { continue }
            if let position = shards.firstIndex(where: { $0.shard == number }) {
                let planned: Shard = shards[position]
                shards[position].survivor =
                    gone.contains(survivor) ? planned.survivor ?? survivor : survivor
                shards[position].best = planned.survivor == nil ? worst : min(planned.best, worst)
            } else if worst != .current {
                // The shard has left the lost nodes. Only a loss is certain, because an earlier leader may have adopted it first.
                var shard = Shard(
                    shard: number, remaining: [], down: [], survivor: survivor, copy: .none,
                    staleIndex: nil, rowCount: nil)
                shard.best = worst
                shards.append(shard)
            }
        }
        shards.sort { $0.shard < $1.shard }
    }

    /// Withdraws the claim that an adopted copy is current, if an earlier leader may have adopted it first.
    ///
    /// - Parameter nodes: see `removedEarlier`.
    mutating func include(removedEarlier nodes: [RaftNodeID]) {
        removedEarlier = nodes
        for (position, shard) in shards.enumerated()
        where shard.survivor != nil && shard.copy == .current {
            // Earlier releases can decode no other kind of copy.
            if shard.removed.contains(where: nodes.contains) { shards[position].copy = .stale }
        }
    }

    /// - Parameter isSameLeader: whether this node has led since the plan, so that there are no other adoptions.
    /// - Throws: if another leader may have selected a copy.
    mutating func complete(isSameLeader: Bool) throws(FlightError) {
        let adopted: [Int] = shards.filter { $0.survivor != nil }.map(\.shard)
        guard isSameLeader || adopted.isEmpty else {
            throw FlightError(
                .aborted,
                "the lost nodes were removed and the shards are available, but the leader changed, so it is unknown whether \(adopted.listed(as: "shard")) lost data; the warnings \"recovering a shard\" in the logs of both leaders name the copies"
            )
        }
        recovered = true
    }

    private static func check(lost: [RaftNodeID], _ state: PlacementState) throws(FlightError) {
        let unknown = lost.filter { $0 == 0 || $0 > state.members.lastNodeID }
        guard unknown.isEmpty else {
            throw FlightError(
                .notFound,
                "the cluster has no \(unknown.listed(as: "node")); its members are \(state.members.members.map(\.nodeID).listed(as: "node"))"
            )
        }
        let live = state.view.nodes.filter(\.value.isLive)
        let silent = live.filter { $0.value.report == nil }.keys.sorted()
        guard state.isViewCurrent, silent.isEmpty else {
            throw FlightError(
                .unavailable, "the leader is still collecting the nodes' reports; try again")
        }
        let running = lost.filter { live[$0] != nil || state.reachable.contains($0) }
        guard running.isEmpty else {
            throw FlightError(
                .failedPrecondition,
                "\(running.listed(as: "node", "is", "are")) running; remove a running node with marble members remove, which moves its shards first"
            )
        }
    }

    /// Refuses to recover a shard from an incomplete copy while a node that may have a better one is merely down.
    private static func requireSurvivor(
        of shard: Int, _ found: LostShard?, among nodes: [RaftNodeID], _ members: RaftMembers,
        _ view: ClusterView
    ) throws(FlightError) {
        let down = nodes.filter {
            members[$0]?.isWitness == false && view.nodes[$0]?.isLive != true
        }
        guard down.isEmpty else {
            throw FlightError(
                .failedPrecondition,
                "shard \(shard) can't be recovered while \(down.listed(as: "node", "is", "are")) down and may have its best copy; start \(down.count == 1 ? "that node, or list it" : "those nodes, or list them") as lost too"
            )
        }
        guard found != nil else {
            throw FlightError(
                .failedPrecondition,
                "shard \(shard) can't be recovered, because one of its remaining nodes can't vote; run marble doctor"
            )
        }
    }
}
