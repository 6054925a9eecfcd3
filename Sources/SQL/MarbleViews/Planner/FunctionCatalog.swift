internal import MarbleJSON

/// What a syntax tree doesn't show about DuckDB's functions. Macros have no such properties in its catalog, so they are listed here.
package struct FunctionCatalog: Sendable {
    private var aggregates: Set<String> = [
        "geomean", "geometric_mean", "json_group_array", "json_group_object",
        "json_group_structure", "variant_group_array", "wavg", "weighted_avg",
    ]
    private var volatile: Set<String> = [
        "ago", "get_current_time", "get_current_timestamp", "getvariable", "in_search_path", "now",
        "today", "transaction_timestamp", "txid_current", "version",
    ]
    /// Whether a result must not depend on the time or on the order of rows.
    var isIncremental: Bool = true
    /// Whether the plan may have version 2.
    var usesVersion2: Bool = false
    var usesVersion3: Bool = false

    /// These have one value throughout a query.
    private static let clockFunctions: Set<String> = [
        "ago", "current_date", "get_current_time", "get_current_timestamp", "now", "today",
        "transaction_timestamp",
    ]
    private static let expanding: Set<String> = [
        "unnest", "unlist", "generate_subscripts", "regexp_split_to_table",
    ]
    /// These are parsed as column names.
    private static let clockKeywords: Set<String> = [
        "current_date", "current_time", "current_timestamp", "localtime", "localtimestamp",
    ]
    private static let lambdaSuffixes: [String] = ["transform", "apply", "filter", "reduce"]
    /// They select a row by its order, which a table doesn't have.
    static let orderDependent: Set<String> = ["first", "last"]
    static let rankings: Set<String> = ["row_number", "rank", "dense_rank"]
    /// They name their results after unnamed arguments.
    static let naming: Set<String> = [
        "alias", "struct_insert", "struct_pack", "struct_update", "union_value",
    ]

    /// Reads DuckDB's catalog, which takes a while.
    package init(_ run: TextQuery) async throws {
        let query: String = """
            SELECT DISTINCT lower(function_name), function_type FROM duckdb_functions() \
            WHERE function_type = 'aggregate' OR stability = 'VOLATILE' AND function_name <> 'error'
            """
        for row in try await run(query) {
            if row[1] == "aggregate" {
                aggregates.insert(row[0] ?? "")
            } else {
                volatile.insert(row[0] ?? "")
            }
        }
    }

    func isAggregate(_ call: Syntax) -> Bool {
        call.category == "FUNCTION" && aggregates.contains(call.function)
    }

    /// Whether a call or a name can have another value each time.
    func isVolatile(_ node: Syntax) -> Bool {
        if let name = node.name { return Self.clockKeywords.contains(name.lowercased()) }
        let name: String = node.function
        return volatile.contains(name)
            || ["current_", "pg_", "duckdb_", "pragma_"].contains(where: name.hasPrefix)
                && name != "pg_typeof"
            || name == "age" && node.arguments.count == 1
    }

    /// Whether a call or a name reads the clock, and a plan may do so. Other volatile calls are never planned, because equal
    /// expressions share a column.
    func isPermittedClock(_ node: Syntax) -> Bool {
        !isIncremental && isVolatile(node)
            && (node.name != nil || Self.clockFunctions.contains(node.function))
    }

    /// The column that stands for a call or a keyword which reads the clock; nil unless the plan can follow it.
    func clock(for node: Syntax) -> Syntax? {
        guard usesVersion2, isVolatile(node), node.arguments.isEmpty else { return nil }
        return Clock(function: node.name?.lowercased() ?? node.function).map {
            Syntax(column: $0.rawValue)
        }
    }

    static func expands(_ call: Syntax) -> Bool { expanding.contains(call.function) }

    /// Elsewhere, an arrow extracts from JSON.
    static func takesLambda(_ call: Syntax) -> Bool {
        lambdaSuffixes.contains(where: call.function.hasSuffix) && !call.function.hasPrefix("json")
    }
}
