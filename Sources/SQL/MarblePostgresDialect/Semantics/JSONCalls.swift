/// Restates the calls on JSON that a rule alone would translate wrongly or slowly.
struct JSONCalls {
    let cursor: Cursor

    func restated(_ call: Call) throws -> Call {
        switch call.name {
        case "->", "->>", "#>", "#>>": cursor.isWhole ? chained(call) : call
        case "json_agg", "jsonb_agg": call.clauses.isDistinct ? try distinct(call) : call
        default: call
        }
    }

    /// Within a chain of arrows, only the last result must be normalized and have the type `JSON`.
    private func chained(_ call: Call) -> Call {
        let (prefix, suffix): (String, String) = ("CAST(marble_pg_jsonb_", " AS JSON)")
        guard let left = call.arguments.first, left.type.is(.jsonb) else { return call }
        let text: String = cursor.sql(left)
        guard text.hasPrefix(prefix + "member("), text.hasSuffix(suffix) else { return call }
        var result: Call = call
        result.arguments[0] = left.replaced(
            by: "marble_pg_json_" + text.dropFirst(prefix.count).dropLast(suffix.count),
            as: left.type)
        return result
    }

    /// DuckDB can order distinct values only by the aggregated text, so duplicates are removed after the aggregation.
    private func distinct(_ call: Call) throws -> Call {
        guard call.arguments.count == 1, let value = call.arguments.first else { return call }
        var result = Call(
            name: "_distinct_" + call.name, arguments: [value], range: call.range,
            clauses: call.clauses)
        result.clauses.isDistinct = false
        if call.clauses.order.isEmpty, !value.isLiteral {
            result.clauses.order =
                " ORDER BY \(cursor.sql(try Conversions(cursor: cursor).ordered(value)))"
        }
        return result
    }
}
