internal import MarbleArrow
internal import MarbleFlight
internal import MarbleSQL

/// What a `CREATE TABLE` says beyond names and types, as DuckDB has understood it.
struct SQLTableDefinition {
    /// By `sqlKey`, as a constraint may name its columns in another case.
    private var keyColumns: [[UInt8]] = []
    private var requiredColumns: Set<[UInt8]> = []

    /// Fails if a column is of a type whose values would come back as something else.
    static let typeCheck = """
        SELECT error('column "' || column_name || '" is ' || data_type || ', which tables don''t support; cast it to another type') \
        FROM system.main.duckdb_columns() WHERE table_name = '\(SQLChange.target)' \
        AND regexp_matches(data_type, '\\b(BIT|BIGNUM|GEOMETRY|UHUGEINT|VARIANT|TIME WITH TIME ZONE)\\b')
        """

    /// One row for each constraint and each default.
    static let query = """
        SELECT constraint_type AS kind, unnest(constraint_column_names) AS name \
        FROM system.main.duckdb_constraints() WHERE table_name = '\(SQLChange.target)' \
        UNION ALL SELECT 'DEFAULT', column_name FROM system.main.duckdb_columns() \
        WHERE table_name = '\(SQLChange.target)' AND column_default IS NOT NULL
        """

    init(_ rows: ArrowRecordBatch) throws(FlightError) {
        for row in 0..<rows.rowCount {
            guard case .text(let kind) = rows.columns[0].value(at: row),
                case .text(let name) = rows.columns[1].value(at: row)
            else { continue }
            switch kind {
            case "PRIMARY KEY": keyColumns.append(name.sqlKey)
            case "NOT NULL": requiredColumns.insert(name.sqlKey)
            default:
                throw FlightError(
                    .unimplemented,
                    "column \"\(name)\": \(kind) isn't supported; a table has types, NOT NULL and a PRIMARY KEY"
                )
            }
        }
    }

    /// The key's columns, as the schema spells them.
    func primaryKey(in schema: ArrowSchema) -> [String] {
        keyColumns.compactMap { key in schema.fields.first { $0.name.sqlKey == key }?.name }
    }

    /// The table's columns, of which some may hold no nulls.
    func schema(_ schema: ArrowSchema) -> ArrowSchema {
        ArrowSchema(
            schema.fields.map { field in
                let isRequired =
                    requiredColumns.contains(field.name.sqlKey)
                    || keyColumns.contains(field.name.sqlKey)
                return ArrowField(
                    field.name, field.type, nullable: !isRequired, metadata: field.metadata)
            })
    }
}
