internal import MarbleArrow
internal import MarbleFlight
internal import MarbleSQLSyntax

/// Shows a catalog to the statements of one connection.
///
/// Temporary macros hide DuckDB's catalog functions, such as `duckdb_tables()`. DuckDB defines `information_schema`, `pg_catalog`,
/// `sqlite_master` and `SHOW` as queries of these functions, so all of them list the catalog, and none lists the connection's
/// temporary views.
final class CatalogMacros {
    /// The functions that are hidden.
    static let functions: Set<String> = Set(
        [
            "columns", "constraints", "functions", "indexes", "schemas", "sequences", "tables",
            "types", "views",
        ]
        .map { "duckdb_\($0)" } + TablePragma.Function.allCases.map(\.rawValue) + [foreignKeys])
    static let foreignKeys: String = "marble_foreign_keys"

    /// The values of columns that are the same for all objects. Any other column that a listing lacks is null.
    private static let constants: [String: String] = [
        "tags": "MAP {}::MAP(VARCHAR, VARCHAR)", "internal": "false", "is_bound": "true",
        "is_primary": "false",
        "parameters": "[]::VARCHAR[]", "parameter_types": "[]::VARCHAR[]",
    ]

    private let database: SQLDatabase
    private let connection: SQLConnection
    private var sources: [Int64] = []
    private var pragmas: [TablePragma] = []

    /// - Parameter hidesShow: whether to hide `pragma_show()`, too.
    init(
        _ catalog: SQLCatalog, in database: SQLDatabase, hidesShow: Bool,
        on connection: SQLConnection
    ) throws(FlightError) {
        self.database = database
        self.connection = connection
        let listings = try CatalogListings(catalog, in: database, on: connection)
        for (function, source) in listings.sources { try hide(function, adding: source) }
        try connection.run(
            """
            CREATE TEMP MACRO duckdb_functions() AS TABLE FROM system.main.duckdb_functions() \
            WHERE database_name <> 'temp' AND NOT starts_with(function_name, 'marble_') \
            AND (internal OR function_type <> 'table_macro')
            """)
        for creation in try InformationSchemaViews.creations(for: catalog) {
            try connection.run(creation)
        }
        if catalog.allowsForeignKeys {
            let number: Int64 = database.add(listings.foreignKeys)
            sources.append(number)
            try connection.run(
                "CREATE TEMP MACRO \(Self.foreignKeys)() AS TABLE FROM \(SQLScanFunction.name)(\(number))"
            )
        }
        if !catalog.searchPath.isEmpty {
            let schemas: String = catalog.searchPath.map(\.sqlText).joined(separator: ", ")
            try connection.run(
                """
                CREATE TEMP MACRO in_search_path(d, s) AS \
                system.main.in_search_path(d, s) OR d = \(SQLCatalog.name.sqlText) AND s IN (\(schemas))
                """)
        }
        for function in TablePragma.Function.allCases where hidesShow || function != .show {
            let pragma = TablePragma(function, of: catalog, in: database)
            let number: Int64 = database.add(lookup: pragma)
            pragmas.append(pragma)
            sources.append(number)
            try connection.run(
                "CREATE TEMP MACRO \(function.rawValue)(marble_name) AS TABLE FROM \(SQLScanFunction.lookupName)(\(number), coalesce(marble_name::VARCHAR, 'NULL'))"
            )
        }
    }

    deinit { for source in sources { database.remove(source) } }

    /// Why a lookup of a table failed, if one did.
    var failure: FlightError? { pragmas.lazy.compactMap(\.failure).first }

    /// Replaces a function with one that lists DuckDB's built-in objects, and then the rows of a source.
    private func hide(_ function: String, adding source: CatalogSource) throws(FlightError) {
        let number: Int64 = database.add(source)
        sources.append(number)
        let names = try database.dialect.names("DESCRIBE FROM \(function)()", in: database)
        let values: [String] = names.map {
            source.schema.index(of: $0) == nil
                ? Self.constants[$0] ?? "NULL"
                : $0.sqlName + ($0 == "expressions" ? "::VARCHAR" : "")
        }
        try connection.run(
            """
            CREATE TEMP MACRO \(function)() AS TABLE \
            FROM system.main.\(function)() WHERE \(names.contains("internal") ? "internal" : "false") \
            UNION ALL SELECT \(values.joined(separator: ", ")) FROM \(SQLScanFunction.name)(\(number))
            """)
    }
}
