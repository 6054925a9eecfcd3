/// Restates the calls on JSON that a rule alone would translate wrongly or slowly.
struct JSONCalls {
    let cursor: Cursor

    func restated(_ call: Call) throws -> Call {
        switch call.name {
        case "->", "->>", "#>", "#>>": cursor.isWhole ? chained(call) : call
        case "json_agg", "jsonb_agg": call.clauses.isDistinct ? try distinct(call) : call
        case "json_build_object", "jsonb_build_object": cursor.isWhole ? try joined(call) : call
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

    /// Literal keys need no check for each row, so the members can be concatenated.
    private func joined(_ call: Call) throws -> Call {
        let keys: StrideTo<Int> = stride(from: 0, to: call.arguments.count, by: 2)
        guard !call.arguments.isEmpty, call.arguments.count.isMultiple(of: 2),
            keys.allSatisfy({
                call.arguments[$0].string != nil && call.arguments[$0].type.is(.unknown)
            })
        else { return call }
        let conversions = Conversions(cursor: cursor)
        let parts: [String] = try keys.map {
            let (key, value) = try (
                conversions.json(call.arguments[$0]), conversions.jsonItem(call.arguments[$0 + 1])
            )
            return
                "\($0 == 0 ? "chr(123)" : "', '") || \(cursor.sql(key)) || ' : ', \(cursor.sql(value))"
        }
        var text = Operand(.text, text: "concat(\(parts.joined(separator: ", ")), chr(125))")
        text.isVolatile = call.arguments.contains(where: \.isVolatile)
        return Call(
            name: "_" + call.name, arguments: [text], range: call.range, clauses: call.clauses)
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
