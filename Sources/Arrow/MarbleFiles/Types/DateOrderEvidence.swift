/// What dates such as `3/31/2026` show about the order of day and month.
///
/// A date is evidence only for dates with the same separator: `31.3.2026` and `4/1/2026` have different origins.
struct DateOrderEvidence: Sendable {
    /// A date that is a different day in each order.
    struct Doubt: Error {
        var separator: UInt8
        var place: Place
        var shown: String
    }

    /// A bit for each separator with which a date exists only in this order.
    private var dayFirst: UInt8 = 0
    private var monthFirst: UInt8 = 0
    /// The first for each separator.
    private var doubts: [Doubt] = []

    /// Whether some dates exist only in one order, and others only in the other.
    var isContradictory: Bool { dayFirst != 0 && monthFirst != 0 }
    /// Whether all dates exist in both orders.
    var allowsBoth: Bool { dayFirst == 0 && monthFirst == 0 }

    /// The only order in which all dates exist, if there is exactly one.
    var provenOrder: DateOrder? {
        isContradictory || allowsBoth ? nil : dayFirst != 0 ? .dayFirst : .monthFirst
    }

    /// False, without any effect, if the date exists in neither order.
    mutating func add(_ date: WrittenDate, _ bytes: Bytes, at place: Place) -> Bool {
        let separator: UInt8 = date.ambiguousSeparator
        switch (date.isValid(.dayFirst), date.isValid(.monthFirst)) {
        case (false, false): return false
        case (true, false): dayFirst |= Self.bit(separator)
        case (false, true): monthFirst |= Self.bit(separator)
        case (true, true):
            guard date.day != date.month, !hasDoubt(separator) else { break }
            doubts.append(Doubt(separator: separator, place: place, shown: bytes.shown))
        }
        return true
    }

    /// - Parameter other: the evidence of later values.
    mutating func merge(_ other: DateOrderEvidence) {
        dayFirst |= other.dayFirst
        monthFirst |= other.monthFirst
        for doubt in other.doubts where !hasDoubt(doubt.separator) { doubts.append(doubt) }
    }

    /// The order of a column's dates; nil if it makes no difference. Requires evidence without a contradiction.
    ///
    /// - Parameter all: the evidence of all columns, which decides where the column's own dates don't.
    /// - Throws: the first date whose order remains unknown.
    func order(among all: DateOrderEvidence) throws(Doubt) -> DateOrder? {
        var result: DateOrder? = provenOrder
        for doubt in doubts {
            guard let found = order(doubt.separator) ?? all.order(doubt.separator),
                found == result ?? found
            else { throw doubt }
            result = found
        }
        return result
    }

    private func order(_ separator: UInt8) -> DateOrder? {
        let bit: UInt8 = Self.bit(separator)
        guard (dayFirst ^ monthFirst) & bit != 0 else { return nil }
        return dayFirst & bit != 0 ? .dayFirst : .monthFirst
    }

    private func hasDoubt(_ separator: UInt8) -> Bool {
        doubts.contains { $0.separator == separator }
    }

    /// The separators `-`, `.` and `/` are consecutive in ASCII.
    private static func bit(_ separator: UInt8) -> UInt8 { 1 << (separator &- 0x2D) }
}
