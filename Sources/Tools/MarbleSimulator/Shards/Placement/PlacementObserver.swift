internal import MarbleDB
internal import MarbleEngine
internal import MarbleRaft
internal import MarbleReplication

/// Follows what a node's engine does with placed shards, in order to check the result and to count the situations.
struct PlacementObserver {
    private var pool: ShardPool?
    private var inventory: LocalShards.Inventory?
    /// The shards that a holder has captured for this node, which doesn't hold them yet.
    private var captured: ShardSet = []

    mutating func noteCapture(of shard: Int, in world: ShardWorld) {
        if exchange(&captured[shard], with: true) { world.meet(.fetchRepeated) }
    }

    mutating func observe(_ process: ShardProcess) {
        guard process.world.checker.isEnabled, let database: Database = process.tables?.database,
            database.isDistributed
        else { return }
        let current: LocalShards.Inventory = database.localShards.inventory
        captured.subtract(current.held)
        if let before = exchange(&inventory, with: current), before.layout == current.layout {
            record(from: before, to: current, on: process)
        }
        guard let before = exchange(&pool, with: process.pool), let pool, pool != before,
            let planner = process.planner
        else { return }
        record(from: before, to: pool, planner, on: process)
        process.world.didStep(process.machine)
    }

    private func record(
        from before: LocalShards.Inventory, to current: LocalShards.Inventory,
        on process: ShardProcess
    ) {
        let (world, index): (ShardWorld, RaftIndex) = (
            process.world, process.root.driver.appliedIndex
        )
        let changes: [(ShardSituation, ShardSet)] = [
            (.copyFetched, current.held.subtracting(before.held)),
            (.copyDropped, before.present.subtracting(current.present)),
        ]
        for (situation, shards) in changes where !shards.isEmpty {
            world.note("node \(process.id) at \(index), \(situation.rawValue): \(shards)")
            world.meet(situation)
            world.checker.checkState(of: process, at: index)
            world.didStep(process.machine)
        }
    }

    private func record(
        from pool: ShardPool, to next: ShardPool, _ planner: PlacementPlanner,
        on process: ShardProcess
    ) {
        let world: ShardWorld = process.world
        if next.count > pool.count {
            world.meet(.shardsSplit)
            world.note("node \(process.id) splits the shards into \(next.count)")
        }
        for (shard, (old, new)) in zip(pool.placements ?? [], next.placements ?? []).enumerated()
        where old != new {
            world.note("node \(process.id) places shard \(shard): \(new.summary)")
            if new.replicas == old.replicas {
                if old.incoming != nil, new.incoming != old.incoming { world.meet(.moveCanceled) }
            } else if let former = new.outgoing.first {
                world.meet(planner.state(of: former) == .dead ? .replicaRepaired : .replicaMoved)
            }
        }
    }
}

extension ShardProcess {
    /// Nil unless this node leads the root, and has a view.
    var planner: PlacementPlanner? {
        guard isEstablishedLeader, let view, let settings = world.profile.placement else {
            return nil
        }
        return PlacementPlanner(
            members: root.driver.members, view: view, repairDelay: settings.repairDelay)
    }

    var view: ClusterView? { engine?.node.directory.view }
}

extension RaftMembers {
    var dataNodes: [RaftNodeID] { members.filter { !$0.isWitness }.map(\.nodeID) }
}

extension ShardPlacement {
    var summary: String {
        "replicas \(replicas), leader \(leader)" + (incoming.map { ", incoming \($0)" } ?? "")
            + (outgoing.isEmpty ? "" : ", outgoing \(outgoing)")
    }
}
