internal import MarbleArrow

/// Reads the parts of a date, time or interval from left to right.
struct ByteCursor {
    let bytes: Bytes
    var position = 0

    init(_ bytes: Bytes) { self.bytes = bytes }

    var isAtEnd: Bool { position >= bytes.count }
    /// Zero at the end.
    var next: UInt8 { position < bytes.count ? bytes[position] : 0 }

    @inline(__always)
    mutating func take(_ character: Unicode.Scalar) -> Bool {
        take(byte: UInt8(truncatingIfNeeded: character.value))
    }

    @inline(__always)
    mutating func take(byte: UInt8) -> Bool {
        guard position < bytes.count, bytes[position] == byte else { return false }
        position &+= 1
        return true
    }

    mutating func skipSpaces() { while take(" ") {} }

    /// Takes up to `countMax` digits, 18 at most; nil if there is none.
    @inline(__always)
    mutating func number(countMax: Int) -> (value: Int, count: Int)? {
        let start = position
        var value = 0
        while position &- start < countMax, next &- 0x30 < 10 {
            value = value &* 10 &+ Int(next &- 0x30)
            position &+= 1
        }
        return position > start ? (value, position &- start) : nil
    }

    @inline(__always)
    mutating func twoDigits() -> Int? {
        guard let (value, count) = number(countMax: 2), count == 2 else { return nil }
        return value
    }

    /// Takes the digits after a decimal point; nil if they are finer than nanoseconds.
    mutating func nanoseconds() -> Int? {
        guard var (value, count) = number(countMax: 9) else { return nil }
        while count < 9 { (value, count) = (value &* 10, count &+ 1) }
        while take("0") {}
        return next.isDigit ? nil : value
    }

    /// Takes letters, and returns them in lower case.
    mutating func word() -> String {
        let start = position
        while next.isLetter { position += 1 }
        return bytes.part(start..<position).string.lowercased()
    }

    /// Takes an English month name or its abbreviation.
    mutating func month() -> Int? {
        let name = word()
        guard name.utf8.count >= 3 else { return nil }
        return Self.months.firstIndex { $0.utf8.starts(with: name.utf8) }.map { $0 + 1 }
    }

    /// Takes `Z`, `UTC`, `+02`, `+0530` or `+05:30`, and returns the seconds east of UTC.
    mutating func offset() -> Int? {
        if take("Z") { return 0 }
        if next.isLetter {
            guard ["z", "utc", "gmt"].contains(word()) else { return nil }
            guard next == 0x2B || next == 0x2D else { return 0 }
        }
        let isWest = take("-")
        guard isWest || take("+"), let hours = number(countMax: 2)?.value, hours < 24 else {
            return nil
        }
        var seconds = hours * 3600
        for factor in [60, 1] where take(":") || next.isDigit {
            guard let part = twoDigits(), part < 60 else { return nil }
            seconds += part * factor
        }
        return isWest ? -seconds : seconds
    }

    /// Takes a time of day such as `9:30`, `09:30:00.5` or `9:30 PM`, and returns the nanoseconds since midnight.
    @inline(__always)
    mutating func timeOfDay() -> Int? {
        guard var hour = number(countMax: 2)?.value, take(":"), let minute = twoDigits() else {
            return nil
        }
        var (second, fraction) = (0, 0)
        if take(":") {
            guard let written = twoDigits() else { return nil }
            second = written
            if take(".") || take(",") {
                guard let written = nanoseconds() else { return nil }
                fraction = written
            }
        }
        skipSpaces()
        if next | 0x20 == 0x61 || next | 0x20 == 0x70 {
            let half = word()
            guard half == "am" || half == "pm", (1...12).contains(hour) else { return nil }
            hour = hour % 12 + (half == "pm" ? 12 : 0)
            skipSpaces()
        }
        guard hour < 24, minute < 60, second < 60 else { return nil }
        return ((hour * 60 + minute) * 60 + second) * 1_000_000_000 + fraction
    }

    private static let months = [
        "january", "february", "march", "april", "may", "june", "july", "august", "september",
        "october", "november", "december",
    ]
}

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
    private func monthAndDay(_ order: DateOrder) -> (Int, Int) {
        ambiguousSeparator != 0 && order == .monthFirst ? (day, month) : (month, day)
    }
}

/// A format of dates or timestamps in the notation of `strptime`, such as `%d.%m.%y`.
struct DatePattern: Sendable, Equatable {
    private enum Part: Equatable {
        case literal(UInt8)
        case field(Unicode.Scalar)
    }

    private var parts: [Part] = []

    init(_ format: String) throws {
        let expanded = [("%-", "%"), ("%T", "%H:%M:%S"), ("%F", "%Y-%m-%d"), ("%R", "%H:%M")]
            .reduce(format) { $0.replacing($1.0, with: $1.1) }
        var bytes = Array(expanded.utf8)[...]
        while let byte = bytes.popFirst() {
            guard byte == UInt8(ascii: "%") else {
                parts.append(.literal(byte))
                continue
            }
            guard let code = bytes.popFirst(), "YymdeHIMSfgnpzZbBhaA".utf8.contains(code) else {
                throw FileError(
                    "the date format \(format.quoted) has an unsupported field; "
                        + "use %Y %y %m %d %b %B %a %A %H %I %M %S %f %p %z")
            }
            parts.append(.field(Unicode.Scalar(code)))
        }
        guard parts.contains(.field("Y")) || parts.contains(.field("y")) else {
            throw FileError(
                "the date format \(format.quoted) has no year; write it like '%d.%m.%Y'")
        }
    }

    /// A time may follow the date even if the pattern has none, so one pattern serves dates and timestamps.
    func date(_ bytes: Bytes) -> WrittenDate? {
        var cursor = ByteCursor(bytes)
        var date = WrittenDate()
        var (hour, minute, second, fraction) = (Int?.none, 0, 0, 0)
        var isAfternoon: Bool?
        for part in parts {
            guard case .field(let code) = part else {
                guard part == .literal(cursor.next) else { return nil }
                cursor.position += 1
                continue
            }
            switch code {
            case "Y":
                guard let year = cursor.number(countMax: 4), year.count == 4 else { return nil }
                date.year = year.value
            case "y":
                // The century that POSIX specifies.
                guard let year = cursor.twoDigits() else { return nil }
                date.year = year + (year < 69 ? 2000 : 1900)
            case "b", "B", "h":
                guard let month = cursor.month() else { return nil }
                date.month = month
            case "a", "A": guard !cursor.word().isEmpty else { return nil }
            case "f", "g", "n":
                guard let written = cursor.nanoseconds() else { return nil }
                fraction = written
            case "p":
                let half = cursor.word()
                guard half == "am" || half == "pm" else { return nil }
                isAfternoon = half == "pm"
            case "z", "Z":
                guard let offset = cursor.offset() else { return nil }
                date.offset = offset
            default:
                guard let value = cursor.number(countMax: 2)?.value else { return nil }
                switch code {
                case "m": date.month = value
                case "d", "e": date.day = value
                case "M": minute = value
                case "S": second = value
                default: hour = value
                }
            }
        }
        guard var hour else { return date.takeTime(&cursor) ? date : nil }
        if let isAfternoon {
            guard (1...12).contains(hour) else { return nil }
            hour = hour % 12 + (isAfternoon ? 12 : 0)
        }
        guard cursor.isAtEnd, hour < 24, minute < 60, second < 60 else { return nil }
        date.time = ((hour * 60 + minute) * 60 + second) * 1_000_000_000 + fraction
        return date
    }
}

extension [DatePattern] {
    /// The date that the first matching pattern reads, or else one whose form needs no guess.
    @inline(__always)
    func date(_ bytes: Bytes) -> WrittenDate? {
        guard !isEmpty else { return WrittenDate(bytes) }
        for pattern in self {
            if let date = pattern.date(bytes) { return date }
        }
        return WrittenDate(bytes).flatMap { $0.ambiguousSeparator == 0 ? $0 : nil }
    }
}

/// A length of time such as `1 year 2 months -3 days 04:05:06.7` or `90 s`.
struct WrittenInterval {
    private(set) var months: Int128 = 0
    private(set) var days: Int128 = 0
    private(set) var nanoseconds: Int128 = 0

    init?(_ bytes: Bytes) {
        var cursor = ByteCursor(bytes)
        repeat {
            let sign: Int128 = cursor.take("-") ? -1 : 1
            if sign > 0 { _ = cursor.take("+") }
            let start = cursor.position
            while cursor.next.isDigit { cursor.position += 1 }
            guard let count = UInt64(bytes.part(start..<cursor.position).string) else { return nil }
            if cursor.take(":") {
                guard let minutes = cursor.twoDigits(), minutes < 60,
                    let seconds = cursor.take(":") ? cursor.twoDigits() : 0, seconds < 60,
                    let fraction = cursor.take(".") ? cursor.nanoseconds() : 0, cursor.isAtEnd
                else { return nil }
                let total = Int128(count) * 3600 + Int128(minutes * 60 + seconds)
                nanoseconds += sign * (total * TimeText.second + Int128(fraction))
                return
            }
            guard let fraction = cursor.take(".") ? cursor.nanoseconds() : 0 else { return nil }
            cursor.skipSpaces()
            let unit = cursor.word()
            let whole = sign * Int128(count)
            switch unit {
            case "year" where fraction == 0, "years" where fraction == 0: months += 12 * whole
            case "mon", "mons", "month", "months":
                guard fraction == 0 else { return nil }
                months += whole
            case "day" where fraction == 0, "days" where fraction == 0: days += whole
            default:
                guard let length = TimeText.duration("1 \(unit)"), bytes.count < 200,
                    (length * Int128(fraction)).isMultiple(of: TimeText.second)
                else { return nil }
                nanoseconds += whole * length + sign * length * Int128(fraction) / TimeText.second
            }
            _ = cursor.take(",")
            cursor.skipSpaces()
        } while !cursor.isAtEnd
    }
}
