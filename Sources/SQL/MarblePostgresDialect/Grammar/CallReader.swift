/// Reads the call of a function, including those with keywords between their arguments.
struct CallReader {
    let cursor: Cursor
    let scope: Scope

    /// Their arguments are alternatives, which get a common type.
    private static let choices: Set<String> = ["coalesce", "greatest", "least"]
    private static let separators: Set<String> = [",", "from", "for", "placing"]
    /// The names of DuckDB's functions that take a lambda end with these.
    private static let lambdaSuffixes: [String] = ["transform", "apply", "filter", "reduce"]
    private static let trims: [String: String] = [
        "both": "btrim", "leading": "ltrim", "trailing": "rtrim",
    ]

    private var expressions: ExpressionReader { ExpressionReader(cursor: cursor, scope: scope) }
    private var conversions: Conversions { Conversions(cursor: cursor) }
    private var calls: Calls { Calls(cursor: cursor) }

    func read() throws -> Operand {
        let call: Call = try readCall()
        var result: Operand
        if Self.choices.contains(call.name) {
            result = Operand(try conversions.unify(call.arguments), call.range)
            if cursor.isWhole, call.name != "coalesce", result.type.is(.interval) {
                result = try calls.translate(
                    Call(name: "_" + call.name, arguments: call.arguments, range: call.range))
            }
            guard call.name == "coalesce" || !result.type.is(.jsonb) || !cursor.isWhole else {
                throw DialectError.unsupported("\(call.name) of jsonb", "use CASE")
            }
        } else if call.name == "nullif", call.arguments.count == 2 {
            result = try nullif(call)
        } else if call.name == "pg_typeof", call.arguments.count == 1, cursor.isWhole,
            let name = call.arguments[0].type.standardName
        {
            result = cursor.commit(
                Operand(.text, call.range).replaced(by: name.quotedText, as: .text))
        } else {
            result = try calls.translate(call)
            if returnsSet(call) {
                result.returnsSet = true
                result = cursor.commit(
                    result.replaced(by: "unnest(\(cursor.sql(result)))", as: result.type))
            }
        }
        result.isVolatile = result.isVolatile || call.arguments.contains(where: \.isVolatile)
        (result.label, result.hasWeakLabel) = (call.name, false)
        return result
    }

    private func returnsSet(_ call: Call) -> Bool {
        guard let rules = RuleBook.all[call.name]?.filter({ !$0.isTable }),
            rules.contains(where: { if case .set = $0.shape { true } else { false } }),
            let rule = Overload.best(of: rules, for: call)?.rule, case .set = rule.shape
        else { return false }
        return cursor.isWhole || rule.appliesEverywhere
    }

    private func nullif(_ call: Call) throws -> Operand {
        let (value, other): (Operand, Operand) = (call.arguments[0], call.arguments[1])
        var type: ValueType = value.type.is(.unknown) ? other.type : value.type
        // The result has the type in which PostgreSQL's operator receives the value.
        if cursor.isWhole,
            type.isInteger && other.type.is(.numeric)
                || (type.isInteger || type.is(.numeric)) && other.type.is(.float4, .float8)
        {
            type =
                cursor.commit(
                    try conversions.implicit(
                        value, to: other.type.is(.numeric) ? other.type : ValueType(.float8))
                ).type
            return Operand(type, call.range)
        }
        let comparisons = Comparisons(cursor: cursor)
        guard cursor.isWhole, type.is(.jsonb) else {
            _ = try comparisons.keep(call.arguments, in: call.range)
            return Operand(type, call.range)
        }
        let text: String =
            "(CASE WHEN \(try comparisons.text(value, "=", other)) THEN NULL ELSE \(cursor.sql(value)) END)"
        return cursor.commit(Operand(type, call.range).replaced(by: text, as: type))
    }

    /// Reads a call without translating it.
    func readCall() throws -> Call {
        let start: Int = cursor.position
        cursor.take("pg_catalog", ".")
        var name: String = cursor.tokens.name(cursor.position) ?? ""
        cursor.position += 1
        while cursor.take(".") { name += "." + (try cursor.name()) }
        try cursor.expect("(")
        var call: Call = try special(name) ?? plain(name)
        try cursor.expect(")")
        if cursor.take("within", "group") {
            call.arguments += try cursor.parenthesized {
                try OrderReader(cursor: cursor, scope: scope).readOrder()
            }
        }
        let suffix: Int = cursor.position
        if cursor.take("filter", "(", "where") {
            try expressions.readFilter()
            try cursor.expect(")")
        }
        if cursor.take("over") {
            if cursor.key == "(" {
                try OrderReader(cursor: cursor, scope: scope).readWindow()
            } else {
                _ = try cursor.name()
            }
        }
        if cursor.position > suffix {
            call.clauses.suffix = " " + cursor.draft.text(suffix..<cursor.position)
        }
        call.range = start..<cursor.position
        return call
    }

    private func plain(_ name: String) throws -> Call {
        var call = Call(name: name, arguments: [])
        guard !cursor.take("*"), cursor.key != ")" else { return call }
        call.clauses.isDistinct = cursor.take("distinct")
        cursor.take("all")
        repeat {
            if ["=>", ":="].contains(cursor.peek()) {
                call.argumentNames[call.arguments.count] = cursor.tokens.name(cursor.position)
                cursor.position += 2
            }
            var argument: Operand = try readArrowLambda(in: call) ?? expressions.read()
            if call.clauses.isDistinct {
                argument = cursor.commit(try conversions.grouped(argument))
            }
            call.arguments.append(argument)
        } while cursor.take(",")
        let order: Int = cursor.position
        // PostgreSQL sorts values to remove duplicates, and programs rely on that order.
        if call.clauses.isDistinct, cursor.isWhole, cursor.key == ")",
            name == "array_agg" || name == "string_agg",
            !call.arguments[0].type.is(.jsonb), !call.arguments[0].isLiteral
        {
            cursor.draft.insert(" ORDER BY \(cursor.sql(call.arguments[0]))", before: order)
        }
        if !(try OrderReader(cursor: cursor, scope: scope).readOrder()).isEmpty {
            // The closing parenthesis carries what was inserted before it.
            call.clauses.order = " " + cursor.draft.text(order..<cursor.position + 1).dropLast()
        }
        return call
    }

    /// Reads DuckDB's `x -> body` or `(x, y) -> body`, if the next argument of a call is such a lambda.
    private func readArrowLambda(in call: Call) throws -> Operand? {
        let (start, arrow): (Int, Int) = (cursor.position, cursor.tokens.after(cursor.position))
        // In `list.apply(…)`, the first argument precedes the name.
        guard !cursor.isWhole, cursor.tokens.key(arrow) == "->", !call.name.contains("json"),
            call.arguments.count == (call.name.contains(".") ? 0 : 1),
            Self.lambdaSuffixes.contains(where: call.name.hasSuffix)
        else { return nil }
        let inner: Scope = scope.hiding((start..<arrow).compactMap(cursor.tokens.name))
        cursor.position = arrow + 1
        _ = try ExpressionReader(cursor: cursor, scope: inner).read()
        return Operand(.other, start..<cursor.position)
    }

    /// Reads the arguments of a function that SQL's standard gives a syntax of its own.
    private func special(_ name: String) throws -> Call? {
        switch name {
        case "extract":
            guard
                let field = cursor.tokens.name(cursor.position)
                    ?? cursor.tokens.string(cursor.position)
            else { throw cursor.unexpected }
            cursor.position += 1
            try cursor.expect("from")
            return Call(name: name, arguments: [Operand(string: field), try expressions.read()])
        case "position":
            let part: Operand = try expressions.read(.other)
            if cursor.take(",") {
                return Call(name: name, arguments: [part, try expressions.read()])
            }
            try cursor.expect("in")
            return Call(name: name, arguments: [try expressions.read(), part])
        case "substring", "overlay":
            var parts: [(word: String, operand: Operand)] = [("", try expressions.read())]
            while Self.separators.contains(cursor.key) {
                let word: String = cursor.key
                cursor.position += 1
                parts.append((word, try expressions.read()))
            }
            if parts.count > 1, parts[1].word == "for" {
                let one = Operand(ValueType(.int4), text: "1", form: .number("1"))
                parts.insert(parts.count == 3 ? parts.removeLast() : ("from", one), at: 1)
            }
            return Call(name: name, arguments: parts.map(\.operand))
        case "trim":
            let function: String? = Self.trims[cursor.key]
            if function != nil { cursor.position += 1 }
            var arguments: [Operand] =
                cursor.key == "from" ? [] : try cursor.list { try expressions.read() }
            if cursor.take("from") {
                arguments = try cursor.list { try expressions.read() } + arguments
            }
            // The default dialect keeps DuckDB's `trim`, which also removes the other spaces of Unicode.
            return Call(name: cursor.isWhole ? function ?? "btrim" : name, arguments: arguments)
        default: return nil
        }
    }
}

extension ValueType {
    /// This is the result of `pg_typeof`, or nil for a type without rules.
    fileprivate var standardName: String? {
        let names: [Base: String] = [
            .int2: "smallint", .int4: "integer", .int8: "bigint", .float4: "real",
            .float8: "double precision", .bool: "boolean", .time: "time without time zone",
            .timetz: "time with time zone", .timestamp: "timestamp without time zone",
            .timestamptz: "timestamp with time zone",
        ]
        return base == .other ? nil : (names[base] ?? base.rawValue) + (isArray ? "[]" : "")
    }
}
