internal import MarbleArrow
internal import MarbleDB
internal import MarbleFlight
internal import MarbleSQLProcess
internal import MarbleSQLSyntax
internal import MarbleStore

/// The queries that the node answers without the SQL process, which would take longer to begin than they take.
struct DirectReads: Sendable {
    typealias Rows = (schema: ArrowSchema, batches: [ArrowRecordBatch])

    let sql: SQLService
    /// Nil outside a transaction.
    let scope: StatementScope?

    private var host: any SQLHost { sql.host }
    private var database: Database { host.database }

    /// Nil if DuckDB has to run the query.
    func result(of statement: ParsedStatement, _ parameters: ArrowRecordBatch?) async throws
        -> Rows?
    {
        if let (schema, batches) = try await pointRead(statement, parameters) {
            guard !sql.hasExactResults else { return (schema, batches) }
            // As in DuckDB's results, all columns may hold nulls.
            return (ArrowSchema(schema.fields.map { ArrowField($0.name, $0.type) }), batches)
        }
        return try await count(statement, parameters).map { ($0.schema, [$0]) }
    }

    /// A table as a query sees it; nil if there is none that the caller may read, which DuckDB then reports.
    func captured(
        _ name: String
    ) async throws -> (table: DatabaseState.TableOutline, state: DatabaseState)? {
        let access = StatementAccess(host)
        guard access.allows(.reader, table: name) else { return nil }
        let state =
            if let scope { try await scope.snapshot(of: [name]) } else {
                try await host.state(of: [name]).byOwnNames
            }
        let table = try? access.table(name) { () throws(DatabaseError) in
            try state.outline(of: name)
        }
        return table.map { ($0, state) }
    }

    /// The result of a query for one row by its key, or for a few rows by an index; nil for any other query.
    private func pointRead(
        _ statement: ParsedStatement, _ parameters: ArrowRecordBatch?
    ) async throws -> Rows? {
        guard let query = statement.pointQuery else { return nil }
        if scope == nil, database.isDistributed, let table = try? sql.table(query.table),
            database.catalog.isPartitioned(table: table.name)
        {
            return try await distributedPointRead(query, parameters, of: table)
        }
        guard let (table, state) = try await captured(query.table),
            let request = query.request(for: table, parameters, isStored: sql.hasExactResults)
        else { return nil }
        let hasKey: Bool = query.hasKey(of: table)
        guard hasKey || state.remote?.hasShards(of: table.name) != true else { return nil }
        let scan = try database.reader.scan(request, of: state)
        // DuckDB streams a large result, and can be interrupted during a long scan.
        guard hasKey || scan.extent.rowCount <= 1 << 16 && scan.extent.byteCount <= 16 << 20 else {
            return nil
        }
        scope?.recordScan(of: table, condition: request.condition, parameters: request.parameters)
        var batches: [ArrowRecordBatch] = []
        while let batch = try scan.next() { batches.append(batch) }
        if batches.isEmpty {
            try await SnapshotRows(state, of: database).scanRemote(request) { batches.append($0) }
        }
        return (scan.schema, batches)
    }

    /// The same from only the key's shard, whereas a snapshot involves all shards. Nil also if the table is altered meanwhile.
    private func distributedPointRead(
        _ query: SQLPointQuery, _ parameters: ArrowRecordBatch?,
        of table: DatabaseState.TableOutline
    ) async throws -> Rows? {
        guard query.hasKey(of: table),
            let request = query.request(for: table, parameters, isStored: sql.hasExactResults)
        else {
            return nil
        }
        var isAltered: Bool { (try? sql.table(table.name))?.id != table.id }
        do {
            let schema = try database.schema(of: request)
            var batches: [ArrowRecordBatch] = []
            try await host.scan(request) { batches.append($0) }
            return isAltered ? nil : (schema, batches)
        } catch  where isAltered {
            return nil
        }
    }

    /// How many rows a table has, which needn't be counted; nil for any other query.
    private func count(
        _ statement: ParsedStatement, _ parameters: ArrowRecordBatch?
    ) async throws -> ArrowRecordBatch? {
        guard parameters == nil, let count = statement.countedTable,
            let (table, state) = try await captured(count.table)
        else { return nil }
        scope?.recordScan(of: table, condition: nil)
        let rowCount = try await SnapshotRows(state, of: database).rowCount(of: table.name)
        return try ArrowRecordBatch(
            .int(Int64(rowCount)), in: ArrowSchema([ArrowField(count.column, .int64)]))
    }
}
