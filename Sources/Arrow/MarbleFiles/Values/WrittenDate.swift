internal import MarbleArrow

/// The order of day and month in a date such as `01/02/2024`.
enum DateOrder: Sendable {
    case dayFirst, monthFirst
}

/// A date with an optional time and UTC offset, and the details of how it is written.
struct WrittenDate {
    var year = 1970
    var month = 1
    var day = 1
    /// The separator of a date whose day and month may be swapped; 0 if their order is certain.
    /// Such a date is stored with the day first.
    var ambiguousSeparator: UInt8 = 0
    /// Whether the year has two digits, so that it is not known either.
    var hasShortYear = false
    /// Nanoseconds since midnight.
    var time: Int?
    /// Seconds east of UTC.
    var offset: Int?

    init() {}

    /// Recognizes ISO 8601, `2024/01/31`, `31.1.2024`, `1/31/2024`, `31 Jan 2024` and `January 31, 2024`.
    @inline(__always)
    init?(_ bytes: Bytes) {
        var cursor = ByteCursor(bytes)
        guard takeDate(&cursor), takeTime(&cursor) else { return nil }
    }

    @inline(__always)
    private mutating func takeDate(_ cursor: inout ByteCursor) -> Bool {
        let isNegative = cursor.take("-")
        guard let first = cursor.number(countMax: 12) else {
            return !isNegative && takeNamedDate(&cursor, day: nil)
        }
        let separator = cursor.next
        cursor.position &+= 1
        guard let second = cursor.number(countMax: 2) else {
            return !isNegative && first.count <= 2 && (separator == 0x20 || separator == 0x2D)
                && takeNamedDate(&cursor, day: first.value)
        }
        guard separator &- 0x2D < 3, cursor.take(byte: separator),
            let third = cursor.number(countMax: 4)
        else { return false }
        let isPadded = second.count == 2 && third.count == 2
        if first.count >= 4 {
            (year, month, day) = (
                isNegative ? -first.value : first.value, second.value, third.value
            )
            // 2024.1.2 is a version.
            return third.count <= 2 && (isPadded || separator != 0x2E && first.count == 4)
        }
        (day, month, year) = (first.value, second.value, third.value)
        ambiguousSeparator = separator
        hasShortYear = third.count == 2
        guard !isNegative, first.count <= 2 else { return false }
        return third.count == 4
            || hasShortYear && (separator == 0x2F || isPadded && first.count == 2)
    }

    private mutating func takeNamedDate(_ cursor: inout ByteCursor, day written: Int?) -> Bool {
        guard let month = cursor.month(), cursor.take(" ") || cursor.take("-"),
            let day = written ?? cursor.number(countMax: 2)?.value
        else { return false }
        if written == nil {
            _ = cursor.take(",")
            guard cursor.take(" ") else { return false }
        }
        guard let year = cursor.number(countMax: 4), year.count == 4 else { return false }
        (self.year, self.month, self.day) = (year.value, month, day)
        return true
    }

    /// Takes the rest of the text, which is empty or a time with an optional offset.
    @inline(__always)
    mutating func takeTime(_ cursor: inout ByteCursor) -> Bool {
        guard !cursor.isAtEnd else { return true }
        guard cursor.take("T") || cursor.take(" ") || cursor.take(",") || cursor.take("t") else {
            return false
        }
        cursor.skipSpaces()
        time = cursor.timeOfDay()
        guard time != nil else { return false }
        guard !cursor.isAtEnd else { return true }
        offset = cursor.offset()
        return offset != nil && cursor.isAtEnd
    }

    @inline(__always)
    func isValid(_ order: DateOrder) -> Bool {
        let (month, day) = monthAndDay(order)
        return month >= 1 && month <= 12 && day >= 1
            && (day <= 28 || day <= TimeText.dayCount(month: month, year: year))
    }

    /// The days since 1970-01-01 of a valid date.
    func days(_ order: DateOrder) -> Int {
        let (month, day) = monthAndDay(order)
        return TimeText.daysSince1970(year: year, month: month, day: day)
    }

    @inline(__always)
    func monthAndDay(_ order: DateOrder) -> (Int, Int) {
        ambiguousSeparator != 0 && order == .monthFirst ? (day, month) : (month, day)
    }
}
