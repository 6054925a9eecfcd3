/// A date or timestamp before or after all others.
///
/// Arrow has no such values. As in DuckDB, the greatest number that a type stores means `infinity`, and its negation means
/// `-infinity`, whatever the unit.
package enum InfiniteTime: Sendable {
    case negative, positive

    /// Nil for a finite value, and for a type that is neither a date nor a timestamp.
    package init?(_ value: Int64, of type: ArrowType) {
        guard let limit = Self.limit(of: type), value == limit || value == -limit else {
            return nil
        }
        self = value < 0 ? .negative : .positive
    }

    /// Recognizes `infinity`, `+infinity` and `-infinity`, in any case.
    package init?(_ text: some Collection<UInt8>) {
        let isNegative = text.first == UInt8(ascii: "-")
        let word = text.dropFirst(isNegative || text.first == UInt8(ascii: "+") ? 1 : 0)
        guard word.elementsEqual("infinity".utf8, by: { $0 | 0x20 == $1 }) else { return nil }
        self = isNegative ? .negative : .positive
    }

    /// The spelling of PostgreSQL and DuckDB.
    package var text: String { self == .negative ? "-infinity" : "infinity" }

    /// The stored number; nil for a type that is neither a date nor a timestamp.
    package func value(in type: ArrowType) -> Int64? {
        Self.limit(of: type).map { self == .negative ? -$0 : $0 }
    }

    private static func limit(of type: ArrowType) -> Int64? {
        switch type {
        case .date32: Int64(Int32.max)
        case .date64: Int64(Int32.max) * 86_400_000
        case .timestamp: Int64.max
        default: nil
        }
    }
}

extension ArrowArray {
    /// Whether the array, its dictionary or a child array has an infinite date or timestamp. Slicing an array doesn't slice
    /// these, so the value may belong to a row outside a slice.
    package var hasInfiniteTimes: Bool {
        let type = self.type
        guard InfiniteTime.positive.value(in: type) != nil else {
            return children.contains { $0.hasInfiniteTimes } || dictionary?.hasInfiniteTimes == true
        }
        return (0..<length).contains { InfiniteTime(int64(at: $0), of: type) != nil && !isNull($0) }
    }
}
