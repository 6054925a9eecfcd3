internal import MarbleJSON

/// What a statement needs to know about the catalog.
struct CatalogUse: Sendable {
    /// Whether it may list the catalog.
    private(set) var listsObjects: Bool = false
    /// Whether it may read the row counts in the catalog, which other nodes have to provide.
    private(set) var listsRowCounts: Bool = false
    /// Whether it has a `DESCRIBE`, which needs the definitions of tables.
    private(set) var describes: Bool = false
    /// Whether it may need the rows of tables.
    private(set) var readsRows: Bool = true

    static let listing = CatalogUse(listsObjects: true)

    private static let schemas: Set<String> = ["information_schema", "pg_catalog"]
    /// DuckDB's views that are found without a schema, and that read a function of `CatalogMacros`.
    private static let views: Set<String> = CatalogMacros.functions.union(
        ["master", "schema", "temp_master", "temp_schema"].map { "sqlite_\($0)" }
            + [
                "attrdef", "attribute", "class", "constraint", "description", "enum", "index",
                "indexes", "namespace", "proc", "sequence", "sequences", "tables", "type", "views",
            ].map { "pg_\($0)" })
    /// DuckDB's scalar macros that read one.
    private static let macros: Set<String> = [
        "format_type", "pg_get_constraintdef", "pg_get_viewdef",
    ]
    /// The functions and views that show row counts.
    private static let counting: Set<String> = ["duckdb_tables", "pg_class"]

    private init(listsObjects: Bool) { self.listsObjects = listsObjects }

    /// - Parameters:
    ///   - trees: the statement's own queries.
    ///   - views: those of the views that it names.
    init(_ trees: [SQLSyntaxTree], views: [SQLSyntaxTree]) {
        listsObjects = (trees + views).contains { tree in
            tree.showsCatalog || !tree.schemas.isDisjoint(with: Self.schemas)
                || !tree.functions.isDisjoint(with: Self.macros)
                || tree.tableFunctions.contains(where: CatalogMacros.functions.contains)
                || tree.tables.contains { Self.views.contains($0.lowercased()) }
        }
        listsRowCounts =
            listsObjects
            && (trees + views).flatMap { $0.tableFunctions + $0.tables }
                .contains { Self.counting.contains($0.lowercased()) }
        guard trees.contains(where: { $0.nodeTypes.contains("SHOW_REF") }) else { return }
        // Only the tables outside of a `DESCRIBE` are read.
        readsRows = trees.contains { $0.root == nil }
        JSONValue.array(trees.compactMap(\.root)).forEachObject(skippingInside: Self.isShow) {
            if $0["type"]?.stringValue == "BASE_TABLE" { readsRows = true }
            if Self.isShow($0), $0["query"] != .null { describes = true }
        }
    }

    private static func isShow(_ node: JSONValue) -> Bool {
        node["type"]?.stringValue == "SHOW_REF" && node["show_type"]?.stringValue != "SUMMARY"
    }
}
