internal import MarbleArrow
internal import MarbleDB
internal import MarbleFlight
internal import MarbleSQLProcess
internal import MarbleSQLSyntax
internal import MarbleViews

/// Runs the queries of a build, a full refresh or a `FrozenRun` in the SQL process, and keeps their results on the node.
final class ViewBuildWorkspace: FrozenWorkspace {
    private let refresh: ViewRefresh
    private let sql: SQLService
    private let timeZone: String?
    private var scratch: [String: (rows: WeightedRows, state: DatabaseState)] = [:]
    /// It is the same for each refresh, so the SQL process has already checked most queries.
    private let prefix: String

    private var database: Database { sql.host.database }
    private var source: StatementSource {
        .refresh(refresh.state.adding(scratch.values.map(\.state)))
    }

    init(_ refresh: ViewRefresh, sql: SQLService, timeZone: String?) {
        var sql: SQLService = sql
        let log: ScanLog = ScanLog()
        sql.scanLog = log
        prefix = "marble_\(refresh.view.id.suffix(12).lowercased())_"
        (self.refresh, self.sql, self.timeZone) = (refresh, sql, timeZone)
        refresh.countScannedRows { [prefix] in log.examinedRowCount { !$0.hasPrefix(prefix) } }
    }

    /// The result of a query whose last column is a weight.
    func rows(of query: String, from source: StatementSource) async throws -> WeightedRows {
        try await rows(ofAll: [query], from: source)
    }

    private func rows(ofAll queries: [String], from source: StatementSource) async throws
        -> WeightedRows
    {
        var rows: WeightedRows?
        for query in queries {
            try await read(query, from: source) { batch in
                if rows == nil { rows = try WeightedRows(schema: batch.schema, in: database) }
                try rows?.append(batch)
            }
        }
        try rows?.finish()
        guard let rows else { throw FlightError(.internal, "the SQL process returned no result") }
        return rows
    }

    func store(_ query: String) async throws -> String {
        try store(await rows(of: query, from: source))
    }

    /// Returns the name by which queries read the rows.
    func store(_ rows: WeightedRows) throws -> String {
        let name = "\(prefix)\(scratch.count)"
        scratch[name] = (rows, try rows.state(named: name))
        return name
    }

    func store(_ query: String, orElse alternatives: () -> [[String]]) async throws -> String {
        var queries: [String] = [query]
        var remaining: ArraySlice<[String]>?
        while true {
            do {
                return try store(await rows(ofAll: queries, from: source))
            } catch let error as FlightError where error.reason == .outOfMemory {
                remaining = remaining ?? alternatives()[...]
                guard let next = remaining?.popFirst() else { throw error }
                queries = next
            }
        }
    }

    func replace(_ table: String, with query: String) async throws {
        let earlier: StatementSource = source
        try refresh.empty(table)
        try await read(query, from: earlier) { try await refresh.write($0, .upsert, to: table) }
    }

    func texts(of query: String) async throws -> [[String?]] {
        try await sql.process.texts(of: query, from: source, timeZone: timeZone)
    }

    func apply(_ stored: String, to table: String) async throws {
        guard let rows = scratch[stored]?.rows else {
            preconditionFailure("only stored rows are applied")
        }
        try await refresh.apply(rows, to: table)
    }

    /// Sorted rows are written faster, but DuckDB can't sort wide rows of many times its memory.
    func replace(_ table: String, with query: String, key: [String]) async throws {
        do {
            try await replace(table, with: "\(query) ORDER BY \(key.joined(separator: ", "))")
        } catch let error as FlightError where error.reason == .outOfMemory {
            try await replace(table, with: query)
        }
    }

    /// Joins DuckDB's small batches, and calls `take` at least once.
    private func read(
        _ query: String, from source: StatementSource,
        _ take: (ArrowRecordBatch) async throws -> Void
    ) async throws {
        var (batches, byteCount): ([ArrowRecordBatch], Int) = ([], 0)
        try await sql.process.readStored(query, from: source, timeZone: timeZone) { batch in
            if batch.rowCount > 0 || batches.isEmpty { batches.append(batch) }
            byteCount += batch.byteCount
            guard byteCount >= database.drafting.partByteCount else { return }
            try await take(.concatenate(batches))
            (batches, byteCount) = ([], 0)
        }
        if !batches.isEmpty {
            try await take(batches.count == 1 ? batches[0] : .concatenate(batches))
        }
    }
}
