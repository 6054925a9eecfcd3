import MarbleArrow

extension ConditionSyntax: CustomStringConvertible {
    /// The condition in one form of writing, with parentheses wherever something consists of parts.
    var description: String {
        switch kind {
        case .column(let name, let isQuoted): isQuoted ? Self.quoted(name, "\"") : name
        case .literal(let literal): literal.description
        case .parameter(let number): "$\(number)"
        case .not(let condition): "not \(condition.operand)"
        case .all(let conditions): conditions.map(\.operand).joined(separator: " and ")
        case .any(let conditions): conditions.map(\.operand).joined(separator: " or ")
        case .comparison(let left, let orders, let right):
            "\(left.operand) \(orders) \(right.operand)"
        case .isNull(let operand): "\(operand.operand) is null"
        case .isTruth(let condition, let truth): "\(condition.operand) is \(truth)"
        case .isNotDistinct(let left, let right):
            "\(left.operand) is not distinct from \(right.operand)"
        case .isIn(let operand, let items):
            "\(operand.operand) in (\(items.map(\.operand).joined(separator: ", ")))"
        case .between(let operand, let lower, let upper):
            "\(operand.operand) between \(lower.operand) and \(upper.operand)"
        case .like(let operand, let pattern, let escape, let ignoresCase):
            "\(operand.operand) \(ignoresCase ? "ilike" : "like") \(pattern.operand)"
                + (escape.map { " escape \($0.operand)" } ?? "")
        case .match(let match, let operand, let part):
            "\(match.rawValue)(\(operand.operand), \(part.operand))"
        }
    }

    /// The same as a part of something else.
    private var operand: String {
        switch kind {
        case .column, .literal, .parameter, .match: description
        default: "(\(description))"
        }
    }

    /// A text or name in quotes, those inside of it doubled.
    static func quoted(_ text: String, _ quote: Character) -> String {
        var quoted = String(quote)
        for scalar in text.unicodeScalars {
            quoted.unicodeScalars.append(scalar)
            if Character(scalar) == quote { quoted.append(quote) }
        }
        quoted.append(quote)
        return quoted
    }
}

extension LiteralSyntax: CustomStringConvertible {
    /// The value as SQL writes it.
    var description: String {
        switch self {
        case .null: "null"
        case .bool(let value): "\(value)"
        case .number(let digits): digits
        case .text(let text): ConditionSyntax.quoted(text, "'")
        case .bytes(let bytes): "x'\(BinaryText.hexadecimal(bytes))'"
        case .date(let text): "date \(ConditionSyntax.quoted(text, "'"))"
        case .time(let text): "time \(ConditionSyntax.quoted(text, "'"))"
        case .timestamp(let text): "timestamp \(ConditionSyntax.quoted(text, "'"))"
        }
    }
}
