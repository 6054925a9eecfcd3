/// A value as it stands in a statement.
package enum SQLLiteral: Sendable, Equatable {
    case null
    case bool(Bool)
    case integer(Int64)
    /// With a point.
    case number(Double)
    case text(String)
    /// By its position among the parameters.
    case parameter(Int)
}

/// Reads what is so simple that its meaning needs no parser.
struct SQLLiteralReader {
    private let tokens: SQLTokens
    private var position: Int
    private var end: Int
    /// How many `?` precede the position.
    var parameterCount: Int = 0
    /// How `?` and `$1` combine is left to DuckDB.
    private var hasNumberedParameter = false

    init(_ tokens: SQLTokens, _ range: Range<Int>? = nil) {
        self.tokens = tokens
        position = range?.lowerBound ?? 0
        end = range?.upperBound ?? tokens.tokens.count
    }

    /// Wider rows are left to DuckDB.
    private static let rowWidthMax: Int = 1 << 16
    /// Words that are no names, though they stand where one may.
    private static let keywords: Set = [
        "ALL", "AND", "ANY", "AS", "CASE", "CAST", "CURRENT_DATE", "CURRENT_TIMESTAMP", "DISTINCT",
        "FALSE", "FROM", "NOT", "NULL", "SELECT", "TRUE", "WHERE",
    ]

    var isAtEnd: Bool { position == end && !tokens.isUnbalanced }

    private var kind: SQLTokens.Kind? { position < end ? tokens.kind(position) : nil }

    /// Continues with a later part of the statement.
    mutating func move(to part: SQLText) {
        (position, end) = (part.range.lowerBound, part.range.upperBound)
    }

    /// Steps over a word or a symbol.
    mutating func take(_ text: String) -> Bool {
        guard position < end, tokens.isSpelled(position, text) else { return false }
        position += 1
        return true
    }

    mutating func takeName() -> String? {
        guard position < end, let name = tokens.name(position) else { return nil }
        if let word = tokens.word(position),
            Self.keywords.contains(word) || word.first?.isNumber != false
        {
            return nil
        }
        position += 1
        return name
    }

    /// A table's name, and steps over the alias that `SQLResolvedText` gives it.
    mutating func takeTable() -> String? {
        guard let table = takeName() else { return nil }
        guard take("AS") else { return table }
        guard case .name? = kind else { return nil }
        position += 1
        return table
    }

    mutating func takeLiteral() -> SQLLiteral? {
        if let number = takeParameterNumber() {
            hasNumberedParameter = true
            return parameterCount > 0 ? nil : .parameter(number - 1)
        }
        if take("?") {
            parameterCount += 1
            return hasNumberedParameter ? nil : .parameter(parameterCount - 1)
        }
        let start = position
        let isNegative = take("-")
        defer { if position == start + (isNegative ? 1 : 0) { position = start } }
        guard let kind else { return nil }
        switch kind {
        case .word("NULL") where !isNegative:
            position += 1
            return .null
        case .word("TRUE") where !isNegative, .word("FALSE") where !isNegative:
            position += 1
            return .bool(kind == .word("TRUE"))
        case .word(let digits) where Self.isNumber(digits):
            position += 1
            let sign = isNegative ? "-" : ""
            guard take(".") else { return Int64(sign + digits).map { .integer($0) } }
            guard case .word(let fraction)? = self.kind, Self.isNumber(fraction),
                digits.count + fraction.count <= 15,
                tokens.text(position - 2..<position + 1) == "\(digits).\(fraction)"
            else { return nil }
            position += 1
            // It is a decimal, which has no negative zero.
            return Double("\(sign)\(digits).\(fraction)").map { .number($0 == 0 ? 0 : $0) }
        case .text where !isNegative:
            guard let text = tokens.string(position) else { return nil }
            position += 1
            return .text(text)
        default: return nil
        }
    }

    /// The number of a parameter such as `$1` or `?1`.
    private mutating func takeParameterNumber() -> Int? {
        let length = tokens.isSymbol(position, "?") ? 2 : 1
        guard tokens.isText(position) || length == 2, position + length <= end,
            length == 2 || tokens.parameter(position) != nil,
            let number = Int(tokens.text(position..<position + length).dropFirst()), number > 0
        else { return nil }
        position += length
        return number
    }

    private static func isNumber(_ word: String) -> Bool {
        !word.isEmpty
            && word.utf8.allSatisfy { (UInt8(ascii: "0")...UInt8(ascii: "9")).contains($0) }
    }

    /// Steps over `=`, `<`, `<=`, `>` or `>=`, and returns it.
    mutating func takeSign() -> String? {
        guard let sign = ["=", "<", ">"].first(where: { take($0) }) else { return nil }
        guard sign != "=", position < end, tokens.text(position - 1..<position + 1) == sign + "="
        else { return sign }
        position += 1
        return sign + "="
    }

    /// A whole condition of the form `name = literal AND …`.
    mutating func takeCondition() -> [(column: String, value: SQLLiteral)]? {
        var values: [(column: String, value: SQLLiteral)] = []
        repeat {
            guard let column = takeName(), take("="), let value = takeLiteral() else { return nil }
            values.append((column, value))
        } while take("AND")
        return isAtEnd ? values : nil
    }

    /// One row of `VALUES`, if each value is a literal.
    mutating func takeRow() -> [SQLLiteral]? {
        guard take("(") else { return nil }
        var row: [SQLLiteral] = []
        repeat {
            guard row.count < Self.rowWidthMax, let value = takeLiteral() else { return nil }
            row.append(value)
        } while take(",")
        return take(")") ? row : nil
    }
}
