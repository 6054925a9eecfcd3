internal import MarbleArrow

/// Derives the change of an aggregate's or a window's table from the change of its input.
struct StageRun {
    private typealias Part = ScratchUnion.Part

    let sql: OperatorSQL
    let node: Node
    let workspace: any Workspace

    /// The rows of more keys would not fit into one message.
    private static let keyCountMax: Int = 1 << 17

    var stage: StageSQL { StageSQL(plan: sql.plan, node: node) }
    private var lookup: Lookup { Lookup(inputOf: node, in: sql.plan) }
    private var union: ScratchUnion { ScratchUnion(sql: sql, workspace: workspace) }

    /// Merges the change into the stored states, and recomputes the groups for which that is impossible.
    func merging(_ change: String, states: [AggregateState], hasRemovals: Bool) async throws
        -> ScratchTable
    {
        let partial = try await workspace.store(
            stage.partial(change, states: states, hasRemovals: hasRemovals)
        ) { stage.lean?.partial(change, states: states, hasRemovals: hasRemovals) }
        return try await merging(partial, of: change, states: states)
    }

    /// The same for the result of `StageSQL.partial`.
    ///
    /// - Parameter change: the query of the rows that it was computed from; nil if only other nodes have them.
    func merging(_ partial: ScratchTable, of change: String?, states: [AggregateState]) async throws
        -> ScratchTable
    {
        guard partial.rowCount > 0 else { return partial }
        let old = try await stored(for: partial)
        guard old.rowCount > 0 || partial.removedCount > 0 else { return partial }
        let merged: ScratchTable
        var readings: [(groups: ScratchTable, large: [Column])] = []
        if var known = try await mergedInMemory(change, states: states, old: old, partial: partial)
        {
            for state in states {
                guard let change else { break }
                try await ReserveProbe(run: self, change: change).refill(state, in: &known)
            }
            merged = try await workspace.store(known.rows())
            for (groups, large) in try known.recomputedGroups() {
                readings.append((try await workspace.store(groups), large))
            }
        } else {
            merged = try await workspace.store(
                stage.merging(
                    partial.name, with: old.name, states: states,
                    hasRemovals: partial.removedCount > 0))
            if merged.rowCount > merged.insertedCount {
                let groups = try await union.of(
                    [Part(table: merged, only: 0)], as: stage.keys, cancels: false)
                readings = [(groups, [])]
            }
        }
        var parts = [Part(table: old), Part(table: merged, only: 1)]
        for (groups, large) in readings {
            let input = try await input(for: groups)
            let rows = try await workspace.store(stage.computing(from: input, large: large)) {
                stage.lean?.computing(from: input)
            }
            parts.append(Part(table: rows))
        }
        return try await union.of(parts, as: stage.columns, cancels: false)
    }

    /// Nil if only a query can merge the states. A change that removes much of a refilled reserve is aggregated again, at its size.
    private func mergedInMemory(
        _ change: String?, states: [AggregateState], old: ScratchTable, partial: ScratchTable
    ) async throws -> MergedStates? {
        func merging(_ partial: ScratchTable) throws -> MergedStates? {
            guard let old = old.rows, let partial = partial.rows else { return nil }
            return try MergedStates(states, of: stage, old: old, partial: partial)
        }
        guard let first = try merging(partial) else { return nil }
        let large = ReserveBudget.granting(first.cutReserves, groupCount: partial.rowCount)
        guard let change, !large.isEmpty else { return first }
        let query = stage.partial(change, states: states, hasRemovals: true, large: large)
        return try await merging(workspace.store(query)) ?? first
    }

    /// Recomputes the groups or partitions that a change affects.
    func recomputing(for change: ScratchTable) async throws -> ScratchTable {
        if let rows = try await TopRun(self)?.change(for: change) { return rows }
        let groups = try await workspace.store(stage.groups(of: change))
        let old = try await stored(for: groups)
        let rows =
            if case .window(let window) = sql.plan[node].kind, window.limit != nil {
                try await candidates(of: window, old: old, change: change)
            } else { try await input(for: groups) }
        let new = try await workspace.store(stage.computing(from: rows))
        guard old.rowCount > 0 else { return new }
        return try await union.of(
            [Part(table: old), Part(table: new)], as: stage.columns, cancels: true)
    }

    /// The rows among which the affected partitions have their top N.
    private func candidates(of window: Window, old: ScratchTable, change: ScratchTable) async throws
        -> String
    {
        let columns = stage.passedColumns
        let parts = [Part(table: old, isNegated: true), Part(table: change)]
        guard change.removedCount > 0 else { return parts.map { $0.sql(as: columns) }.unionAll }
        let known = Part(table: try await union.of(parts, as: columns, cancels: true), only: 1)
        let rows = known.sql(as: columns)
        // Only a partition that has lost a stored row can run short.
        let lost = try await union.of([Part(table: old), known], as: columns, cancels: true)
        guard lost.removedCount > 0 else { return rows }
        let depleted = try await workspace.store(
            stage.depleted(
                window,
                rows: OperatorSQL.matching(
                    [Part(table: old).sql(as: columns), rows].unionAll, lookup.keys,
                    in: "\(lost.sql) WHERE marble_w < 0")))
        guard depleted.rowCount > 0 else { return rows }
        return [
            OperatorSQL.matching(rows, lookup.keys, in: depleted.sql, isAnti: true),
            OperatorSQL.select(columns, from: "(\(try await input(for: depleted)))"),
        ].unionAll
    }

    /// The current input rows of some groups or partitions.
    func input(for groups: ScratchTable) async throws -> String {
        try await RowFinder(sql: sql, workspace: workspace).rows(
            lookup, keys: groups, isExact: true)
    }

    /// The stored rows that have the `marble_key` of some rows, as removed rows.
    func stored(for groups: ScratchTable) async throws -> ScratchTable {
        if let keys = groups.rows, let rows = try await lookUp(keys, rows: nil) { return rows }
        guard sql.plan[node].hasStage else {
            let rows = OperatorSQL.select(
                sql.storedColumns(of: node), weight: "-1", from: sql.relation(sql.view.name))
            return try await workspace.store(
                RowFinder(sql: sql, workspace: workspace).matching(rows, lookup, keys: groups))
        }
        return try await workspace.store(
            OperatorSQL.select(
                stage.columns, weight: "-1",
                from:
                    "\(sql.relation(sql.table(of: node))) SEMI JOIN \(groups.name) USING (marble_key)"
            ))
    }

    /// The same by primary key, for the rows with some numbers; nil if only a query can find them.
    func lookUp(_ groups: WeightedBatch, rows numbers: ClosedRange<Int>?) async throws
        -> ScratchTable?
    {
        guard sql.plan[node].hasStage else { return try await lookUpInView(groups) }
        guard groups.weights.count * (numbers?.count ?? 1) <= Self.keyCountMax,
            case let names = ["marble_key"]
                + workspace.primaryKey(of: sql.table(of: node)).filter(stage.keys.contains),
            var keys = try groups.selecting(names, as: names)?.values()
        else { return nil }
        if let numbers {
            keys = try ArrowRecordBatch(
                schema: ArrowSchema(keys.schema.fields + [ArrowField("marble_row", .int64)]),
                columns: keys.columns.map { column in try .concatenate(numbers.map { _ in column })
                } + [
                    ArrowArray(
                        numbers.flatMap { repeatElement(Int64($0), count: groups.weights.count) })
                ])
        }
        guard
            let rows = try await workspace.rows(
                withKeys: keys, of: sql.table(of: node), columns: stage.columns)
        else { return nil }
        return try await workspace.store(WeightedBatch(rows, weight: -1))
    }

    /// All rows of some partitions, by the view's index.
    private func lookUpInView(_ groups: WeightedBatch) async throws -> ScratchTable? {
        let (table, names) = sql.storage(of: node)
        let columns = stage.columns.filter { names[$0] != nil }
        let stored = columns.compactMap { names[$0] }
        guard
            let keys = try groups.selecting(stage.keys, as: stage.keys.compactMap { names[$0] })?
                .values(),
            keys.rowCount <= Self.keyCountMax, keys.columns.allSatisfy({ $0.nullCount == 0 }),
            var found = try await workspace.rows(withKeys: keys, of: table, columns: stored)
        else { return nil }
        if columns == stage.columns, let ranks = found.columns.last {
            // Tied rows keep their ranks if they come in that order.
            let numbers = (0..<found.rowCount).map { ranks.int64(at: $0) }
            found = try found.take(rows: numbers.indices.sorted { numbers[$0] < numbers[$1] })
        }
        guard var rows = WeightedBatch(found, weight: -1).selecting(stored, as: columns) else {
            return nil
        }
        // Only the rank can be missing, and then no result depends on its value.
        try rows.add(
            ArrowArray([Int64](repeating: 1, count: found.rowCount)),
            named: Array(stage.columns[columns.count...]))
        return try await workspace.store(rows)
    }
}
