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
        let directions = [
            "": "ASC NULLS LAST", " NULLS FIRST": "ASC NULLS FIRST", " DESC": "DESC NULLS LAST",
            " DESC NULLS FIRST": "DESC NULLS FIRST",
        ]
        var arguments: [String] = []
        for term in window.order {
            let column = String(term.prefix { $0 != " " })
            guard column.isColumn, plan.isPlainlyOrdered(column),
                let direction = directions[String(term.dropFirst(column.count))]
            else { return nil }
            arguments += [column, direction.quotedText]
        }
        // Without a string, a short sort key would be an integer.
        sortKey = "create_sort_key(\((arguments + ["'', 'ASC NULLS LAST'"]).list)) AS marble_order"
        (self.run, self.limit, rank) = (run, limit, window.definitions[0].column)
    }

    /// Nil if queries must do the work.
    func change(for input: ScratchTable) async throws -> ScratchTable? {
        guard input.rows != nil else { return nil }
        do {
            return try await run.workspace.store(change(for: keyed(input.sql)))
        } catch is NeedsQuery { return nil }
    }

    private func change(for input: WeightedBatch) async throws -> WeightedBatch {
        // Most changes rank below a full top N, which its last row alone shows.
        var old = try await stored(for: input, rows: limit...limit)
        var last = try await keyed(old.sql)
        var change = input
        try change.keep(RankedRows(union(last, input)).rows(within: last.weights.count))
        guard !change.weights.isEmpty else { return change }
        var known = last
        if limit > 1 {
            old = try await stored(for: change, rows: 1...limit)
            known = try await keyed(old.sql)
            // The bounds of unaffected partitions no longer matter.
            let (rows, ranks) = RankedRows(known).top(limit)
            last = known
            try last.keep(zip(rows, ranks).filter { $1 == limit }.map(\.0))
        }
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
            union(present(old.rows), present(known.selecting(stage.columns, as: stage.columns))))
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
        var partitions = try present(rows.selecting(["marble_key"], as: ["marble_key"]))
        try partitions.keepDistinct()
        return try present(try await run.lookUp(partitions, rows: numbers))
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
