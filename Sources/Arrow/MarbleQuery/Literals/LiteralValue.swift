import MarbleArrow

/// A value that a condition names, before it is known what it is compared with.
enum LiteralValue: Sendable, Equatable {
    case null
    case bool(Bool)
    case number(ExactNumber)
    /// It becomes whatever it is compared with.
    case text(String)
    case bytes([UInt8])
    /// A date or timestamp: nanoseconds since 1970 in UTC.
    case moment(Int128)
    /// Nanoseconds since midnight.
    case time(Int128)

    /// How the value stands to another one: negative, zero or positive; nil if they can't be compared,
    /// or if one of them is null.
    func order(to other: LiteralValue) -> Int? {
        func compare<Value: Comparable>(_ left: Value, _ right: Value) -> Int {
            left < right ? -1 : left == right ? 0 : 1
        }
        switch (self, other) {
        case (.text(let left), .text(let right)):
            return ByteOrder.order(Array(left.utf8), Array(right.utf8))
        case (.text(let text), _): return other.reading(text).flatMap { $0.order(to: other) }
        case (_, .text(let text)): return reading(text).flatMap { order(to: $0) }
        case (.bool(let left), .bool(let right)): return compare(left ? 1 : 0, right ? 1 : 0)
        case (.number(let left), .number(let right)): return compare(left, right)
        case (.bytes(let left), .bytes(let right)): return ByteOrder.order(left, right)
        case (.moment(let left), .moment(let right)), (.time(let left), .time(let right)):
            return compare(left, right)
        default: return nil
        }
    }

    /// A text as a value of the same kind as this one; nil if it is none.
    private func reading(_ text: String) -> LiteralValue? {
        switch self {
        case .null, .text: nil
        case .bool: LiteralText.bool(text).map { .bool($0) }
        case .number: LiteralText.number(text).map { .number($0) }
        case .bytes: BinaryText.bytes(of: text).map { .bytes($0) }
        case .moment: TimeText.moment(text).map { .moment($0) }
        case .time: TimeText.time(text).map { .time($0) }
        }
    }
}

/// Truth values and numbers that are written as text.
enum LiteralText {
    private static func trimmed(_ text: String) -> Substring {
        var trimmed = text[...]
        while trimmed.first == " " { trimmed.removeFirst() }
        while trimmed.last == " " { trimmed.removeLast() }
        return trimmed
    }

    static func bool(_ text: String) -> Bool? {
        switch trimmed(text).lowercased() {
        case "true", "t", "yes", "y", "on", "1": true
        case "false", "f", "no", "n", "off", "0": false
        default: nil
        }
    }

    static func number(_ text: String) -> ExactNumber? {
        ExactNumber(trimmed(text))
    }

    /// What floats have besides numbers.
    static func specialFloat(_ text: String) -> Double? {
        switch trimmed(text).lowercased() {
        case "nan": .nan
        case "inf", "infinity", "+inf", "+infinity": .infinity
        case "-inf", "-infinity": -.infinity
        default: nil
        }
    }
}
