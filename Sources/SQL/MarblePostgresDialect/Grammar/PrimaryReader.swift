/// Reads an operand with its casts and subscripts.
struct PrimaryReader {
    let cursor: Cursor
    let scope: Scope

    /// These are functions without parentheses.
    private static let values: [String: ValueType.Base] = [
        "current_date": .date, "current_timestamp": .timestamptz, "localtimestamp": .timestamp,
        "current_time": .timetz, "localtime": .time, "current_user": .text, "session_user": .text,
        "current_role": .text, "current_schema": .text, "current_catalog": .text, "user": .text,
    ]
    private static let typeContinuations: Set<String> = ["precision", "varying", "with", "without"]

    private var expressions: ExpressionReader { ExpressionReader(cursor: cursor, scope: scope) }
    private var queries: QueryReader { QueryReader(cursor: cursor, outer: scope) }
    private var conversions: Conversions { Conversions(cursor: cursor) }

    func read() throws -> Operand {
        var operand: Operand = try primary()
        let start: Int = operand.range.lowerBound
        for _ in 0..<100 {
            if cursor.take("::") {
                let type = try TypeName(on: cursor)
                operand = try type.cast(operand, in: start..<cursor.position, on: cursor)
            } else if cursor.key == "[" {
                operand = try subscripted(operand)
            } else if cursor.take(".") {
                let label: String? = cursor.take("*") ? nil : try cursor.name()
                operand = Operand(.other, start..<cursor.position)
                operand.label = label
            } else {
                return operand
            }
        }
        throw Cursor.tooDeep
    }

    private func finished(_ type: ValueType, from start: Int, label: String? = nil) -> Operand {
        var operand = Operand(type, start..<cursor.position)
        operand.label = label
        return operand
    }

    private func primary() throws -> Operand {
        let start: Int = cursor.position
        switch cursor.kind {
        case .number, .operator: return try number()
        case .string:
            cursor.position += 1
            let isBits: Bool = "bBxX".utf8.contains(
                cursor.tokens.bytes[Int(cursor.tokens[start].start)])
            return Operand(
                isBits ? .other : .unknown, start..<start + 1,
                form: .string(cursor.tokens.string(start)))
        case .parameter:
            cursor.position += 1
            let index: Int = (Int(cursor.tokens.written(start).dropFirst()) ?? 0) - 1
            let isDeclared: Bool = cursor.parameterTypes.indices.contains(index)
            return Operand(
                isDeclared ? cursor.parameterTypes[index] : .unknown, start..<start + 1,
                form: .parameter)
        case .word: return try word()
        case .quotedName: return try named()
        case .punctuation where cursor.key == "(": return try parenthesized()
        case .punctuation where cursor.key == "[": return try array(from: start)
        case .punctuation where cursor.key == "{" && !cursor.isWhole:
            cursor.skip()
            return finished(.other, from: start)
        case .punctuation, .end: throw cursor.unexpected
        }
    }

    private func number() throws -> Operand {
        let start: Int = cursor.position
        let text: String = (cursor.take("-") ? "-" : "") + cursor.tokens.written(cursor.position)
        cursor.position += 1
        var operand = Operand(ValueType(.int4), start..<cursor.position, form: .number(text))
        operand.isAtom = operand.range.count == 1
        if let integer = Int64(text) {
            if Int32(exactly: integer) == nil { operand.type = ValueType(.int8) }
            // DuckDB reads the digits before it applies the sign.
            if integer == Int32.min, cursor.isWhole {
                operand.rewritten = "CAST(\(text) AS INTEGER)"
            }
            return cursor.commit(operand)
        }
        guard let number = NumberLiteral(text) else {
            // Only a float can hold such a number.
            guard Double(text) != nil || !cursor.isWhole else {
                throw DialectError(
                    .syntax, "trailing junk after numeric literal \"\(text.prefix(60))\"")
            }
            (operand.type, operand.form) = (ValueType(.float8), .computed)
            return operand
        }
        (operand.type, operand.form) = (
            ValueType(.numeric, scale: number.scale), .number(number.digits)
        )
        guard cursor.isWhole, number.digits != text || number.scale == 0 else { return operand }
        operand.rewritten =
            "CAST('\(number.digits)' AS DECIMAL(\(number.precision), \(number.scale)))"
        return cursor.commit(operand)
    }

    private func parenthesized() throws -> Operand {
        let start: Int = cursor.position
        if cursor.beginsQuery(at: start + 1) {
            let column: OutputColumn? = try queries.subquery(namesColumns: false)?.first
            return finished(column?.type ?? .other, from: start, label: column?.name)
        }
        let items: [Operand] = try cursor.parenthesized {
            try cursor.list { try expressions.read() }
        }
        guard items.count == 1 else { return row(items, from: start) }
        var operand: Operand = items[0]
        (operand.range, operand.isAtom) = (start..<cursor.position, true)
        return operand
    }

    private func row(_ fields: [Operand], from start: Int) -> Operand {
        var operand: Operand = finished(ValueType(.record), from: start, label: "row")
        (operand.form, operand.isVolatile) = (.row(fields), fields.contains(where: \.isVolatile))
        return operand
    }

    private func word() throws -> Operand {
        let (start, word, next): (Int, String, String) = (
            cursor.position, cursor.key, cursor.peek()
        )
        switch word {
        case "null", "default":
            cursor.position += 1
            return Operand(.unknown, start..<start + 1, form: .null)
        case "true", "false":
            cursor.position += 1
            return Operand(.bool, start..<start + 1, form: .string(word))
        case "case": return try alternatives()
        case "cast" where next == "(":
            cursor.position += 2
            let operand: Operand = try expressions.read()
            try cursor.expect("as")
            let type = try TypeName(on: cursor)
            try cursor.expect(")")
            return try type.cast(operand, in: start..<cursor.position, on: cursor)
        case "exists" where next == "(", "array" where next == "(":
            cursor.position += 1
            let type: ValueType? = try queries.subquery(namesColumns: false)?.first?.type
            return finished(
                word == "exists" ? .bool : type?.array ?? .other, from: start, label: word)
        case "array" where next == "[":
            cursor.position += 1
            return try array(from: start)
        case "row" where next == "(":
            cursor.position += 1
            return row(
                try cursor.parenthesized { try cursor.list { try expressions.read() } }, from: start
            )
        case "interval" where isAtInterval: return try interval()
        case "lambda" where !cursor.isWhole && [":", ","].contains(cursor.peek(2)):
            cursor.skip(to: [":"])
            let variables: [String] = (start + 1..<cursor.position).compactMap(cursor.tokens.name)
            try cursor.expect(":")
            _ = try ExpressionReader(cursor: cursor, scope: scope.hiding(variables)).read()
            return finished(.other, from: start)
        default:
            if let literal = try typedLiteral() { return literal }
            guard next == "(" || !Keywords.reserved.contains(word) else { throw cursor.unexpected }
            return try named()
        }
    }

    /// Reads a literal such as `date '2024-01-01'`, if there is one.
    private func typedLiteral() throws -> Operand? {
        let start: Int = cursor.position
        let hasModifier: Bool =
            cursor.peek() == "(" && cursor.tokens[start + 2].kind == .number
            && cursor.peek(3) == ")"
        let next: Int = start + (hasModifier ? 4 : 1)
        guard
            cursor.tokens[next].kind == .string
                || Self.typeContinuations.contains(cursor.tokens.key(next))
        else { return nil }
        guard let type = try? TypeName(on: cursor), cursor.kind == .string else {
            cursor.position = start
            return nil
        }
        return try type.cast(primary(), in: start..<cursor.position, on: cursor)
    }

    private var isAtInterval: Bool {
        let after: String = cursor.tokens.key(cursor.tokens.after(cursor.position + 1))
        return [.string, .number, .punctuation].contains(cursor.tokens[cursor.position + 1].kind)
            && TypeName.intervalFields.contains(after)
    }

    /// Reads an interval with a unit after it.
    private func interval() throws -> Operand {
        let start: Int = cursor.position
        cursor.position += 1
        let amount: Operand = try primary()
        let unit: String = cursor.key
        cursor.position += 1
        var operand: Operand = finished(ValueType(.interval), from: start, label: "interval")
        operand.hasWeakLabel = true
        guard cursor.isWhole, let text = amount.string, Int(text) == nil || cursor.key == "to"
        else {
            return operand
        }
        guard unit == "second", Double(text) != nil else {
            throw DialectError.unsupported(
                "this interval with a field", "write the units within the string")
        }
        return cursor.commit(operand.replaced(by: "INTERVAL '\(text) seconds'", as: operand.type))
    }

    private func array(from start: Int) throws -> Operand {
        try cursor.expect("[")
        let items: [Operand] = cursor.key == "]" ? [] : try cursor.list { try expressions.read() }
        try cursor.expect("]")
        let type: ValueType = try conversions.unify(items)
        var operand: Operand = finished(type.array, from: start, label: "array")
        operand.isVolatile = items.contains(where: \.isVolatile)
        // The items now have the text of the common type.
        operand.form = .array(
            items.map { item in
                var unified: Operand = item
                if !type.is(.text, .other) { unified.type = type }
                return unified
            })
        return operand
    }

    private func alternatives() throws -> Operand {
        let start: Int = cursor.position
        try cursor.expect("case")
        var compared: [Operand] = cursor.key == "when" ? [] : [try expressions.read()]
        var (results, isVolatile): ([Operand], Bool) = ([], false)
        while cursor.take("when") {
            let condition: Operand = try expressions.read()
            if !compared.isEmpty { compared.append(condition) }
            isVolatile = isVolatile || condition.isVolatile
            try cursor.expect("then")
            results.append(try expressions.read())
        }
        let fallback: Operand? = cursor.take("else") ? try expressions.read() : nil
        try cursor.expect("end")
        if let fallback { results.append(fallback) }
        _ = try Comparisons(cursor: cursor).keep(compared, in: start..<cursor.position)
        var operand: Operand = finished(try conversions.unify(results), from: start, label: "case")
        operand.isVolatile = isVolatile || (results + compared).contains(where: \.isVolatile)
        operand.hasWeakLabel = fallback?.label == nil || fallback?.hasWeakLabel == true
        if !operand.hasWeakLabel { operand.label = fallback?.label }
        return operand
    }

    private func subscripted(_ array: Operand) throws -> Operand {
        try cursor.expect("[")
        func bound(or fallback: String) throws -> Operand {
            cursor.isAt(":", "]")
                ? Operand(ValueType(.int4), text: fallback, form: .number(fallback))
                : try expressions.read()
        }
        var arguments: [Operand] = [array, try bound(or: "1")]
        if cursor.take(":") { arguments.append(try bound(or: "\(Int32.max)")) }
        try cursor.expect("]")
        let range: Range<Int> = array.range.lowerBound..<cursor.position
        var result = Operand(.other, range)
        if array.type.isArray || array.type.is(.json, .jsonb) {
            result = try Calls(cursor: cursor).translate(
                Call(
                    name: arguments.count == 2 ? "_subscript" : "_slice", arguments: arguments,
                    range: range))
        }
        (result.label, result.hasWeakLabel) = (array.label, array.hasWeakLabel)
        return result
    }

    /// Reads a call, a column, or a whole row.
    private func named() throws -> Operand {
        let start: Int = cursor.position
        var end: Int = start + 1
        while cursor.tokens.key(end) == ".", cursor.tokens.name(end + 1) != nil { end += 2 }
        if cursor.tokens.key(end) == "(" {
            return try CallReader(cursor: cursor, scope: scope).read()
        }
        let isBareWord: Bool = end == start + 1 && cursor.kind == .word
        if isBareWord, let base = Self.values[cursor.key],
            scope.relation(withColumn: cursor.key) == nil
        {
            cursor.position += 1
            return finished(ValueType(base), from: start, label: cursor.tokens.key(start))
        }
        let parts: [String] = try cursor.dottedName()
        let name: String = parts[parts.count - 1]
        let isStar: Bool = cursor.take(".", "*")
        let owner: Scope.Relation? =
            parts.count > 1
            ? scope.relation(named: parts[parts.count - 2]) : scope.relation(withColumn: name)
        var operand: Operand = finished(.other, from: start, label: name)
        if !isStar, let owner, let column = owner.column(name) {
            (operand.type, operand.form) = (column.type, .column(owner, name: column.name))
            owner.used.insert(column.name)
            if parts.count == 1, scope.aliases.contains(name), owner.name != nil, cursor.isWhole {
                operand.rewritten = owner.reference(to: column.name)
            }
            return cursor.commit(operand)
        }
        if parts.count == 1 || isStar, let whole = scope.relation(named: name), whole.outline != nil
        {
            try cursor.spend(onColumns: whole.outline?.columns.count)
            if whole.isFunction, !isStar, whole.operands.count == 1, let only = whole.operands.first
            {
                return cursor.commit(operand.replaced(by: cursor.sql(only), as: only.type))
            }
            (operand.type, operand.form) = (ValueType(.record), .row(whole.operands))
            guard whole.isOptional, cursor.isWhole, !whole.operands.isEmpty else { return operand }
            // A missing row can't be told from one that has only nulls.
            let presence: String = whole.operands.map { "\(cursor.sql($0)) IS NOT NULL" }.joined(
                separator: " OR ")
            (operand.presence, operand.rewritten) = (
                presence, "(CASE WHEN \(presence) THEN \(name.quotedName) END)"
            )
            operand = cursor.commit(operand)
            return operand
        }
        let isField: Bool = parts.count > 1 && owner == nil
        guard !cursor.isWhole || scope.isIncomplete || isField || scope.aliases.contains(name)
        else {
            throw DialectError(
                .undefinedColumn,
                "column \(parts.map(\.quotedName).joined(separator: ".")) does not exist")
        }
        operand.form = .column(nil, name: name)
        return operand
    }
}
