internal import MarbleArrow
internal import MarbleDB
internal import MarbleEngine
internal import MarbleEnvironment
internal import MarbleStore

/// Computes the rows of views on one node, in the place of DuckDB. The model checks every result, also one that never commits.
struct ModelEvaluator: ViewEvaluator {
    private struct MissingRow: Error {}

    /// It stands for a row on which a query fails.
    static let failure: EngineError = EngineError(.outOfRange, "the query has failed")

    let process: ShardProcess
    let context: @Sendable () -> WorkloadContext?

    func version() -> String { "model" }

    func blocking(_ body: () async throws -> Void) async throws { try await body() }

    func cutoff(after changes: WeightedRows, of table: String, for view: MaterializedView)
        -> CommitTime?
    { nil }

    func lateTimes(
        among changes: WeightedRows, of table: String, for view: MaterializedView,
        since watermark: CommitTime
    )
        -> ClosedRange<Int64>?
    { nil }

    /// The model's plans don't depend on types.
    func replan(_ view: MaterializedView) async throws {
        var next = view
        (next.isOutdated, next.replacedViews) = (nil, nil)
        try await process.runningEngine().commits.change(next.amendment)
    }

    /// Both queries keep `k`, by which the workload partitions its tables. The stage of totals is hashed by its whole key, and so differently.
    func placement(of view: MaterializedView, in state: DatabaseState, hasReaders: Bool)
        -> RefreshPlacement
    {
        let sources = view.sources.compactMap { try? state.outline(of: $0.table) }
        let isColocated = (sources + view.ownTables.compactMap { try? state.outline(of: $0) })
            .allSatisfy { table in
                guard let columns = table.hashedColumns, columns.count == 1,
                    let position = table.schema.index(of: columns[0])
                else { return false }
                return ModelColumn(columns[0]).role == "k"
                    && table.schema.fields[position].type == .int32
                    && table.partitioning?.keepsBlocks(keyColumnCount: table.primaryKey.count)
                        == false
            }
        if isColocated, !hasReaders { return .shards }
        return sources.contains { $0.partitioning != nil }
            ? .combined : .oneNode(reason: "it has no shards")
    }

    /// Computes the part of a refresh for some shards. Only the committed result can be compared with the model.
    private func evaluate(part refresh: ViewRefresh) async throws {
        if process.world.random.chance(1, in: 200) { throw Self.failure }
        if refresh.changes == nil {
            _ = try await build(refresh)
            context()?.history.count("builds of shards")
        } else if refresh.step == nil {
            do { _ = try await update(refresh) } catch
                where error is ViewRefresh.Divergence || error is MissingRow
            {
                context()?.cluster.fail(
                    "a shard of view \(refresh.view.id) diverges at index \(refresh.state.index)")
                throw error
            }
        }
        for (name, changes) in (refresh.changes ?? [:]).sorted(by: { $0.key < $1.key })
        where refresh.step != nil && (try? refresh.state.outline(of: name))?.partitioning != nil {
            for isRemoved in [false, true] {
                try await changes.forEach(isRemoved: isRemoved) { batch in
                    let rows = ArrowRecordBatch(
                        Self.narrowed(batch.modelRows), columns: ModelQuery.columns)
                    let weights = try ArrowArray(
                        [Int8](repeating: isRemoved ? -1 : 1, count: rows.rowCount))
                    try refresh.addPartial(
                        ArrowRecordBatch(
                            schema: ArrowSchema(rows.schema.fields + [ArrowField("weight", .int8)]),
                            columns: rows.columns + [weights]))
                }
            }
        }
        context()?.history.count(
            refresh.step == nil ? "refreshes of shards" : "partial results of shards")
        // Holders die, and shards move or split, while the round waits for this part.
        try await process.runtime.sleep(
            for: .milliseconds(process.world.random.pick([0, 0, 5, 30, 150, 600])))
    }

    func evaluate(_ refresh: ViewRefresh) async throws {
        guard !refresh.isOfShards else { return try await evaluate(part: refresh) }
        let (view, snapshot): (MaterializedView, DatabaseState) = (refresh.view, refresh.state)
        if process.world.random.chance(1, in: 30) { throw Self.failure }
        do {
            let rows: [ModelRow] =
                try await refresh.changes == nil ? build(refresh) : update(refresh)
            guard process.isAlive else { throw CancellationError() }
            let source: String = refresh.changes == nil ? "build of view" : "update of view"
            context()?.history.note("node \(process.id): \(source) \(view.id) at \(snapshot.index)")
            // A view of one view can be at an earlier index, which only its position has.
            let views = snapshot.objects.materializedViews
            if view.sources.count > 1 || views.sourceViews(of: view).isEmpty
                || views.withUpstream([view]).contains(where: \.readsClock)
            {
                context()?.history.observe(
                    rows, of: view, among: views, at: snapshot.index...snapshot.index,
                    time: refresh.times.new, by: source,
                    on: process.id)
            }
        } catch  where error is ViewRefresh.Divergence || error is MissingRow {
            context()?.cluster.fail("view \(view.id) diverges at index \(snapshot.index)")
            throw error
        }
        // Another node's refresh can overtake a late commit. After a second, a refresh also reports its progress,
        // and its group commits without it.
        let delay: Int = process.world.random.pick([0, 0, 0, 0, 0, 5, 5, 30, 30, 150])
        try await process.runtime.sleep(
            for: .milliseconds(process.world.random.chance(1, in: 50) ? 1500 : delay))
    }

    private func build(_ refresh: ViewRefresh) async throws -> [ModelRow] {
        let input = ModelQuery.visible(
            try await readSources(refresh), to: refresh.view, at: refresh.times.new)
        let rows: [ModelRow] = ModelQuery(refresh.view).result(of: input)
        for table in refresh.view.ownTables {
            try refresh.empty(table)
            try await write(rows, .upsert, to: table, refresh)
        }
        return rows
    }

    private func update(_ refresh: ViewRefresh) async throws -> [ModelRow] {
        let view: MaterializedView = refresh.view
        var (inserted, removed): ([ModelRow], [ModelRow]) = ([], [])
        var inputs: [WeightedRows] = view.sources.compactMap { refresh.changes?[$0.table] }
        if case .combine(let partials?)? = refresh.step { inputs.append(partials) }
        for changes in inputs {
            try await changes.forEach(isRemoved: false) { inserted += $0.modelRows }
            try await changes.forEach(isRemoved: true) { removed += $0.modelRows }
        }
        for source in view.sources {
            if let range = refresh.appended[source.table] {
                inserted += try read(range, of: source)
            }
        }
        if view.readsClock {
            let current = try await readSources(refresh)
            let earlier = Self.narrowed(current + removed).subtracting(Self.narrowed(inserted))
            inserted = ModelQuery.visible(current, to: view, at: refresh.times.new)
            removed = ModelQuery.visible(earlier, to: view, at: refresh.times.old)
        }
        let old: [ModelRow] = try await read(view.table, refresh)
        let query: ModelQuery = ModelQuery(view)
        switch query {
        case .projection:
            (inserted, removed) = (query.result(of: inserted), query.result(of: removed))
        case .totals:
            let stage: String = view.stageTables[0]
            let groups: [ModelRow] = try await read(stage, refresh)
            inserted = ModelQuery.totals(groups, inserted: inserted, removed: removed)
            removed = groups
            let keys: [ModelRow] = inserted.map(\.key)
            try await write(groups.filter { !keys.contains($0.key) }, .delete, to: stage, refresh)
            try await write(inserted.subtracting(groups), .upsert, to: stage, refresh)
        }
        (inserted, removed) = (inserted.subtracting(removed), removed.subtracting(inserted))
        // The refresh itself notices this only on a node with all shards.
        guard removed.subtracting(old).isEmpty else { throw MissingRow() }
        if try refresh.state.outline(of: view.table).scattersIdenticalRows {
            let duplicates: [ModelRow] = old.subtracting(removed).filter(Set(removed).contains)
            (inserted, removed) = (inserted + duplicates, removed + duplicates)
        }
        try await write(removed, .delete, to: view.table, refresh)
        try await write(inserted, .upsert, to: view.table, refresh)
        return old.subtracting(removed) + inserted
    }

    private static func narrowed(_ rows: [ModelRow]) -> [ModelRow] {
        rows.map { $0.filter { ModelQuery.roles.contains($0.key) } }
    }

    private func readSources(_ refresh: ViewRefresh) async throws -> [ModelRow] {
        var rows: [ModelRow] = []
        for source in refresh.view.sources { rows += try await read(source.table, refresh) }
        return rows
    }

    private func read(_ table: String, _ refresh: ViewRefresh) async throws -> [ModelRow] {
        try await refresh.state.modelRows(of: table, on: process.runningEngine())
    }

    private func read(_ range: AppendedRows, of source: MaterializedView.Source) throws
        -> [ModelRow]
    {
        var request = ScanRequest(table: source.table)
        (request.columns, request.condition) = (
            Array(range.columns.prefix(source.columns.count)), range.condition
        )
        let scan = try process.runningEngine().node.database.reader.scan(
            request, of: range.state(named: source.table))
        var rows: [ModelRow] = []
        while let batch = try scan.next() {
            let fields = zip(source.columns, batch.columns).map { ArrowField($0, $1.type) }
            rows += try ArrowRecordBatch(schema: ArrowSchema(fields), columns: batch.columns)
                .modelRows
        }
        return rows
    }

    private func write(
        _ rows: [ModelRow], _ operation: RowOperation, to table: String, _ refresh: ViewRefresh
    ) async throws {
        try await refresh.write(
            ArrowRecordBatch(rows, columns: ModelQuery.columns), operation, to: table)
    }
}
