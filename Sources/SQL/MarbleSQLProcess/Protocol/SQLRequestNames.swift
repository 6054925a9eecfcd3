internal import MarbleFlight
package import MarbleSQLSyntax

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
    func defineCurrentSchema(for sql: SQLText, on connection: SQLConnection) throws(FlightError) {
        guard let first = schemas.first,
            ([sql] + views.map(\.text)).contains(where: Self.mentionsCurrentSchema)
        else { return }
        let list: String = "[\(schemas.map(\.sqlText).joined(separator: ", "))]"
        try connection.run("CREATE TEMP MACRO current_schema() AS \(first.sqlText)")
        try connection.run(
            "CREATE TEMP MACRO current_schemas(implicit) AS CASE WHEN implicit THEN ['main'] || \(list) || ['main', 'main', 'pg_catalog'] ELSE \(list) END"
        )
    }

    private static func mentionsCurrentSchema(_ sql: SQLText) -> Bool {
        sql.names.contains { $0.sqlKey.starts(with: "current_schema".utf8) }
    }

    /// Shows the views to a connection that has their tables.
    func defineViews(catalog: SQLCatalog?, on connection: SQLConnection) throws(FlightError) {
        for var view in views {
            if let catalog {
                view.query = try CatalogQueryText(view.text, catalog: catalog).text.description
            }
            do throws(FlightError) { try connection.run(view.creation) } catch {
                var named: FlightError = error
                named.message = "view \"\(view.name)\": \(error.message)"
                // The error's place is in the view's text, and not in the client's.
                named.details = nil
                throw named
            }
        }
    }
}

extension SQLRequest {
    /// Gives the named types in all of its texts their stored names, and attaches their definitions.
    ///
    /// - Parameter lookup: finds types for a view; for nil, those of the statement itself.
    package mutating func resolveTypes(by lookup: (_ view: String?) -> SQLTypeReferences.Lookup) {
        var used: [SQLNamedType] = []
        func resolved(_ text: String, inView view: String? = nil) -> String {
            let (text, types) = SQLTypeReferences(text).resolved(by: lookup(view))
            used += types.filter { type in !used.contains { $0.name == type.name } }
            return text
        }
        sql = resolved(sql)
        if var change {
            change.preparations = change.preparations.map { resolved($0) }
            change.steps = change.steps.map { resolved($0) }
            change.result = resolved(change.result)
            self.change = change
        }
        for (position, view) in (names?.views ?? []).enumerated() {
            names?.views[position].query = resolved(view.query, inView: view.name)
        }
        types = used
    }
}
