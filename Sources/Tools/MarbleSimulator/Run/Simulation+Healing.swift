internal import MarbleDB
internal import MarbleEnvironment
internal import MarbleRaft
internal import MarbleReplication
internal import MarbleStore

/// After the faults: everything works again, and within a bounded time the cluster must take a write and bring it to all
/// nodes under load, take another one with a minority down, and end with the same state everywhere.
extension Simulation {
    private static let healingTimeMax: VirtualNanoseconds = .seconds(30)
    /// With the slowest settings, each entry that a node lacks is read, sent, synced and applied by itself.
    private static let entryTimeMax: VirtualNanoseconds = .milliseconds(50)

    func heal() {
        note("everything heals")
        awaitWrite()
        network.becomeReliable()
        for node in nodes {
            node.disarm()
            free(node)
            node.pausedUntil = 0
            node.shortRunCount = 0
            node.diskHangsUntil = 0
            if node.disk.isStopped, node.process != nil { crash(node) }
            if node.process == nil { start(node) }
        }
        run(until: "a write has reached all nodes") { hasWriteReachedAll }
        writeWithMinorityDown()
        isLoadOn = false
        run(until: "all nodes have the same state") { hasConverged }
        run(until: "each call is answered", .callsAreAnswered) { openCallCount == 0 }
        run(until: "all nodes have the same state") { hasConverged }
        guard checker.violation == nil else { return }
        compareStates()
        compareDatabases()
        checker.checkAcknowledged()
        checkHistory()
    }

    /// From now on, only proposals that are yet to be made show that the cluster works.
    private func awaitWrite() {
        healedToken = checker.proposals.lastToken + 1
        healedIndex = nil
    }

    private func run(
        until goal: String, _ invariant: InvariantViolation.Invariant = .progress,
        _ isReached: () -> Bool
    ) {
        let applied = nodes.compactMap { $0.process?.appliedThrough }.min() ?? 0
        let lag = checker.committedIndex - min(applied, checker.committedIndex)
        let timeMax = Self.healingTimeMax + lag * Self.entryTimeMax
        let deadline = now + timeMax
        while checker.violation == nil, !isReached() {
            guard now < deadline else {
                return checker.fail(
                    invariant,
                    "not within \(timeMax / 1_000_000_000) s of virtual time: \(goal); \(stateOfAll)"
                )
            }
            runStep()
        }
    }

    /// Stops the leader, and as many other voters as the group can do without.
    private func writeWithMinorityDown() {
        guard checker.violation == nil, let members = settledMembers else { return }
        let voters = members.filter { self.members[$0.id]?.kind == .voter }
        let counted = voters.filter { $0.process?.driver.core.mayVote == true }
        let spareCount = counted.count - (voters.count / 2 + 1)
        // A witness can't give others what only a stopped node has.
        guard spareCount > 0, !voters.contains(where: \.isWitness) else { return }
        let down = (counted.filter(\.isLeading) + counted.filter { !$0.isLeading }).prefix(
            spareCount)
        meet(.writeWithMinorityDown)
        for node in down {
            crash(node)
            node.isHeldDown = true
        }
        awaitWrite()
        run(until: "a write is committed with a minority down") { healedIndex != nil }
        for node in down {
            node.isHeldDown = false
            start(node)
        }
    }

    /// Clients read once more from every node; then one order must explain all that they did and saw.
    private func checkHistory() {
        for node in settledMembers ?? [] {
            guard let state = node.process?.machine.current else { continue }
            history.read(state.registers, since: history.passTime())
        }
        let contradiction = history.registers.contradiction
        guard !contradiction.isEmpty else { return }
        checker.fail(
            .linearizableHistory,
            "no order explains these operations: "
                + contradiction.map(\.description).joined(separator: "; "))
    }

    private var openCallCount: Int { openCalls.count { process($0, $1) != nil } }

    /// A write made after the healing is applied everywhere, and each node that still has its identity votes.
    private var hasWriteReachedAll: Bool {
        guard let healedIndex, let members = settledMembers else { return false }
        return members.allSatisfy { node in
            guard let process = node.process else { return false }
            return process.appliedThrough >= healedIndex
                && (process.driver.core.mayVote || node.wasWiped)
        }
    }

    /// Nothing is left to do.
    private var hasConverged: Bool {
        hasWriteReachedAll
            && settledMembers?.allSatisfy { node in
                node.process?.appliedThrough == checker.committedIndex
                    && node.process?.driver.core.commitIndex == checker.committedIndex
            } == true
    }

    /// The nodes that belong to the group, by its leader; nil while there is none, or while they change.
    private var settledMembers: [SimulatedNode]? {
        let leaders = nodes.compactMap(\.process).filter { $0.driver.core.role == .leader }
        guard let leader = leaders.max(by: { $0.driver.core.term < $1.driver.core.term }),
            leader.driver.areMembersSettled
        else { return nil }
        return leader.driver.members.members.map { node($0.nodeID) }
    }

    private func compareStates() {
        guard let members = settledMembers, let first = members[0].process?.machine.current
        else { return }
        for node in members {
            guard let state = node.process?.machine.current else { continue }
            if state.hash != first.hash || state.commandCount != first.commandCount {
                checker.fail(
                    .sameState,
                    "node \(node.id) ends with \(state), node \(members[0].id) with \(first)")
            }
        }
    }

    /// All databases are as their models say, and have the same files.
    private func compareDatabases() {
        var random = SplitMix64(seed: configuration.seed)
        var files: [String]?
        for node in settledMembers ?? [] {
            guard let database = node.process?.machine.database else { continue }
            while database.production.runFileJobs() {}
            // Reads from the files that are there by now.
            _ = try? database.production.snapshot()
            database.check(&random)
            checkDatabase(node)
            let names = database.production.storage.tableFiles.map(\.file.name).sorted()
            if let files, files != names {
                checker.fail(
                    .sameState, "node \(node.id) has the files \(names), others \(files)")
            }
            files = names
        }
    }

    private var stateOfAll: String {
        let states = nodes.map { node in
            guard let core = node.process?.driver.core else { return "node \(node.id) is down" }
            return
                "node \(node.id) \(core.role) term \(core.term) leader \(core.leader ?? 0) mayVote \(core.mayVote) log \(core.firstIndex)-\(core.lastIndex) members \(core.membership) durable \(core.persistedIndex) commit \(core.commitIndex) applied \(core.appliedIndex) snapshot \(core.snapshotIndex)"
        }
        return states.joined(separator: "; ")
    }
}
