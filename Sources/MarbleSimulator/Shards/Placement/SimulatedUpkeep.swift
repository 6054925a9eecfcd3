internal import MarbleEnvironment
internal import MarbleRaft
internal import MarbleReplication

/// Carries out the `ShardDuties` that need a snapshot, as `ShardUpkeep` does. Simulated shards are never lost, so it founds none again.
final class SimulatedUpkeep {
    private unowned let process: ShardProcess
    private var world: ShardWorld { process.world }

    init(_ process: ShardProcess) { self.process = process }

    func run() {
        guard process.pool?.placements != nil, let duties = process.coordinator?.duties else {
            return
        }
        if duties.needsPeerSnapshot, let leader = process.root.driver.core.leader {
            skip(toSnapshotOf: leader)
        }
        guard world.random.chance(1, in: 5) else { return }
        for shard in duties.toEmpty.shards { empty(shard) }
    }

    private func skip(toSnapshotOf leader: RaftNodeID) {
        guard leader != process.id else { return }
        RemoteCall<SnapshotStore.Name>.make(from: process, to: leader, timeout: .seconds(1)) {
            $1(try? $0.root.snapshots.current())
        } completion: { [process] newest in
            guard let newest else { return }
            process.root.input { driver, now in
                guard driver.cover(newest.index, now: now) == .behind else { return }
                driver.skip(to: newest, from: leader, now: now)
            }
        }
    }

    private func empty(_ shard: Int) {
        guard let leader = process.placement(of: shard)?.leader,
            let replica = process.replica(of: shard)
        else { return }
        RemoteCall<(SnapshotStore.Name, RaftMembers?)>.make(
            from: process, to: leader, timeout: .seconds(1)
        ) { server, reply in
            guard let snapshots = server.replica(of: shard)?.snapshots,
                let name = try? snapshots.current(), let source = try? snapshots.source(name)
            else { return reply(nil) }
            reply((name, source.members))
        } completion: { [self] head in
            guard let (name, members) = head, replica.driver.beginInstall(of: name) else { return }
            world.within(world.profile.base.diskDelayMax, in: process) { [self] in
                guard (try? replica.snapshots.write(name, EmptySnapshot(), members: members)) != nil
                else { return replica.input { $0.snapshotInstallFailed(now: $1) } }
                world.meet(.logEmptied)
                world.note("\(replica.name) is emptied through \(name.index)")
                replica.input {
                    $0.snapshotInstalled(
                        index: name.index, term: name.term, members: members, now: $1)
                }
            }
        }
    }
}
