internal import MarbleArrow
internal import MarbleDB
internal import MarbleFlight
internal import MarbleSQLProcess
internal import MarbleSQLSyntax
internal import MarbleStore

/// Runs a query over a few rows of one table with a single call to the SQL process (`docs/internals/small-queries.md`).
///
/// The node applies the query's comparisons, and sends the rows with the rest of the query. That rest is the same for other constants,
/// so DuckDB can keep its plan.
struct SmallQueryRun: Sendable {
    let sql: SQLService
    /// Nil outside a transaction.
    let scope: StatementScope?

    /// The limits for the rows that are sent.
    private static let rowCountMax: Int = 4096
    private static let byteCountMax: Int = 256 << 10
    /// The limits for the rows that are tested. The scan can't be interrupted, and is wasted if it finds too many.
    private static let examinedRowCountMax: Int = 1 << 16
    private static let examinedByteCountMax: Int = 4 << 20

    private var database: Database { sql.host.database }

    /// Passes the messages of the result to `take`. Returns false without any if the query must run as an ordinary statement.
    func read(
        _ statement: ParsedStatement, _ parameters: ArrowRecordBatch?,
        _ take: (FlightData) async throws -> Void
    ) async throws -> Bool {
        guard let query = statement.tableQuery, let rest = try await rest(of: query, parameters)
        else { return false }
        var hasResult = false
        try await sql.bound(to: statement.names).process.read(rest) {
            hasResult = true
            try await take($0)
        }
        return hasResult
    }

    /// The query without its comparisons, and the rows that meet them; nil if those may be many.
    private func rest(of query: SQLTableQuery, _ parameters: ArrowRecordBatch?) async throws
        -> SQLSmallQuery?
    {
        // A snapshot of a distributed table involves other nodes, so the definition is tested before one is taken.
        guard let defined = try? sql.table(query.table),
            !database.isDistributed || defined.partitionBy == nil,
            let (table, state) = try await DirectReads(sql: sql, scope: scope).captured(
                query.table),
            state.remote?.hasShards(of: table.name) != true,
            let filter = ExactFilter(
                of: query, parameters, on: table.schema, timeZone: sql.session?.timeZone),
            filter.condition != nil || table.rowCount <= Self.rowCountMax,
            // DuckDB's scans would record fewer rows for these, and so cause fewer conflicts.
            scope?.recordsReads != true || filter.remainder.isEmpty && !query.isLimited,
            HiddenNames(in: table.schema, table: table.name) == nil,
            case let tail = query.tail(keeping: filter.remainder),
            !sql.namedTypes.areUsed(in: "\(query.head) t \(tail)"),
            let rows = rows(for: query, where: filter.condition, of: table, in: state)
        else { return nil }
        scope?.recordScan(of: table, condition: filter.condition)
        return try SQLSmallQuery(
            head: query.head, tail: tail, table: query.table, rows: rows, index: state.index)
    }

    /// Nil also after an error, which the ordinary statement reports if it needs those rows.
    private func rows(
        for query: SQLTableQuery, where condition: String?, of table: DatabaseState.TableOutline,
        in state: DatabaseState
    ) -> ArrowRecordBatch? {
        let fields = table.schema.fields
        let named = fields.filter { query.columnUse.mayRead($0.name) }
        let schema = ArrowSchema(named.isEmpty ? Array(fields.prefix(1)) : named)
        var request = ScanRequest(table: table.name)
        (request.columns, request.condition) = (schema.fields.map(\.name), condition)
        (request.isUnordered, request.limit) = (true, Self.rowCountMax + 1)
        func rowByteCount() -> Int {
            (try? SnapshotRows(state, of: database).meanRowByteCount(of: table.name))
                ?? Self.examinedByteCountMax
        }
        do {
            let scan = try database.reader.scan(request, of: state)
            guard case let extent = scan.extent, extent.rowCount <= Self.examinedRowCountMax,
                extent.byteCount <= Self.examinedByteCountMax
                    // The extent of a lookup includes the whole batches in which it has found rows.
                    || extent.accessPath != .scan
                        && extent.rowCount * rowByteCount() <= Self.examinedByteCountMax
            else { return nil }
            var (batches, byteCount): ([ArrowRecordBatch], Int) = ([], 0)
            while let batch = try scan.next() {
                byteCount += batch.byteCount
                guard scan.rowsReturned <= Self.rowCountMax, byteCount <= Self.byteCountMax else {
                    return nil
                }
                batches.append(batch)
            }
            guard let first = batches.first else { return .empty(schema) }
            let joined = batches.count == 1 ? first : try ArrowRecordBatch.concatenate(batches)
            return try ArrowRecordBatch(schema: schema, columns: joined.columns)
        } catch {
            return nil
        }
    }
}
