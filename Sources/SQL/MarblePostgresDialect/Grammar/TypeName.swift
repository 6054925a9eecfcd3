/// A type as a cast or a column's definition writes it.
struct TypeName {
    private(set) var type: ValueType
    /// This is PostgreSQL's own name of the type, which also labels a cast.
    private(set) var label: String
    private(set) var modifiers: [Int] = []
    private(set) var modifierRange: Range<Int> = 0..<0
    private(set) var range: Range<Int>
    /// Whether an interval is restricted to some fields, as in `interval day`.
    private(set) var hasFields: Bool = false

    static let intervalFields: Set<String> = Set(
        Keywords.words(
            "year month day hour minute second week quarter decade millisecond microsecond"
        ).flatMap { [$0, $0 + "s"] })

    init(on cursor: Cursor) throws {
        let start: Int = cursor.position
        cursor.take("pg_catalog", ".")
        guard var name = cursor.tokens.name(cursor.position) else { throw cursor.unexpected }
        cursor.position += 1
        while cursor.take(".") { name += "." + (try cursor.name()) }
        if cursor.take("varying") { name = name == "bit" ? "varbit" : "varchar" }
        cursor.take("precision")
        while name == "interval", Self.intervalFields.contains(cursor.key) || cursor.key == "to" {
            (hasFields, cursor.position) = (true, cursor.position + 1)
        }
        if cursor.key == "(" {
            modifierRange = cursor.position..<cursor.tokens.after(cursor.position)
            modifiers = (cursor.position..<cursor.tokens.after(cursor.position)).compactMap {
                Int(cursor.tokens.written($0))
            }
            cursor.skip()
        }
        if modifiers.isEmpty, name == "char" || name == "character" {
            modifiers = [1]
        }
        if cursor.take("with", "time", "zone") { name += "tz" }
        cursor.take("without", "time", "zone")
        if name == "float", modifiers.first ?? 53 <= 24 { name = "float4" }
        type = ValueType(named: name)
        if type.base == .numeric, !modifiers.isEmpty {
            type = ValueType(.numeric, scale: min(modifiers.dropFirst().first ?? 0, 38))
        }
        label =
            switch type.base {
            case .text: name.hasPrefix("char") ? "bpchar" : name
            case .other: String(name.split(separator: ".").last ?? "")
            default: type.base.rawValue
            }
        while cursor.key == "[" || cursor.key == "array" && cursor.peek() != "[" {
            type = type.array
            cursor.skip()
        }
        range = start..<cursor.position
    }

    /// Translates a cast to this type, which covers some tokens.
    func cast(_ operand: Operand, in whole: Range<Int>, on cursor: Cursor) throws -> Operand {
        var result: Operand = operand
        (result.type, result.range, result.form) = (type, whole, .computed)
        (result.isAtom, result.filterForms) = (true, [])
        if operand.label == nil || operand.hasWeakLabel {
            (result.label, result.hasWeakLabel) = (label, true)
        }
        // A cast keeps a literal constant, and a parameter simple.
        switch operand.form {
        case .string where operand.type.is(.unknown), .null, .parameter: result.form = operand.form
        case .array(let items) where type.isArray && items.allSatisfy({ $0.string != nil }):
            if type.base == .text { result.form = operand.form }
        default: break
        }
        guard cursor.isWhole, let new = try converted(operand, on: cursor) else { return result }
        cursor.usesTypes = true
        (result.type, result.rewritten) = (new.type, cursor.enclosed(new))
        result.form = new.isLiteral ? new.form : .computed
        return cursor.commit(result)
    }

    /// Returns nil if the written cast can stay.
    private func converted(_ operand: Operand, on cursor: Cursor) throws -> Operand? {
        let (conversions, call) = (Conversions(cursor: cursor), Calls(cursor: cursor))
        if hasFields {
            throw DialectError.unsupported("a cast to some fields of an interval", "use date_trunc")
        }
        if label == "bit" || label == "varbit", operand.type.isInteger {
            throw DialectError.unsupported("a cast of an integer to bits", "use to_hex")
        }
        if label == "name", !type.isArray { return try conversions.explicit(operand, to: type) }
        guard let modifier = modifiers.first else {
            if type.base == .numeric, operand.type.base == .other { return nil }
            // DuckDB's cast of a parameter gives it the type.
            if case .parameter = operand.form, operand.type.is(.unknown) { return nil }
            guard !type.is(.other) else { return nil }
            return try conversions.special(operand, to: type)
                ?? (type.base == .numeric ? conversions.explicit(operand, to: type) : nil)
        }
        let digits = Operand(ValueType(.int4), text: "\(modifier)", form: .number("\(modifier)"))
        if type.is(.text) {
            guard label != "bpchar" || modifier == 1 else {
                throw DialectError.unsupported("a cast to char(n)", "use varchar(n) or rpad")
            }
            return try call("left", conversions.explicit(operand, to: type), digits)
        }
        if type.is(.timestamp, .timestamptz, .time, .interval) {
            return try call("_round_seconds", conversions.explicit(operand, to: type), digits)
        }
        guard type.is(.numeric), operand.type.is(.float4, .float8, .json, .jsonb) else {
            return nil
        }
        let exact: Operand = try conversions.explicit(operand, to: .openNumeric)
        return Operand(type, text: "CAST(\(cursor.sql(exact)) AS \(cursor.draft.text(range)))")
    }
}
