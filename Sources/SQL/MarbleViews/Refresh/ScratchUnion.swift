/// Combines scratch tables. Rows in memory need no query for that, and others get the equivalent one.
struct ScratchUnion {
    /// Some columns of a scratch table.
    struct Part {
        let table: ScratchTable
        /// The table's names for the result's columns; nil if they are the same.
        var names: [String]?
        var weightName: String = "marble_w"
        /// The weight of the rows that count; nil for all rows.
        var only: Int8?
        var isNegated: Bool = false

        func sql(as columns: [Column]) -> String {
            OperatorSQL.select(
                names.map { zip($0, columns).map { "\($0.quotedName) AS \($1)" } } ?? columns,
                weight: (isNegated ? "-" : "") + weightName, from: table.name)
                + (only.map { " WHERE \(weightName) = \($0)" } ?? "")
        }

        fileprivate func rows(as columns: [Column]) throws -> WeightedBatch? {
            var rows = table.rows?.selecting(names ?? columns, as: columns)
            if let only { try rows?.keep(weight: only) }
            if isNegated { rows?.negate() }
            return rows
        }
    }

    let sql: OperatorSQL
    let workspace: any Workspace

    /// - Parameter cancels: whether to omit the rows that cancel each other.
    func of(_ parts: [Part], as columns: [Column], cancels: Bool) async throws -> ScratchTable {
        let batches = try parts.compactMap { try $0.rows(as: columns) }
        if batches.count == parts.count, var rows = try WeightedBatch.union(batches),
            try !cancels || rows.cancel()
        {
            return try await workspace.store(rows)
        }
        let query = parts.map { $0.sql(as: columns) }.unionAll
        return try await workspace.store(cancels ? sql.net(query, columns: columns) : query)
    }

    /// The new rows that no removed row cancels.
    func remainder(of parts: [Part], as columns: [Column]) async throws -> ScratchTable {
        let rows = try await of(parts, as: columns, cancels: true)
        guard rows.removedCount > 0 else { return rows }
        return try await of([Part(table: rows, only: 1)], as: columns, cancels: false)
    }

    /// The result of a query, without the rows that cancel each other.
    func net(_ query: String, columns: [Column]) async throws -> ScratchTable {
        let rows = try await workspace.store(query)
        guard rows.insertedCount > 0, rows.removedCount > 0 else { return rows }
        return try await of([Part(table: rows)], as: columns, cancels: true)
    }
}
