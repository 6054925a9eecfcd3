/// Translates a function in `FROM`.
struct FunctionRows {
    let cursor: Cursor
    let call: Call
    let alias: FromReader.Alias
    let hasOrdinality: Bool

    private var calls: Calls { Calls(cursor: cursor) }
    /// The alias of a function with one column also names that column.
    private var name: String { alias.name ?? call.name }

    /// Replaces the call and its alias, and returns its columns.
    func translate(_ range: Range<Int>) throws -> RelationOutline? {
        if call.name == "unnest", call.arguments.count > 1 {
            return replace(range, lists: call.arguments.map { ("unnest", $0) })
        }
        let rules: [Rule] = RuleBook.all[call.name] ?? []
        // Only a list can be numbered without sorting.
        let ordered: [Rule] =
            rules.filter { $0.isTable != hasOrdinality }
            + rules.filter { $0.isTable == hasOrdinality }
        guard let overload = Overload.best(of: ordered, for: call),
            cursor.isWhole || overload.rule.appliesEverywhere
        else {
            if cursor.isWhole, !rules.isEmpty { throw Calls.undefined(call) }
            calls.noteMissingTypes(of: call)
            return described()
        }
        let result: Operand = try calls.apply(overload, to: call)
        switch overload.rule.shape {
        case .value:
            let list = Operand(result.type.array, text: "[\(cursor.sql(result))]")
            return replace(range, lists: [(name, list)])
        case .set:
            var list: Operand = result
            list.type = result.type.array
            return replace(range, lists: [(overload.rule.columnName ?? name, list)])
        case .table(let columns):
            var source: String = "(\(cursor.sql(result)))"
            if hasOrdinality { source = "(SELECT *, row_number() OVER () FROM \(source))" }
            return replace(range, with: source, columns: columns.map { ($0.name ?? name, $0.type) })
        }
    }

    /// Has DuckDB describe its own function.
    private func described() -> RelationOutline? {
        guard cursor.describes, !hasOrdinality, call.arguments.allSatisfy(\.isLiteral) else {
            return nil
        }
        return cursor.catalog.describe(
            "SELECT * FROM \(cursor.draft.text(call.range))", isRequired: false)?.renaming(
                alias.columns)
    }

    /// Shorter lists are padded with nulls.
    private func replace(_ range: Range<Int>, lists: [(name: String, list: Operand)])
        -> RelationOutline
    {
        let texts: [String] = lists.map { cursor.sql($0.list) }
        let columns: [(name: String, type: ValueType)] = lists.map {
            ($0.name, $0.list.type.isArray ? $0.list.type.element : .other)
        }
        guard lists.count > 1 else {
            let ordinality: String = hasOrdinality ? " WITH ORDINALITY" : ""
            return replace(range, with: "unnest(\(texts[0]))\(ordinality)", columns: columns)
        }
        var items: [String] = texts.map { "unnest(\($0))" }
        if hasOrdinality {
            let lengths: String = texts.map { "len(\($0))" }.joined(separator: ", ")
            items.append("unnest(range(1, greatest(\(lengths)) + 1))")
        }
        return replace(range, with: "(SELECT \(items.joined(separator: ", ")))", columns: columns)
    }

    private func replace(
        _ range: Range<Int>, with source: String, columns: [(name: String, type: ValueType)]
    ) -> RelationOutline {
        let ordinality: [(name: String, type: ValueType)] =
            hasOrdinality ? [("ordinality", ValueType(.int8))] : []
        let outline = RelationOutline(columns: columns + ordinality).renaming(alias.columns)
        let names: String = outline.columns.map(\.name.quotedName).joined(separator: ", ")
        cursor.draft.replace(range, with: "\(source) AS \(name.quotedName)(\(names))")
        return outline
    }
}
