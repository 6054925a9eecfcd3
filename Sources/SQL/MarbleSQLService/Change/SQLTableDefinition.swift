internal import MarbleArrow
internal import MarbleDB
internal import MarbleFlight
internal import MarbleSQLProcess
internal import MarbleSQLSyntax

/// What a `CREATE TABLE` says beyond names and types, as DuckDB has understood it.
struct SQLTableDefinition {
    /// By `sqlKey`, as a constraint may name its columns in another case.
    private var keyColumns: [[UInt8]] = []
    private var requiredColumns: Set<[UInt8]> = []
    private var defaults: [[UInt8]: String] = [:]
    /// The expressions, and the lists of columns, in the order of the statement.
    private var checks: [String] = []
    private var unique: [[String]] = []

    /// One row for each `CHECK`, each default, and each column of another constraint.
    static let query = """
        SELECT constraint_type AS kind, \
        unnest(CASE WHEN constraint_type = 'CHECK' THEN [''] ELSE constraint_column_names END) AS name, \
        CASE WHEN constraint_type = 'CHECK' THEN expression ELSE constraint_index::VARCHAR END AS detail \
        FROM system.main.duckdb_constraints() WHERE table_name = '\(StatementTree.target)' \
        UNION ALL SELECT 'DEFAULT', column_name, column_default FROM system.main.duckdb_columns() \
        WHERE table_name = '\(StatementTree.target)' AND column_default IS NOT NULL
        """

    init(_ rows: ArrowRecordBatch, types: NamedTypes) throws(FlightError) {
        var lastUnique: String?
        for row in 0..<rows.rowCount {
            guard case .text(let kind) = rows.columns[0].value(at: row),
                case .text(let name) = rows.columns[1].value(at: row),
                case .text(let detail) = rows.columns[2].value(at: row)
            else { continue }
            switch kind {
            case "PRIMARY KEY": keyColumns.append(name.sqlKey)
            case "NOT NULL": requiredColumns.insert(name.sqlKey)
            case "DEFAULT": defaults[name.sqlKey] = types.expanded(in: detail)
            case "CHECK": checks.append(types.expanded(in: detail))
            case "UNIQUE":
                if lastUnique != detail { unique.append([]) }
                lastUnique = detail
                unique[unique.count - 1].append(name)
            default:
                throw FlightError(
                    .unimplemented,
                    "column \"\(name)\": \(kind) isn't supported; the supported constraints are NOT NULL, PRIMARY KEY, UNIQUE and CHECK"
                )
            }
        }
    }

    /// The key's columns, as the schema spells them.
    func primaryKey(in schema: ArrowSchema) -> [String] {
        keyColumns.compactMap { key in schema.fields.first { $0.name.sqlKey == key }?.name }
    }

    /// The table's columns with their defaults and constraints.
    func schema(_ schema: ArrowSchema, of creation: SQLCreation, evaluator: any ExpressionEvaluator)
        async throws -> ArrowSchema
    {
        guard checks.count == creation.checkNames.count, unique.count == creation.uniqueNames.count
        else {
            throw FlightError(
                .invalidArgument,
                "a CHECK or UNIQUE constraint is repeated or misplaced; declare each one once")
        }
        let columns = ArrowSchema(
            schema.fields.map { field in
                let key: [UInt8] = field.name.sqlKey
                var field: ArrowField = field
                field.nullable = !requiredColumns.contains(key) && !keyColumns.contains(key)
                field.sqlDefault = defaults[key]
                return field
            })
        let resolved: [TableCheck] = try await evaluator.resolving(
            zip(creation.checkNames, checks).map { TableCheck(name: $0, expression: $1) },
            in: columns, table: creation.table)
        return try withStatus { () throws(DatabaseError) in
            try TableConstraints(
                checks: resolved,
                unique: zip(creation.uniqueNames, unique).map { TableIndex(name: $0, columns: $1) },
                indexes: [], schema: columns, table: creation.table
            ).declared(in: columns)
        }
    }
}
