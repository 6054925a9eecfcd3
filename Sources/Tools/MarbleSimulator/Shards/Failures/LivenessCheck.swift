internal import MarbleEnvironment
internal import MarbleRaft
internal import MarbleReplication

/// Leaves a minority broken for good after the other faults have ended, as TigerBeetle's simulator does. Healing everything would
/// hide that the cluster depends on a node that it should do without.
struct LivenessCheck {
    /// What follows the faults. Consecutive seeds take turns.
    enum Ending: CaseIterable {
        case dead, hungDisk, slowDisk, fullDisk
        /// The minority reaches all nodes but one in at most one direction.
        case cutOff
        /// For a while. No node may be evicted.
        case allDisksSlow
    }

    let ending: Ending
    let world: ShardWorld
    let administrator: ShardOperator

    private var redundancy: Redundancy { Redundancy(world: world) }

    /// Shards may still be moving afterward.
    func breakMinority() {
        world.wait(until: "the damage is repaired", else: .damageIsRepaired) {
            world.damagedMachine == nil
        }
        var minority: [RaftNodeID] = []
        world.wait(until: "the cluster can do without a minority") {
            guard let leader = world.leader, isSettled(by: leader) else { return false }
            minority = [world.random.pick([leader] + world.dataProcesses).id]
            if world.profile.placement == nil {
                minority.append(world.random.pick(world.processes).id)
            }
            return redundancy.tolerates(losing: minority)
        }
        world.isEndingPending = false
        guard world.violation == nil else { return }
        let bridge: RaftNodeID = world.random.pick(
            world.processes.map(\.id).filter { !minority.contains($0) })
        for machine in world.machines where minority.contains(machine.id) {
            switch ending {
            case .dead: machine.switchOff()
            case .hungDisk: machine.diskState = .hung
            case .slowDisk: machine.diskState = .slow
            case .fullDisk: machine.diskState = .full
            case .cutOff: world.cutOff(machine.id, except: bridge)
            case .allDisksSlow: return
            }
            world.note("node \(machine.id) stays broken: \(ending)")
            // Clients must be served through a node that is cut off, too.
            if ending != .cutOff { world.brokenNodes.append(machine.id) }
        }
    }

    private func isSettled(by leader: ShardProcess) -> Bool {
        let members: RaftMembers = leader.root.driver.members
        let isPlaced: Bool =
            world.profile.placement == nil
            || (leader.pool.map { $0.placements != nil && $0.draining.isEmpty }
                ?? (world.workload != nil))
        return isPlaced && leader.root.driver.areMembersSettled
            && world.processes.map(\.id) == members.members.map(\.nodeID)
            && world.processes.allSatisfy {
                $0.root.driver.members == members && $0.stalls.stall == nil
                    && $0.frozenUntil <= world.now && $0.coordinator?.haveRootVoters != false
            }
            && leader.view?.nodes.values.allSatisfy(\.isWorking) != false
    }

    func checkWrites(of clients: [ShardClient]) {
        for node in world.gateways.map(\.id) {
            let start: VirtualNanoseconds = world.now
            for client in clients { client.gateway = node }
            world.wait(until: "every client has written through node \(node)", else: .writesResume)
            {
                clients.allSatisfy { $0.lastAcknowledgedStart > start }
            }
        }
    }

    func checkPlacement() {
        // A slow or full disk shows only under writes.
        administrator.fillsRootLog = world.workload != nil
        defer { administrator.fillsRootLog = false }
        switch ending {
        case .dead: checkRepair(counting: .deadForGood)
        case .hungDisk: checkRepair(counting: .hungForGood)
        case .slowDisk: checkRepair(counting: .slowForGood)
        case .fullDisk: checkRepair(counting: .fullForGood)
        case .cutOff:
            checkNoEviction(after: .seconds(1))
            world.meet(.cutOffForGood)
        case .allDisksSlow:
            world.note("all disks are slow")
            let state: DiskState = world.random.pick([.slow, .verySlow, .verySlow])
            for machine in world.machines { machine.diskState = state }
            checkNoEviction(after: .seconds(11))
            if world.leader?.planner != nil { world.meet(.allDisksSlow) }
            for machine in world.machines { machine.diskState = .healthy }
        }
    }

    private func checkRepair(counting situation: ShardSituation) {
        world.wait(until: "no broken node leads", else: .writesResume) {
            world.leader != nil
                && !world.brokenNodes.compactMap(world.process).flatMap(\.replicas).contains {
                    $0.driver.core.role == .leader
                }
        }
        guard world.leader?.pool?.placements != nil,
            world.gateways.count >= world.profile.placement?.replicaCount ?? .max
        else { return }
        world.wait(
            until: "every shard has all its replicas on healthy nodes", else: .redundancyReturns
        ) {
            redundancy.isComplete(without: world.brokenNodes)
        }
        world.meet(situation)
    }

    /// Watches the planner for the repair delay and a margin.
    private func checkNoEviction(after margin: VirtualNanoseconds) {
        let end: VirtualNanoseconds =
            world.now + margin + VirtualNanoseconds(world.profile.placement?.repairDelay ?? .zero)
        world.wait(until: "the repair delay has passed") {
            if let planner = world.leader?.planner,
                let evicted = world.dataProcesses.first(where: { planner.state(of: $0.id) == .dead }
                )
            {
                world.fail(.noFalseEviction, "the planner gives up node \(evicted.id)")
            }
            return world.now >= end
        }
    }
}
