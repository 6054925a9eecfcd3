internal import MarbleFlight
internal import MarbleSQLSyntax
internal import MarbleViews

/// What a client's SQL may contain. All clients share one DuckDB, so nothing may change its catalog or settings, reach a file,
/// or read another statement's data. Whatever isn't listed is refused, including what a later DuckDB adds.
enum SQLAllowList {
    private static let tableFunctions: Set = [
        "generate_series", "histogram", "histogram_values", "icu_calendar_names", "json_each",
        "json_tree", "pg_timezone_names", "query", "query_table", "range", "repeat", "repeat_row",
        "sql_auto_complete", "summary", "test_all_types", "test_vector_types", "unnest",
        CatalogMacros.foreignKeys,
    ]
    /// Those that describe the catalog.
    private static let catalogFunctions: Set = Set(
        [
            "columns", "constraints", "coordinate_systems", "databases", "dependencies",
            "extensions", "functions", "indexes", "keywords", "memory", "optimizers",
            "prepared_statements", "schemas", "sequences", "settings", "tables",
            "triggers", "types", "variables", "views",
        ].map { "duckdb_\($0)" }
            + [
                "collations", "database_size", "metadata_info", "platform", "show",
                "table_info", "user_agent", "version",
            ].map { "pragma_\($0)" })
    /// Those that DuckDB expands to a query of the catalog.
    static let pragmas: Set = [
        "collations", "database_list", "database_size", "extension_versions", "functions",
        "metadata_info", "platform", "show", "show_databases", "show_tables",
        "show_tables_expanded", "table_info", "user_agent", "version",
    ]
    /// Scalar functions compute values, except these: one binds a statement of any kind, the other writes to the shared log.
    /// The node has replaced the calls that stop work, unless they are misplaced.
    private static let refusedFunctions: Set<String> = Set(
        ["json_serialize_plan", "write_log"] + BackendSignal.allCases.map(\.function))
    /// What replaces the windowing table functions of Flink and RisingWave.
    private static let windowRemedies: [String: String] = [
        "cumulate": "group by time_bucket(), and accumulate the buckets with a window function"
    ]
    private static let queryNodeTypes: Set = [
        "SELECT_NODE", "SET_OPERATION_NODE", "RECURSIVE_CTE_NODE", "CTE_NODE",
    ]

    static func check(_ tree: SQLSyntaxTree) throws(FlightError) {
        let refused =
            tree.tableFunctions.first {
                !tableFunctions.contains($0) && !catalogFunctions.contains($0)
                    && !$0.hasPrefix(CatalogVocabulary.prefix)
            } ?? tree.functions.intersection(refusedFunctions).min()
        guard refused != "pragma_storage_info" else {
            throw .unsupported("pragma_storage_info()", "DuckDB doesn't store the tables")
        }
        if let refused, let remedy = windowRemedies[refused] {
            throw .unsupported("\(refused)()", remedy)
        }
        if let refused { throw refusal(of: refused) }
        guard tree.nodeTypes.allSatisfy({ !$0.hasSuffix("_NODE") || queryNodeTypes.contains($0) })
        else {
            throw .unsupported(
                "a query that changes data",
                "run INSERT, UPDATE or DELETE as a statement of its own")
        }
    }

    /// Checks the scalar functions in a text for which DuckDB returns no syntax tree, such as a default or `RETURNING`.
    static func checkFunctions(in text: SQLText) throws(FlightError) {
        if let name = text.calledFunctions.first(where: refusedFunctions.contains) {
            throw refusal(of: name)
        }
        try refuseStateAggregates(among: Set(text.calledFunctions))
    }

    /// The further check for a query that a client has written.
    static func checkFunctions(in trees: some Sequence<SQLSyntaxTree>) throws(FlightError) {
        for tree in trees { try refuseStateAggregates(among: tree.functions) }
    }

    /// A `StateAggregate` is safe only as the build of a view calls it.
    private static func refuseStateAggregates(among names: Set<String>) throws(FlightError) {
        guard let name = names.filter({ $0.hasPrefix(StateFunction.aggregatePrefix) }).min() else {
            return
        }
        throw FlightError(
            .invalidArgument, "\(name) is an internal function and can't be called directly")
    }

    private static func refusal(of function: String) -> FlightError {
        if BackendSignal(function: function) != nil {
            return .unsupported(
                "this use of \(function)()",
                "make it a whole column of a query's outermost SELECT, without DISTINCT or UNION: SELECT \(function)(pid) FROM marble.activity WHERE …"
            )
        }
        return FlightError(
            .permissionDenied,
            "the function \(function)() doesn't exist, or isn't available because statements can't access the node's files, extensions or settings. Load files with marble import"
        )
    }
}
