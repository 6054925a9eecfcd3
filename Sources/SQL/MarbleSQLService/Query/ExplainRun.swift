internal import MarbleArrow
internal import MarbleDB
internal import MarbleFlight
internal import MarbleSQLProcess
internal import MarbleSQLSyntax
internal import NIOCore

/// Runs an `EXPLAIN`. It never writes: for a change, it explains or runs only the search for the rows.
struct ExplainRun {
    let sql: SQLService
    let statement: ParsedStatement
    let parameters: ArrowRecordBatch?
    /// Nil outside a transaction.
    let scope: StatementScope?

    /// Sends DuckDB's result. With `ANALYZE`, each plan ends with a report about the scans.
    func read(
        _ explanation: SQLExplanation, of change: StatementTree,
        _ take: (FlightData) async throws -> Void
    ) async throws {
        if case .object(let change) = change {
            let text: String = try await ViewCompiler(sql: self.sql).explanation(of: change)
            return try await self.sql.process.read(
                SQLRequest(
                    sql: "SELECT 'maintenance' AS explain_key, \(text.sqlText) AS explain_value"),
                from: .definitions, take)
        }
        var sql: SQLService = try sql.bound(to: statement.names)
        var request: SQLRequest = try SQLRequest(sql: statement.text, parameters: parameters)
        var source: StatementSource = StatementSource(scope)
        if case .rows(let rows) = change {
            // With a scope, the search has the plan of the real change.
            let changing = scope ?? StatementScope(sql.host)
            let plan = try RowChangePlan(rows, of: changing.table(rows.table))
            var search = try await plan.search(
                sourceColumns: RowChangeRun(
                    sql: sql, plan: plan, parameters: parameters, scope: changing
                ).sourceColumns())
            search.change.explanation = explanation.words
            request = try SQLRequest(
                sql: search.text, change: search.change, parameters: parameters)
            source = .scope(changing)
        }
        sql.scanLog = explanation.isAnalyzed ? ScanLog() : nil
        guard let log = sql.scanLog else {
            return try await sql.process.read(request, from: source, isForClient: true, take)
        }
        var decoder = FlightBatchDecoder(validation: .structure)
        var plans: [ArrowRecordBatch] = []
        try await sql.process.read(request, from: source) { data in
            let batch: ArrowRecordBatch? = try decoder.decode(data)
            // The last message has the summary; only then have all scans ended.
            guard data.appMetadata.readableBytes > 0 else {
                guard let batch else { return try await take(data) }
                return plans.append(batch)
            }
            for batch in plans {
                var rows = ArrowRecordBatchBuilder(schema: batch.schema)
                for row in 0..<batch.rowCount {
                    rows.columns[0].append(batch.columns[0].value(at: row))
                    guard case .text(let plan) = batch.columns[1].value(at: row) else {
                        throw FlightError(.internal, "DuckDB has returned no plan")
                    }
                    rows.columns[1].append(explanation.adding(log.text, to: plan))
                }
                try await take(FlightData(batch: rows.makeBatch()))
            }
            try await take(data)
        }
    }
}

extension SQLExplanation {
    /// DuckDB's plan with a report about its scans, unless the format has no place for text.
    fileprivate func adding(_ scans: String, to plan: String) -> String {
        switch format {
        case .text: return "\(plan)\n\(scans)"
        case .json:
            guard let end = plan.lastIndex(of: "}"), let value = try? ByteBuffer(json: scans)
            else { return plan }
            return "\(plan[..<end]), \"scans\": \(String(buffer: value))\n\(plan[end...])"
        case .other: return plan
        }
    }

    /// The `EXPLAIN` of a statement, as a query with the same parameters and result columns.
    ///
    /// - Throws: `unimplemented` unless the statement is a query, or has one that finds its rows.
    func explaining(_ statement: ParsedStatement, _ sql: SQLService) throws(FlightError)
        -> ParsedStatement
    {
        let query: String?
        switch statement.change {
        case .query: query = statement.text
        case .rows(.insert(let insert)): query = insert.reads ?? "SELECT 1"
        case .rows(let rows):
            query = try RowChangePlan(rows, of: sql.table(rows.table)).search(isDescribed: true)
                .change.reads
        case .truncate(let table, isDelete: true): query = "SELECT count(*) FROM \(table.sqlName)"
        case .create(let creation): query = creation.query?.description
        case .object(.createMaterializedView), .object(.refreshMaterializedView):
            guard words.sqlKey == "explain".sqlKey else {
                throw FlightError(
                    .unimplemented, "EXPLAIN of a materialized view has no options; omit them")
            }
            query = "SELECT 1"
        case .object, .type, .truncate, .drop, .alter, .index: query = nil
        case .session, .setting, .configuration, .copy, .subscribe, .empty: query = nil
        }
        guard let query else {
            throw FlightError(
                .unimplemented,
                "EXPLAIN of this statement isn't supported; it accepts a query, INSERT, UPDATE, DELETE, MERGE, CREATE TABLE … AS, and CREATE or REFRESH MATERIALIZED VIEW without a range"
            )
        }
        return ParsedStatement(
            text: "\(words) \(query)", explaining: statement, by: self)
    }
}
