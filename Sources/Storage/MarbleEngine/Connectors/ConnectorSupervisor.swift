internal import Logging
internal import MarbleDB
internal import MarbleRaft
internal import Synchronization

/// Takes one node's part in running the declared sources and sinks (`docs/internals/connectors.md`).
///
/// Two copies of a connector are safe, so a node needs no lease. It only reports that it is alive, and claims the connectors that are its turn.
package final class ConnectorSupervisor: Sendable {
    /// Whether this node can run a connector.
    private struct Probe {
        var obstacle: String?
        var time: Instant
        /// The versions of the connector's secrets before the examination.
        let versions: [String: String]
    }

    private struct State {
        var history: ReportHistory = ReportHistory()
        /// The last report that has committed, and when it was sent.
        var report: (value: ConnectorNodeReport, time: Instant)?
        /// By `workID`.
        var probes: [String: Probe] = [:]
        /// The last look at the files of the secrets.
        var secrets: (names: Set<String>, versions: [String: String], time: Instant)?
        /// By `workID`: since when no node has been able to run a connector.
        var strandedSince: [String: Instant] = [:]
        /// The `workID` of the connector that this node is passing on.
        var leaving: String?

        /// False while the node has yet to find out whether it can run a connector.
        func isSettled(_ connector: ConnectorDefinition) -> Bool {
            !connector.needsProcess || probes[connector.workID] != nil
        }

        /// By option: the version of its secret, if the node has that.
        func versions(of connector: ConnectorDefinition) -> [String: String] {
            connector.secrets.compactMapValues { secrets?.versions[$0] }
        }
    }

    private let router: CommitRouter
    private let launcher: any ConnectorLauncher
    private let runs: ConnectorRuns
    private let hasLeft: Atomic<Bool> = Atomic(false)

    private static let stepInterval: Duration = .milliseconds(100)
    /// An operator may install a library or a secret at any time.
    private static let obstacleLifetime: Duration = .seconds(10)
    private static let secretsInterval: Duration = .seconds(1)
    private static let probeCountMax: Int = 4
    /// The other nodes get so long for their first reports.
    private static let strandingDelay: Duration = .milliseconds(500)
    private static let leavingTimeMax: Duration = .seconds(3)
    /// In Unicode scalars. A report must fit into a position, even with an obstacle for each connector.
    private static let obstaclesLengthMax: Int = 10_000

    private var node: NodeContext { router.pipeline.node }
    private var catalog: SharedCatalog { node.database.catalog }

    package init(_ engine: Engine, launcher: any ConnectorLauncher) {
        (router, self.launcher) = (engine.commits, launcher)
        runs = ConnectorRuns(launcher, runtime: engine.node.runtime)
    }

    /// Starts the background work, once Raft is running.
    package func start(in jobs: PeriodicJobs) {
        jobs.start("supervising connectors", every: Self.stepInterval, with: State()) {
            try await self.step(&$0)
        }
    }

    /// Stops the connectors and withdraws the node's report, so that other nodes take over at once. It doesn't wait long.
    package func leave() async {
        guard !hasLeft.exchange(true, ordering: .relaxed) else { return }
        let tasks = runs.stop()
        guard ConnectorNodeReport.all(in: catalog.positions)[node.id] != nil else { return }
        let (ended, end) = AsyncStream.makeStream(of: Void.self)
        let work = [
            node.runtime.spawn { [self] in
                for task in tasks { await task.value }
                try? await store(nil, of: node.id)
                end.finish()
            },
            node.runtime.spawn { [self] in
                try? await node.runtime.sleep(for: Self.leavingTimeMax)
                end.finish()
            },
        ]
        for await _ in ended {}
        for task in work { task.cancel() }
    }

    private func step(_ state: inout State) async throws {
        guard !node.raft.isWitness, !hasLeft.load(ordering: .relaxed) else { return }
        var connectors = catalog.connectors
        guard !connectors.isEmpty else {
            runs.keep([])
            guard state.report != nil else { return }
            try await node.barrier.linearize()
            try await store(nil, of: node.id)
            return state = State()
        }
        // A node that replays its log must not start the connectors that it once had.
        if state.report == nil {
            try await node.barrier.linearize()
            connectors = catalog.connectors
        }
        // The definitions can change during each wait, but most steps have none.
        if await watchSecrets(of: connectors, &state) { connectors = catalog.connectors }
        if await probe(connectors, &state) { connectors = catalog.connectors }
        runs.keep(connectors.filter { isWanted($0, state) })
        if try await report(&state) { connectors = catalog.connectors }
        let all = ConnectorNodeReport.all(in: catalog.positions)
        guard let own = all[node.id] else { return }
        state.history.note(report: own.index, at: node.runtime.now)
        let placement = ConnectorPlacement(
            connectors: connectors,
            reports: all.filter { !state.history.isSilent(after: $0.value.index) }.mapValues(
                \.report))
        if state.leaving == nil, let surplus = placement.surplus, surplus.node == node.id {
            state.leaving = surplus.workID
        }
        let claims = placement.claims
        for connector in placement.connectors {
            try await update(
                connector, by: placement, isClaimed: claims[connector.id] == node.id, &state)
        }
        // A connector that this node has just claimed doesn't wait for the next step.
        if claims.values.contains(node.id) {
            runs.keep(catalog.connectors.filter { isWanted($0, state) })
        }
        if !placement.connectors.contains(where: {
            $0.workID == state.leaving && $0.node == node.id
        }) {
            state.leaving = nil
        }
        guard placement.reports.keys.min() == node.id else { return }
        for silent in all.keys.sorted() where placement.reports[silent] == nil {
            try await store(nil, of: silent)
        }
    }

    private func isWanted(_ connector: ConnectorDefinition, _ state: State) -> Bool {
        connector.node == node.id && connector.needsProcess && connector.workID != state.leaving
            && canRun(connector, state)
    }

    private func canRun(_ connector: ConnectorDefinition, _ state: State) -> Bool {
        state.probes[connector.workID].map { $0.obstacle == nil } ?? false
    }

    /// Returns whether a look at the files was due.
    private func watchSecrets(of connectors: [ConnectorDefinition], _ state: inout State) async
        -> Bool
    {
        let names: Set<String> = Set(connectors.filter(\.needsProcess).flatMap(\.secrets.values))
        let now: Instant = node.runtime.now
        guard !names.isEmpty else { return false }
        if let last = state.secrets, last.names == names, now - last.time < Self.secretsInterval {
            return false
        }
        state.secrets = (names, await launcher.versions(ofSecrets: names), now)
        return true
    }

    /// Examines a few connectors, the unknown ones first, so that the node's reports stay regular. Returns whether any was due.
    private func probe(_ all: [ConnectorDefinition], _ state: inout State) async -> Bool {
        let (connectors, start) = (all.filter(\.needsProcess), node.runtime.now)
        let workIDs = Set(connectors.map(\.workID))
        state.probes = state.probes.filter { workIDs.contains($0.key) }
        state.strandedSince = state.strandedSince.filter { workIDs.contains($0.key) }
        for (workID, obstacle) in runs.takeObstacles() {
            state.probes[workID]?.obstacle = obstacle
            state.probes[workID]?.time = start
        }
        let due =
            connectors.filter { state.probes[$0.workID] == nil }
            + connectors.filter { connector in
                guard let last = state.probes[connector.workID] else { return false }
                return last.versions != state.versions(of: connector)
                    || last.obstacle != nil && start - last.time >= Self.obstacleLifetime
            }
        for connector in due.prefix(Self.probeCountMax)
        where node.runtime.now - start < ReportHistory.interval / 3 {
            let obstacle: String? = await launcher.obstacle(to: connector)
            let versions: [String: String] = state.versions(of: connector)
            state.probes[connector.workID] = Probe(
                obstacle: obstacle, time: start, versions: versions)
        }
        return !due.isEmpty
    }

    /// Returns whether a report was due.
    private func report(_ state: inout State) async throws -> Bool {
        let found = state.probes.compactMapValues(\.obstacle)
        let obstacles = found.mapValues {
            String($0.unicodeScalars.prefix(Self.obstaclesLengthMax / found.count))
        }
        let now = node.runtime.now
        if let last = state.report, last.value.obstacles == obstacles,
            now - last.time < ReportHistory.interval
        {
            return false
        }
        let next = ConnectorNodeReport(
            count: (state.report?.value.count ?? 0) + 1, obstacles: obstacles)
        try await store(next, of: node.id)
        state.report = (next, now)
        return true
    }

    private func store(_ report: ConnectorNodeReport?, of member: RaftNodeID) async throws {
        var commit = Commit(reads: ReadSet(index: node.database.lastApplied))
        commit.positions = [ConnectorNodeReport.setting(report, of: member, in: catalog.positions)]
        _ = try await router.commit(commit, reservation: nil)
        try await node.barrier.linearize()
    }

    /// Stores what this node has to say about a connector. If another change comes first, the next step starts from that.
    private func update(
        _ known: ConnectorDefinition, by placement: ConnectorPlacement, isClaimed: Bool,
        _ state: inout State
    ) async throws {
        var connector = known
        let events = known.node == node.id ? runs.events(of: known) : []
        for event in events where connector.workID == known.workID { connector.note(event) }
        if isClaimed, canRun(known, state) {
            connector.node = node.id
            // An obstacle of the former nodes no longer applies.
            if known.node == nil { connector.problem = nil }
        } else if let owner = known.node,
            owner == node.id
                ? !isWanted(known, state) && state.isSettled(known) && !runs.contains(known.id)
                : placement.reports[owner] == nil && !known.needsProcess
        {
            connector.node = nil
        }
        if known.needsProcess, let obstacle = placement.obstacle(to: known) {
            let since = state.strandedSince[known.workID] ?? node.runtime.now
            state.strandedSince[known.workID] = since
            if node.runtime.now - since >= Self.strandingDelay,
                placement.reports.keys.min() == node.id, !runs.contains(known.id)
            {
                connector.note(obstacle: obstacle)
            }
        } else {
            state.strandedSince[known.workID] = nil
        }
        if connector != known || events.contains(.removed) {
            try await router.change(events.contains(.removed) ? known.removal : connector.amendment)
            try await node.barrier.linearize()
        }
        if !events.isEmpty { runs.forget(events.count, eventsOf: known) }
        guard connector.phase == .failed, known.phase != .failed else { return }
        node.logger.error(
            "a \(known.noun) has failed, and waits for RESUME",
            metadata: [known.noun: "\(known.name)", "reason": "\(connector.problem ?? "")"])
    }
}
