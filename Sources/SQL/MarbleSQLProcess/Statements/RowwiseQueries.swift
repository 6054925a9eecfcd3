internal import MarbleFlight
internal import MarbleJSON
internal import NIOConcurrencyHelpers

/// Recognizes queries that only filter and project one table. Such a query can run on each shard separately: its result is the
/// union of those results. Any construct that isn't known to be safe rules a query out.
final class RowwiseQueries: Sendable {
    private let database: SQLDatabase
    private let threads: StatementThreads
    private let knownFunctions = NIOLockedValueBox<Set<String>?>(nil)

    /// A syntax tree doesn't distinguish scalar functions from aggregates, or from macros, which may expand to aggregates.
    private static let functionQuery = """
        SELECT lower(function_name) FROM duckdb_functions() \
        WHERE function_type NOT IN ('table', 'pragma') GROUP BY ALL \
        HAVING bool_and(function_type = 'scalar' AND stability <> 'VOLATILE')
        """
    private static let scalarMacros: Set = ["date_add", "if", "nullif", "split_part"]
    /// Each run would read the clock again. DuckDB's `stability` doesn't identify these: it is the same for `+`.
    private static let clockFunctions: Set = ["age", "now", "today", "transaction_timestamp"]
    /// These are parsed as column names.
    private static let clockKeywords: Set = [
        "current_date", "current_time", "current_timestamp", "localtime", "localtimestamp",
    ]
    private static let expressionClasses: Set = [
        "BETWEEN", "CASE", "CAST", "COLLATE", "COLUMN_REF", "COMPARISON", "CONJUNCTION", "CONSTANT",
        "FUNCTION", "LAMBDA", "OPERATOR", "PARAMETER", "POSITIONAL_REFERENCE", "STAR", "TYPE",
    ]

    init(database: SQLDatabase, threads: StatementThreads) {
        self.database = database
        self.threads = threads
    }

    /// The table that a query only filters and projects, as the query spells it; nil for any other query.
    func table(of tree: SQLSyntaxTree) async throws -> String? {
        guard let node = tree.root?["statements"]?.arrayValue?.first?["node"],
            Self.isPlainSelect(node), tree.tables.count == 1, tree.tableFunctions.isEmpty,
            Self.hasRowwiseExpressions(node), !tree.functions.contains(where: Self.readsClock)
        else { return nil }
        let functions = tree.functions.subtracting(Self.scalarMacros)
        guard !functions.isEmpty else { return tree.tables.first }
        return functions.isSubset(of: try await scalarFunctions()) ? tree.tables.first : nil
    }

    private static func isPlainSelect(_ node: JSONValue) -> Bool {
        guard let from = node["from_table"] else { return false }
        let lists = [
            node["modifiers"], node["cte_map"]?["map"], node["group_expressions"],
            node["group_sets"],
        ]
        let clauses = [
            node["having"], node["qualify"], node["sample"], from["sample"], from["at_clause"],
        ]
        return node["type"]?.stringValue == "SELECT_NODE"
            && from["type"]?.stringValue == "BASE_TABLE"
            && node["aggregate_handling"]?.stringValue == "STANDARD_HANDLING"
            && lists.allSatisfy { $0?.arrayValue?.isEmpty == true }
            && clauses.allSatisfy { $0 ?? .null == .null }
    }

    private static func hasRowwiseExpressions(_ node: JSONValue) -> Bool {
        var isRowwise = true
        node.forEachObject { object in
            guard let kind = object["class"]?.stringValue else { return }
            let column = object["column_names"]?.arrayValue?.last?.stringValue?.lowercased()
            if !expressionClasses.contains(kind) || column.map(clockKeywords.contains) == true {
                isRowwise = false
            }
        }
        return isRowwise
    }

    private static func readsClock(_ function: String) -> Bool {
        clockFunctions.contains(function) || function.split(separator: "_").contains("current")
    }

    private func scalarFunctions() async throws -> Set<String> {
        if let known = knownFunctions.withLockedValue({ $0 }) { return known }
        let names = try await threads.run { [database] in
            Set(try database.connect().rows(Self.functionQuery).map { $0[0].sqlString })
        }
        knownFunctions.withLockedValue { $0 = names }
        return names
    }
}
