internal import MarbleDB
internal import MarbleEngine
internal import MarbleRaft

/// Changes the definitions of connectors under faults. Afterward, each must soon run on exactly one node, and they must be spread evenly.
final class ConnectorWorkload: ClusterWorkload, @unchecked Sendable {
    // Unchecked: a simulation has one thread.

    let processes: ModelProcesses = ModelProcesses()
    private var draws: WorkloadDraws
    private var lastID: Int = 0

    private static let changeCount: Int = 40
    /// How long a healed cluster may take to settle.
    private static let recoveryTimeMax: VirtualNanoseconds = .seconds(90)

    init(seed: UInt64) { draws = WorkloadDraws(seed: seed, features: []) }

    func expressions(on runtime: any EngineRuntime) -> any ExpressionEvaluator {
        ModelExpressions(runtime: runtime) { 0 }
    }

    func start(_ engine: Engine, in process: ShardProcess) {
        ConnectorSupervisor(engine, launcher: ModelLauncher(host: process, processes: processes))
            .start(in: engine.jobs)
    }

    func run(on cluster: SimulatedCluster) async {
        for _ in 0..<Self.changeCount where !cluster.isHealed {
            _ = await cluster.randomNode()?.perform(timeout: WorkloadContext.timeout) { [self] in
                try await change(on: $0)
            }
            guard
                (try? await cluster.sleep(for: .milliseconds(draws.pick([20, 300, 2000])))) != nil
            else { return }
        }
        cluster.heal()
        await cluster.waitForEnding()
        processes.isCalm = true
        let start = cluster.now
        repeat {
            let answer = await cluster.randomNode()?.perform(timeout: WorkloadContext.timeout) {
                [self] in
                try await $0.node.barrier.linearize()
                return flaw(in: $0.node.database.catalog, nodeCount: cluster.nodes.count)
            }
            if case .success(nil) = answer { return }
            if cluster.now - start > Self.recoveryTimeMax {
                cluster.fail("the connectors don't settle: \(String(describing: answer))")
            }
        } while (try? await cluster.sleep(for: .milliseconds(200))) != nil
    }

    private func change(on engine: Engine) async throws {
        guard var connector = draws.pickIfAny(engine.node.database.catalog.connectors),
            !draws.oneIn(3)
        else {
            lastID += 1
            var connector = ConnectorDefinition(
                id: "\(lastID)", name: "c\(draws.number(below: 12))", isSource: draws.oneIn(2),
                system: "model")
            if draws.oneIn(3) { connector.options["avoid"] = "\(1 + draws.number(below: 3))" }
            return try await engine.commits.change(connector.creation)
        }
        guard connector.phase != .dropping else { return }
        switch draws.number(below: 5) {
        case 0: connector.restart(.dropping)
        case 1: connector.isPaused = true
        default:
            if draws.oneIn(2) { connector.beginTrial() }
            connector.restart()
            (connector.isPaused, connector.recopies) = (false, draws.oneIn(3))
        }
        try await engine.commits.change(connector.amendment)
    }

    /// Nil once the cluster has settled.
    private func flaw(in catalog: SharedCatalog, nodeCount: Int) -> String? {
        let connectors = catalog.connectors
        guard processes.runningIDs.isSubset(of: connectors.map(\.id)) else {
            return "a dropped connector still runs"
        }
        var loads = ConnectorNodeReport.all(in: catalog.positions).mapValues { _ in 0 }
        for connector in connectors {
            let running = processes.running(connector)
            // One of two data nodes may stay broken.
            let isStranded =
                nodeCount <= 2 && loads.keys.map { "\($0)" } == [connector.options["avoid"]]
                && connector.problem != nil
            let isSettled =
                connector.needsProcess && !isStranded
                ? connector.phase == .running && !connector.recopies && connector.fallback == nil
                    && running.count == 1
                    && running[0].workID == connector.workID && running[0].node == connector.node
                : running.isEmpty && connector.node == nil
            guard isSettled else { return "\(connector) has the processes \(running)" }
            if let node = connector.node { loads[node, default: 0] += 1 }
        }
        let movable = connectors.first { connector in
            loads.contains { node, load in
                connector.options["avoid"] != "\(node)"
                    && load + 2 <= connector.node.flatMap { loads[$0] } ?? 0
            }
        }
        return movable.map { "\($0) stays, although the loads are \(loads.sorted(by: <))" }
    }
}
