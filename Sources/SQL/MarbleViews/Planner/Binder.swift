internal import MarbleJSON
internal import NIOCore

/// Runs a query whose columns are strings, and returns its rows.
package typealias TextQuery = (String) async throws -> [[String?]]

/// Has DuckDB parse and print expressions, and determine their types.
struct Binder {
    let run: TextQuery

    /// Bounds the recursion over a syntax tree.
    private static let depthMax: Int = 240

    func value(of expression: String) async throws -> String? {
        try await run("SELECT CAST((\(expression)) AS VARCHAR)").first?.first ?? nil
    }

    func parse(_ query: String) async throws -> Syntax {
        let json: String = try await value(of: "json_serialize_sql(\(query.quotedText))") ?? ""
        guard
            let tree = try? Syntax(
                parsing: ByteBuffer(string: json), subject: "the query", depthMax: Self.depthMax)
        else {
            throw UnsupportedConstruct("such deeply nested expressions or subqueries")
        }
        guard let node = tree.list("statements").first?["node"] else {
            throw UnsupportedConstruct("a statement other than SELECT")
        }
        return node.normalized
    }

    func parse(expression: String) async throws -> Syntax {
        try await parse("SELECT \(expression)").list("select_list").first ?? .null
    }

    func text(of expressions: [Syntax]) async throws -> [String] {
        var texts: ArraySlice<String> = try await text(
            ofSelections: expressions.filter { $0.name == nil }.map { ($0.unaliased, nil) })[...]
        return expressions.map { $0.name ?? texts.popFirst() ?? "" }
    }

    func text(ofTable table: Syntax) async throws -> String {
        String(
            try await text(ofSelections: [(Syntax(column: "c"), table)]).joined().dropFirst(
                "c FROM ".count))
    }

    /// What follows `SELECT` in each query.
    private func text(ofSelections selections: [(item: Syntax, table: Syntax?)]) async throws
        -> [String]
    {
        guard !selections.isEmpty else { return [] }
        func json(_ syntax: Syntax) -> String {
            var writer: JSONWriter = JSONWriter()
            writer.value(syntax)
            return String(buffer: writer.buffer)
        }
        let calls: [String] = selections.map { item, table in
            let tree: String = """
                {"error":false,"statements":[{"node":{"type":"SELECT_NODE","cte_map":{"map":[]},"select_list":[\(json(item))],\
                "from_table":\(table.map(json) ?? #"{"type":"EMPTY"}"#),"aggregate_handling":"STANDARD_HANDLING"}}]}
                """
            return "json_deserialize_sql(\(tree.quotedText))"
        }
        return try await run("SELECT \(calls.enumerated().map { "\($1) AS t\($0)" }.list)").joined()
            .map {
                String(decoding: ($0 ?? "").utf8.dropFirst("SELECT ".count), as: UTF8.self)
            }
    }

    func describe(_ query: String) async throws -> [(name: String, type: String)] {
        try await run("SELECT column_name, column_type FROM (DESCRIBE \(query))").map {
            ($0[0] ?? "", $0[1] ?? "")
        }
    }
}
