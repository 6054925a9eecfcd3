internal import MarbleFlight

/// What the names in a statement mean beyond tables: its views, and its session's search path.
package struct SQLRequestNames: Codable, Sendable {
    /// With stored names in their queries. Each follows the views that it reads.
    var views: [SQLView]
    /// The schemas that the session searches before `main`.
    var schemas: [String]

    package init(views: [SQLView] = [], schemas: [String] = []) {
        self.views = views
        self.schemas = schemas
    }

    /// Has `current_schema()` and `current_schemas()` report the search path, if the statement may call them.
    func defineCurrentSchema(for sql: String, on connection: SQLConnection) throws(FlightError) {
        guard let first = schemas.first,
            ([sql] + views.map(\.query)).contains(where: Self.mentionsCurrentSchema)
        else { return }
        let list: String = "[\(schemas.map(\.sqlText).joined(separator: ", "))]"
        try connection.run("CREATE TEMP MACRO current_schema() AS \(first.sqlText)")
        try connection.run(
            "CREATE TEMP MACRO current_schemas(implicit) AS CASE WHEN implicit THEN ['main'] || \(list) || ['main', 'main', 'pg_catalog'] ELSE \(list) END"
        )
    }

    private static func mentionsCurrentSchema(_ sql: String) -> Bool {
        let tokens = SQLTokens(sql)
        return tokens.tokens.indices.contains {
            tokens.name($0)?.sqlKey.starts(with: "current_schema".utf8) == true
        }
    }

    /// Shows the views to a connection that has their tables.
    func defineViews(catalog: SQLCatalog?, on connection: SQLConnection) throws(FlightError) {
        for var view in views {
            if let catalog { view.query = try CatalogQueryText(view.query, catalog: catalog).text }
            do throws(FlightError) { try connection.run(view.creation) } catch {
                var named: FlightError = error
                named.message = "view \"\(view.name)\": \(error.message)"
                throw named
            }
        }
    }
}
