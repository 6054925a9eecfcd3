internal import MarbleArrow
internal import MarbleFlight
internal import MarbleQuery
internal import MarbleSQLSyntax

/// Stands in for the views of `information_schema` that can't describe a catalog: DuckDB's `tables` has no materialized views, its
/// `columns` has no identity columns, and neither can be replaced.
enum InformationSchemaViews {
    private static func name(for view: String) -> String { "marble:\(view)".sqlName }

    /// The statements that create the substitutes which the catalog needs.
    static func creations(for catalog: SQLCatalog) throws(FlightError) -> [String] {
        try [tables(of: catalog), columns(of: catalog)].compactMap(\.self)
    }

    private static func columns(of catalog: SQLCatalog) throws(FlightError) -> String? {
        var (keys, rows): ([String], [[String?]]) = ([], [])
        for table in catalog.tables where table.generatesValues {
            for (position, field) in try table.schema().fields.enumerated()
            where field.hasGeneratedValues {
                let sequence: SequenceDefinition? = field.identity?.sequence
                keys.append(
                    "\(position + 1).\(table.name.catalog).\(table.name.schema).\(table.name.name)")
                rows.append(
                    [
                        field.generation.map { _ in "ALWAYS" }, field.generation?.expression,
                        sequence.map { _ in "YES" }, field.identity?.mode,
                        sequence.map { $0.cycles ? "YES" : "NO" },
                    ]
                        + [
                            sequence?.initial, sequence?.increment, sequence?.lowest,
                            sequence?.highest,
                        ].map { $0?.description })
            }
        }
        guard !keys.isEmpty else { return nil }
        let columns: [String] =
            ["is_generated", "generation_expression", "is_identity"]
            + ["generation", "cycle", "start", "increment", "minimum", "maximum"].map {
                "identity_\($0)"
            }
        let values: [String] = columns.enumerated().map {
            "coalesce(marble_row[\($0 + 1)], \($1)::VARCHAR) AS \($1)"
        }
        let position: String =
            "list_position(\(keys.jsonText.sqlText)::JSON::VARCHAR[], concat_ws('.', ordinal_position, table_catalog, table_schema, table_name))"
        return
            "CREATE TEMP VIEW \(name(for: "columns")) AS SELECT * EXCLUDE (marble_row) REPLACE (\(values.joined(separator: ", "))) "
            + "FROM (SELECT *, (\(rows.jsonText.sqlText)::JSON::VARCHAR[][])[\(position)] AS marble_row FROM system.information_schema.columns)"
    }

    private static func tables(of catalog: SQLCatalog) -> String? {
        let names: [String] = catalog.tables.filter(\.isMaterializedView).map {
            "\($0.name.schema).\($0.name.name)".sqlText
        }
        guard !names.isEmpty else { return nil }
        let isView: String = """
            table_type = 'BASE TABLE' \
            AND list_contains([\(names.joined(separator: ", "))], table_schema || '.' || table_name)
            """
        return """
            CREATE TEMP VIEW \(name(for: "tables")) AS SELECT * REPLACE (\
            if(\(isView), 'MATERIALIZED VIEW', table_type) AS table_type, \
            if(\(isView), 'NO', is_insertable_into) AS is_insertable_into) \
            FROM system.information_schema.tables
            """
    }

    /// A statement that reads the substitute instead of the original.
    static func substitute(in sql: SQLText, catalog: SQLCatalog) -> SQLText {
        let views =
            (catalog.hasMaterializedViews ? ["tables"] : [])
            + (catalog.tables.contains(where: \.generatesValues) ? ["columns"] : [])
        return views.reduce(sql) { CatalogReference.replace(view: $1, by: name(for: $1), in: $0) }
    }
}
