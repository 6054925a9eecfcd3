import MarbleArrow
import MarbleQuery

/// Translates a `CHECK` expression into a condition that needs no DuckDB, where both mean exactly the same: comparisons of columns
/// with literals of their kind or with columns of their type, and null tests, combined with `AND`, `OR` and `NOT`.
struct SimpleCheck {
    private let expression: RowExpression
    private let schema: ArrowSchema
    private var position: Int = 0

    private static let depthMax: Int = 32

    /// The condition that the violating rows meet; nil if DuckDB has to find them.
    ///
    /// - Parameter schema: the check's columns.
    static func violation(of check: TableCheck, schema: ArrowSchema) -> RowCondition? {
        guard let expression = try? RowExpression(check.expression) else { return nil }
        var reader = SimpleCheck(expression: expression, schema: schema)
        guard let text = reader.takeCondition(depth: 0), expression.token(reader.position) == nil
        else { return nil }
        return try? RowCondition("not (\(text))", schema: schema)
    }

    private mutating func take(_ token: RowExpression.Token) -> Bool {
        guard expression.token(position) == token else { return false }
        position += 1
        return true
    }

    /// Both languages have the same precedence, so the operators stay in their places.
    private mutating func takeCondition(depth: Int) -> String? {
        guard depth < Self.depthMax else { return nil }
        var text: String = ""
        while true {
            while take(.word("not")) { text += "not " }
            if take(.symbol("(")) {
                guard let inner = takeCondition(depth: depth + 1), take(.symbol(")")) else {
                    return nil
                }
                text += "(\(inner))"
            } else {
                guard let test = takeTest() else { return nil }
                text += test
            }
            guard let word = ["and", "or"].first(where: { take(.word($0)) }) else { return text }
            text += " \(word) "
        }
    }

    private mutating func takeTest() -> String? {
        guard let field = takeColumn() else { return nil }
        let name: String = RowExpression.quoted(field.name)
        if let comparison = takeComparison() {
            guard let other = takeColumn() else {
                return takeLiteral(for: field).map { "\(name) \(comparison) \($0)" }
            }
            return other.type == field.type
                ? "\(name) \(comparison) \(RowExpression.quoted(other.name))" : nil
        }
        if take(.word("is")) {
            let negation: String = take(.word("not")) ? "not " : ""
            return take(.word("null")) ? "\(name) is \(negation)null" : nil
        }
        let negation: String = take(.word("not")) ? "not " : ""
        if take(.word("between")) {
            guard let low = takeLiteral(for: field), take(.word("and")),
                let high = takeLiteral(for: field)
            else { return nil }
            return "\(name) \(negation)between \(low) and \(high)"
        }
        guard take(.word("in")) else { return field.type == .bool && negation.isEmpty ? name : nil }
        guard take(.symbol("(")) else { return nil }
        var values: [String] = []
        repeat {
            guard let value = takeLiteral(for: field) else { return nil }
            values.append(value)
        } while take(.symbol(","))
        return take(.symbol(")"))
            ? "\(name) \(negation)in (\(values.joined(separator: ", ")))" : nil
    }

    private mutating func takeComparison() -> String? {
        if take(.symbol("<")) { return take(.symbol("=")) ? "<=" : take(.symbol(">")) ? "<>" : "<" }
        if take(.symbol(">")) { return take(.symbol("=")) ? ">=" : ">" }
        if take(.symbol("=")) { return "=" }
        guard expression.token(position + 1) == .symbol("="), take(.symbol("!")) else { return nil }
        position += 1
        return "<>"
    }

    private mutating func takeColumn() -> ArrowField? {
        guard let name = expression.column(at: position, among: schema.fields.map(\.name)),
            let field = schema.index(of: name).map({ schema.fields[$0] }), field.isPlain
        else { return nil }
        position += 1
        return field
    }

    private mutating func takeLiteral(for field: ArrowField) -> String? {
        switch PlainLiteral(expression, at: &position, for: field.type) {
        case .number(let text)?: text
        case .string(let text)?: RowExpression.quoted(text, by: "'")
        case .bool(let value)?: "\(value)"
        case nil: nil
        }
    }
}
