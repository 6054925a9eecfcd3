internal import MarbleArrow
internal import MarbleJSON

/// A constant that a scan compares a column with, independent of the column's width and unit.
enum ScanValue: Hashable, Sendable {
    case bool(Bool)
    case number(Int128, scale: Int)
    /// It is finite.
    case float(Double)
    /// Nanoseconds since 1970 in UTC.
    case moment(Int128)
    /// Nanoseconds since midnight.
    case clock(Int128)
    /// UTF-8, which is compared by its bytes. A UUID is its canonical string.
    case text([UInt8])
    case bytes([UInt8])

    static let nanosecondsPerDay: Int128 = 86_400_000_000_000

    /// Parses a constant of a `ScanPlan`.
    init?(constant json: JSONValue) {
        guard let text = json.stringValue, let kind = text.utf8.first else { return nil }
        let rest: String = String(decoding: text.utf8.dropFirst(), as: UTF8.self)
        let value: ScanValue? =
            switch Unicode.Scalar(kind) {
            case "b": .bool(rest == "1")
            case "n": Self.number(rest)
            case "f": UInt64(rest).map { .float(Double(bitPattern: $0)) }
            case "t": Int128(rest).map(ScanValue.moment)
            case "c": Int128(rest).map(ScanValue.clock)
            case "s", "u": .text(Array(text.utf8.dropFirst()))
            case "x": BinaryText.bytes(hexadecimal: rest).map(ScanValue.bytes)
            default: nil
            }
        guard let value else { return nil }
        self = value
    }

    private static func number(_ text: String) -> ScanValue? {
        if let integer = Int64(text) { return .number(Int128(integer), scale: 0) }
        let parts: [Substring] = text.split(separator: " ")
        guard let number = parts.first.flatMap({ Int128($0) }),
            let scale = parts.count == 1 ? 0 : Int(parts[1])
        else { return nil }
        return .number(number, scale: scale)
    }

    /// A value of an array; nil for null, and for types that a scan can't compare.
    init?(_ array: ArrowArray, row: Int) {
        func nanoseconds(_ count: Int64, _ unit: ArrowTimeUnit) -> Int128 {
            Int128(count) * Int128(1_000_000_000 / unit.perSecond)
        }
        switch (array.value(at: row), array.type) {
        case (.bool(let value), _): self = .bool(value)
        case (.int(let days), .date32): self = .moment(Int128(days) * Self.nanosecondsPerDay)
        case (.int(let count), .timestamp(let unit, _)): self = .moment(nanoseconds(count, unit))
        case (.int(let count), .time32(let unit)), (.int(let count), .time64(let unit)):
            self = .clock(nanoseconds(count, unit))
        case (.int(let value), .int8), (.int(let value), .int16), (.int(let value), .int32),
            (.int(let value), .int64):
            self = .number(Int128(value), scale: 0)
        case (.uint(let value), _): self = .number(Int128(value), scale: 0)
        case (.decimal(let value), .decimal32(_, let scale)),
            (.decimal(let value), .decimal64(_, let scale)),
            (.decimal(let value), .decimal128(_, let scale)):
            self = .number(Int128(truncatingIfNeeded: value.low), scale: scale)
        case (.double(let value), _) where value.isFinite: self = .float(value)
        case (.text(let text), _): self = .text(Array(text.utf8))
        case (.bytes(let bytes), _): self = .bytes(bytes)
        default: return nil
        }
    }

    /// Whether this value is less than another; nil if the two are of different kinds or scales.
    func precedes(_ other: ScanValue) -> Bool? {
        switch (self, other) {
        case (.bool(let left), .bool(let right)): !left && right
        case (.number(let left, let scale), .number(let right, let otherScale)):
            scale == otherScale ? left < right : nil
        case (.float(let left), .float(let right)): left < right
        case (.moment(let left), .moment(let right)), (.clock(let left), .clock(let right)):
            left < right
        case (.text(let left), .text(let right)), (.bytes(let left), .bytes(let right)):
            left.lexicographicallyPrecedes(right)
        default: nil
        }
    }
}
