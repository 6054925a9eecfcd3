internal import MarbleArrow
internal import MarbleQuery

/// Translates Debezium's spellings of times to those of an import. A malformed one is left for the column to refuse.
enum DebeziumTime {
    /// PostgreSQL's infinities arrive as the constants of its JDBC driver, which overflow in a date.
    static func infinity(_ value: Int64, of type: ArrowType) -> InfiniteTime? {
        switch (type, value) {
        case (.timestamp, 9_223_372_036_825_200_000), (.date32, -2_147_472_692),
            (.timestamp(.millisecond, _), 9_223_372_036_825_200),
            (.date32, -622_191_234 ... -622_191_233):
            .positive
        case (.timestamp, -9_223_372_036_832_400_000), (.date32, -2_147_472_691),
            (.timestamp(.millisecond, _), -9_223_372_036_832_400), (.date32, -625_821_272):
            .negative
        default: nil
        }
    }

    /// An interval has 64 bits of nanoseconds, so a longer duration needs days.
    static func interval(_ count: Int64, _ unit: ArrowTimeUnit) -> ArrowInterval {
        let factor = 1_000_000_000 / unit.perSecond
        let day = 86_400 * unit.perSecond
        let days = count.multipliedReportingOverflow(by: factor).overflow ? count / day : 0
        return ArrowInterval(
            months: 0, days: Int32(days), nanoseconds: (count - days * day) * factor)
    }

    /// - Parameter truncates: is set if the column lacks digits of the fraction.
    static func text(iso text: String, for destination: Destination, truncates: inout Bool)
        -> String
    {
        // Java writes a sign before a year of five digits.
        let unsigned = text.trimmingPrefix("+")
        let local = unsigned.hasSuffix("Z") ? unsigned.dropLast() : unsigned
        func fitted(_ text: Substring, _ unit: ArrowTimeUnit) -> String {
            // Truncation could make two keys equal.
            guard unit == .microsecond, !destination.isKey, let point = text.firstIndex(of: ".")
            else { return String(text) }
            let excess = text[point...].dropFirst().prefix(while: \.isNumber).dropFirst(6)
            truncates = truncates || excess.contains { $0 != "0" }
            return String(text[..<excess.startIndex] + text[excess.endIndex...])
        }
        switch destination.type {
        case .date32, .date64: return String(local)
        case .time32(let unit), .time64(let unit): return fitted(local, unit)
        case .timestamp(let unit, _): return fitted(unsigned, unit)
        case .interval, .duration: return interval(iso: text) ?? text
        case _ where destination.declaredType == .timeWithZone:
            return fitted(local, .microsecond) + (text.hasSuffix("Z") ? "+00" : "")
        default: return text
        }
    }

    /// Each part of `P1Y2M3DT4H5M6.78S` has its own sign.
    private static func interval(iso text: String) -> String? {
        guard text.hasPrefix("P") else { return nil }
        var units: [Character: String] = ["Y": "years", "M": "months", "D": "days"]
        var result = ""
        for character in text.dropFirst() {
            if character == "T" {
                units = ["H": "hours", "M": "minutes", "S": "seconds"]
            } else {
                result += units[character].map { " \($0) " } ?? String(character)
            }
        }
        return result
    }
}
