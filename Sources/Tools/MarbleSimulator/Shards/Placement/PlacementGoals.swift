internal import MarbleDB
internal import MarbleRaft
internal import MarbleReplication
internal import MarbleStore

/// What a healed cluster with placed shards must reach, judged by the nodes' actual state.
struct PlacementGoals {
    let world: ShardWorld

    private var leader: ShardProcess? { world.leader }

    /// Whether the planner has nothing left to do, and every node has exactly its shards.
    var isBalanced: Bool {
        guard let leader, leader.root.driver.areMembersSettled, let pool = leader.pool,
            let placements = pool.placements, pool.draining.isEmpty,
            leader.planner?.isBalanced == true
        else { return false }
        let witnesses = leader.root.driver.members.membership.witnesses
        let areLed = placements.enumerated().allSatisfy { shard, placement in
            guard let driver = world.process(of: placement.leader)?.replica(of: shard)?.driver
            else { return false }
            return driver.core.role == .leader && driver.areMembersSettled
                && driver.members.membership == placement.membership(witnesses: witnesses)
        }
        return areLed
            && world.dataProcesses.allSatisfy { process in
                guard let inventory = process.tables?.database.localShards.inventory else {
                    return false
                }
                let own = pool.shards(of: process.id)
                return inventory.layout?.shardCount == pool.count && inventory.held == own
                    && inventory.present == own && inventory.unsecured.isEmpty
            }
    }

    /// Whether the numbers of replicas, and of leaders, differ by at most one between nodes. Zones may prevent that.
    var areCountsEven: Bool {
        let placements = leader?.pool?.placements ?? []
        let nodes = world.dataProcesses.map(\.id)
        return [
            nodes.map { node in placements.count { $0.replicas.contains(node) } },
            nodes.map { node in placements.count { $0.leader == node } },
        ].allSatisfy { ($0.max() ?? 0) - ($0.min() ?? 0) <= 1 }
    }

    /// Whether every node has the memtable scale of the current placement.
    var areMemtablesScaled: Bool {
        guard let pool = leader?.pool else { return false }
        let counts: [Int] = world.processes.map { pool.shards(of: $0.id).count }
        let scale = MemtableScale(shardCount: pool.count, heldCount: counts.max() ?? pool.count)
        return world.dataProcesses.allSatisfy { $0.tables?.database.storage.memtableScale == scale }
    }

    /// The shards of which no running node has a current copy.
    var unheldShards: ShardSet {
        let inventories = world.dataProcesses.compactMap(\.tables?.database.localShards.inventory)
        let count = inventories.compactMap(\.layout?.shardCount).max() ?? 0
        return inventories.reduce(.all(count)) { unheld, inventory in
            guard let own = inventory.layout?.shardCount else { return [] }
            return unheld.subtracting(inventory.held.converted(from: own, to: count))
        }
    }

    /// Describes the placement and each node's copies, for a run that has failed.
    var summary: [String] {
        var lines = (leader?.pool?.placements ?? []).enumerated().map {
            "shard \($0): \($1.summary)"
        }
        if let leader, let planner = leader.planner {
            let moves = planner.plannedMoves.map {
                "\($0.shard): \($0.from ?? 0) to \($0.to ?? 0) \($0.reason) \($0.state)"
            }
            lines.append(
                """
                draining \(leader.pool?.draining ?? []), balanced \(planner.isBalanced), moves \
                \(moves), secured through \(leader.view?.securedIndexes ?? [])
                """)
        }
        return lines
            + world.dataProcesses.compactMap { process in
                guard let inventory = process.tables?.database.localShards.inventory else {
                    return nil
                }
                let duties = process.coordinator?.duties
                return """
                    node \(process.id), \(inventory.layout?.shardCount ?? 0) shards: held \
                    \(inventory.held.shards), present \(inventory.present.shards), unsecured \
                    \(inventory.unsecured.shards), stale \(inventory.staleIndexes.sorted(by: <)), \
                    missed \(duties?.missed.shards ?? []), indispensable \
                    \(duties?.indispensable(before: .max).shards ?? []), missing entries \
                    \(duties?.missingEntries?.description ?? "none")
                    """
            }
    }
}
