internal import MarbleArrow
internal import MarbleJSON

/// What a statement needs to know about the catalog.
struct CatalogUse: Sendable {
    /// Whether it may list the catalog.
    private(set) var listsObjects: Bool = false
    /// The tables that it names only inside `DESCRIBE`, by `sqlKey`.
    private(set) var describedTables: Set<[UInt8]> = []

    static let listing = CatalogUse(listsObjects: true)

    private static let schemas: Set<String> = ["information_schema", "pg_catalog"]
    /// DuckDB's views that are found without a schema, and that read a function of `CatalogMacros`.
    private static let views: Set<String> = CatalogMacros.functions.union(
        ["master", "schema", "temp_master", "temp_schema"].map { "sqlite_\($0)" }
            + [
                "attrdef", "attribute", "class", "constraint", "description", "enum", "index",
                "indexes", "namespace", "proc", "tables", "type", "views",
            ].map { "pg_\($0)" })
    /// DuckDB's scalar macros that read one.
    private static let macros: Set<String> = [
        "format_type", "pg_get_constraintdef", "pg_get_viewdef",
    ]

    private init(listsObjects: Bool) { self.listsObjects = listsObjects }

    init(_ trees: [SQLSyntaxTree]) {
        listsObjects = trees.contains { tree in
            tree.showsCatalog || !tree.schemas.isDisjoint(with: Self.schemas)
                || !tree.functions.isDisjoint(with: Self.macros)
                || tree.tableFunctions.contains(where: CatalogMacros.functions.contains)
                || tree.tables.contains { Self.views.contains($0.lowercased()) }
        }
        guard trees.contains(where: { $0.nodeTypes.contains("SHOW_REF") }) else { return }
        var described: [[UInt8]: Int] = [:]
        for root in trees.compactMap(\.root) {
            Self.count(in: root, isDescribed: false, &described)
        }
        let uses = Dictionary(grouping: trees.flatMap(\.tables)) { $0.sqlKey }
        describedTables = Set(described.filter { uses[$0.key]?.count == $0.value }.keys)
    }

    /// Counts the references to each table inside `DESCRIBE`.
    private static func count(
        in value: JSONValue, isDescribed: Bool, _ counts: inout [[UInt8]: Int]
    ) {
        switch value {
        case .array(let elements):
            for element in elements { count(in: element, isDescribed: isDescribed, &counts) }
        case .object(let members):
            let type: String? = value["type"]?.stringValue
            if isDescribed, type == "BASE_TABLE", let name = value["table_name"]?.stringValue {
                counts[name.sqlKey, default: 0] += 1
            }
            let describes: Bool = type == "SHOW_REF" && value["show_type"]?.stringValue != "SUMMARY"
            for member in members {
                count(in: member.value, isDescribed: isDescribed || describes, &counts)
            }
        default: break
        }
    }
}
