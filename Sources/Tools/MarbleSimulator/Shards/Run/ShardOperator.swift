internal import MarbleDB
internal import MarbleEngine
internal import MarbleEnvironment
internal import MarbleRaft
internal import MarbleReplication

/// Administers the cluster through whichever node leads the root: creates the tables, and changes the members.
final class ShardOperator: @unchecked Sendable {
    // Unchecked: a simulation has one thread.

    /// How many membership changes are still to be started.
    var wantedChangeCount = 0
    /// Whether it appends entries that change nothing, which make the nodes snapshot and trim the root's log.
    var fillsRootLog = false
    private unowned let world: ShardWorld
    /// The sets of voters that a group may have. Each keeps a majority that isn't lost.
    private var voterSets: [[RaftNodeID]]
    private var lost: [RaftNodeID] = []
    private var isWriting: Bool = false
    /// The node that `addVoter` adds and promotes.
    private var wantedVoter: RaftNodeID?
    /// Nil if every shard stays on every node.
    private let resizer: ClusterResizer?

    init(world: ShardWorld) {
        self.world = world
        voterSets = [world.profile.founders.membership.voters]
        resizer = world.profile.placement.map { ClusterResizer(world: world, settings: $0) }
        if resizer != nil { wantedChangeCount = world.random.pick([0, 3, 10]) }
    }

    func run() {
        for process in world.dataProcesses where process.root.driver.core.role == .leader {
            world.after(0, in: process) { self.administer(process) }
        }
        world.after(.milliseconds(20)) { self.run() }
    }

    /// Returns whether the next changes add a voter. That happens once in a run, unless the `ClusterResizer` decides.
    func addVoter() -> Bool {
        guard resizer == nil, world.machines.count == world.profile.founderCount, wantedVoter == nil
        else { return false }
        wantedVoter = RaftNodeID(world.machines.count + 1)
        wantedChangeCount += 2
        return true
    }

    /// Destroys a machine, unless a quorum might depend on it. Most lost machines are then replaced.
    func lose(_ machine: ShardMachine) {
        guard !machine.isOff, voterSets.allSatisfy({ survives($0, losing: lost + [machine.id]) }),
            resizer?.survives(losing: lost + [machine.id]) != false
        else { return }
        lost.append(machine.id)
        wantedChangeCount += world.random.pick([0, 4, 4])
        machine.switchOff()
        world.note("node \(machine.id) is lost permanently")
        world.meet(.machineLost)
    }

    private func survives(_ voters: [RaftNodeID], losing lost: [RaftNodeID]) -> Bool {
        2 * voters.count(where: lost.contains) < voters.count
    }

    private func administer(_ leader: ShardProcess) {
        let root = leader.root
        guard root.driver.core.role == .leader, root.driver.areMembersSettled,
            let tables = leader.tables
        else { return }
        let members = root.driver.members
        startAndStopMachines(for: members, of: leader)
        if world.workload == nil,
            let missing = SimulatedTables.Table.allCases.first(where: { !tables.has($0) })
        {
            write(on: leader) { try await $0.catalog.apply(missing.creation) }
        } else if fillsRootLog {
            write(on: leader) {
                try await $0.pipeline.commit($0.node.database.commands.unpinCommand(index: 0))
            }
        }
        guard leader.coordinator?.haveRootVoters == true else { return }
        // The last change is complete, so the cluster must survive the loss of any minority of its voters.
        if voterSets.last == members.membership.voters { voterSets = [members.membership.voters] }
        if let due = resizer?.dueChange(of: members) {
            _ = change(members, to: due, at: root)
        } else if wantedChangeCount > 0, let target = nextChange(of: members),
            change(members, to: target, at: root)
        {
            wantedChangeCount -= 1
        }
    }

    /// One request at a time. What fails is still due at the next call of `administer`.
    private func write(
        on leader: ShardProcess, _ request: @escaping @Sendable (Engine) async throws -> Void
    ) {
        guard !exchange(&isWriting, with: true) else { return }
        world.clients.spawn {
            _ = await SimulatedCluster.Node(process: leader).perform(timeout: .seconds(1), request)
            self.isWriting = false
        }
    }

    private func nextChange(of members: RaftMembers) -> RaftMembers? {
        if let node = wantedVoter, members.lastNodeID < node { return members.adding("") }
        if let node = wantedVoter.take(), members[node]?.kind == .learner {
            return members.changing(node, to: .voter)
        }
        guard let resizer else { return replacement(in: members) ?? randomChange(of: members) }
        let hasLost = lost.contains { members[$0] != nil }
        let target = hasLost ? replacement(in: members) : resizer.randomChange(of: members)
        return target.flatMap { resizer.drainingFirst($0, from: members) }
    }

    private func startAndStopMachines(for members: RaftMembers, of leader: ShardProcess) {
        for machine in world.machines where !machine.isOff && members.hasRemoved(machine.id) {
            world.note("node \(machine.id) is removed")
            world.meet(.memberRemoved)
            machine.switchOff()
        }
        guard members.lastNodeID > world.machines.count else { return }
        let joined = ShardMachine(
            id: RaftNodeID(world.machines.count + 1), members: members, world: world)
        world.machines.append(joined)
        if let records = leader.links?.records { joined.join(introducedBy: records) }
        joined.start()
    }

    /// The next step of replacing a lost member: add a learner, promote it, demote the lost member, and remove it.
    private func replacement(in members: RaftMembers) -> RaftMembers? {
        guard let dead = members.members.first(where: { lost.contains($0.nodeID) }) else {
            return nil
        }
        guard dead.kind == .voter else { return members.removing(dead.nodeID) }
        guard members.membership.voters.count <= world.profile.founders.membership.voters.count
        else {
            return members.changing(dead.nodeID, to: .learner)
        }
        if let learner = members.membership.learners.first(where: { !lost.contains($0) }) {
            return members.changing(learner, to: .voter)
        }
        return members.lastNodeID < world.profile.machineCountMax ? members.adding("") : nil
    }

    /// Adds a learner, removes one, or promotes or demotes a member.
    private func randomChange(of members: RaftMembers) -> RaftMembers {
        var targets = members.members.flatMap { member in
            member.kind == .voter
                ? [members.changing(member.nodeID, to: .learner)]
                : Array(repeating: members.changing(member.nodeID, to: .voter), count: 3)
                    + Array(repeating: members.removing(member.nodeID), count: 2)
        }
        if members.lastNodeID < world.profile.machineCountMax {
            targets += repeatElement(members.adding(""), count: 2)
        }
        return world.random.pick(targets)
    }

    /// Returns whether the change was begun.
    private func change(_ members: RaftMembers, to target: RaftMembers, at root: GroupReplica)
        -> Bool
    {
        let (voters, witnesses) = (target.membership.voters, target.membership.witnesses)
        guard voters.count(where: { !witnesses.contains($0) }) >= 2, survives(voters, losing: lost),
            voters.count >= world.profile.voterCountMin,
            root.driver.changeMembers(
                to: world.profile.withEndpoints(target), now: root.process.now) == nil
        else { return false }
        if voters != members.membership.voters {
            voterSets.append(voters)
            world.meet(.votersChanged)
        }
        world.note("\(root.name) changes the members to \(target.membership)")
        if let draining = target.shardPool?.draining, !draining.isEmpty {
            world.note("draining \(draining)")
        }
        root.process.flush(root)
        return true
    }
}
