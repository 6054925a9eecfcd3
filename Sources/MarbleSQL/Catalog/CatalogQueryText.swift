internal import MarbleFlight

/// Rewrites the parts of a statement with which DuckDB would consult its own catalog instead of `CatalogMacros`.
struct CatalogQueryText {
    let text: String
    /// Whether it has a `SHOW name` for a name that is no table or view. DuckDB then looks for a setting.
    private(set) var mayShowSetting: Bool = false

    init(_ sql: String, catalog: SQLCatalog) throws(FlightError) {
        let tokens = SQLTokens(InformationSchemaViews.substitute(in: sql, catalog: catalog))
        var replacements: [(range: Range<Int>, text: String)] = []
        var position: Int = 0
        while position < tokens.tokens.count {
            defer { position += 1 }
            if tokens.beginsTableListing(position), tokens.isWord(position + 2, "FROM") {
                let (parts, end) = Self.name(in: tokens, at: position + 3)
                guard (1...2).contains(parts.count) else { continue }
                replacements.append((position..<end, try Self.listing(parts, in: catalog)))
                position = end - 1
            } else if !catalog.searchPath.isEmpty,
                tokens.beginsTableListing(position)
                    || tokens.areWords(position, ["PRAGMA", "SHOW_TABLES"])
            {
                // DuckDB 2.0 doesn't call the macro that hides this function by itself.
                replacements.append(
                    (
                        position..<position + 2,
                        Self.listing(where: "in_search_path(database_name, schema_name)")
                    ))
                position += 1
            } else if let current = catalog.searchPath.first,
                tokens.areWords(position, ["SHOW", "SCHEMAS"])
            {
                let query: String = """
                    SELECT database_name, schema_name, schema_name = \(current.sqlText) AS "current" \
                    FROM duckdb_schemas() WHERE database_name = \(SQLCatalog.name.sqlText) ORDER BY ALL
                    """
                replacements.append((position..<position + 2, query))
                position += 1
            } else if tokens.isWord(position, "SHOW") {
                let (parts, end) = Self.name(in: tokens, at: position + 1)
                if parts.count == 1, end == tokens.tokens.count || tokens.isSymbol(end, ")"),
                    !tokens.isWord(position + 1, "TABLES", "DATABASES", "SCHEMAS", "ALL"),
                    catalog.relation(named: parts) == nil, catalog.systemTable(named: parts) == nil
                {
                    mayShowSetting = true
                }
            } else if tokens.name(position)?.sqlKey == "system".sqlKey {
                let (parts, end) = Self.name(in: tokens, at: position)
                guard parts.count > 1, tokens.isSymbol(end, "("),
                    let function = parts.last?.lowercased(),
                    CatalogMacros.functions.contains(function)
                else { continue }
                replacements.append((position..<end, function))
                position = end - 1
            }
        }
        text = tokens.text(replacing: replacements)
    }

    /// The parts of the dotted name at a position, and the position after it.
    private static func name(in tokens: SQLTokens, at start: Int) -> (parts: [String], end: Int) {
        var parts: [String] = []
        var position: Int = start
        while let part = tokens.name(position) {
            parts.append(part)
            guard tokens.isSymbol(position + 1, ".") else { return (parts, position + 1) }
            position += 2
        }
        return ([], start)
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
