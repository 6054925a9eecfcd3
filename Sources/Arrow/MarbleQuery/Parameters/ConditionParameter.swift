internal import Foundation

/// The value of a `?`, as `docs/reference/conditions.md` wants it: null, a boolean, a number, or a text for all else.
package struct ConditionParameter: Encodable {
    private let value: any Encodable

    package init(_ value: any Encodable) { self.value = value }

    package func encode(to encoder: any Encoder) throws {
        var container = encoder.singleValueContainer()
        switch value {
        case let number as Double where !number.isFinite || number.magnitude >= 0x1p53:
            try container.encode(Self.text(number))
        case let number as Float where !number.isFinite || number.magnitude >= 0x1p53:
            try container.encode(Self.text(Double(number)))
        case let number as UInt64 where number > Int64.max: try container.encode("\(number)")
        case let number as UInt where number > Int64.max: try container.encode("\(number)")
        case let number as Decimal: try container.encode("\(number)")
        case let date as Date: try container.encode(Self.text(date))
        case let bytes as Data:
            try container.encode("\\x" + bytes.map { String(format: "%02x", $0) }.joined())
        default: try container.encode(value)
        }
    }

    /// A number that isn't finite, or is so large that it is whole: then all its digits.
    private static func text(_ number: Double) -> String {
        if number.isNaN { return "NaN" }
        if number.isInfinite { return number < 0 ? "-Infinity" : "Infinity" }
        return String(format: "%.0f", number)
    }

    /// In UTC, with microseconds: as exact as columns that `Date` is written to.
    private static func text(_ date: Date) -> String {
        let microseconds = (date.timeIntervalSince1970 * 1e6).rounded()
        let seconds = (microseconds / 1e6).rounded(.down)
        let rest = "\(Int(microseconds - seconds * 1e6))"
        let whole = Date.ISO8601FormatStyle(dateTimeSeparator: .space, timeZone: .gmt)
            .format(Date(timeIntervalSince1970: seconds))
        return whole.dropLast() + "." + String(repeating: "0", count: 6 - rest.count) + rest + "Z"
    }
}
