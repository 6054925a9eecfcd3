internal import MarbleArrow
internal import MarbleDB
internal import MarbleEnvironment
internal import MarbleFlight
internal import MarbleSQL

/// What a statement has changed.
struct SQLChangeResult: Sendable {
    /// Nil until the commit has determined it.
    var rowCount: Int64? = 0
    /// What `RETURNING` asked for; nil without it.
    var rows: ArrowRecordBatch?
}

/// One attempt of an `INSERT`, `UPDATE`, `DELETE`, `MERGE` or `TRUNCATE`: finds the rows, and adds them to the scope's write set.
struct RowChangeRun: Sendable {
    let sql: SQLService
    let statement: ParsedStatement
    let parameters: ArrowRecordBatch?
    let scope: StatementScope

    /// The keys of one group of rows. DuckDB binds a longer list of values more slowly per row.
    private static let groupKeyCountMax: Int = 512

    func perform() async throws -> SQLChangeResult {
        let result: SQLChangeResult
        do { result = try await performChange() } catch is RowEditWriter.Renumbered {
            result = try await performChange()
        }
        guard result.rows?.columns.isEmpty != true else {
            throw FlightError(
                .invalidArgument,
                "RETURNING selects no column; keep at least one, or omit the clause")
        }
        return result
    }

    private func performChange() async throws -> SQLChangeResult {
        switch statement.change {
        case .insert(let insert): try await perform(insert)
        case .update(let rows): try await perform(rows, .upsert)
        case .delete(let rows): try await perform(rows, .delete)
        case .edit where hasSeveralRuns: try await performEach()
        case .edit(let edit):
            try await RowEditRun(
                sql: sql, edit: edit, table: scope.table(edit.table), parameters: parameters,
                scope: scope
            ).perform()
        case .truncate(let name, _): try await truncate(scope.table(name))
        default: throw FlightError(.internal, "the statement changes no rows")
        }
    }

    private var hasSeveralRuns: Bool { parameters?.rowCount ?? 1 > 1 }

    private func perform(_ insert: SQLInsert) async throws -> SQLChangeResult {
        let table = try scope.table(insert.table)
        let search = try SQLRowSearch(insert, of: table)
        if !search.isDependent, let rows = insert.rows(for: table, parameters) {
            return try await write(
                rows, insert.isReplacing ? .upsert : .insert, to: table,
                dropsLateRows: insert.isReplacing)
        }
        if let parameters, insert.values != nil { try table.checkSpansAreMicroseconds(parameters) }
        guard search.isDependent, hasSeveralRuns else {
            return try await perform(insert, search, table)
        }
        // Runs with different keys affect each other only through unique values.
        guard search.conflicts?.kind == .upsert, table.options.unique.isEmpty, !insert.isReplacing,
            let rowCount = insert.independentRowCount
        else { return try await performEach() }
        return try await performInGroups(of: max(Self.groupKeyCountMax / rowCount, 1)) {
            try await $0.perform(insert, search, table)
        }
    }

    private func perform(
        _ insert: SQLInsert, _ search: SQLRowSearch, _ table: DatabaseState.TableOutline
    ) async throws -> SQLChangeResult {
        let isUpsert: Bool = insert.isReplacing || search.conflicts?.kind == .upsert
        let operation: RowOperation = isUpsert ? .upsert : .insert
        let (returns, dropsLateRows): (Bool, Bool) = (insert.returning != nil, insert.isReplacing)
        if dropsLateRows, returns, table.options.versionColumn != nil {
            throw FlightError(
                .unimplemented,
                "INSERT OR REPLACE can't have RETURNING on table \"\(table.name)\", whose version_column may drop rows; use ON CONFLICT DO UPDATE with a WHERE clause"
            )
        }
        var tally: ChangeTally = ChangeTally(sql.host)
        // Some of its rows take the place of rows with other keys.
        var editor: RowEditWriter?
        if case .edit(let edit)? = search.conflicts?.kind {
            editor = try RowEditWriter(
                edit, SQLEditSearch(edit, of: table), table: table, scope: scope, host: sql.host)
        }
        try await sql.engine.findRows(search, parameters, in: scope) { found, isWhole in
            // Each run must see the rows of the runs before it.
            if hasSeveralRuns, !search.isDependent, scope.hasScanned(table) {
                return try await tally.add(performEach())
            }
            guard let editor else {
                return try await write(
                    Self.split(found, at: table, returns: returns), operation, to: table,
                    isWhole: isWhole,
                    assigned: search.conflicts?.assigned, mayBeNew: true,
                    dropsLateRows: dropsLateRows, &tally)
            }
            try await editor.write(found, isWhole: isWhole)
            try tally.add(
                SQLChangeResult(
                    rowCount: Int64(found.rowCount),
                    rows: returns
                        ? SQLConflictPlan.returned(
                            found, from: editor.search.identityColumns.upperBound) : nil))
        }
        try await editor?.finish()
        return try tally.result()
    }

    /// Writes rows that DuckDB has found. See `storedForm`.
    private func write(
        _ found: (rows: ArrowRecordBatch, returned: ArrowRecordBatch?), _ operation: RowOperation,
        to table: DatabaseState.TableOutline,
        isWhole: Bool, assigned: [String]?, mayBeNew: Bool, dropsLateRows: Bool = false,
        _ tally: inout ChangeTally
    ) async throws {
        try tally.add(SQLChangeResult(rows: found.returned))
        if !isWhole { try await scope.beginDraft(of: table) }
        if let stored = try await storedForm(
            of: found.rows, in: table, assigned: assigned, mayBeNew: mayBeNew)
        {
            return try await tally.add(
                write(stored, operation, to: table, dropsLateRows: dropsLateRows))
        }
        guard found.rows.rowCount > 1, sql.host.database.drafting.thresholdByteCount != nil else {
            throw FlightError.statementTooLarge(
                limit: "\(byteText(sql.host.statementByteCountMax)) of rows")
        }
        for part in found.rows.parts(byteCountMax: found.rows.byteCount / 16) {
            try await write(
                (part, nil), operation, to: table, isWhole: false, assigned: assigned,
                mayBeNew: mayBeNew, dropsLateRows: dropsLateRows, &tally)
        }
    }

    private func perform(_ rows: SQLRows, _ operation: RowOperation) async throws -> SQLChangeResult
    {
        let table = try scope.table(rows.table)
        if let point = statement.pointChange, let result = try await perform(point, table) {
            return result
        }
        if hasSeveralRuns {
            if let parameters, let update = SQLKeyedUpdate(statement.text),
                let updated = try await KeyedUpdateRun(
                    sql: sql, update: update, table: table, parameters: parameters, scope: scope
                ).updatedRows()
            {
                return try await write(updated, .upsert, to: table)
            }
            return try await performEach()
        }
        var limit: RowLimit = RowLimit(rowByteCount: table.byteCountMin(of: rows.columns), sql.host)
        let mayExceed: Bool =
            table.rowCount > limit.rowCountMax ?? .max
            || sql.host.database.isDistributed(table: table.name)
        let search = SQLRowSearch(rows, of: table, rowCountMax: mayExceed ? limit.rowCountMax : nil)
        var (tally, areKeysChecked): (ChangeTally, Bool) = (ChangeTally(sql.host), false)
        try await sql.engine.findRows(
            search, parameters, in: scope, deletesKeys: operation == .delete
        ) { found, isWhole in
            try limit.check(found)
            var (written, returned) = Self.split(found, at: table, returns: rows.returning != nil)
            if operation == .delete, returned != nil {
                written = written.select(table.primaryKey.compactMap { table.schema.index(of: $0) })
            }
            if written.rowCount > 0, table.losesKeyNanoseconds(in: written.schema),
                !exchange(&areKeysChecked, with: true)
            {
                try await scope.scanKeys(of: table, table.checkKeysAreMicroseconds)
            }
            try await write(
                (written, returned), operation, to: table, isWhole: isWhole,
                assigned: rows.assigned, mayBeNew: false, &tally)
        }
        return try tally.result()
    }

    /// Changes rows by their keys, without DuckDB; nil if it has to find them.
    private func perform(
        _ point: SQLPointChange, _ table: DatabaseState.TableOutline
    ) async throws -> SQLChangeResult? {
        guard let keys = point.keys(of: table, parameters) else { return nil }
        guard point.assignments != nil else { return try await write(keys, .delete, to: table) }
        // Two runs may have the same key, and the second must then see the first.
        guard !(point.readsRow && hasSeveralRuns) else { return nil }
        let (rows, found) = try await scope.rows(withKeys: keys, of: table)
        guard let updated = point.updated(rows, found: found, of: table, parameters) else {
            return nil
        }
        return try await write(updated, .upsert, to: table)
    }

    /// Runs groups of rows of parameters as one statement each. A group that fails, as for a repeated key, is run row by row.
    private func performInGroups(
        of runCount: Int, _ body: (RowChangeRun) async throws -> SQLChangeResult
    ) async throws -> SQLChangeResult {
        scope.bufferWrites()
        let total: Int = parameters?.rowCount ?? 0
        var rowCount: Int64 = 0
        for start in stride(from: 0, to: total, by: runCount) {
            let group = RowChangeRun(
                sql: sql, statement: statement,
                parameters: parameters?.slice(offset: start, length: min(runCount, total - start)),
                scope: scope)
            do { rowCount += try await body(group).rowCount ?? 0 } catch {
                rowCount += try await group.performEach().rowCount ?? 0
            }
        }
        return SQLChangeResult(rowCount: rowCount)
    }

    /// Runs the statement once for each row of parameters. Each run sees the writes of those before it.
    private func performEach() async throws -> SQLChangeResult {
        scope.bufferWrites()
        var rowCount: Int64 = 0
        var returned: [ArrowRecordBatch] = []
        for row in 0..<(parameters?.rowCount ?? 0) {
            try Task.checkCancellation()
            let part = try await RowChangeRun(
                sql: sql, statement: statement,
                parameters: parameters?.slice(offset: row, length: 1),
                scope: scope
            ).perform()
            rowCount += part.rowCount ?? 0
            if let rows = part.rows { returned.append(rows) }
        }
        return SQLChangeResult(
            rowCount: rowCount, rows: returned.isEmpty ? nil : try .concatenate(returned))
    }

    private func truncate(_ table: DatabaseState.TableOutline) async throws -> SQLChangeResult {
        guard scope.isInTransaction else {
            return SQLChangeResult(rowCount: try await sql.host.apply(.truncate(table: table.name)))
        }
        guard !table.primaryKey.isEmpty else {
            return SQLChangeResult(rowCount: Int64(try await scope.empty(table)))
        }
        let keys = table.primaryKey.map(\.sqlName).joined(separator: ", ")
        let query = "SELECT \(keys) FROM \(table.name.sqlName)"
        return try await perform(
            SQLRows(table: table.name, columns: table.primaryKey, query: query), .delete)
    }

    /// The table's own columns, and those that `RETURNING` wants, which follow them.
    private static func split(
        _ rows: ArrowRecordBatch, at table: DatabaseState.TableOutline, returns: Bool
    ) -> (rows: ArrowRecordBatch, returned: ArrowRecordBatch?) {
        guard returns else { return (rows, nil) }
        let columnCount = table.schema.fields.count
        return (
            rows.select(Array(0..<columnCount)),
            rows.select(Array(columnCount..<rows.columns.count))
        )
    }

    private func write(
        _ rows: ArrowRecordBatch, _ operation: RowOperation, to table: DatabaseState.TableOutline,
        dropsLateRows: Bool = false
    ) async throws -> SQLChangeResult {
        SQLChangeResult(
            rowCount: try await scope.write(
                rows, operation, to: table, dropsLateRows: dropsLateRows
            ).map { Int64($0) })
    }

    /// DuckDB's rows, with the values that it can't represent as the table has them; nil if those are too large.
    ///
    /// - Parameter assigned: the columns that get new values; nil unless the rows were made of stored rows with the same keys.
    private func storedForm(
        of rows: ArrowRecordBatch, in table: DatabaseState.TableOutline, assigned: [String]?,
        mayBeNew: Bool
    ) async throws -> ArrowRecordBatch? {
        guard rows.rowCount > 0 else { return rows }
        guard let assigned, !table.inexactColumns.isEmpty else {
            return try table.storedForm(of: rows)
        }
        let keys: ArrowRecordBatch = try table.storedForm(
            of: rows.select(table.primaryKey.compactMap { table.schema.index(of: $0) }))
        let byteCountMax: Int = sql.host.statementByteCountMax
        let stored: ReplacedRows? = try await table.rows(
            withKeys: table.keys(of: keys), in: scope, byteCountMax: byteCountMax)
        guard let stored else { return nil }
        guard mayBeNew || stored.found.count == rows.rowCount else { throw table.inexactKeys }
        return try table.storedForm(of: rows, replacing: stored, assigned: assigned)
    }
}

extension DatabaseState.TableOutline {
    /// How many bytes a row with these columns takes at least; nil for all columns.
    func byteCountMin(of columns: [String]?) -> Int {
        let names: Set<String>? = columns.map { Set<String>($0) }
        let fields = schema.fields.filter { names?.contains($0.name) ?? true }
        return max(fields.reduce(0) { $0 + ($1.type.byteWidth ?? 0) }, 1)
    }
}
