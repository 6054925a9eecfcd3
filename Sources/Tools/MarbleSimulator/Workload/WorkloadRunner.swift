internal import MarbleDB
internal import MarbleEngine
internal import MarbleRaft
internal import MarbleReplication
internal import NIOCore

/// Runs a plan on a simulated cluster, and collects the history and the log for a `HistoryChecker`.
final class WorkloadRunner: ClusterWorkload, @unchecked Sendable {
    // Unchecked: a simulation has one thread.

    private(set) var log = WorkloadLog()
    private(set) var isComplete: Bool = false
    private let plan: WorkloadPlan
    private var context: WorkloadContext?
    private var viewPositions: ViewPositions = ViewPositions()
    private var watermarks: WatermarkChecker = WatermarkChecker()

    /// How long a healed cluster may take to answer again.
    private static let recoveryTimeMax: VirtualNanoseconds = .seconds(60)

    init(_ plan: WorkloadPlan) { self.plan = plan }

    var history: WorkloadHistory { context?.history ?? WorkloadHistory() }

    func configure(_ configuration: inout DatabaseConfiguration) {
        // The workload writes few rows, and the holders of shards should refresh most views.
        configuration.shardRefreshByteCountMin = 20
        if plan.features.contains(.smallEntries) {
            // A refresh also needs room for the headers of four writes.
            configuration.entryByteCountMax =
                plan.features.contains(.materializedViews) ? 2688 : 2048
        }
        configuration.preparedUniqueRowCountMin = 0
        configuration.sharedPositionCountMax = 1
        configuration.scanBatchRowCountMax = 16
    }

    func expressions(on runtime: any EngineRuntime) -> any ExpressionEvaluator {
        ModelExpressions(runtime: runtime) { [weak self] in self?.history.step ?? 0 }
    }

    func evaluator(in process: ShardProcess) -> (any ViewEvaluator)? {
        guard plan.features.contains(.materializedViews) else { return nil }
        return ModelEvaluator(process: process) { [weak self] in self?.context }
    }

    func committed(_ entry: RaftEntry) { log.add(entry, step: history.step) }

    func applied(
        _ entries: [RaftEntry], outcomes: [ByteBuffer], through index: RaftIndex,
        to database: Database, on node: RaftNodeID
    ) {
        for (entry, outcome) in zip(entries, outcomes) where database.failure == nil {
            if let difference = log.add(outcome: outcome, at: entry.index) {
                context?.cluster.fail(difference)
            }
        }
        if database.failure == nil,
            let violation = viewPositions.check(
                database.catalog, count: { context?.history.count($0) })
                ?? KeyClient.checkForeignKeys(in: database.catalog)
                ?? HoldClient.checkHolds(in: database.catalog)
                ?? watermarks.check(
                    database.catalog, at: index, count: { context?.history.count($0) })
        {
            context?.cluster.fail(violation)
        }
    }

    func run(on cluster: SimulatedCluster) async {
        let context = WorkloadContext(cluster)
        self.context = context
        let (writes, reads) = (WriteClients(context), ReadClients(context))
        defer { writes.close() }
        var draws = WorkloadDraws(seed: plan.seed, features: plan.features)
        for (step, actions) in Dictionary(grouping: plan.actions, by: \.step).sorted(by: {
            $0.key < $1.key
        }) {
            await repeatUntil("the tables exist", context) {
                await prepareTables(on: $0, context, &draws)
            }
            guard !Task.isCancelled else { return }
            (context.history.step, context.isConcurrent) = (step, actions.count > 1)
            cluster.note("workload step \(step)")
            await withDiscardingTaskGroup { group in
                for action in actions {
                    group.addTask { await self.perform(action, context, writes, reads) }
                }
            }
            for name in Set(actions.map(\.table)).sorted() {
                if let table = context.tables[name], let node = cluster.randomNode() {
                    await ScanClient(context: context, node: node).scan(table)
                }
            }
        }
        cluster.heal()
        await cluster.waitForEnding()
        context.history.step += 1
        for name in WorkloadPlan.tables {
            await repeatUntil("table \(name) can be written and read", context) { node in
                guard await prepareTables(on: node, context, &draws),
                    let table = context.tables[name]
                else { return false }
                let stream = WorkloadStream(to: table, on: node, context, &draws)
                defer { stream.close() }
                guard await stream.send(count: 1) else { return false }
                await reads.resumeFeeds(on: node, follows: false)
                return await ScanClient(context: context, node: node).scan(table) != nil
            }
            await repeatUntil("table \(name) has no expired rows", context) { node in
                let client = ScanClient(context: context, node: node)
                guard await client.survey() else { return false }
                guard let table = context.tables[name], table.definition.hasRetention else {
                    return true
                }
                // Expiry waits for a paused view that has a hold.
                await ViewClient(context: context, node: node).resume(context.views)
                return await client.scan(table, where: .expiring)?.rows.isEmpty == true
            }
        }
        if plan.features.contains(.materializedViews) {
            await repeatUntil("the materialized views are current", context) {
                await ViewClient(context: context, node: $0).areViewsCurrent()
            }
        }
        for node in cluster.nodes
        where node.process.engine?.views.supersededShardRoundCount ?? 0 > 0 {
            context.history.count("nodes with superseded rounds of shards")
        }
        isComplete = !Task.isCancelled
    }

    private func perform(
        _ action: WorkloadPlan.Action, _ context: WorkloadContext, _ writes: WriteClients,
        _ reads: ReadClients
    ) async {
        var draws = WorkloadDraws(seed: action.seed, features: plan.features)
        try? await context.cluster.sleep(
            for: .microseconds(draws.number(below: draws.pick([1, 2000, 20_000]))))
        guard let table = context.tables[action.table],
            let node = draws.pickIfAny(context.cluster.nodes)
        else { return }
        switch action.kind {
        case .write(let kind): await writes.perform(kind, on: table, node: node, &draws)
        case .alter(let kind):
            await AlterClient(context: context, node: node, table: table).perform(kind, &draws)
        case .catalog(let kind):
            await CatalogClient(context: context, node: node).perform(kind, on: table, &draws)
        case .read(let kind): await reads.perform(kind, on: table, node: node, &draws)
        case .view(let kind):
            await ViewClient(context: context, node: node).perform(kind, on: table, &draws)
        case .keys(let kind):
            await KeyClient(context: context, node: node).perform(kind, on: table, &draws)
        case .hold: await HoldClient(context: context).perform(&draws)
        case .pause:
            try? await context.cluster.sleep(for: .milliseconds(draws.pick([300, 1000, 3000])))
        }
    }

    /// Reads the definitions, and creates the tables that are missing. Returns whether none was.
    private func prepareTables(
        on node: SimulatedCluster.Node, _ context: WorkloadContext, _ draws: inout WorkloadDraws
    ) async -> Bool {
        guard await ScanClient(context: context, node: node).survey() else { return false }
        let missing: [String] = WorkloadPlan.tables.filter { context.tables[$0] == nil }
        for name in missing {
            await CatalogClient(context: context, node: node).create(name, &draws)
        }
        return missing.isEmpty
    }

    private func repeatUntil(
        _ goal: String, _ context: WorkloadContext, _ attempt: (SimulatedCluster.Node) async -> Bool
    ) async {
        let cluster: SimulatedCluster = context.cluster
        var start: VirtualNanoseconds = cluster.now
        repeat {
            if let node = cluster.randomNode(), await attempt(node) { return }
            if !cluster.isHealed { start = cluster.now }
            if cluster.now - start > Self.recoveryTimeMax {
                traceViews(in: cluster)
                cluster.timeOut(waitingUntil: goal)
            }
        } while (try? await cluster.sleep(for: .milliseconds(100))) != nil
    }

    private func traceViews(in cluster: SimulatedCluster) {
        for node in cluster.nodes {
            for status in node.process.engine?.views.statuses ?? [] where status.state != .current {
                cluster.note(
                    "node \(node.process.id): view \(status.view.id) is \(status.state), error \(status.error ?? "none"), \(status.progress)"
                )
            }
        }
    }
}
