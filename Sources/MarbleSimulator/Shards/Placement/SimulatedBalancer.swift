internal import MarbleDB
internal import MarbleRaft
internal import MarbleReplication

/// Carries out the production planner's decisions on the root's leader, as the server's `ShardBalancer` does.
struct SimulatedBalancer {
    private unowned let process: ShardProcess
    private var world: ShardWorld { process.world }

    init(_ process: ShardProcess) { self.process = process }

    /// Nil unless this node leads the root, and has a view.
    var planner: PlacementPlanner? {
        guard process.isEstablishedLeader, let view = process.agent?.view,
            let settings = world.profile.placement
        else { return nil }
        return PlacementPlanner(
            members: process.root.driver.members, view: view, repairDelay: settings.repairDelay)
    }

    func step() {
        var members = process.root.driver.members
        guard let planner, let pool = members.shardPool, let database = process.tables?.database
        else { return }
        guard let layout = database.shardLayout else {
            guard members.dataNodes.count > world.profile.placement?.replicaCount ?? .max else {
                return
            }
            return process.admission.change(to: ShardLayout(shardCount: pool.count))
        }
        guard pool.count == layout.shardCount else {
            return process.admission.change(
                to: ShardLayout(shardCount: pool.count, splitCount: layout.splitCount + 1))
        }
        if let lost = planner.lostShards.first {
            return world.fail(.shardsSurvive, "the planner gives up shard \(lost.shard)")
        }
        var next = planner.next()
        if next == pool, planner.wantsSplit { next.split() }
        members.shardPool = next
        guard next != pool, process.root.driver.changeMembers(to: members, now: process.now) == nil
        else { return }
        record(from: pool, to: next, planner)
        process.flush(process.root)
        world.didStep(process.machine)
    }

    private func record(from pool: ShardPool, to next: ShardPool, _ planner: PlacementPlanner) {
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

extension RaftMembers {
    var dataNodes: [RaftNodeID] { members.filter { !$0.isWitness }.map(\.nodeID) }
}

extension ShardPlacement {
    var summary: String {
        "replicas \(replicas), leader \(leader)" + (incoming.map { ", incoming \($0)" } ?? "")
            + (outgoing.isEmpty ? "" : ", outgoing \(outgoing)")
    }
}
