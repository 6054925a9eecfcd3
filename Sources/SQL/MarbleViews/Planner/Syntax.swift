internal import MarbleJSON

/// A node of the tree that `json_serialize_sql` returns. DuckDB 1.5 and 2.0 name some members differently.
typealias Syntax = JSONValue

extension Syntax {
    /// A reference to a column, or to a field of it.
    init(column: Column, fields: some Sequence<String> = [String]()) {
        self = .object([
            JSONMember("class", .string("COLUMN_REF")), JSONMember("type", .string("COLUMN_REF")),
            JSONMember("alias", .string("")),
            JSONMember("column_names", .array(([column] + fields).map(Syntax.string))),
        ])
    }

    func text(_ key: String) -> String { self[key]?.stringValue ?? "" }
    func list(_ key: String) -> [Syntax] { self[key]?.arrayValue ?? [] }
    func texts(_ key: String) -> [String] { list(key).compactMap(\.stringValue) }
    func flag(_ key: String) -> Bool { self[key]?.booleanValue == true }
    func child(_ key: String) -> Syntax? { self[key].flatMap { $0.members == nil ? nil : $0 } }

    var type: String { text("type") }
    var category: String { text("class") }
    var function: String { text("function_name").lowercased() }
    var arguments: [Syntax] { list("children") + list("arguments").compactMap { $0["expression"] } }
    /// The terms of an aggregate's `ORDER BY`.
    var orders: [Syntax] { self["order_bys"]?.list("orders") ?? [] }
    /// Of a subquery or a common table expression.
    var query: Syntax {
        child("query_node") ?? (child("subquery") ?? child("query"))?["node"] ?? .null
    }
    var unaliased: Syntax { setting("alias", .string("")) }

    /// Nil unless it is a name without qualifiers.
    var name: String? { texts("column_names").count == 1 ? texts("column_names")[0] : nil }

    /// Nil unless it is an integer literal.
    var integer: Int? {
        guard category == "CONSTANT" else { return nil }
        if let literal = self["literal"] {
            return literal.text("kind") == "INTEGER" ? Int(literal.text("text")) : nil
        }
        return self["value"]?["type"]?.text("id") == "INTEGER"
            ? self["value"]?["value"]?.integerValue.map { Int($0) } : nil
    }

    /// Nil unless it is a literal with a text.
    var string: String? {
        category == "CONSTANT"
            ? (self["literal"]?["text"] ?? self["value"]?["value"])?.stringValue : nil
    }

    /// What follows the expression in a term of `ORDER BY`.
    var direction: String {
        (type == "DESCENDING" ? " DESC" : "")
            + (text("null_order").hasSuffix("FIRST") ? " NULLS FIRST" : "")
    }

    func setting(_ key: String, _ value: Syntax) -> Syntax {
        .object((members ?? []).map { $0.key == key ? JSONMember(key, value) : $0 })
    }

    /// Without its places in the text and the case of type names, so that equal expressions are equal values.
    var normalized: Syntax { normalized(foldsCase: false) }

    private func normalized(foldsCase: Bool) -> Syntax {
        if foldsCase, let stringValue {
            return .string(String(decoding: stringValue.folded, as: UTF8.self))
        }
        if let arrayValue { return .array(arrayValue.map { $0.normalized(foldsCase: foldsCase) }) }
        guard let members else { return self }
        let names: [String] = category == "TYPE" ? ["type_name", "qualified_name"] : []
        // Swift equates strings that differ only in their Unicode normalization. DuckDB ignores the further member.
        let bytes: [UInt8] = members.compactMap(\.value.stringValue).flatMap(\.utf8).filter {
            $0 >= 0x80
        }
        let exact: [JSONMember] = bytes.isEmpty ? [] : [JSONMember("bytes", .string("\(bytes)"))]
        return .object(
            exact
                + members.filter { !$0.key.hasPrefix("query_location") }.map {
                    JSONMember(
                        $0.key, $0.value.normalized(foldsCase: foldsCase || names.contains($0.key)))
                })
    }

    /// Visits all objects, also those of subqueries.
    func forEachNode(_ body: (Syntax) throws -> Void) rethrows {
        if members != nil { try body(self) }
        for child in arrayValue ?? members?.map(\.value) ?? [] { try child.forEachNode(body) }
    }

    /// Transforms the expressions directly below this one. It doesn't enter subqueries.
    func mappingOperands(_ transform: (Syntax) throws -> Syntax) rethrows -> Syntax {
        func visit(_ child: Syntax) throws -> Syntax {
            // In DuckDB 1.5, the alias is the name of an argument.
            try child["class"] == nil
                ? child.mappingOperands(transform)
                : transform(child.unaliased).setting("alias", .string(child.text("alias")))
        }
        if let arrayValue { return .array(try arrayValue.map(visit)) }
        guard let members else { return self }
        return .object(
            try members.map { $0.key == "subquery" ? $0 : JSONMember($0.key, try visit($0.value)) })
    }

    /// The outermost expressions that meet a condition.
    func parts(where isSought: (Syntax) -> Bool) -> [Syntax] {
        guard !isSought(self) else { return [self] }
        var found: [Syntax] = []
        _ = mappingOperands { operand in
            found += operand.parts(where: isSought)
            return operand
        }
        return found
    }

    /// Only the outermost ones.
    var subqueries: [Syntax] { [self].parts { $0.category == "SUBQUERY" } }

    /// The first parts of the names that it has outside its subqueries.
    var references: [String] {
        parts { $0.category == "COLUMN_REF" }.compactMap { $0.texts("column_names").first }
    }

    /// Whether a resolved expression has a column of `Clock` outside its subqueries.
    var readsClock: Bool { references.contains { Clock(rawValue: $0) != nil } }

    func contains(_ categories: String...) -> Bool {
        !parts { categories.contains($0.category) }.isEmpty
    }

    /// The expression with columns in place of some of its parts.
    func replacing(_ parts: [Syntax], with columns: [Column]) -> Syntax {
        replacing(parts, withExpressions: columns.map { Syntax(column: $0) })
    }

    /// The expression with others in place of some of its parts.
    func replacing(_ parts: [Syntax], withExpressions others: [Syntax]) -> Syntax {
        guard !parts.isEmpty else { return self }
        return parts.firstIndex(of: self).map { others[$0] }
            ?? mappingOperands { $0.replacing(parts, withExpressions: others) }
    }
}

extension [Syntax] {
    /// The distinct outermost expressions that meet a condition.
    func parts(where isSought: (Syntax) -> Bool) -> [Syntax] {
        flatMap { $0.parts(where: isSought) }.reduce(into: []) {
            if !$0.contains($1) { $0.append($1) }
        }
    }
}
