/// Translates comparisons. Most stay as they are, so that scans, lookups and views still recognize them.
struct Comparisons {
    let cursor: Cursor

    static let signs: Set<String> = ["=", "<>", "!=", "<", "<=", ">", ">=", "=="]
    /// DuckDB accepts these before `ANY` and `ALL` too.
    private static let regexSigns: Set<String> = ["~", "~*", "!~", "!~*"]

    private static let orderings: Set<String> = ["<", "<=", ">", ">="]

    private var conversions: Conversions { Conversions(cursor: cursor) }
    private var call: Calls { Calls(cursor: cursor) }

    /// Returns operands that DuckDB compares with each other as PostgreSQL compares the given ones.
    func comparable(_ operands: [Operand], isOrdering: Bool = false) throws -> [Operand] {
        guard cursor.isWhole, let type = ValueType.common(operands.lazy.map(\.type)) else {
            return operands
        }
        // PostgreSQL compares a `real` with other numbers in double precision.
        let isWidened: Bool =
            type.is(.float4) && operands.contains { !$0.type.is(.float4, .unknown) }
        return try operands.map { operand in
            if type.is(.json, .jsonb) {
                cursor.usesTypes = true
                return try conversions.ordered(conversions.implicit(operand, to: type))
            }
            if isWidened { return try conversions.implicit(operand, to: ValueType(.float8)) }
            guard let text = operand.string, operand.type.is(.unknown) else { return operand }
            // DuckDB would round the string to the other operand's scale.
            // It would also order an enum and a string like two strings.
            if type.is(.numeric) || type.isInteger && Int64(text) == nil
                || isOrdering && type.enumeration != nil
            {
                return try conversions.implicit(operand, to: type)
            }
            return try conversions.respelled(operand, as: type)
        }
    }

    /// Commits the operands of a construct that compares them.
    func keep(_ operands: [Operand], in range: Range<Int>, isOrdering: Bool = false) throws
        -> Operand
    {
        for operand in try comparable(operands, isOrdering: isOrdering) { cursor.commit(operand) }
        return condition(range, of: operands)
    }

    func condition(_ range: Range<Int>, of operands: [Operand], text: String? = nil) -> Operand {
        var result = Operand(.bool, range)
        (result.isAtom, result.isVolatile) = (false, operands.contains(where: \.isVolatile))
        return text.map { cursor.commit(result.replaced(by: "(\($0))", as: .bool)) } ?? result
    }

    func compare(_ left: Operand, _ sign: String, _ right: Operand, in range: Range<Int>) throws
        -> Operand
    {
        guard cursor.isWhole, left.fields != nil, right.fields != nil else {
            return try keep([left, right], in: range, isOrdering: Self.orderings.contains(sign))
        }
        return condition(range, of: [left, right], text: try text(left, sign, right))
    }

    /// DuckDB orders the nulls in a row like values, so rows are compared field by field.
    func text(_ left: Operand, _ sign: String, _ right: Operand) throws -> String {
        try cursor.spend()
        guard let lefts = left.fields, let rights = right.fields else {
            let pair: [Operand] = try comparable(
                [left, right], isOrdering: Self.orderings.contains(sign))
            return "\(cursor.enclosed(pair[0])) \(sign) \(cursor.enclosed(pair[1]))"
        }
        guard lefts.count == rights.count, !lefts.isEmpty else {
            throw DialectError(.syntax, "unequal number of entries in row expressions")
        }
        let pairs: [(Operand, Operand)] = Array(zip(lefts, rights))
        guard Self.orderings.contains(sign) else {
            return try pairs.map { "(\(try text($0, sign, $1)))" }
                .joined(separator: sign == "=" || sign == "==" ? " AND " : " OR ")
        }
        let last: (Operand, Operand) = pairs[pairs.count - 1]
        // A null in an earlier field makes the result null, whatever follows.
        let ties: [String] = try pairs.dropLast().map { "CASE WHEN \(try text($0, "=", $1)) THEN " }
        let decisions: [String] = try pairs.dropLast().reversed().map {
            " ELSE \(try text($0, String(sign.prefix(1)), $1)) END"
        }
        return try ties.joined() + text(last.0, sign, last.1) + decisions.joined()
    }

    /// Translates `left sign ANY (array)`, or the same with `ALL`.
    func quantify(
        _ left: Operand, _ sign: String, _ array: Operand, isAll: Bool, in range: Range<Int>
    ) throws -> Operand {
        let operands: [Operand] = [left, array]
        let isComparison: Bool = Self.signs.contains(sign)
        let isAddition: Bool = !isComparison && !Self.regexSigns.contains(sign)
        if isAddition, operands.contains(where: { $0.type.is(.other) }) {
            cursor.lacksTypes = true
        }
        guard array.type.isArray || array.type.is(.unknown), cursor.isWhole || isAddition else {
            return condition(range, of: operands)
        }
        cursor.usesTypes = true
        let isMembership: Bool = isAll ? sign == "<>" || sign == "!=" : sign == "="
        let negation: String = isAll ? "NOT " : ""
        if isMembership, case .array(let items) = array.form, !items.isEmpty {
            let texts: [String] = try comparable([left] + items).map(cursor.enclosed)
            return condition(
                range, of: operands,
                text: "\(texts[0]) \(negation)IN (\(texts.dropFirst().joined(separator: ", ")))")
        }
        let written: String = cursor.draft.text(range)
        let element: ValueType = left.type.is(.unknown) ? .text : left.type
        if array.type.is(.unknown), element.is(.other) { return condition(range, of: operands) }
        let array: Operand =
            array.type.isArray ? array : try conversions.implicit(array, to: element.array)
        if isMembership, !element.is(.json, .jsonb), !array.type.element.is(.json, .jsonb) {
            let test: String = cursor.sql(try call("_equals_any", left, array))
            var result: Operand = condition(range, of: operands, text: negation + test)
            // Scans and lookups recognize the written form, which only mistakes null for false.
            if !isAll, array.isSimple || operands[1].isSimple, left.isSimple, !left.isLiteral {
                result.filterForms = [(range, written)]
            }
            return result
        }
        let results: Operand = try conversions.map(array) { item in
            isComparison
                ? Operand(.bool, text: "(\(try text(left, sign, item)))")
                : try call.create(Call(name: sign, arguments: [left, item], isOperator: true))
        }
        return condition(
            range, of: operands, text: cursor.sql(try call(isAll ? "_all" : "_any", results)))
    }
}
