internal import MarbleArrow
internal import MarbleDB
internal import MarbleEngine
internal import MarbleEnvironment
internal import MarbleStore

/// Writes a `WindowStream`, disturbs its view, and checks that the final results depend only on the commits.
final class WindowWorkload: ClusterWorkload, @unchecked Sendable {
    // Unchecked: a simulation has one thread.

    private(set) var counts: [String: Int] = [:]
    private let stream: WindowStream
    private var draws: WorkloadDraws
    private var lastID: Int = 100_000_000_000

    private static let (table, view, position): (String, String, String) = (
        "events", "results", "commits"
    )
    private static let columns: [ModelColumn] = [
        ModelColumn("k", isNullable: false), ModelColumn("t", .time), ModelColumn("b"),
        ModelColumn("c"),
    ]
    private static let commitCount: Int64 = 60
    /// How long a healed cluster may take for one goal.
    private static let recoveryTimeMax: VirtualNanoseconds = .seconds(60)

    init(seed: UInt64) {
        (stream, draws) = (WindowStream(seed: seed), WorkloadDraws(seed: seed, features: []))
    }

    func expressions(on runtime: any EngineRuntime) -> any ExpressionEvaluator {
        ModelExpressions(runtime: runtime) { 0 }
    }

    func evaluator(in process: ShardProcess) -> (any ViewEvaluator)? {
        WindowEvaluator(process: process) { [weak self] in self?.counts[$0, default: 0] += 1 }
    }

    func run(on cluster: SimulatedCluster) async {
        let isPartitioned = draws.oneIn(2)
        await repeatUntil("the view exists", on: cluster) { [self] engine in
            try await createTable(isPartitioned: isPartitioned, on: engine)
            if engine.node.database.catalog.views.named(Self.view).isEmpty {
                try await define(keepsTable: false, on: engine)
            }
            return engine.node.database.catalog.views.owner(of: Self.view) != nil
        }
        let operatorTask = cluster.spawn { [self] in
            while (try? await cluster.sleep(for: .milliseconds(draws.pick([20, 100, 600])))) != nil
            {
                _ = await cluster.randomNode()?.perform(timeout: WorkloadContext.timeout) {
                    [self] in
                    try await disturb(on: $0)
                    _ = try await check(on: $0, cluster)
                }
            }
        }
        for number in 1...Self.commitCount {
            await repeatUntil("commit \(number) is stored", on: cluster) { [self] in
                try await commit(number, on: $0)
            }
            try? await cluster.sleep(for: .milliseconds(draws.pick([0, 0, 20, 300])))
        }
        operatorTask.cancel()
        await operatorTask.value
        cluster.heal()
        await cluster.waitForEnding()
        let last = stream.commit(Self.commitCount).written[0]["t", default: 0] - WindowStream.delay
        await repeatUntil("all windows are closed", on: cluster) { [self] engine in
            for view in engine.node.database.catalog.views.all where view.isPaused == true {
                try await engine.commits.change(view.setting(isPaused: false))
            }
            return try await check(on: engine, cluster) == last
        }
    }

    private func createTable(isPartitioned: Bool, on engine: Engine) async throws {
        guard !engine.node.database.catalog.hasTable(named: Self.table) else { return }
        var metadata: ArrowMetadata = [
            "marble.watermark_column": "t",
            "marble.watermark_delay": "\(WindowStream.delay / 1000) ms",
        ]
        if isPartitioned { metadata["marble.partition_by"] = "k" }
        let schema = ArrowSchema(Self.columns.map(\.field), metadata: metadata)
        try await engine.catalog.apply(
            .create(table: Self.table, schema: schema, primaryKey: ["k"]))
    }

    /// Returns whether the commit is stored. A position makes it take effect once.
    private func commit(_ number: Int64, on engine: Engine) async throws -> Bool {
        guard engine.node.database.catalog.positions[Self.position]?.value != "\(number)" else {
            return true
        }
        var extras = WriteExtras()
        extras.positions = [
            PositionChange(
                name: Self.position, expected: number == 1 ? nil : "\(number - 1)",
                value: "\(number)")
        ]
        let (written, deleted) = stream.commit(number)
        let writes = [
            TableWrite(
                table: Self.table, operation: .upsert,
                rows: ArrowRecordBatch(written, columns: Self.columns)),
            TableWrite(
                table: Self.table, operation: .delete,
                rows: ArrowRecordBatch(deleted, columns: [Self.columns[0]])),
        ]
        try await engine.catalog.apply(
            .write(writes, unchangedSince: nil, tables: nil, extras: extras))
        return true
    }

    /// Creates the view, or its replacement.
    private func define(keepsTable: Bool, on engine: Engine) async throws {
        let ids = (1...2).map { "00000000\(ViewClient.marker)0000-\(lastID + $0)" }
        lastID += ids.count
        var view = MaterializedView(
            id: ids[0], name: Self.view, stagingTable: StagingTable.name(ids[0]))
        (view.stageTables, view.isReplacing) = ([StagingTable.name(ids[1])], true)
        view.sources = [ViewSource(table: Self.table, columns: ["t", "b", "c"])]
        view.intervalMilliseconds = draws.pick([100, 400, 3000])
        let seconds = Double(WindowStream.windowSize) / 1e6
        var freeze = MaterializedView.Freeze(timeColumn: "t", retentionSecondsMin: seconds)
        freeze.retentionRules = [RetentionRule(table: Self.table, column: "t", secondsMin: seconds)]
        (freeze.watermarkDelayMicroseconds, freeze.isFinal) = (0, true)
        view.freeze = freeze
        view.succession = engine.node.database.catalog.views.owner(of: Self.view).map {
            .init(of: $0, isDerived: false, keepsKey: true, keepsTable: keepsTable)
        }
        for name in view.ownTables {
            try await engine.catalog.apply(
                .create(
                    table: name, schema: ArrowSchema(WindowEvaluator.columns.map(\.field)),
                    primaryKey: name == view.table ? [] : ["a"]))
        }
        try await engine.commits.change(view.creation)
        try await engine.views.refresh(view)
    }

    private func disturb(on engine: Engine) async throws {
        try await engine.node.barrier.linearize()
        let catalog = engine.node.database.catalog
        guard var view = catalog.views.owner(of: Self.view) else { return }
        switch draws.number(below: 8) {
        case 0, 1: try await engine.commits.change(view.setting(isPaused: view.isPaused != true))
        case 2, 3: try await define(keepsTable: !draws.oneIn(3), on: engine)
        case 4:
            view.isOutdated = true
            try await engine.commits.change(view.amendment)
        case 5:
            let table = try catalog.outline(of: Self.table)
            var fields = table.schema.fields
            fields[draws.pick([2, 3])].type = .int64
            let schema = ArrowSchema(fields, metadata: table.schema.metadata)
            try await engine.catalog.apply(
                .alter(table: Self.table, schema: schema, renamed: [:], defaults: nil, writeID: nil)
            )
        default: try await engine.views.refresh(view)
        }
    }

    /// Compares the view with the model, and returns the time by which its windows are closed.
    private func check(on engine: Engine, _ cluster: SimulatedCluster) async throws -> Int64? {
        let state = try await engine.reads.state(of: [Self.view])
        guard let view = state.objects.materializedViews.owner(of: Self.view),
            let progress = engine.node.database.catalog.progress(of: view),
            progress.positionEntry <= state.index,
            let closed = progress.position.windows?.closedMicroseconds
        else { return nil }
        let rows = try await state.modelRows(of: Self.view, on: engine)
        if let mismatch = rows.mismatch(with: stream.results(closedAt: closed)) {
            cluster.fail("the final results at index \(state.index) differ: \(mismatch)")
        }
        if !rows.isEmpty { counts["compared final results", default: 0] += 1 }
        return closed
    }

    private func repeatUntil(
        _ goal: String, on cluster: SimulatedCluster,
        _ attempt: @escaping @Sendable (Engine) async throws -> Bool
    ) async {
        var start = cluster.now
        repeat {
            let answer = await cluster.randomNode()?.perform(timeout: WorkloadContext.timeout) {
                engine in
                try await engine.node.barrier.linearize()
                return try await attempt(engine)
            }
            if case .success(true) = answer { return }
            if !cluster.isHealed { start = cluster.now }
            if cluster.now - start > Self.recoveryTimeMax {
                cluster.timeOut(waitingUntil: "\(goal): \(String(describing: answer))")
            }
        } while (try? await cluster.sleep(for: .milliseconds(100))) != nil
    }
}
