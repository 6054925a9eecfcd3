internal import MarbleArrow
internal import MarbleDB
internal import MarbleSQLProcess
internal import MarbleSQLSyntax

/// The syntax tree of one expression, as DuckDB's parser reports it. DuckDB flattens it to rows, so it may have any depth.
struct ExpressionTree {
    private struct Node {
        var key: String
        var value: String?
        var children: [Int] = []
    }

    /// Each node precedes its children.
    private var nodes: [Node] = []

    private static let prefix: String = "SELECT ("
    /// In the arguments of other functions, `->` extracts from JSON. List comprehensions are parsed as calls of these.
    private static let lambdaFunctions: Set<String> = Set(
        ["apply", "filter", "reduce", "transform"].flatMap { [$0, "list_\($0)", "array_\($0)"] })
    /// Any other qualifier of a function is its first argument, as in `name.lower()`.
    private static let functionSchemas: Set<String> = ["main", "pg_catalog", "system"]

    /// The query for the rows of an expression's tree.
    static func query(for expression: String) -> String {
        let text: String = "\(prefix)\(expression))".sqlText
        return """
            SELECT CAST(id AS BIGINT) AS id, CAST(parent AS BIGINT) AS parent, key, atom ->> '$' AS atom \
            FROM json_tree(json_serialize_sql(\(text), skip_null := true, skip_empty := true)) ORDER BY id
            """
    }

    init(_ rows: ArrowRecordBatch) {
        var positions: [Int64: Int] = [:]
        for row in 0..<rows.rowCount {
            guard case .int(let id) = rows.columns[0].value(at: row) else { continue }
            if case .int(let parent) = rows.columns[1].value(at: row), let owner = positions[parent]
            {
                nodes[owner].children.append(nodes.count)
            }
            var node = Node(key: "")
            if case .text(let key) = rows.columns[2].value(at: row) { node.key = key }
            if case .text(let value) = rows.columns[3].value(at: row) { node.value = value }
            positions[id] = nodes.count
            nodes.append(node)
        }
    }

    /// The names that can only be columns, unlike fields, types, functions and the parameters of lambdas. The tree of an expression
    /// with a syntax error has none.
    var references: [ColumnReference] {
        var found: [ColumnReference] = []
        var lambdas: Set<Int> = []
        var pending: [(node: Int, parameters: Set<[UInt8]>)] = nodes.isEmpty ? [] : [(0, [])]
        while let next = pending.popLast() {
            var parameters: Set<[UInt8]> = next.parameters
            if let name = leadingName(of: next.node), !parameters.contains(name.sqlKey) {
                // A node without a location gets an offset at which no token begins.
                let location: Int = value("query_location", of: next.node).flatMap { Int($0) } ?? 0
                found.append(ColumnReference(name: name, offset: location - Self.prefix.utf8.count))
            }
            if let lambda = lambdaArgument(of: next.node) { lambdas.insert(lambda) }
            if lambdas.contains(next.node), let list = member("lhs", of: next.node) {
                parameters.formUnion(
                    ([list] + arguments(of: list)).compactMap(leadingName).map(\.sqlKey))
            }
            pending += nodes[next.node].children.map { ($0, parameters) }
        }
        return found
    }

    /// The first part of a column reference, or of a function's qualifier.
    private func leadingName(of node: Int) -> String? {
        switch value("class", of: node) {
        case "COLUMN_REF"?: return member("column_names", of: node).flatMap { value("0", of: $0) }
        case "FUNCTION"?:
            guard let name = value("catalog", of: node) ?? value("schema", of: node),
                !Self.functionSchemas.contains(name.lowercased())
            else { return nil }
            return name
        default: return nil
        }
    }

    private func lambdaArgument(of node: Int) -> Int? {
        guard let function = value("function_name", of: node),
            Self.lambdaFunctions.contains(function.lowercased())
        else { return nil }
        return arguments(of: node).last { value("class", of: $0) == "LAMBDA" }
    }

    /// DuckDB 1.5 and 2.0 name the arguments differently.
    private func arguments(of node: Int) -> [Int] {
        guard let list = member("children", of: node) ?? member("arguments", of: node) else {
            return []
        }
        return nodes[list].children.map { member("expression", of: $0) ?? $0 }
    }

    private func member(_ key: String, of node: Int) -> Int? {
        nodes[node].children.first { nodes[$0].key == key }
    }

    private func value(_ key: String, of node: Int) -> String? {
        member(key, of: node).flatMap { nodes[$0].value }
    }
}
