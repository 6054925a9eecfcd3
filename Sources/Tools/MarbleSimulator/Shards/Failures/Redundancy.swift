internal import MarbleDB
internal import MarbleRaft
internal import MarbleReplication

/// The votes and copies that a cluster has, judged by the nodes' actual state.
struct Redundancy {
    let world: ShardWorld

    /// Whether the other running nodes are a quorum of every group, and have every shard.
    func tolerates(losing lost: [RaftNodeID]) -> Bool {
        let others: [ShardProcess] = world.processes.filter { !lost.contains($0.id) }
        let haveQuorums: Bool = world.processes.flatMap(\.replicas).allSatisfy { replica in
            let voting: [RaftNodeID] = others.filter {
                $0.replica(of: replica.shard)?.driver.core.mayVote == true
            }.map(\.id)
            let membership: RaftMembership = replica.driver.members.membership
            let placed: [RaftNodeID] =
                replica.shard.flatMap(replica.process.placement)?.replicas ?? []
            return replica.driver.isDormant
                || [membership.voters, membership.outgoingVoters, placed].allSatisfy {
                    $0.isEmpty || 2 * $0.count(where: voting.contains) > $0.count
                }
        }
        return haveQuorums
            && world.processes.allSatisfy { process in
                let placements: [ShardPlacement] = process.pool?.placements ?? []
                return placements.enumerated().allSatisfy { shard, placement in
                    let holders: Int = placement.replicas.count {
                        !lost.contains($0) && holds($0, shard, of: placements.count)
                    }
                    return 2 * holders > placement.replicas.count
                }
            }
    }

    /// Whether every placed shard has all its replicas on other nodes, which vote in it and hold it durably.
    func isComplete(without lost: [RaftNodeID]) -> Bool {
        guard let placements = world.leader?.pool?.placements else { return false }
        return placements.enumerated().allSatisfy { shard, placement in
            placement.replicas.count == world.profile.placement?.replicaCount
                && placement.replicas.allSatisfy { node in
                    guard !lost.contains(node),
                        let driver = world.process(of: node)?.replica(of: shard)?.driver
                    else { return false }
                    return holds(node, shard, of: placements.count) && driver.core.mayVote
                        && driver.areMembersSettled
                        && Set(driver.members.membership.voters) == Set(placement.replicas)
                }
        }
    }

    private func holds(_ node: RaftNodeID, _ shard: Int, of count: Int) -> Bool {
        guard let inventory = world.process(of: node)?.tables?.database.localShards.inventory,
            let layout = inventory.layout
        else { return false }
        return !inventory.hasTables
            || inventory.secured.converted(
                from: layout.shardCount, to: count)[shard]
    }
}
