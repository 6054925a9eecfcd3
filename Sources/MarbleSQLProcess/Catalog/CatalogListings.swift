internal import MarbleArrow
internal import MarbleFlight
internal import MarbleQuery
internal import MarbleSQLSyntax
internal import MarbleStore

/// The rows that a catalog adds to each of DuckDB's catalog functions.
struct CatalogListings: Sendable {
    /// DuckDB's object IDs of a catalog and of its schema `main`.
    typealias BuiltInIDs = (catalog: ArrowValue, schema: ArrowValue)
    private typealias Column = CatalogSource.Column

    let details: CatalogDetails
    let memoryIDs: BuiltInIDs
    let temporaryIDs: BuiltInIDs

    private var catalog: SQLCatalog { details.catalog }

    /// The rows by the names of the functions.
    var sources: [(function: String, source: CatalogSource)] {
        [
            ("duckdb_schemas", schemas), ("duckdb_tables", tables), ("duckdb_views", views),
            ("duckdb_columns", columns), ("duckdb_constraints", constraints),
            ("duckdb_indexes", indexes), ("duckdb_types", types), ("duckdb_sequences", sequences),
        ]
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

    /// The columns that locate and name an object: `kind_name`, `kind_oid`, and those of its schema and catalog.
    private func naming<Row>(
        _ kind: String, _ name: @escaping @Sendable (Row) -> SQLCatalog.Name
    ) -> [Column<Row>] {
        let ids: @Sendable (Row) -> BuiltInIDs = { name($0).isTemporary ? temporaryIDs : memoryIDs }
        // Tables and views share one namespace.
        let namespace: String = kind == "view" ? "table" : kind
        return [
            Column("database_name", .utf8) { .text(name($0).catalog) },
            Column("database_oid", .int64) { ids($0).catalog },
            Column("schema_name", .utf8) { .text(name($0).schema) },
            Column("schema_oid", .int64) {
                name($0).isInDefaultSchema ? ids($0).schema : Self.objectID(name($0).schema)
            },
            Column("\(kind)_name", .utf8) { .text(name($0).name) },
            Column("\(kind)_oid", .int64) { Self.objectID(of: name($0), kind: namespace) },
            Column("temporary", .bool) { .bool(name($0).isTemporary) },
        ]
    }

    private static let names: ArrowType = .list(ArrowField("item", .utf8))

    private static func count(_ count: Int) -> ArrowValue { .int(Int64(count)) }

    // MARK: Functions

    private var schemas: CatalogSource {
        let columns: [Column<String>] = [
            Column("oid", .int64) { Self.objectID($0) },
            Column("database_name", .utf8) { _ in .text(SQLCatalog.name) },
            Column("database_oid", .int64) { _ in memoryIDs.catalog },
            Column("schema_name", .utf8) { .text($0) },
        ]
        return CatalogSource(columns, estimatedRowCount: catalog.schemas.count) { catalog.schemas }
    }

    private var tables: CatalogSource {
        let tables: [SQLCatalog.Table] = catalog.tables
        let columns: [Column<Int>] = [
            Column("has_primary_key", .bool) { .bool(!tables[$0].primaryKey.isEmpty) },
            Column("estimated_size", .int64) { Self.count(tables[$0].rowCount) },
            Column("column_count", .int64) {
                Self.count(try details.listedColumns(of: .table($0)).count)
            },
            Column("index_count", .int64) {
                let table: SQLCatalog.Table = tables[$0]
                return Self.count(
                    min(table.primaryKey.count, 1) + table.unique.count + table.indexes.count)
            },
            Column("check_constraint_count", .int64) { Self.count(tables[$0].checks.count) },
            Column("sql", .utf8) {
                .text(
                    details.statements.table(tables[$0], try details.listedColumns(of: .table($0))))
            },
        ]
        return CatalogSource(
            naming("table") { tables[$0].name } + columns, estimatedRowCount: tables.count
        ) { Array(tables.indices) }
    }

    private var views: CatalogSource {
        let views: [SQLCatalog.View] = catalog.views
        let columns: [Column<Int>] = [
            Column("column_count", .int64) { Self.count(views[$0].columns.count) },
            Column("sql", .utf8) { .text(details.statements.view(views[$0])) },
        ]
        return CatalogSource(
            naming("view") { views[$0].name } + columns, estimatedRowCount: views.count
        ) { Array(views.indices) }
    }

    private struct ColumnRow {
        var owner: SQLCatalog.Name
        var position: Int
        var column: CatalogColumn
    }

    private var columns: CatalogSource {
        let columns: [Column<ColumnRow>] = [
            Column("column_name", .utf8) { .text($0.column.name) },
            Column("column_index", .int32) { Self.count($0.position + 1) },
            Column("column_default", .utf8) { $0.column.defaultValue.map { .text($0) } ?? .null },
            Column("is_generated", .bool) { .bool($0.column.generation != nil) },
            Column("generation_expression", .utf8) {
                $0.column.generation.map { .text($0) } ?? .null
            },
            Column("is_nullable", .bool) { .bool($0.column.isNullable) },
            Column("data_type", .utf8) { .text($0.column.type.name) },
            Column("data_type_id", .int64) { $0.column.type.id },
            Column("numeric_precision", .int32) { $0.column.type.precision },
            Column("numeric_precision_radix", .int32) { $0.column.type.radix },
            Column("numeric_scale", .int32) { $0.column.type.scale },
        ]
        return CatalogSource(
            naming("table") { $0.owner } + columns, estimatedRowCount: catalog.tables.count * 10
        ) {
            try catalog.relations.flatMap { relation in
                let owner: SQLCatalog.Name = catalog.name(of: relation)
                return try details.listedColumns(of: relation).enumerated().map {
                    ColumnRow(owner: owner, position: $0, column: $1)
                }
            }
        }
    }

    private struct ConstraintRow {
        var owner: SQLCatalog.Name
        var position: Int
        var kind: String
        var name: String
        var text: String
        var expression: String?
        var columns: [(position: Int, name: String)]
        var foreignKey: SQLCatalog.ForeignKey?
    }

    private var constraints: CatalogSource {
        let columns: [Column<ConstraintRow>] = [
            Column("constraint_index", .int64) { Self.count($0.position) },
            Column("constraint_type", .utf8) { .text($0.kind) },
            Column("constraint_name", .utf8) { .text($0.name) },
            Column("constraint_text", .utf8) { .text($0.text) },
            Column("expression", .utf8) { $0.expression.map { .text($0) } ?? .null },
            Column("referenced_table", .utf8) {
                $0.foreignKey.map { .text($0.referenced.name) } ?? .null
            },
            Column("referenced_column_names", Self.names) {
                .list($0.foreignKey?.referencedColumns.map { .text($0) } ?? [])
            },
            Column("constraint_column_indexes", .list(ArrowField("item", .int64))) {
                .list($0.columns.map { Self.count($0.position) })
            },
            Column("constraint_column_names", .list(ArrowField("item", .utf8))) {
                .list($0.columns.map { .text($0.name) })
            },
        ]
        return CatalogSource(
            naming("table") { $0.owner } + columns, estimatedRowCount: catalog.tables.count * 2
        ) { try catalog.tables.indices.flatMap(constraintRows) }
    }

    private func constraintRows(ofTable position: Int) throws -> [ConstraintRow] {
        let table: SQLCatalog.Table = catalog.tables[position]
        let columns: [CatalogColumn] = try details.listedColumns(of: .table(position))
        let positions = [[UInt8]: Int](
            zip(columns.map(\.name.sqlKey), columns.indices), uniquingKeysWith: min)
        var rows: [ConstraintRow] = []
        func add(
            _ kind: String, _ name: String, _ names: [String], text: String? = nil,
            expression: String? = nil
        ) {
            rows.append(
                ConstraintRow(
                    owner: table.name, position: rows.count, kind: kind, name: name,
                    text: text ?? details.statements.constraint(kind, names),
                    expression: expression,
                    columns: names.compactMap { name in positions[name.sqlKey].map { ($0, name) } }
                ))
        }
        if !table.primaryKey.isEmpty { add("PRIMARY KEY", table.primaryKeyName, table.primaryKey) }
        for unique in table.unique { add("UNIQUE", unique.name, unique.columns) }
        for check in table.checks {
            add(
                "CHECK", check.name, check.columns, text: "CHECK(\(check.expression))",
                expression: check.expression)
        }
        for key in table.foreignKeys {
            add("FOREIGN KEY", key.name, key.columns, text: details.statements.foreignKey(key))
            rows[rows.count - 1].foreignKey = key
        }
        for column in columns where !column.isNullable {
            add("NOT NULL", table.notNullName(of: column.name), [column.name], text: "NOT NULL")
        }
        return rows
    }

    private var types: CatalogSource {
        typealias Row = (name: SQLCatalog.Name, properties: [ArrowValue])
        let columns: [Column<Row>] = [
            Column("type_size", .int64) { $0.properties[0] },
            Column("logical_type", .utf8) { $0.properties[1] },
            Column("type_category", .utf8) { $0.properties[2] },
            Column("labels", .list(ArrowField("item", .utf8))) { $0.properties[3] },
        ]
        return CatalogSource(
            naming("type") { $0.name } + columns, estimatedRowCount: catalog.types.count
        ) { zip(catalog.types, try details.typeProperties()).map { ($0.name, $1) } }
    }

    private var sequences: CatalogSource {
        typealias Row = (name: SQLCatalog.Name, definition: SequenceDefinition)
        let columns: [Column<Row>] = [
            Column("start_value", .int64) { .int($0.definition.initial) },
            Column("min_value", .int64) { .int($0.definition.lowest) },
            Column("max_value", .int64) { .int($0.definition.highest) },
            Column("increment_by", .int64) { .int($0.definition.increment) },
            Column("cycle", .bool) { .bool($0.definition.cycles) },
            Column("sql", .utf8) { .text(details.statements.sequence($0.name, $0.definition)) },
        ]
        return CatalogSource(
            naming("sequence") { $0.name } + columns, estimatedRowCount: catalog.sequences.count
        ) {
            catalog.sequences.compactMap { each in
                SequenceDefinition(jsonText: each.definition).map { (each.name, $0) }
            }
        }
    }

    /// The rows of `marble_foreign_keys()`. DuckDB's functions have no column for the referenced schema.
    var foreignKeys: CatalogSource {
        typealias Row = (table: SQLCatalog.Name, key: SQLCatalog.ForeignKey)
        let columns: [Column<Row>] = [
            Column("database_name", .utf8) { .text($0.table.catalog) },
            Column("schema_name", .utf8) { .text($0.table.schema) },
            Column("table_name", .utf8) { .text($0.table.name) },
            Column("constraint_name", .utf8) { .text($0.key.name) },
            Column("column_names", Self.names) { .list($0.key.columns.map { .text($0) }) },
            Column("referenced_schema", .utf8) { .text($0.key.referenced.schema) },
            Column("referenced_table", .utf8) { .text($0.key.referenced.name) },
            Column("referenced_column_names", Self.names) {
                .list($0.key.referencedColumns.map { .text($0) })
            },
        ]
        return CatalogSource(columns, estimatedRowCount: catalog.tables.count) {
            catalog.tables.flatMap { table in table.foreignKeys.map { (table.name, $0) } }
        }
    }

    private struct IndexRow {
        var table: SQLCatalog.Table
        var index: SQLCatalog.Index
    }

    private var indexes: CatalogSource {
        let columns: [Column<IndexRow>] = [
            Column("index_name", .utf8) { .text($0.index.name) },
            Column("index_oid", .int64) {
                Self.objectID(of: $0.table.name, kind: "index \($0.index.name)")
            },
            Column("is_unique", .bool) { .bool($0.index.isUnique) },
            // DuckDB converts the list to its own notation.
            Column("expressions", .list(ArrowField("item", .utf8))) {
                .list($0.index.columns.map { .text(details.statements.keywords.identifier($0)) })
            },
            Column("sql", .utf8) { .text(details.statements.index($0.index, of: $0.table)) },
        ]
        return CatalogSource(
            naming("table") { $0.table.name } + columns, estimatedRowCount: catalog.tables.count
        ) {
            catalog.tables.flatMap { table in
                table.indexes.map { IndexRow(table: table, index: $0) }
            }
        }
    }
}
