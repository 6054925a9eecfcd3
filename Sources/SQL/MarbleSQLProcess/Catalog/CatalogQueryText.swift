internal import MarbleFlight
internal import MarbleSQLSyntax

/// Rewrites the parts of a statement with which DuckDB would consult its own catalog instead of `CatalogMacros`.
struct CatalogQueryText {
    let text: SQLText
    /// Whether it has a `SHOW name` for a name that is no table or view. DuckDB then looks for a setting.
    let mayShowSetting: Bool

    init(_ sql: SQLText, catalog: SQLCatalog) throws(FlightError) {
        var shown: [String] = []
        let sql = InformationSchemaViews.substitute(in: sql, catalog: catalog)
        text = try CatalogReference.replace(in: sql) { reference throws(FlightError) -> String? in
            switch reference {
            case .tables([]):
                // DuckDB 2.0 doesn't call the macro that hides this function by itself.
                return catalog.searchPath.isEmpty
                    ? nil : Self.listing(where: "in_search_path(database_name, schema_name)")
            case .tables(let parts): return try Self.listing(parts, in: catalog)
            case .schemas:
                guard let current = catalog.searchPath.first else { return nil }
                return """
                    SELECT database_name, schema_name, schema_name = \(current.sqlText) AS "current" \
                    FROM duckdb_schemas() WHERE database_name = \(SQLCatalog.name.sqlText) ORDER BY ALL
                    """
            case .shown(let name):
                shown.append(name)
                return nil
            case .systemFunction(let name):
                return CatalogMacros.functions.contains(name) ? name : nil
            }
        }
        mayShowSetting = shown.contains {
            catalog.relation(named: [$0]) == nil && catalog.systemTable(named: [$0]) == nil
        }
    }

    /// The query for `SHOW TABLES FROM` a catalog, a schema, or a catalog's schema.
    private static func listing(
        _ parts: [String], in catalog: SQLCatalog
    ) throws(FlightError) -> String {
        let main: String = SQLCatalog.defaultSchema
        let catalogs: [(name: String, schemas: [String])] = [
            (SQLCatalog.name, [main] + catalog.schemas), (SQLCatalog.temporaryName, [main]),
            ("system", [main, "information_schema", "pg_catalog"]),
        ]
        let keys: [[UInt8]] = parts.map(\.sqlKey)
        if SystemTableName.isSchema(parts) {
            let names = catalog.systemTables.map(\.name.name.sqlText).joined(separator: ", ")
            return "SELECT unnest([\(names)]) AS name ORDER BY name"
        }
        let conditions: [String] = catalogs.compactMap { name, schemas in
            let condition: String = "database_name = \(name.sqlText)"
            if keys == [name.sqlKey] { return condition }
            return schemas.first { keys == [$0.sqlKey] || keys == [name.sqlKey, $0.sqlKey] }
                .map { "\(condition) AND schema_name = \($0.sqlText)" }
        }
        guard let condition = conditions.first else {
            throw FlightError(
                .notFound,
                "schema \"\(parts.joined(separator: "."))\" doesn't exist; information_schema.schemata lists the schemas",
                reason: .objectNotFound)
        }
        return listing(where: condition)
    }

    private static func listing(where condition: String) -> String {
        """
        SELECT table_name AS name FROM duckdb_tables() WHERE \(condition) \
        UNION ALL SELECT view_name FROM duckdb_views() WHERE NOT internal AND \(condition) ORDER BY name
        """
    }
}
