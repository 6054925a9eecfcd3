internal import MarbleDB
internal import MarbleEnvironment
internal import MarbleRaft
internal import MarbleReplication
internal import MarbleStore

/// After the faults: everything works again, and the cluster must take a write and bring all nodes
/// to the same state within a bounded time.
extension Simulation {
    private static let healingTimeMax: VirtualNanoseconds = .seconds(30)

    func heal() {
        note("everything heals")
        healedToken = checker.proposals.lastToken + 1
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
        if clients[0].isIdle { schedule(.clientStart(client: 0), in: 1) }
        let deadline = now + Self.healingTimeMax
        while checker.violation == nil, !hasConverged || openCallCount > 0 {
            guard now < deadline else {
                guard hasConverged else { return checker.fail(.progress, stateOfAll) }
                return checker.fail(
                    .callsAreAnswered, "\(openCallCount) calls to nodes that run have no answer")
            }
            runStep()
        }
        guard checker.violation == nil else { return }
        compareStates()
        compareDatabases()
        checker.checkAcknowledged()
        checkHistory()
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

    /// A write made after the healing is applied everywhere, and nothing is left to do.
    private var hasConverged: Bool {
        guard let healedIndex, checker.committedIndex >= healedIndex else { return false }
        guard let members = settledMembers else { return false }
        return members.allSatisfy { node in
            guard let process = node.process else { return false }
            // Each has found out whether it may vote.
            guard process.driver.core.mayVote || node.hasLostPromises else { return false }
            return process.appliedThrough == checker.committedIndex
                && process.driver.core.commitIndex == checker.committedIndex
        }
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
            let names = database.production.tableFiles.map(\.file.name).sorted()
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
        return
            "no write reached all nodes within \(Self.healingTimeMax / 1_000_000_000) s of virtual time; "
            + states.joined(separator: "; ")
    }
}
