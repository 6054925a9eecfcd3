internal import MarbleArrow
internal import MarbleDB
internal import MarbleEngine

/// Computes the final results of a `WindowStream` in the place of DuckDB, from the watermarks and changes that the engine provides.
struct WindowEvaluator: ViewEvaluator {
    /// The columns of the view and of its stage, whose key is the first.
    static let columns: [ModelColumn] = ["a", "b"].map {
        ModelColumn($0, .int64, isNullable: false)
    }

    let process: ShardProcess
    let count: @Sendable (String) -> Void

    func version() -> String { "model" }

    func blocking(_ body: () async throws -> Void) async throws { try await body() }

    func cutoff(after changes: WeightedRows, of table: String, for view: MaterializedView)
        -> CommitTime?
    { nil }

    func lateTimes(
        among changes: WeightedRows, of table: String, for view: MaterializedView,
        since watermark: CommitTime
    ) -> ClosedRange<Int64>? { nil }

    func replan(_ view: MaterializedView) async throws {
        try await ModelEvaluator(process: process) { nil }.replan(view)
    }

    func evaluate(_ refresh: ViewRefresh) async throws {
        guard let windows = refresh.windows else {
            preconditionFailure("the view follows a watermark")
        }
        if process.world.random.chance(1, in: 30) {
            throw EngineError(.internal, "the evaluator has failed")
        }
        let (view, old) = (refresh.view, windows.times.old.microseconds)
        var changes: [ModelRow] = []
        try await refresh.appliedChanges?.values.first?.forEachBatch(byteCountMax: 1 << 20) {
            changes += Self.changes(in: $0)
        }
        var sums: [Int64: Int64] = [:]
        func add(_ row: ModelRow, weight: Int64, at watermark: Int64) {
            let start = WindowStream.window(of: row)
            guard start + WindowStream.windowSize > watermark else { return }
            sums[start, default: 0] += weight * WindowStream.value(of: row)
        }
        var results: [ModelRow] = []
        if refresh.changes != nil {
            for row in try await read(view.stageTables[0], refresh) {
                sums[row["a", default: 0]] = row["b"]
            }
        } else {
            for row in try await read(view.sources[0].table, refresh) {
                add(row, weight: 1, at: old)
            }
            for row in changes { add(row, weight: -row["weight", default: 0], at: old) }
            if let history = refresh.history?.table, history != view.table {
                try refresh.empty(view.table)
                results = try await read(history, refresh)
            }
            if !changes.isEmpty {
                count(windows.continuation.isProvisional ? "provisional replays" : "replays")
            }
        }
        if !windows.continuation.isProvisional {
            for row in changes {
                add(row, weight: row["weight", default: 0], at: row["watermark", default: 0])
            }
        }
        // Each row has a positive value, so only an empty window has the sum 0.
        let rows: [ModelRow] = sums.filter { $0.value != 0 }.sorted { $0.key < $1.key }.map {
            ["a": $0.key, "b": $0.value]
        }
        let end = windows.continuation.isProvisional ? old : windows.times.new.microseconds
        let closed = rows.prefix { $0["a", default: 0] + WindowStream.windowSize <= end }
        try refresh.empty(view.stageTables[0])
        for (table, own) in [
            (view.table, results + closed),
            (view.stageTables[0], Array(rows.dropFirst(closed.count))),
        ] {
            try await refresh.write(
                ArrowRecordBatch(own, columns: Self.columns), .upsert, to: table)
        }
        try await process.runtime.sleep(
            for: .milliseconds(process.world.random.pick([0, 0, 0, 5, 30, 150])))
    }

    private func read(_ table: String, _ refresh: ViewRefresh) async throws -> [ModelRow] {
        try await refresh.state.modelRows(of: table, on: process.runningEngine())
    }

    /// The rows, each with its `weight` and the `watermark` that precedes its commit.
    private static func changes(in batch: ArrowRecordBatch) -> [ModelRow] {
        batch.modelRows.map { row in
            var row = row
            (row["weight"], row["watermark"]) = (
                row[WeightedRows.weightColumn], row[SourceChanges.timeColumn]
            )
            return row
        }
    }
}
