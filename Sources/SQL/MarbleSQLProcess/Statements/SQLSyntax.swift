internal import MarbleArrow
internal import MarbleJSON

/// The tables that a statement reads, and the conditions that their scans can apply.
struct SQLSyntax: Sendable {
    /// The names of tables, as they are written.
    private(set) var tables: [String] = []
    /// Whether it may also read tables that it doesn't name.
    private(set) var readsAnyTable = false
    private(set) var catalogUse: CatalogUse = .listing
    /// By the tables' names: what all rows meet that the statement can need.
    private(set) var conditions: [String: [ScanComparison]] = [:]
    /// Whether it can run for long without reading a table.
    private(set) var isUnbounded: Bool = false
    /// Whether it calls `generate_series`, which catalog queries do with short ranges.
    private(set) var generatesSeries: Bool = false
    /// Whether it has a table function whose number of rows is an argument.
    private(set) var generatesRows: Bool = false

    /// That of a `PRAGMA`.
    static let pragma = SQLSyntax()

    /// These take the names of tables as values.
    private static let indirectFunctions: Set = ["query_table", "histogram", "histogram_values"]
    /// The functions whose work follows a number, instead of the size of their input.
    private static let unboundedFunctions: Set<String> = [
        "list_resize", "lpad", "pg_sleep", "range", "repeat", "repeat_row", "rpad", "sleep_ms",
    ]

    private init() {}

    /// - Parameters:
    ///   - trees: the main query, followed by the queries that it runs indirectly.
    ///   - others: further queries that run against the same tables.
    ///   - views: for each view that they read, its trees in the same order as `trees`.
    init(
        _ trees: [SQLSyntaxTree], others: [SQLSyntaxTree] = [], views: [[SQLSyntaxTree]] = [],
        parameters: [SQLConstant?]
    ) {
        let all: [SQLSyntaxTree] = trees + others + views.joined()
        let names = all.flatMap(\.tables)
        tables = Set(names.map(\.exact)).map(\.text)
        readsAnyTable = all.contains(where: Self.mayReadAnyTable)
        isUnbounded = all.contains {
            $0.nodeTypes.contains("RECURSIVE_CTE_NODE")
                || !$0.functions.isDisjoint(with: Self.unboundedFunctions)
                || $0.tableFunctions.contains(where: Self.unboundedFunctions.contains)
        }
        generatesSeries = all.contains {
            $0.tableFunctions.contains("generate_series")
                || $0.functions.contains("generate_series")
        }
        generatesRows =
            generatesSeries
            || all.contains { $0.tableFunctions.contains(where: Self.unboundedFunctions.contains) }
        guard !readsAnyTable else { return }
        catalogUse = CatalogUse(trees + others, views: Array(views.joined()))
        // All uses of a table share one view, so a condition reaches its scan only if there is a single use. Names that merely
        // resemble each other count as one, which errs on the safe side.
        let uses = Dictionary(grouping: names) { $0.lowercased() }
        var conditions: [String: [ScanComparison]] = [:]
        JSONValue.array(([trees] + views).compactMap { $0.first?.root }).forEachObject { node in
            guard node["type"]?.stringValue == "SELECT_NODE", node["sample"] == .null,
                let from = node["from_table"], let condition = node["where_clause"]
            else { return }
            for (name, found) in ScanConditions(from: from, parameters: parameters).read(condition)
            where uses[name.lowercased()]?.count == 1 {
                conditions[name] = found
            }
        }
        self.conditions = conditions
    }

    private static func mayReadAnyTable(_ tree: SQLSyntaxTree) -> Bool {
        tree.tableFunctions.contains(where: indirectFunctions.contains)
    }
}
