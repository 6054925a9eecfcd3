/// A use of a function or operator.
struct Call {
    let name: String
    var arguments: [Operand]
    /// It has the tokens of the call, and is empty for one that the translation has created.
    var range: Range<Int> = 0..<0
    var isOperator: Bool = false
    /// These are the names of named arguments, by their positions.
    var argumentNames: [Int: String] = [:]
    var clauses: Template.Clauses = Template.Clauses()
}

/// Applies rules to calls.
struct Calls {
    let cursor: Cursor

    private var conversions: Conversions { Conversions(cursor: cursor) }

    /// Translates a call that the client has written.
    func translate(_ written: Call) throws -> Operand {
        let call: Call = try JSONCalls(cursor: cursor).restated(written)
        guard let rules = RuleBook.all[call.name] else { return try describe(call) }
        guard cursor.isWhole || !isDuckDBs(call) else { return kept(call, as: .other) }
        let candidates: [Rule] = rules.filter { !$0.isTable }
        guard let overload = Overload.best(of: candidates, for: call) else {
            guard cursor.isWhole else {
                noteMissingTypes(of: call)
                return try describe(call)
            }
            guard candidates.isEmpty else { throw Self.undefined(call) }
            throw DialectError.unsupported("\(call.name) in a select list", "call it in FROM")
        }
        guard !cursor.isWhole, !overload.rule.appliesEverywhere else {
            return cursor.commit(try apply(overload, to: call))
        }
        var type: ValueType = overload.resultType
        // DuckDB's own function may return a fraction.
        if case .template = overload.rule.body, type.isNumber { type = .openNumeric }
        return kept(call, as: type)
    }

    /// Whether an addition would take an untyped argument for which the default dialect has another type.
    private func isDuckDBs(_ call: Call) -> Bool {
        guard let last = call.arguments.last, last.type.is(.unknown) else { return false }
        return call.name == "-" && call.arguments[0].type.is(.time)
            || call.name == "octet_length" && last.string?.hasPrefix("\\x") == true
    }

    /// Most subtractions are of numbers, and must not cost a description.
    func noteMissingTypes(of call: Call) {
        guard RuleBook.additions.contains(call.name),
            call.arguments.contains(where: { $0.type.is(.other) }),
            call.name != "-" || call.arguments.last?.string != nil
        else { return }
        cursor.lacksTypes = true
    }

    /// Returns a call that the translation needs, in either mode. It is not committed.
    func callAsFunction(_ name: String, _ arguments: Operand...) throws -> Operand {
        try create(Call(name: name, arguments: arguments))
    }

    func create(_ call: Call) throws -> Operand {
        guard let overload = Overload.best(of: RuleBook.all[call.name] ?? [], for: call) else {
            throw Self.undefined(call)
        }
        return try apply(overload, to: call)
    }

    static func undefined(_ call: Call) -> DialectError {
        let types: [String] = call.arguments.map(\.type.name)
        let subject: String =
            call.isOperator
            ? "operator does not exist: \((types.dropLast() + [call.name] + types.suffix(1)).joined(separator: " "))"
            : "function \(call.name.drop { $0 == "_" })(\(types.joined(separator: ", "))) does not exist"
        return DialectError(.undefinedFunction, "\(subject); add explicit casts")
    }

    func apply(_ overload: Overload, to call: Call) throws -> Operand {
        let rule: Rule = overload.rule
        if case .refused(let remedy) = rule.body {
            throw DialectError.unsupported("this use of \(call.name.drop { $0 == "_" })", remedy)
        }
        let arguments: [[Operand]] = try zip(rule.parameters, overload.arguments).map {
            parameter, operands in
            guard !operands.isEmpty else {
                return [Operand(.other, text: parameter.defaultText ?? "NULL", form: .null)]
            }
            return try operands.map {
                adapts($0, to: parameter, in: call, rule)
                    ? $0 : try convert($0, to: parameter.accepted, in: overload)
            }
        }
        var overload: Overload = overload
        overload.arguments = arguments
        var result: Operand = kept(call, as: overload.resultType)
        result.isVolatile = result.isVolatile || rule.isVolatile
        if case .template(let template) = rule.body {
            cursor.usesTypes = true
            guard template.hasAggregate || call.clauses.isEmpty else {
                throw DialectError(.syntax, "\(call.name) is not an aggregate or window function")
            }
            let text: String = template.expanded(
                for: overload, clauses: call.clauses, on: cursor)
            guard text.utf8.count <= cursor.textByteCountMax else { throw Cursor.tooDeep }
            result = result.replaced(by: text, as: result.type)
            result.isNormalized = true
        } else if call.range.isEmpty {
            var converted: Call = call
            converted.arguments = Array(arguments.joined())
            result = result.replaced(by: text(of: converted, cursor.enclosed), as: result.type)
        } else {
            for operand in arguments.joined() where operand.rewritten != nil {
                cursor.usesTypes = true
                cursor.commit(operand)
            }
        }
        return result
    }

    /// Whether DuckDB converts an integer to the type of the column beside it. Without a cast, `SET n = n + 1` keeps its shortcut.
    private func adapts(
        _ operand: Operand, to parameter: Rule.Parameter, in call: Call, _ rule: Rule
    ) -> Bool {
        guard call.isOperator, case .same = rule.body, case .type(let type) = parameter.accepted,
            type.isNumber,
            call.arguments.contains(where: { $0.type.matches(type) && !$0.isLiteral })
        else { return false }
        if case .parameter = operand.form, operand.type.is(.unknown) { return type.isInteger }
        return operand.type.isInteger
    }

    private func convert(_ operand: Operand, to accepted: Rule.Accepted, in overload: Overload)
        throws -> Operand
    {
        switch accepted {
        case .any: operand
        case .type(let type): try conversions.implicit(operand, to: type)
        case .element: try conversions.unify(operand, as: overload.element)
        case .elements: try conversions.unify(operand, as: overload.element.array)
        case .printable: try conversions.explicit(operand, to: .text)
        case .output: try conversions.output(operand)
        case .outputs: try conversions.map(operand, conversions.output)
        case .json: try conversions.json(operand)
        case .jsonItem: try conversions.jsonItem(operand)
        case .nullness: operand.replaced(by: "(\(cursor.enclosed(operand)) IS NULL)", as: .bool)
        }
    }

    private func kept(_ call: Call, as type: ValueType) -> Operand {
        var result = Operand(type, call.range)
        result.isAtom = !call.isOperator
        result.isVolatile = call.arguments.contains(where: \.isVolatile)
        return result
    }

    private func text(of call: Call, _ argument: (Operand) -> String) -> String {
        var texts: [String] = call.arguments.map(argument)
        if call.isOperator {
            return "(\((texts.dropLast() + [call.name] + texts.suffix(1)).joined(separator: " ")))"
        }
        for (index, name) in call.argumentNames {
            texts[index] = "\(name.quotedName) := \(texts[index])"
        }
        return "\(call.name)(\(texts.joined(separator: ", ")))"
    }

    /// Leaves a function that PostgreSQL lacks to DuckDB, which also reports its type.
    private func describe(_ call: Call) throws -> Operand {
        let isNamedPlainly: Bool =
            call.isOperator
            || call.name.utf8.allSatisfy { $0 &- 0x61 < 26 || $0 &- 0x30 < 10 || $0 == 0x5F }
        guard cursor.describes, !cursor.readsCatalog || cursor.describesCatalog, isNamedPlainly,
            call.arguments.allSatisfy({ $0.type.duckDBName != nil })
        else { return kept(call, as: .other) }
        let probe: String = text(of: call) {
            $0.isLiteral ? cursor.enclosed($0) : "CAST(NULL AS \($0.type.duckDBName ?? ""))"
        }
        let window: String = call.clauses.suffix.isEmpty ? "" : " OVER ()"
        let outline = cursor.catalog.describe("SELECT \(probe)\(window)", isRequired: false)
        return kept(call, as: outline?.columns.first?.type ?? .other)
    }
}
