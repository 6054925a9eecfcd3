internal import MarbleEnvironment
internal import MarbleRaft
internal import MarbleReplication

/// Chooses the membership changes of a distributed run: the cluster grows and shrinks, and drains a node before removing it.
final class ClusterResizer {
    private unowned let world: ShardWorld
    private let settings: PlacementProfile
    /// The number of data nodes that the changes lead to.
    private var goal: Int
    private var drained: Set<RaftNodeID> = []

    init(world: ShardWorld, settings: PlacementProfile) {
        (self.world, self.settings) = (world, settings)
        goal = world.random.pick([3, 5, PlacementProfile.nodeCountMax])
    }

    /// The change that every run needs: growing until the shards are placed, and removing a drained node.
    func dueChange(of members: RaftMembers) -> RaftMembers? {
        guard let pool = members.shardPool else { return nil }
        guard pool.placements != nil else {
            let isSmall = members.dataNodes.count <= settings.replicaCount
            return isSmall && world.now >= settings.growthTime ? adding(to: members) : nil
        }
        return pool.draining.first { members[$0] != nil && pool.shards(of: $0).isEmpty }
            .map(members.removing)
    }

    /// One step toward the goal, or a change of the root's voters.
    func randomChange(of members: RaftMembers) -> RaftMembers? {
        guard let pool = members.shardPool, pool.placements != nil else { return nil }
        let staying = members.dataNodes.filter { !pool.draining.contains($0) }
        let node = world.random.pick(staying)
        let isVoter = members[node]?.kind == .voter
        if staying.count == goal {
            goal = world.random.pick([2, 3, 3, 5, PlacementProfile.nodeCountMax])
        }
        guard staying.count != goal, !world.random.chance(1, in: 6) else {
            return members.changing(node, to: isVoter ? .learner : .voter)
        }
        if staying.count < goal, let grown = adding(to: members) { return grown }
        goal = min(goal, staying.count)
        guard staying.count > max(goal, world.profile.nodeCountMin) else { return nil }
        return isVoter ? members.changing(node, to: .learner) : members.removing(node)
    }

    private func adding(to members: RaftMembers) -> RaftMembers? {
        members.lastNodeID < world.profile.machineCountMax ? members.adding("") : nil
    }

    /// The change itself, unless it removes a node that has replicas. Nil if that node is already draining, or if the change would
    /// promote such a node.
    func drainingFirst(_ target: RaftMembers, from members: RaftMembers) -> RaftMembers? {
        guard var pool = members.shardPool, pool.placements != nil else { return target }
        guard !pool.draining.contains(where: { target[$0]?.kind == .voter }) else { return nil }
        guard let removed = members.members.map(\.nodeID).first(where: { target[$0] == nil }),
            !pool.shards(of: removed).isEmpty
        else { return target }
        guard !pool.draining.contains(removed) else { return nil }
        var next = members
        pool.draining.append(removed)
        next.shardPool = pool
        drained.insert(removed)
        return next
    }

    /// Whether every shard keeps a majority of its replicas without these machines, and has other nodes to be repaired on.
    func survives(losing lost: [RaftNodeID]) -> Bool {
        let machines = world.machines.filter { !$0.isOff }
        guard machines.allSatisfy({ $0.process?.pool != nil && !drained.contains($0.id) }) else {
            return false
        }
        return settings.replicaCount >= 3
            && world.processes.allSatisfy { process in
                let root = process.root.driver as RaftDriver
                let placements = [root.members, root.committedMembers]
                    .flatMap { $0.shardPool?.placements ?? [] }
                let memberships = process.shards.filter { !$0.driver.isDormant }
                    .map(\.driver.members.membership)
                let quorums =
                    placements.map(\.replicas) + memberships.map(\.voters)
                    + memberships.filter(\.isJoint).map(\.outgoingVoters)
                // One machine at a time: the planner may switch to a node that it doesn't know to be lost.
                return root.members.members.count { lost.contains($0.nodeID) } <= 1
                    && root.members.dataNodes.count { !lost.contains($0) } >= settings.replicaCount
                    && quorums.allSatisfy {
                        $0.count >= 3 && 2 * $0.count(where: lost.contains) < $0.count
                    }
            }
    }
}
