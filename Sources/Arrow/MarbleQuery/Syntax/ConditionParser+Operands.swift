/// What conditions are about: columns, values, and functions of them.
extension ConditionParser {
    mutating func operand() throws(QueryError) -> ConditionSyntax {
        let offset = token.range.lowerBound
        let kind: ConditionSyntax.Kind
        switch token.kind {
        case .leftParenthesis: return try group()
        case .word(let word): return try named(word)
        case .name(let name): return try column(name, isQuoted: true)
        case .parameter(let number): kind = .parameter(number)
        case .text(let text): kind = .literal(.text(text))
        case .number(let digits): kind = .literal(.number(digits))
        case .bytes(let bytes): kind = .literal(.bytes(bytes))
        case .keyword(.null): kind = .literal(.null)
        case .keyword(.true): kind = .literal(.bool(true))
        case .keyword(.false): kind = .literal(.bool(false))
        case .plus, .minus:
            guard case .number(let digits) = following else {
                throw unexpected(wanted: "a sign is allowed only before a number")
            }
            kind = .literal(.number(token.kind == .minus ? "-" + digits : digits))
            advance()
        case .keyword(.not): throw unexpected(wanted: "put not and its operand in parentheses")
        case .keyword(let word) where word != .and && word != .or:
            throw unexpected(
                wanted: "write a column of that name in double quotes: \"\(word.rawValue)\"")
        default: throw unexpected(wanted: "a column or a value is missing")
        }
        advance()
        return ConditionSyntax(kind, at: offset)
    }

    /// A column, unless the word belongs to a function or to the text behind it.
    private mutating func named(_ word: String) throws(QueryError) -> ConditionSyntax {
        let offset = token.range.lowerBound
        let name = word.lowercased()
        switch following {
        case .leftParenthesis:
            guard let match = TextMatch(rawValue: name) else {
                throw text.error(
                    at: offset,
                    "there is no function \(word.shortened); there are: "
                        + TextMatch.allCases.map(\.rawValue).joined(separator: ", "))
            }
            advance()
            advance()
            let subject = try operand()
            try expect(.comma, "\(name) takes a column and a string: \(name)(column, 'text')")
            let part = try operand()
            try expect(.rightParenthesis, "\(name) takes two arguments, followed by )")
            return ConditionSyntax(.match(match, subject, part), at: offset)
        case .word where name == "timestamp":
            advance()
            guard take(word: "with") || take(word: "without"), take(word: "time"),
                take(word: "zone"), case .text(let moment) = token.kind
            else { throw unexpected(wanted: "write timestamp '2026-01-31 12:00:00'") }
            advance()
            return ConditionSyntax(.literal(.timestamp(moment)), at: offset)
        case .text(let value):
            let literal: LiteralSyntax
            switch name {
            case "date": literal = .date(value)
            case "time": literal = .time(value)
            case "timestamp", "timestamptz": literal = .timestamp(value)
            case "interval":
                throw text.error(
                    at: offset, "write a duration as a plain string, such as '90 s'")
            default:
                throw text.error(
                    at: offset,
                    "a string may be prefixed with date, time, timestamp or x, not \(word.shortened)"
                )
            }
            advance()
            advance()
            return ConditionSyntax(.literal(literal), at: offset)
        default: return try column(word, isQuoted: false)
        }
    }

    private mutating func column(
        _ name: String, isQuoted: Bool
    ) throws(QueryError) -> ConditionSyntax {
        let offset = token.range.lowerBound
        advance()
        guard token.kind != .point else {
            throw text.error(
                at: token.range.lowerBound,
                "a condition can't refer to struct fields or table names; "
                    + "put a column name that contains a dot in double quotes")
        }
        return ConditionSyntax(.column(name: name, isQuoted: isQuoted), at: offset)
    }
}
