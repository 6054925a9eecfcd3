internal import MarbleArrow
internal import MarbleDB
internal import MarbleFlight
internal import MarbleSQLProcess
internal import MarbleSQLSyntax

/// Matches the plans whose rows need no search. Without a match, the search finds the same rows or reports the error.
struct RowChangeShortcuts {
    let run: RowChangeRun

    private static let functionPrefixes: [String] = ["current_", "localtime", "session_user"]

    /// From this size of an insert's rows, the memory that its parsing has freed is worth returning to the system.
    private static let trimmedByteCountMin: Int = 8 << 20

    private var table: DatabaseState.TableOutline { run.plan.table }

    func match() async throws -> (ArrowRecordBatch, SQLRowSearch.Write)? {
        switch run.plan.method {
        case .insert(let insert, let conflicts):
            guard conflicts == nil else { return nil }
            let byteCount = insert.rowByteCount(for: table, run.parameters)
            try await run.scope.memory(forWeight: byteCount)?.hold(
                batchOf: byteCount, weight: byteCount)
            let inserted =
                insert.values?.isLong == true
                ? try await BlockingExecutor.run { self.rows(ofLong: insert, byteCount: byteCount) }
                : insert.rows(for: table, run.parameters)
            guard let inserted else { return nil }
            return (
                inserted,
                .init(
                    operation: insert.isReplacing ? .upsert : .insert,
                    dropsLateRows: insert.isReplacing)
            )
        case .byKey(let edit, let operation, let point):
            var rows = try await pointRows(of: point)
            if rows == nil { rows = try await independentRows(of: edit) }
            return rows.map { ($0, .init(operation: operation)) }
        case .replace: return nil
        }
    }

    /// It blocks. The allocator would keep the freed copies of the text beside those that the commit makes of the rows.
    private func rows(ofLong insert: SQLInsert, byteCount: Int) -> ArrowRecordBatch? {
        let rows = insert.rows(for: table, run.parameters)
        if byteCount >= Self.trimmedByteCountMin { FlightAllocator.trim() }
        return rows
    }

    /// The updated rows or deleted keys of a `SQLPointChange`, without DuckDB.
    private func pointRows(of point: SQLPointChange?) async throws -> ArrowRecordBatch? {
        guard let point, let keys = point.keys(of: table, run.parameters)
        else { return nil }
        guard !point.assignments.isEmpty else { return keys }
        // Two runs may have the same key, and the second must then see the first.
        guard !point.readsRow || keys.rowCount <= 1 else { return nil }
        let stored =
            keys.rowCount <= 1
            ? try await run.scope.rows(withKeys: keys, of: table)
            : try await table.rows(withKeys: keys, in: run.scope, byteCountMax: .max)
        guard let (rows, found) = stored else { return nil }
        return point.updated(rows, found: found, of: table, run.parameters)
    }

    /// The rows of a `SQLKeyedUpdate` for all rows of parameters at once, if the new values don't depend on the old ones.
    private func independentRows(of edit: SQLEdit) async throws -> ArrowRecordBatch? {
        guard let parameters = run.parameters, parameters.rowCount > 1,
            let update = SQLKeyedUpdate(edit),
            parameters.columns.count == update.parameterCount, let positions = positions(of: edit),
            let keys = SQLPointChange.keys(with: update.values, of: table, parameters),
            let values = try await values(of: update, at: positions, parameters)
        else { return nil }
        guard
            let (rows, found) = try await table.rows(
                withKeys: keys, in: run.scope, byteCountMax: run.sql.host.statementByteCountMax)
        else { return nil }
        var columns: [ArrowArray] = rows.columns
        for (position, column) in zip(positions, values) {
            columns[position] = try column.take(rows: found)
        }
        return try? ArrowRecordBatch(schema: rows.schema, columns: columns)
    }

    /// Those of the assigned columns; nil unless the runs are independent of each other and of the stored values.
    private func positions(of edit: SQLEdit) -> [Int]? {
        let fields: [ArrowField] = table.schema.fields
        let positions: [Int] = edit.assignments.map(\.column).compactMap(table.schema.index(of:))
        // A unique value may be free only after an earlier run.
        let excluded = Set<String>(
            table.primaryKey + table.inexactColumns + table.options.unique.flatMap(\.columns))
        let use = SQLColumnUse(by: edit.assignments.map(\.value), alias: edit.alias)
        guard Set(positions).count == edit.assignments.count, table.schema.hasDistinctSQLNames,
            !positions.contains(where: { excluded.contains(fields[$0].name) }),
            !Self.isFunction(edit.alias.unquotedName),
            !fields.contains(where: {
                Self.isFunction($0.name) && use.mayRead($0.name.lowercased())
            })
        else { return nil }
        return positions
    }

    /// Whether DuckDB reads a name as a function call, where no column or table has it.
    private static func isFunction(_ name: String) -> Bool {
        // A table's stored name begins with its schema.
        let name: Substring = name.lowercased().split(separator: ".").last ?? ""
        return name == "user" || functionPrefixes.contains(where: name.hasPrefix)
    }

    /// The new values with the columns' types, for each row of parameters.
    private func values(
        of update: SQLKeyedUpdate, at positions: [Int], _ parameters: ArrowRecordBatch
    ) async throws -> [ArrowArray]? {
        var (columns, row, used): (String, String, [Int]) = (
            positions.map { table.schema.fields[$0].name }.sqlList, update.expressions,
            update.positions
        )
        // Without a parameter, the insert would run only once.
        if used.isEmpty {
            (columns, row, used) = (columns + ", '' AS \"marble:run\"", row + ", $1", [0])
        }
        let target: String = StatementTree.target
        let change = SQLSearchSteps(
            preparations: [
                "CREATE TEMP TABLE \(target) AS SELECT \(columns) FROM \(table.name.sqlName) LIMIT 0"
            ],
            result: "FROM \(target)", reads: nil, tables: [table.name])
        do {
            let values: ArrowRecordBatch = try await run.sql.process.findRows(
                "INSERT INTO \(target) VALUES (\(row))", change, parameters.select(used),
                in: run.scope)
            return try zip(positions, values.columns).map {
                try table.schema.fields[$0].converted($1)
            }
        } catch {
            // A value may read the row, or be invalid only for a key that doesn't exist.
            try Task.checkCancellation()
            return nil
        }
    }
}
