internal import MarbleArrow
internal import MarbleDB
internal import MarbleFlight
internal import MarbleSQL

/// Finds the rows of an `UPDATE` by key for all rows of parameters at once, if the new values don't depend on the old ones.
struct KeyedUpdateRun {
    let sql: SQLService
    let update: SQLKeyedUpdate
    let table: DatabaseState.TableOutline
    let parameters: ArrowRecordBatch
    let scope: StatementScope

    private static let functionPrefixes: [String] = ["current_", "localtime", "session_user"]

    /// The rows as each run leaves them; nil if the runs must be made singly, which also reports their errors.
    func updatedRows() async throws -> ArrowRecordBatch? {
        guard parameters.columns.count == update.parameterCount, update.parameterCount > 0,
            let positions,
            let keys = SQLPointChange.keys(with: update.values, of: table, parameters),
            let values = try await values(at: positions)
        else { return nil }
        guard
            let (rows, found) = try await table.rows(
                withKeys: keys, in: scope, byteCountMax: sql.host.statementByteCountMax)
        else { return nil }
        var columns: [ArrowArray] = rows.columns
        for (position, column) in zip(positions, values) {
            columns[position] = try column.take(rows: found)
        }
        return try? ArrowRecordBatch(schema: rows.schema, columns: columns)
    }

    /// Those of the assigned columns; nil unless the runs are independent of each other and of the stored values.
    private var positions: [Int]? {
        let fields: [ArrowField] = table.schema.fields
        let positions: [Int] = update.columns.compactMap(table.schema.index(of:))
        // A unique value may be free only after an earlier run.
        let excluded = Set<String>(
            table.primaryKey + table.inexactColumns + table.options.unique.flatMap(\.columns))
        let use = SQLColumnUse(by: update.expressions, alias: table.name.sqlName)
        guard Set(positions).count == update.columns.count, table.schema.hasDistinctSQLNames,
            !positions.contains(where: { excluded.contains(fields[$0].name) }),
            !Self.isFunction(table.name),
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
    private func values(at positions: [Int]) async throws -> [ArrowArray]? {
        var (columns, row, used): (String, String, [Int]) = (
            update.columns.map(\.sqlName).joined(separator: ", "), update.expressions,
            update.positions
        )
        // Without a parameter, the insert would run only once.
        if used.isEmpty {
            (columns, row, used) = (columns + ", '' AS \"marble:run\"", row + ", $1", [0])
        }
        let target: String = SQLChange.target
        let change = SQLRowChange(
            preparations: [
                "CREATE TEMP TABLE \(target) AS SELECT \(columns) FROM \(table.name.sqlName) LIMIT 0"
            ],
            result: "FROM \(target)", reads: nil, tables: [table.name])
        do {
            let values: ArrowRecordBatch = try await sql.engine.findRows(
                "INSERT INTO \(target) VALUES (\(row))", change, parameters.select(used), in: scope)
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
