internal import MarbleArrow
internal import MarbleDB
internal import MarbleEnvironment
internal import MarbleFlight
internal import MarbleSQLProcess
internal import MarbleSQLSyntax

/// What a statement has changed.
struct SQLChangeResult: Sendable {
    /// Nil until the commit has determined it.
    var rowCount: Int64? = 0
    /// What `RETURNING` asked for; nil without it.
    var rows: ArrowRecordBatch?
}

/// The only executor of a `RowChangePlan`. One attempt finds the rows, and adds them to the scope's write set.
struct RowChangeRun {
    let sql: SQLService
    let plan: RowChangePlan
    let parameters: ArrowRecordBatch?
    let scope: StatementScope

    /// The keys of one group of rows. DuckDB binds a longer list of values more slowly per row.
    private static let groupKeyCountMax: Int = 512

    private var table: DatabaseState.TableOutline { plan.table }
    private var runCount: Int { parameters?.rowCount ?? 1 }

    func perform() async throws -> SQLChangeResult {
        if let (rows, write) = try await RowChangeShortcuts(run: self).match() {
            return try await add(rows, by: write)
        }
        guard case .insert(let insert, let conflicts) = plan.method else {
            return try await runCount > 1 ? performEach() : find()
        }
        if let parameters, insert.values != nil { try table.checkSpansAreMicroseconds(parameters) }
        if insert.isReplacing, plan.hasReturning, table.options.versionColumn != nil {
            throw FlightError(
                .unimplemented,
                "INSERT OR REPLACE can't have RETURNING on table \"\(table.name)\", whose version_column may drop rows; use ON CONFLICT DO UPDATE with a WHERE clause"
            )
        }
        guard runCount > 1, let conflicts else {
            return try await find()
        }
        // Runs with different keys affect each other only through unique values.
        guard conflicts.kind == .upsert, table.options.unique.isEmpty, !insert.isReplacing,
            let rowCount = insert.independentRowCount
        else { return try await performEach() }
        return try await perform(inGroupsOf: max(Self.groupKeyCountMax / rowCount, 1)) { group in
            let writeCount = scope.appliedWriteCount
            do { return try await group.find() } catch {
                // A group that fails, as for a repeated key, is run row by row, unless that would change some rows twice.
                guard scope.appliedWriteCount == writeCount else { throw error }
                return try await group.performEach()
            }
        }
    }

    // MARK: Several rows of parameters

    private func performEach() async throws -> SQLChangeResult {
        try await perform(inGroupsOf: 1) { try await $0.perform() }
    }

    /// Each group sees the writes of those before it.
    private func perform(
        inGroupsOf size: Int, _ body: (RowChangeRun) async throws -> SQLChangeResult
    ) async throws -> SQLChangeResult {
        scope.bufferWrites()
        var (rowCount, returned): (Int64, [ArrowRecordBatch]) = (0, [])
        var returnedByteCount = 0
        for start in stride(from: 0, to: runCount, by: size) {
            try Task.checkCancellation()
            let group = parameters?.slice(offset: start, length: min(size, runCount - start))
            let part = try await body(
                RowChangeRun(sql: sql, plan: plan, parameters: group, scope: scope))
            rowCount += part.rowCount ?? 0
            guard let rows = part.rows else { continue }
            returned.append(rows)
            returnedByteCount += rows.byteCount
            try sql.host.caller?.memory?.holdNow(2 * returnedByteCount, for: \.returnedRows)
        }
        return SQLChangeResult(
            rowCount: rowCount, rows: returned.isEmpty ? nil : try .concatenate(returned))
    }

    // MARK: Searching

    private func find() async throws -> SQLChangeResult {
        do { return try await findOnce() } catch is RowEditWriter.Renumbered {
            return try await findOnce()
        }
    }

    /// Has DuckDB find the rows, and writes them part by part.
    private func findOnce() async throws -> SQLChangeResult {
        if case .replace(let edit) = plan.method, table.primaryKey.isEmpty,
            edit.clauses.contains(where: \.action.removesRow)
        {
            try sql.host.database.requireDeletesByValue()
        }
        var limit = plan.rowByteCountMin.map { RowLimit(rowByteCount: $0, sql.host) }
        let search = try await plan.search(
            rowCountMax: limit?.rowCountMax,
            sourceColumns: sourceColumns())
        var (tally, areKeysChecked) = (ChangeTally(sql.host), false)
        switch search.effect {
        case .edit(let edit, let edits):
            let writer = RowEditWriter(edit, edits, table: table, scope: scope, host: sql.host)
            try await sql.process.findRows(search, parameters, in: scope) { found, isWhole in
                try limit?.check(found)
                var returned = returned(of: found, from: edits.identityColumns.upperBound)
                if search.conflicts != nil {
                    returned = returned.map { SQLConflictPlan.returned($0, from: 0) }
                }
                try tally.add(SQLChangeResult(rowCount: Int64(found.rowCount), rows: returned))
                try await writer.write(found, isWhole: isWhole)
            }
            try await writer.finish()
        case .write(let write):
            let isDelete = write.operation == .delete
            try await sql.process.findRows(search, parameters, in: scope, deletesKeys: isDelete) {
                found, isWhole in
                // Each run must see the rows of the runs before it.
                if runCount > 1, search.conflicts == nil, scope.hasScanned(table) {
                    return try await tally.add(performEach())
                }
                try limit?.check(found)
                try tally.add(
                    SQLChangeResult(rows: returned(of: found, from: table.schema.fields.count)))
                let rows =
                    plan.hasReturning
                    ? found.select(isDelete ? keyColumns : Array(table.schema.fields.indices))
                    : found
                if !write.mayBeNew, rows.rowCount > 0, table.losesKeyNanoseconds(in: rows.schema),
                    !exchange(&areKeysChecked, with: true)
                {
                    try await scope.scanKeys(of: table, table.checkKeysAreMicroseconds)
                }
                try await add(found: rows, by: write, isWhole: isWhole, &tally)
            }
        }
        return try tally.result()
    }

    /// Asks DuckDB for the columns of a `MERGE`'s source. Nil unless a clause copies them.
    func sourceColumns() async throws -> [String]? {
        guard case .replace(let edit) = plan.method, case .merge(let source) = edit.selection,
            edit.clauses.contains(where: { [.byName, .byPosition].contains($0.action.values) })
        else { return nil }
        let request = try SQLEditSearch(edit, of: table).search(forColumnsOf: source)
        let used = parameters.map {
            $0.select(Array($0.columns.indices.prefix(source.parameterCount)))
        }
        return try await sql.process.findRows(
            request.text, request.change, source.parameterCount == 0 ? nil : used, in: scope
        ).schema
            .fields.map(\.name)
    }

    private var keyColumns: [Int] { table.primaryKey.compactMap(table.schema.index(of:)) }

    private func returned(of rows: ArrowRecordBatch, from start: Int) -> ArrowRecordBatch? {
        plan.hasReturning ? rows.select(Array(start..<rows.columns.count)) : nil
    }

    // MARK: Writing

    private func add(_ rows: ArrowRecordBatch, by write: SQLRowSearch.Write) async throws
        -> SQLChangeResult
    {
        let rowCount = try await scope.write(
            rows, write.operation, to: table, dropsLateRows: write.dropsLateRows)
        return SQLChangeResult(rowCount: rowCount.map { Int64($0) })
    }

    private func add(
        found rows: ArrowRecordBatch, by write: SQLRowSearch.Write, isWhole: Bool,
        _ tally: inout ChangeTally
    ) async throws {
        if !isWhole { try await scope.beginDraft(of: table) }
        if let stored = try await storedForm(of: rows, write) {
            return try await tally.add(add(stored, by: write))
        }
        guard rows.rowCount > 1, sql.host.database.drafting.thresholdByteCount != nil else {
            throw FlightError.statementTooLarge(
                limit: "\(byteText(sql.host.statementByteCountMax)) of rows")
        }
        for part in rows.parts(byteCountMax: rows.byteCount / 16) {
            try await add(found: part, by: write, isWhole: false, &tally)
        }
    }

    /// DuckDB's rows, with the values that it can't represent as the table has them; nil if those are too large.
    private func storedForm(of rows: ArrowRecordBatch, _ write: SQLRowSearch.Write) async throws
        -> ArrowRecordBatch?
    {
        guard rows.rowCount > 0 else { return rows }
        if !table.schema.hasDistinctSQLNames,
            let renamed = rows.schema.fields.first(where: { table.schema.index(of: $0.name) == nil }
            )
        {
            throw FlightError(
                .failedPrecondition,
                "this statement can't write to table \"\(table.name)\", because a column's name is empty or differs from another's only in case; SQL lists that column as \"\(renamed.name)\", so rename it by that name",
                reason: .schemaMismatch)
        }
        guard let assigned = write.assigned, !table.inexactColumns.isEmpty else {
            return try table.storedForm(of: rows)
        }
        let keys = try table.keys(of: table.storedForm(of: rows.select(keyColumns)))
        let stored = try await table.rows(
            withKeys: keys, in: scope, byteCountMax: sql.host.statementByteCountMax)
        guard let stored else { return nil }
        guard write.mayBeNew || stored.found.count == rows.rowCount else { throw table.inexactKeys }
        return try table.storedForm(of: rows, replacing: stored, assigned: assigned)
    }
}
