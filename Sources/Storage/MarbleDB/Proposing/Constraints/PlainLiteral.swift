import MarbleArrow
import MarbleQuery

/// A literal in a stored expression that means the same with and without DuckDB, given the type of its column.
enum PlainLiteral {
    /// Digits, with a sign and a point if the column can have them.
    case number(String)
    case string(String)
    case bool(Bool)

    /// A double holds decimals of this many digits as DuckDB converts them.
    private static let digitCountMax: Int = 15

    /// Reads the literal at a position, and advances the position past it; nil for anything else.
    init?(_ expression: RowExpression, at position: inout Int, for type: ArrowType) {
        let isNegative: Bool = expression.token(position) == .symbol("-")
        let start: Int = position + (isNegative ? 1 : 0)
        var end: Int = start + 1
        switch (expression.token(start), type) {
        case (.number(let digits)?, _):
            let text: String = (isNegative ? "-" : "") + digits
            guard Self.isPlainNumber(digits, for: type), !isNegative || Double(digits) != 0 else {
                return nil
            }
            self = .number(text)
        case _ where isNegative: return nil
        case (.string(let text)?, .utf8), (.string(let text)?, .largeUtf8): self = .string(text)
        case (.word("true")?, .bool): self = .bool(true)
        case (.word("false")?, .bool): self = .bool(false)
        case (.word("cast")?, .bool):
            // How DuckDB 1.5 prints `true` and `false`.
            end = start + 6
            let given: [RowExpression.Token?] = (start + 1..<end).map(expression.token)
            let value: String? = ["t", "f"].first {
                given == [.symbol("("), .string($0), .word("as"), .word("boolean"), .symbol(")")]
            }
            guard let value else { return nil }
            self = .bool(value == "t")
        default: return nil
        }
        position = end
    }

    private static func isPlainNumber(_ digits: String, for type: ArrowType) -> Bool {
        let parts: [Substring] = digits.split(separator: ".", omittingEmptySubsequences: false)
        guard parts.count <= 2,
            parts.allSatisfy({ !$0.isEmpty && $0.utf8.allSatisfy("0123456789".utf8.contains) })
        else { return false }
        switch type {
        case .int8, .int16, .int32, .int64, .uint8, .uint16, .uint32, .uint64:
            return Int64(digits) != nil
        case .float64, .decimal128: return parts.joined().count <= digitCountMax
        default: return false
        }
    }
}

extension ArrowField {
    /// Whether DuckDB sees the column's values as they are stored, and compares them as conditions do.
    var isPlain: Bool {
        guard extensionName == nil, !hasDeclaredTypes else { return false }
        switch type {
        case .bool, .int8, .int16, .int32, .int64, .uint8, .uint16, .uint32, .uint64, .float64,
            .utf8, .largeUtf8, .date32, .timestamp(.microsecond, _):
            return true
        // A wider one may overflow when DuckDB scales it for a comparison.
        case .decimal128(let precision, let scale): return precision <= 18 && scale >= 0
        default: return false
        }
    }
}
