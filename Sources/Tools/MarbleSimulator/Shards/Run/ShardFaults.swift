internal import MarbleEnvironment
internal import MarbleRaft
internal import MarbleReplication

/// Injects faults at random times, and immediately after steps of the commit protocol.
final class ShardFaults {
    enum Kind: CaseIterable {
        case crash, crashRootLeader, freeze
        /// The power fails during one of a node's next disk operations.
        case crashWithinDiskOperation
        /// All nodes crash at once.
        case powerFailure
        case partition, isolate, oneWay
        /// One node loses the messages of one group, while its other groups continue.
        case muteGroup
        /// The same for all shards that a node leads. It keeps appending entries that will be replaced.
        case muteLedShards
        case healNetwork
        case transferRootLeadership
        case changeMembers
        /// A node joins and is promoted while one shard loses its messages, and so misses the first step.
        case addVoterWithoutShard
        case loseMachine
        /// A node stands still until the planner may consider it dead.
        case longFreeze
        /// The replicas of one shard lose its messages one after another, so that their copies become stale in turn.
        case muteReplicasInTurn
        /// A node keeps its link to only one other node.
        case partialPartition
        case slowDisk, hungDisk, fullDisk

        /// Those that only runs with placed shards have.
        static let ofPlacement: [Kind] = [.longFreeze, .muteReplicasInTurn]
        static let ofPartialFailures: [Kind] = [.partialPartition, .slowDisk, .hungDisk, .fullDisk]
    }

    private unowned let world: ShardWorld
    private let administrator: ShardOperator

    init(world: ShardWorld, administrator: ShardOperator) {
        (self.world, self.administrator) = (world, administrator)
    }

    func begin() {
        world.didStep = { self.considerFault(afterStepOf: $0) }
        scheduleFault()
        if world.profile.hasPartialFailures { DamageFaults(world: world).run() }
    }

    /// Ends all faults but the loss of machines.
    func heal() {
        world.isHealed = true
        world.note("healing")
        world.network.becomeReliable()
        world.mutedChannels = []
        administrator.wantedChangeCount = 0
        for machine in world.machines {
            machine.disarm()
            machine.diskState = .healthy
            machine.start()
        }
    }

    private func scheduleFault() {
        world.within(2 * world.profile.base.faultIntervalMax) { [self] in
            guard !world.isHealed else { return }
            inject(world.random.pick(world.profile.faults), at: world.random.pick(world.machines))
            scheduleFault()
        }
    }

    private func considerFault(afterStepOf machine: ShardMachine) {
        guard !world.isHealed, machine.process != nil,
            world.random.chance(world.profile.faultAtStepPerMille, in: 1000)
        else { return }
        world.meet(.faultAtStep)
        world.after(0) { [self] in
            inject(world.random.pick([.crash, .freeze, .muteLedShards]), at: machine)
        }
    }

    private func inject(_ kind: Kind, at machine: ShardMachine) {
        world.note("fault \(kind), node \(machine.id)")
        let all = world.machines.map(\.id)
        switch kind {
        case .crash: machine.crash()
        case .crashRootLeader: rootLeader?.machine.crash()
        case .freeze, .longFreeze:
            // A second freeze must not end the first one early, which would reorder the waiting events.
            let end =
                world.now + world.random.next(below: .milliseconds(kind == .freeze ? 1500 : 8000))
            machine.process?.frozenUntil = max(machine.process?.frozenUntil ?? 0, end)
        case .crashWithinDiskOperation: machine.armPowerFailure()
        case .powerFailure: for machine in world.machines { machine.crash() }
        case .partition:
            let side = all.filter { _ in world.random.chance(1, in: 2) }
            world.network.heal()
            world.network.cut(between: side, and: all.filter { !side.contains($0) })
        case .isolate:
            world.network.heal()
            world.network.cut(between: [machine.id], and: all)
        case .oneWay:
            world.network.cut(from: machine.id, to: world.random.pick(all))
            world.meet(.oneWayPartition)
        case .partialPartition:
            world.network.heal()
            world.cutOff(machine.id, except: world.random.pick(all.filter { $0 != machine.id }))
            world.meet(.partialPartition)
        case .slowDisk: impair(machine, .slow, counting: .diskSlow)
        case .hungDisk: impair(machine, .hung, counting: .diskHung)
        case .fullDisk: impair(machine, .full, counting: .diskFull)
        case .muteGroup:
            mute(machine.id, shard: world.random.chance(1, in: 4) ? nil : randomShard())
        case .muteLedShards:
            for replica in machine.process?.shards ?? [] where replica.driver.core.role == .leader {
                mute(machine.id, shard: replica.shard)
            }
        case .muteReplicasInTurn:
            let shard = randomShard()
            muteInTurn(machine.process?.placement(of: shard)?.replicas ?? [], shard: shard)
        case .healNetwork: world.network.heal()
        case .transferRootLeadership:
            guard let leader = rootLeader else { return }
            world.after(0, in: leader) {
                leader.root.input { _ = $0.transferLeadership(to: machine.id, now: $1) }
            }
        case .changeMembers: administrator.wantedChangeCount += world.random.pick([1, 3])
        case .addVoterWithoutShard:
            guard administrator.addVoter() else { return }
            let shard: Int = randomShard()
            for node in all { mute(node, shard: shard) }
        case .loseMachine: administrator.lose(machine)
        }
    }

    private func impair(
        _ machine: ShardMachine, _ state: DiskState, counting situation: ShardSituation
    ) {
        guard machine.diskState == .healthy, !machine.isOff else { return }
        machine.diskState = state
        world.meet(situation)
        world.within(.seconds(world.random.pick([1, 4, 12]))) { [self] in
            guard !world.isHealed else { return }
            world.note("node \(machine.id)'s disk recovers")
            machine.diskState = .healthy
        }
    }

    private func randomShard() -> Int {
        let count = world.processes.map(\.shards.count).reduce(world.profile.shardCount, max)
        return Int(world.random.next(below: UInt64(count)))
    }

    private var rootLeader: ShardProcess? {
        world.processes.first { $0.root.driver.core.role == .leader }
    }

    private func muteInTurn(_ nodes: [RaftNodeID], shard: Int) {
        guard let node = nodes.first, !world.isHealed else { return }
        world.note("node \(node) loses the messages of shard \(shard)")
        let channel = ShardWorld.Channel(node: node, group: ShardPool.groupID(ofShard: shard))
        world.mutedChannels.insert(channel)
        world.after(.milliseconds(500 + world.random.next(below: 700))) { [self] in
            world.mutedChannels.remove(channel)
            muteInTurn(Array(nodes.dropFirst()), shard: shard)
        }
    }

    private func mute(_ node: RaftNodeID, shard: Int?) {
        let channel = ShardWorld.Channel(
            node: node, group: shard.map(ShardPool.groupID(ofShard:)) ?? NodeProcess.groupID)
        world.mutedChannels.insert(channel)
        world.within(.seconds(3)) { self.world.mutedChannels.remove(channel) }
    }
}
