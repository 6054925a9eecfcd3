internal import MarbleArrow
internal import MarbleFlight
internal import MarbleQuery
internal import MarbleSQLSyntax
internal import MarbleStore
internal import NIOConcurrencyHelpers

/// The rows that a catalog adds to each of DuckDB's catalog functions.
struct CatalogListings: Sendable {
    /// DuckDB's object IDs of a catalog and of its schema `main`.
    private typealias BuiltInIDs = (catalog: ArrowValue, schema: ArrowValue)
    private typealias Column = CatalogSource.Column

    private let catalog: SQLCatalog
    private let database: SQLDatabase
    private let statements: CatalogStatements
    private let memoryIDs: BuiltInIDs
    private let temporaryIDs: BuiltInIDs
    /// These are computed when they are first read, because most statements need only names.
    private let allColumns = NIOLockedValueBox<[[CatalogColumn]]?>(nil)

    init(_ catalog: SQLCatalog, in database: SQLDatabase, on connection: SQLConnection)
        throws(FlightError)
    {
        (self.catalog, self.database) = (catalog, database)
        statements = try CatalogStatements(for: database)
        let ids: [[ArrowValue]] = try connection.rows(
            """
            SELECT database_oid, oid FROM system.main.duckdb_schemas() \
            WHERE schema_name = 'main' AND database_name IN ('memory', 'temp') ORDER BY database_name
            """)
        guard ids.count == 2 else { throw FlightError(.internal, "DuckDB lacks its own schemas") }
        (memoryIDs, temporaryIDs) = ((ids[0][0], ids[0][1]), (ids[1][0], ids[1][1]))
    }

    /// The rows by the names of the functions.
    var sources: [(function: String, source: CatalogSource)] {
        [
            ("duckdb_schemas", schemas), ("duckdb_tables", tables), ("duckdb_views", views),
            ("duckdb_columns", columns), ("duckdb_constraints", constraints),
            ("duckdb_indexes", indexes), ("duckdb_types", types), ("duckdb_sequences", sequences),
        ]
    }

    /// The columns of all tables, followed by those of all views.
    private func listedColumns() throws -> [[CatalogColumn]] {
        try allColumns.withLockedValue { known in
            if let known { return known }
            let all =
                try database.dialect.columns(of: catalog.tables, in: database)
                + database.dialect.columns(of: catalog.views, in: database)
            known = all
            return all
        }
    }

    /// The size, logical type, category and labels of each named type, as `duckdb_types()` has them.
    private func typeProperties() throws(FlightError) -> [[ArrowValue]] {
        guard !catalog.types.isEmpty else { return [] }
        let connection: SQLConnection = try database.connect()
        for (position, type) in catalog.types.enumerated() {
            // Another version of DuckDB may have written the definition.
            try? connection.run("CREATE TEMP TYPE \"\(position)\" AS \(type.definition)")
        }
        return try connection.rows(
            """
            SELECT type_size, logical_type, type_category, labels FROM range(\(catalog.types.count)) \
            LEFT JOIN duckdb_types() ON NOT internal AND type_name = range::VARCHAR ORDER BY range
            """)
    }

    // MARK: Names

    /// An object ID that is the same for each statement and node. It is above DuckDB's own, and small enough for
    /// `pg_constraint`, which multiplies it by a million.
    private static func objectID(_ parts: String...) -> ArrowValue {
        var hash = StableHash()
        for part in parts { hash.combine(part) }
        let range: Range<UInt64> = 1 << 32..<1 << 43
        return .int(Int64(range.lowerBound + hash.value % UInt64(range.count)))
    }

    private static func objectID(of name: SQLCatalog.Name, kind: String) -> ArrowValue {
        objectID(kind, name.catalog, name.schema, name.name)
    }

    /// A source with the columns that locate and name an object: `kind_name`, `kind_oid`, and those of its schema and catalog.
    private func listing<Row>(
        _ kind: String, estimatedRowCount: Int, name: @escaping @Sendable (Row) -> SQLCatalog.Name,
        rows: @escaping @Sendable () throws -> [Row], _ columns: Column<Row>...
    ) -> CatalogSource {
        let ids: @Sendable (Row) -> BuiltInIDs = { name($0).isTemporary ? temporaryIDs : memoryIDs }
        // Tables and views share one namespace.
        let namespace = kind == "view" ? "table" : kind
        let naming: [Column<Row>] = [
            Column("database_name") { name($0).catalog },
            Column("database_oid", .int64) { ids($0).catalog },
            Column("schema_name") { name($0).schema },
            Column("schema_oid", .int64) {
                name($0).isInDefaultSchema ? ids($0).schema : Self.objectID(name($0).schema)
            },
            Column("\(kind)_name") { name($0).name },
            Column("\(kind)_oid", .int64) { Self.objectID(of: name($0), kind: namespace) },
            Column("temporary") { name($0).isTemporary },
        ]
        return CatalogSource(
            estimatedRowCount: estimatedRowCount, rows: rows, columns: naming + columns)
    }

    // MARK: Functions

    private var schemas: CatalogSource {
        CatalogSource(
            estimatedRowCount: catalog.schemas.count, rows: { catalog.schemas },
            columns: [
                Column("oid", .int64) { Self.objectID($0) },
                Column("database_name") { _ in SQLCatalog.name },
                Column("database_oid", .int64) { _ in memoryIDs.catalog },
                Column("schema_name") { $0 },
            ])
    }

    private var tables: CatalogSource {
        let tables = catalog.tables
        return listing(
            "table", estimatedRowCount: tables.count, name: { (row: Int) in tables[row].name },
            rows: { Array(tables.indices) },
            Column("has_primary_key") { !tables[$0].primaryKey.isEmpty },
            Column("estimated_size") { tables[$0].rowCount },
            Column("column_count") { try listedColumns()[$0].count },
            Column("index_count") { tables[$0].indexCount },
            Column("check_constraint_count") { tables[$0].checks.count },
            Column("sql") { statements.table(tables[$0], try listedColumns()[$0]) })
    }

    private var views: CatalogSource {
        listing(
            "view", estimatedRowCount: catalog.views.count, name: \.name, rows: { catalog.views },
            Column("column_count") { $0.columns.count },
            Column("sql") { statements.view($0) })
    }

    private var columns: CatalogSource {
        listing(
            "table", estimatedRowCount: catalog.tables.count * 10, name: \.owner, rows: columnRows,
            Column("column_name") { $0.column.name },
            Column("column_index") { $0.number },
            Column("column_default") { $0.column.defaultValue },
            Column("is_generated") { $0.column.generation != nil },
            Column("generation_expression") { $0.column.generation },
            Column("is_nullable") { $0.column.isNullable },
            Column("data_type") { $0.column.type.name },
            Column("data_type_id", .int64) { $0.column.type.id },
            Column("numeric_precision", .int32) { $0.column.type.precision },
            Column("numeric_precision_radix", .int32) { $0.column.type.radix },
            Column("numeric_scale", .int32) { $0.column.type.scale })
    }

    private typealias ColumnRow = (owner: SQLCatalog.Name, number: Int32, column: CatalogColumn)

    private func columnRows() throws -> [ColumnRow] {
        zip(catalog.relations.map(catalog.name), try listedColumns()).flatMap {
            owner, columns in
            zip(1..., columns).map { (owner, $0, $1) }
        }
    }

    private struct ConstraintRow {
        var owner: SQLCatalog.Name
        var position: Int
        var kind: String
        var name: String
        var text: String
        var columns: [(position: Int, name: String)]
        var expression: String?
        var foreignKey: SQLCatalog.ForeignKey?
    }

    private var constraints: CatalogSource {
        listing(
            "table", estimatedRowCount: catalog.tables.count * 2, name: \ConstraintRow.owner,
            rows: { zip(catalog.tables, try listedColumns()).flatMap(constraintRows) },
            Column("constraint_index") { $0.position },
            Column("constraint_type") { $0.kind },
            Column("constraint_name") { $0.name },
            Column("constraint_text") { $0.text },
            Column("expression") { $0.expression },
            Column("referenced_table") { $0.foreignKey?.referenced.name },
            Column("referenced_column_names") { $0.foreignKey?.referencedColumns ?? [] },
            Column("constraint_column_indexes") { $0.columns.map(\.position) },
            Column("constraint_column_names") { $0.columns.map(\.name) })
    }

    private func constraintRows(of table: SQLCatalog.Table, _ columns: [CatalogColumn])
        -> [ConstraintRow]
    {
        let positions = Dictionary(zip(columns.map(\.name.sqlKey), 0...), uniquingKeysWith: min)
        var rows: [ConstraintRow] = []
        func add(_ kind: String, _ name: String, _ names: [String], text: String? = nil) {
            let columns = names.compactMap { name in positions[name.sqlKey].map { ($0, name) } }
            rows.append(
                ConstraintRow(
                    owner: table.name, position: rows.count, kind: kind, name: name,
                    text: text ?? statements.constraint(kind, names), columns: columns))
        }
        if !table.primaryKey.isEmpty { add("PRIMARY KEY", table.primaryKeyName, table.primaryKey) }
        for unique in table.unique { add("UNIQUE", unique.name, unique.columns) }
        for check in table.checks {
            add("CHECK", check.name, check.columns, text: "CHECK(\(check.expression))")
            rows[rows.count - 1].expression = check.expression
        }
        for key in table.foreignKeys {
            add("FOREIGN KEY", key.name, key.columns, text: statements.foreignKey(key))
            rows[rows.count - 1].foreignKey = key
        }
        for column in columns where !column.isNullable {
            add("NOT NULL", table.notNullName(of: column.name), [column.name], text: "NOT NULL")
        }
        return rows
    }

    private var types: CatalogSource {
        typealias Row = (name: SQLCatalog.Name, properties: [ArrowValue])
        return listing(
            "type", estimatedRowCount: catalog.types.count, name: \Row.name,
            rows: { zip(catalog.types, try typeProperties()).map { Row($0.name, $1) } },
            Column("type_size", .int64) { $0.properties[0] },
            Column("logical_type", .utf8) { $0.properties[1] },
            Column("type_category", .utf8) { $0.properties[2] },
            Column("labels", .list(ArrowField("item", .utf8))) { $0.properties[3] })
    }

    private var sequences: CatalogSource {
        @Sendable func rows() -> [(name: SQLCatalog.Name, definition: SequenceDefinition)] {
            catalog.sequences.compactMap { name, text in
                SequenceDefinition(jsonText: text).map { (name, $0) }
            }
        }
        return listing(
            "sequence", estimatedRowCount: catalog.sequences.count, name: \.name, rows: rows,
            Column("start_value") { $0.definition.initial },
            Column("min_value") { $0.definition.lowest },
            Column("max_value") { $0.definition.highest },
            Column("increment_by") { $0.definition.increment },
            Column("cycle") { $0.definition.cycles },
            Column("sql") { statements.sequence($0.name, $0.definition) })
    }

    /// The rows of `marble_foreign_keys()`. DuckDB's functions have no column for the referenced schema.
    var foreignKeys: CatalogSource {
        CatalogSource(
            estimatedRowCount: catalog.tables.count, rows: { parts(\.foreignKeys) },
            columns: [
                Column("database_name") { $0.table.catalog },
                Column("schema_name") { $0.table.schema },
                Column("table_name") { $0.table.name },
                Column("constraint_name") { $0.part.name },
                Column("column_names") { $0.part.columns },
                Column("referenced_schema") { $0.part.referenced.schema },
                Column("referenced_table") { $0.part.referenced.name },
                Column("referenced_column_names") { $0.part.referencedColumns },
            ])
    }

    private var indexes: CatalogSource {
        listing(
            "table", estimatedRowCount: catalog.tables.count, name: \.table,
            rows: { parts(\.indexes) },
            Column("index_name") { $0.part.name },
            Column("index_oid", .int64) {
                Self.objectID(of: $0.table, kind: "index \($0.part.name)")
            },
            Column("is_unique") { $0.part.isUnique },
            // DuckDB converts the list to its own notation.
            Column("expressions") { $0.part.columns.map(statements.identifier) },
            Column("sql") { statements.index($0.part, of: $0.table) })
    }

    private func parts<Part>(_ list: (SQLCatalog.Table) -> [Part]) -> [(
        table: SQLCatalog.Name, part: Part
    )] {
        catalog.tables.flatMap { table in list(table).map { (table.name, $0) } }
    }
}
