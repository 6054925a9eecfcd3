/// Reads the operators of an expression with PostgreSQL's precedence, and translates them.
struct ExpressionReader {
    enum Precedence: Int, Comparable {
        case or, and, not, `is`, comparison, membership, other, sum, product, power, zone, sign

        static func < (left: Self, right: Self) -> Bool { left.rawValue < right.rawValue }
        var next: Precedence { Precedence(rawValue: rawValue + 1) ?? self }
    }

    let cursor: Cursor
    let scope: Scope

    /// DuckDB refuses deeper expressions, and each operator of a chain may copy the text before it.
    private static let chainLengthMax: Int = 1000
    private static let memberships: Set<String> = ["between", "in", "like", "ilike", "similar"]

    private var comparisons: Comparisons { Comparisons(cursor: cursor) }
    private var calls: Calls { Calls(cursor: cursor) }

    func read(_ minimum: Precedence = .or) throws -> Operand {
        try cursor.nested {
            var left: Operand = try prefixed()
            var length: Int = 0
            while let precedence = nextPrecedence, precedence >= minimum {
                left = try continuing(left, at: precedence)
                length += 1
                guard length <= Self.chainLengthMax else { throw Cursor.tooDeep }
            }
            return left
        }
    }

    /// Reads the condition of `WHERE`, `ON` or `HAVING`.
    func readFilter() throws {
        for (range, text) in try read().filterForms { cursor.draft.replace(range, with: text) }
    }

    private var nextPrecedence: Precedence? {
        switch cursor.kind {
        case .operator:
            switch cursor.key {
            case "+", "-": .sum
            case "*", "/", "%", "//": .product
            case "^", "**": .power
            default: Comparisons.signs.contains(cursor.key) ? .comparison : .other
            }
        case .word:
            switch cursor.key {
            case "or": .or
            case "and": .and
            case "is", "isnull", "notnull": .is
            case "not": Self.memberships.contains(cursor.peek()) ? .membership : nil
            case "overlaps": .membership
            case "operator": cursor.peek() == "(" ? .other : nil
            case "at": cursor.peek() == "time" ? .zone : nil
            case "collate": .zone
            default: Self.memberships.contains(cursor.key) ? .membership : nil
            }
        default: nil
        }
    }

    private func prefixed() throws -> Operand {
        let (start, sign): (Int, String) = (cursor.position, cursor.key)
        if cursor.take("not") {
            let operand: Operand = try read(.not)
            return comparisons.condition(start..<cursor.position, of: [operand])
        }
        let primaries = PrimaryReader(cursor: cursor, scope: scope)
        let isNumber: Bool =
            sign == "-" && cursor.tokens[start + 1].kind == .number && cursor.peek(2) != "::"
        guard cursor.kind == .operator, !isNumber else { return try primaries.read() }
        cursor.position += 1
        let operand: Operand = try read(sign == "-" || sign == "+" ? .sign : .other.next)
        return try calls.translate(
            Call(name: sign, arguments: [operand], range: start..<cursor.position, isOperator: true)
        )
    }

    private func continuing(_ left: Operand, at precedence: Precedence) throws -> Operand {
        let start: Int = left.range.lowerBound
        switch precedence {
        case .or, .and:
            var (terms, word): ([Operand], String) = ([left], cursor.key)
            while cursor.take(word) { terms.append(try read(precedence.next)) }
            var result: Operand = comparisons.condition(start..<cursor.position, of: terms)
            result.filterForms = terms.flatMap(\.filterForms)
            return result
        case .is: return try test(left)
        case .membership: return try membership(left)
        case .zone where cursor.take("collate"):
            let keyword: Int = cursor.position - 1
            // Strings are ordered by their bytes anyway.
            if ["C", "POSIX", "default"].contains(try cursor.dottedName().last), cursor.isWhole {
                cursor.draft.replace(keyword..<cursor.position, with: "")
            }
            var result: Operand = left
            (result.range, result.form, result.isAtom) = (start..<cursor.position, .computed, false)
            return result
        case .zone:
            guard cursor.take("at", "time", "zone") else { throw cursor.unexpected }
            let zone: Operand = try read(.sign)
            var result: Operand = try calls.translate(
                Call(name: "timezone", arguments: [zone, left], range: start..<cursor.position))
            (result.label, result.isAtom) = ("timezone", cursor.isWhole)
            return result
        default:
            var sign: String = cursor.key
            cursor.position += 1
            if sign == "operator" {
                sign = cursor.tokens.key(cursor.tokens.after(cursor.position) - 2)
                cursor.skip()
            }
            return try binary(left, sign, rightAt: precedence.next)
        }
    }

    /// Reads what follows an operator.
    private func binary(_ left: Operand, _ sign: String, rightAt precedence: Precedence) throws
        -> Operand
    {
        if let result = try quantified(left, sign) { return result }
        let right: Operand = try read(precedence)
        let range: Range<Int> = left.range.lowerBound..<cursor.position
        guard !Comparisons.signs.contains(sign) else {
            return try comparisons.compare(left, sign, right, in: range)
        }
        let result: Operand = try calls.translate(
            Call(name: sign, arguments: [left, right], range: range, isOperator: true))
        if sign == "->", left.type.is(.other), right.isLiteral { cursor.lacksTypes = true }
        // DuckDB's arrow binds less tightly than a condition, because it also begins a lambda.
        guard sign == "->", !result.isAtom, left.type.is(.json, .jsonb),
            !cursor.isAt("||", "+", "-", "*", "/"),
            cursor.isWhole || !cursor.isAt("&", "|", "<<", ">>")
        else { return result }
        return cursor.commit(result.replaced(by: cursor.enclosed(result), as: result.type))
    }

    /// Reads `ANY (…)` or `ALL (…)`, if that follows.
    private func quantified(_ left: Operand, _ sign: String) throws -> Operand? {
        guard cursor.isAt("any", "some", "all"), cursor.peek() == "(" else { return nil }
        let isAll: Bool = cursor.key == "all"
        cursor.position += 1
        if cursor.beginsQuery(at: cursor.position + 1) { return try comparingWithQuery(left) }
        let array: Operand = try cursor.parenthesized { try read() }
        return try comparisons.quantify(
            left, sign, array, isAll: isAll, in: left.range.lowerBound..<cursor.position)
    }

    private func comparingWithQuery(_ left: Operand) throws -> Operand {
        let columns: [OutputColumn]? = try QueryReader(cursor: cursor, outer: scope).subquery(
            namesColumns: false)
        let range: Range<Int> = left.range.lowerBound..<cursor.position
        guard let column = columns?.first, columns?.count == 1, cursor.isWhole else {
            return comparisons.condition(range, of: [left])
        }
        guard !column.type.is(.json, .jsonb) else {
            throw DialectError.unsupported(
                "a comparison of jsonb with the rows of a subquery", "use EXISTS")
        }
        return try comparisons.keep([left] + column.sources, in: range)
    }

    private func test(_ left: Operand) throws -> Operand {
        var range: Range<Int> { left.range.lowerBound..<cursor.position }
        var isNegated: Bool = cursor.take("notnull")
        if !isNegated, !cursor.take("isnull") {
            try cursor.expect("is")
            isNegated = cursor.take("not")
            if cursor.take("distinct", "from") {
                let right: Operand = try read(.comparison)
                return try comparisons.keep([left, right], in: range)
            }
            guard cursor.take("null") else {
                guard cursor.isAt("true", "false", "unknown") else { throw cursor.unexpected }
                cursor.position += 1
                return comparisons.condition(range, of: [left])
            }
        }
        let text: String? = left.fields.flatMap { cursor.isWhole ? $0 : nil }?
            .map { "\(cursor.enclosed($0)) IS \(isNegated ? "NOT " : "")NULL" }
            .joined(separator: " AND ")
        return comparisons.condition(range, of: [left], text: text)
    }

    private func membership(_ left: Operand) throws -> Operand {
        var range: Range<Int> { left.range.lowerBound..<cursor.position }
        let negation: String = cursor.take("not") ? "NOT " : ""
        let word: String = cursor.key
        cursor.position += 1
        switch word {
        case "between": return try between(left, negation)
        case "in":
            if cursor.key == "(", cursor.beginsQuery(at: cursor.position + 1) {
                return try comparingWithQuery(left)
            }
            let items: [Operand] = try cursor.parenthesized { try cursor.list { try read() } }
            guard left.fields != nil, cursor.isWhole else {
                return try comparisons.keep([left] + items, in: range)
            }
            let tests: [String] = try items.map { "(\(try comparisons.text(left, "=", $0)))" }
            return comparisons.condition(
                range, of: [left] + items, text: "\(negation)(\(tests.joined(separator: " OR ")))")
        case "overlaps":
            let right: Operand = try read(.other)
            guard let lefts = left.fields, let rights = right.fields else {
                throw cursor.unexpected
            }
            var result: Operand = try calls.translate(
                Call(name: word, arguments: lefts + rights, range: range))
            (result.label, result.hasWeakLabel) = (word, false)
            return result
        default:
            if word == "similar" { try cursor.expect("to") }
            let sign: String = (negation.isEmpty ? "~~" : "!~~") + (word == "ilike" ? "*" : "")
            if word != "similar", let result = try quantified(left, sign) { return result }
            var operands: [Operand] = [left, try read(.other)]
            if cursor.take("escape") { operands.append(try read(.other)) }
            guard word == "similar", cursor.isWhole else {
                return comparisons.condition(range, of: operands)
            }
            let test: Operand = try calls.create(Call(name: "_similar_to", arguments: operands))
            return comparisons.condition(range, of: operands, text: negation + cursor.sql(test))
        }
    }

    private func between(_ value: Operand, _ negation: String) throws -> Operand {
        let isSymmetric: Bool = cursor.take("symmetric")
        if cursor.key == "asymmetric" {
            cursor.draft.replace(cursor.position, with: "")
            cursor.position += 1
        }
        let low: Operand = try read(.other)
        try cursor.expect("and")
        let high: Operand = try read(.other)
        let range: Range<Int> = value.range.lowerBound..<cursor.position
        guard isSymmetric || value.fields != nil && cursor.isWhole else {
            return try comparisons.keep([value, low, high], in: range, isOrdering: true)
        }
        let tests: [String] = try ([(low, high)] + (isSymmetric ? [(high, low)] : [])).map {
            "(\(try comparisons.text(value, ">=", $0))) AND (\(try comparisons.text(value, "<=", $1)))"
        }
        return comparisons.condition(
            range, of: [value, low, high], text: "\(negation)(\(tests.joined(separator: " OR ")))")
    }
}
