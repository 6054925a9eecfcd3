/// Converts operands to other types as PostgreSQL does. The results are not committed.
struct Conversions {
    let cursor: Cursor

    private var call: Calls { Calls(cursor: cursor) }

    private static let integerDigits: [ValueType.Base: Int] = [.int2: 5, .int4: 10, .int8: 19]

    private func cast(_ operand: Operand, to type: ValueType, named name: String? = nil) -> Operand
    {
        guard let name = name ?? type.duckDBName else { return operand }
        var result: Operand = operand.replaced(
            by: "CAST(\(cursor.sql(operand)) AS \(name))", as: type)
        if operand.isLiteral { result.form = operand.form }
        return result
    }

    /// Puts the result of a call in the place of its argument.
    private func place(_ result: Operand, of operand: Operand) -> Operand {
        operand.replaced(by: cursor.sql(result), as: result.type)
    }

    /// Converts an argument to the type of its parameter. A `numeric` keeps its scale.
    func implicit(_ operand: Operand, to type: ValueType) throws -> Operand {
        if operand.type.is(.unknown) { return try typed(operand, as: type) }
        guard !operand.type.matches(type) else { return operand }
        if type.base == .numeric, let digits = Self.integerDigits[operand.type.base] {
            // A narrow decimal is faster, and leaves more digits to a product.
            return cast(
                operand, to: ValueType(.numeric, isArray: type.isArray),
                named:
                    "DECIMAL(\(operand.digits?.utf8.count ?? digits), 0)\(type.isArray ? "[]" : "")"
            )
        }
        guard type.base != .json, type.base != .jsonb else { return operand }
        return try explicit(operand, to: type)
    }

    /// Converts one of several alternatives to their common type.
    ///
    /// DuckDB would round wide decimals to the scale of the one with the most integer digits.
    func unify(_ operand: Operand, as type: ValueType) throws -> Operand {
        guard type.base == .numeric, !operand.type.is(.unknown) else {
            return try implicit(operand, to: type)
        }
        guard operand.type.scale < type.scale || !operand.type.matches(type) else { return operand }
        return operand.digits == nil
            ? cast(operand, to: type) : try implicit(operand, to: type)
    }

    /// Commits some alternatives in their common type, and returns that.
    func unify(_ operands: [Operand]) throws -> ValueType {
        guard var type = ValueType.common(operands.lazy.map(\.type)) else { return .other }
        if type.is(.unknown) {
            guard operands.contains(where: { if case .string = $0.form { true } else { false } })
            else { return type }
            type = .text
        }
        guard cursor.isWhole else { return type }
        var literals: [ValueType] = []
        for operand in operands {
            if case .null = operand.form { continue }
            let converted: Operand = cursor.commit(try unify(operand, as: type))
            if operand.type.is(.unknown), converted.type.matches(type) {
                literals.append(converted.type)
            }
        }
        return ValueType.common([type] + literals) ?? type
    }

    /// Gives a string, null or parameter a type.
    private func typed(_ operand: Operand, as type: ValueType) throws -> Operand {
        switch operand.form {
        case .string where type.is(.text) && type.enumeration != nil:
            return cast(operand, to: type, named: type.enumeration)
        case .string where type.is(.text):
            var text: Operand = operand
            text.type = type
            return text
        case .string(let text?) where type.is(.numeric):
            guard let number = NumberLiteral(text.trimmed) else { throw Self.invalid(text, type) }
            var result: Operand = operand.replaced(
                by: "CAST(\(number.digits) AS DECIMAL(\(number.precision), \(number.scale)))",
                as: ValueType(.numeric, scale: number.scale))
            result.form = .number(number.digits)
            return result
        case .string(let text?) where type.isInteger:
            guard let number = Int64(text.trimmed) else { throw Self.invalid(text, type) }
            var result: Operand = cast(operand, to: type)
            result.form = .number("\(number)")
            return result
        case .parameter where type.base == .numeric, .string where type.base == .numeric:
            // A later pass replaces this name by the digits of the value.
            return cast(
                operand, to: type.isArray ? ValueType.openNumeric.array : .openNumeric,
                named: type.isArray ? "numeric[]" : "numeric")
        default: return cast(try respelled(operand, as: type), to: type)
        }
    }

    private static func invalid(_ text: String, _ type: ValueType) -> DialectError {
        DialectError(
            .invalidText, "invalid input syntax for type \(type.name): \"\(text.prefix(100))\"")
    }

    /// Respells a string that DuckDB would cast to another value, or not at all. It adds no cast.
    func respelled(_ operand: Operand, as type: ValueType) throws -> Operand {
        guard let text = operand.string, operand.type.is(.unknown),
            let spelling = LiteralSpelling.of(text, as: type)
        else { return operand }
        switch spelling {
        case .string(let new):
            var result: Operand = operand.replaced(by: new.quotedText, as: .unknown)
            result.form = .string(new)
            return result
        case .expression(let new): return cast(operand.replaced(by: new, as: type), to: type)
        }
    }

    /// Converts a value that is stored in a column. The column's own cast does the rest.
    func assigned(_ operand: Operand, to type: ValueType) throws -> Operand {
        guard cursor.isWhole else { return operand }
        if operand.type.is(.unknown) { return try respelled(operand, as: type) }
        return type.is(.text) || type.is(.numeric) && operand.type.is(.float4, .float8)
            ? try explicit(operand, to: type) : operand
    }

    /// Casts an operand, by a rule if there is one.
    func explicit(_ operand: Operand, to type: ValueType) throws -> Operand {
        if let special = try special(operand, to: type) { return special }
        return operand.type.matches(type) ? operand : cast(operand, to: type)
    }

    /// Returns a cast that differs from DuckDB's, or nil.
    func special(_ operand: Operand, to type: ValueType) throws -> Operand? {
        let source: ValueType = operand.type
        if source.is(.unknown) { return try typed(operand, as: type) }
        if source.matches(type) { return source.base == .numeric ? operand : nil }
        if type.is(.numeric), source.isInteger { return try implicit(operand, to: type) }
        if type.is(.text), source.is(.numeric), !source.hasFixedScale, cursor.isWhole {
            throw DialectError.unsupported(
                "the text of a numeric value without a fixed scale, such as a quotient",
                "specify the decimals with round(x, 2) or to_char")
        }
        if type.is(.text), source.isArray {
            return place(try call("_array_text", operand), of: operand)
        }
        if type.is(.text), source.is(.record) {
            throw DialectError.unsupported("the text of a row", "use row_to_json")
        }
        if source.isArray, type.isArray, source.base != .unknown,
            rule(from: source.element, to: type.element) != nil
        {
            return try map(operand) { try explicit($0, to: type.element) }
        }
        guard let rule = rule(from: source, to: type) else { return nil }
        let cast = Call(name: "a cast to \(type.name)", arguments: [operand])
        return try Overload.best(of: [rule], for: cast).map {
            place(try call.apply($0, to: cast), of: operand)
        }
    }

    private func rule(from source: ValueType, to type: ValueType) -> Rule? {
        RuleBook.all["::" + type.name]?.first {
            if case .type(let own) = $0.parameters[0].accepted {
                own.matches(source)
            } else {
                false
            }
        }
    }

    /// Returns the text that a client would receive for a value.
    func output(_ operand: Operand) throws -> Operand {
        operand.type.is(.bool)
            ? place(try call("_boolean_output", operand), of: operand)
            : try explicit(operand, to: .text)
    }

    /// Transforms each item of an array.
    func map(_ array: Operand, _ transform: (Operand) throws -> Operand) throws -> Operand {
        let array: Operand =
            array.type.is(.unknown) ? try typed(array, as: ValueType.text.array) : array
        let name: String = "marble_item"
        let item: Operand = try transform(
            Operand(array.type.element, text: name, form: .column(nil, name: name)))
        guard cursor.sql(item) != name else { return array }
        return array.replaced(
            by: "list_transform(\(cursor.sql(array)), lambda \(name): \(cursor.sql(item)))",
            as: item.type.array)
    }

    /// Returns the text of a value's JSON, which is null for null.
    func json(_ operand: Operand) throws -> Operand {
        if operand.type.isArray {
            return place(try call("_json_array", map(operand, jsonItem)), of: operand)
        }
        if operand.type.is(.numeric) {
            // Trailing zeros don't change the value of JSON.
            var number: Operand = operand
            number.type.hasFixedScale = true
            return try explicit(number, to: .text)
        }
        guard let fields = operand.fields else {
            return place(try call("_json", operand), of: operand)
        }
        let members: [String] = try fields.enumerated().map { index, field in
            let name = Operand(string: field.range.isEmpty ? field.label ?? "" : "f\(index + 1)")
            return "\(cursor.sql(try json(name))) || ':' || \(cursor.sql(try jsonItem(field)))"
        }
        let object: String =
            "concat(chr(123), concat_ws(',', \(members.joined(separator: ", "))), chr(125))"
        return operand.replaced(
            by: operand.presence.map { "(CASE WHEN \($0) THEN \(object) END)" } ?? object, as: .text
        )
    }

    func jsonItem(_ operand: Operand) throws -> Operand {
        operand.replaced(by: "coalesce(\(cursor.sql(try json(operand))), 'null')", as: .text)
    }

    /// Returns a value that is equal for equal values of `jsonb`. A stored one has its original spelling.
    func grouped(_ operand: Operand) throws -> Operand {
        guard cursor.isWhole, operand.type.is(.jsonb), !operand.isNormalized else {
            return operand
        }
        var normalized: Operand = place(try call("_jsonb_normalized", operand), of: operand)
        normalized.isNormalized = true
        return normalized
    }

    /// Returns a value that DuckDB orders as PostgreSQL orders the operand.
    func ordered(_ operand: Operand) throws -> Operand {
        guard cursor.isWhole, operand.type.is(.json, .jsonb) else { return operand }
        return place(try call("_jsonb_key", operand), of: operand)
    }
}
