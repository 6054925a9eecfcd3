internal import MarbleArrow

/// Derives the change of a short top N in memory. DuckDB computes only the sort keys, because a window costs milliseconds to set up.
struct TopRun {
    /// Some rows are too large for memory, or only a query can compare them.
    private struct NeedsQuery: Error {}

    private let run: StageRun
    private let limit: Int
    private let rank: Column
    private let sortKey: String

    private static let limits: ClosedRange<Int> = 1...16
    /// A query ranks larger partitions without storing them.
    private static let rereadRowCountMax: Int = 1 << 14

    private var stage: StageSQL { run.stage }

    /// Nil unless the stage limits a `row_number` whose order consists of columns with sort keys.
    init?(_ run: StageRun) {
        let plan = run.sql.plan
        guard case .window(let window) = plan[run.node].kind,
            window.definitions[0].sql.hasPrefix("row_number"), let limit = window.limit,
            Self.limits.contains(limit)
        else { return nil }
        let terms = window.order.compactMap(OrderTerm.init(parsing:))
        guard terms.count == window.order.count,
            terms.allSatisfy({ plan.isPlainlyOrdered($0.sql) }),
            !run.stage.passedColumns.contains(where: { plan.type(of: $0).contains("INTERVAL") })
        else { return nil }
        sortKey = "\(terms.sortKey) AS marble_order"
        (self.run, self.limit, rank) = (run, limit, window.definitions[0].column)
    }

    /// Nil if queries must do the work.
    func change(for input: ScratchTable) async throws -> ScratchTable? {
        guard input.rows != nil else { return nil }
        do {
            return try await run.workspace.store(change(for: keyed(input)))
        } catch is NeedsQuery { return nil }
    }

    private func change(for input: WeightedBatch) async throws -> WeightedBatch {
        // Most changes rank below a full top N, which its last row alone shows. The view's table can't return only that row.
        let hasStage = run.sql.plan[run.node].hasStage
        var old = try await stored(for: input, rows: limit...limit)
        var known = try await keyed(old)
        var last = try hasStage ? known : bounds(of: known)
        var change = input
        try change.keep(RankedRows(union(last, input)).rows(within: last.weights.count))
        guard !change.weights.isEmpty else { return change }
        if hasStage, limit > 1 {
            old = try await stored(for: change, rows: 1...limit)
            known = try await keyed(old)
        }
        let affected = try RankedRows(union(change, known)).rows(
            sharingPartitionsOf: change.weights.count)
        var removed = try present(old.rows)
        try removed.keep(affected)
        try known.keep(affected)
        last = try bounds(of: known)
        known.negate()
        known = try cancelled(union(known, change))
        try known.keep(weight: 1)
        if change.weights.contains(-1) {
            let (bounds, others) = try RankedRows(union(last, known)).depleted(
                boundCount: last.weights.count, limit: limit)
            if !bounds.isEmpty {
                try last.keep(bounds)
                try known.keep(others)
                let rows = try await run.input(for: run.workspace.store(last))
                var current = try await keyed(
                    "SELECT * FROM (\(rows)) LIMIT \(Self.rereadRowCountMax)")
                if current.weights.count == Self.rereadRowCountMax {
                    current = try await keyed(stage.computing(from: rows))
                }
                known = try union(known, current)
            }
        }
        let (rows, ranks) = RankedRows(known).top(limit)
        try known.keep(rows)
        try known.add(ArrowArray(ranks), named: ["marble_row", rank])
        return try cancelled(
            union(removed, present(known.selecting(stage.columns, as: stage.columns))))
    }

    /// The last row of each full top N.
    private func bounds(of rows: WeightedBatch) throws -> WeightedBatch {
        guard limit > 1 else { return rows }
        let (kept, ranks) = RankedRows(rows).top(limit)
        var rows = rows
        try rows.keep(zip(kept, ranks).filter { $1 == limit }.map(\.0))
        return rows
    }

    /// The rows of a table in the form of `RankedRows`, in their order. Rows with the stored types don't pass through DuckDB.
    private func keyed(_ table: ScratchTable) async throws -> WeightedBatch {
        let (name, names) = run.sql.storage(of: run.node)
        let columns = stage.passedColumns
        let rows = try present(table.rows?.selecting(columns, as: columns))
        guard
            WeightedBatch.areAlike(
                rows.fields, run.workspace.fields(columns.compactMap { names[$0] }, of: name))
        else { return try await keyed(table.sql) }
        var keys = try present(
            try await run.workspace.store(
                OperatorSQL.select([stage.key, sortKey], from: table.name)
            ).rows)
        precondition(keys.weights == rows.weights, "a projection keeps the order of its rows")
        for (field, column) in zip(rows.fields, rows.columns) {
            keys.add(column, named: [field.name], metadata: field.metadata)
        }
        return keys
    }

    /// The rows of a query in the form of `RankedRows`.
    private func keyed(_ rows: String) async throws -> WeightedBatch {
        let query = OperatorSQL.select(
            [stage.key, sortKey] + stage.passedColumns, from: "(\(rows))")
        let table = try await run.workspace.store(query)
        return try present(table.rows)
    }

    private func stored(for rows: WeightedBatch, rows numbers: ClosedRange<Int>) async throws
        -> ScratchTable
    {
        let keys = ["marble_key"] + stage.keys
        var partitions = try present(rows.selecting(keys, as: keys))
        try partitions.keepDistinct()
        if let found = try await run.lookUp(partitions, rows: numbers) { return found }
        guard !run.sql.plan[run.node].hasStage else { throw NeedsQuery() }
        return try await run.stored(for: run.workspace.store(partitions))
    }

    private func union(_ first: WeightedBatch, _ second: WeightedBatch) throws -> WeightedBatch {
        try present(WeightedBatch.union([first, second]))
    }

    private func cancelled(_ rows: consuming WeightedBatch) throws -> WeightedBatch {
        guard try rows.cancel() else { throw NeedsQuery() }
        return rows
    }

    private func present<Value>(_ value: Value?) throws -> Value {
        guard let value else { throw NeedsQuery() }
        return value
    }
}
