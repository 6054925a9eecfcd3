internal import MarbleArrow
internal import MarblePostgresValues

/// Prints a timestamp or an interval by a pattern.
struct TimePrinter {
    /// This is nil for an interval.
    private var date: CalendarDay?
    private let year: Int64
    private let month: Int64
    private let day: Int64
    private let microseconds: Int64
    /// This has the seconds east of UTC.
    private var offset: Int64 = 0
    /// This is nil for a zone whose abbreviation is unknown.
    private var zoneName: String? = ""

    private static let romanMonths: [String] = [
        "I", "II", "III", "IV", "V", "VI", "VII", "VIII", "IX", "X", "XI", "XII",
    ]
    private static let powers: [Int64] = [1, 10, 100, 1000, 10_000, 100_000, 1_000_000]

    /// The local time is in microseconds since 1970.
    init(local: Int64, offset: Int64 = 0, zoneName: String? = "") {
        let (number, time) = local.floorDivided(by: IntervalParts.microsecondsPerDay)
        let date = CalendarDay(number)
        (year, month, day, microseconds) = (date.year, date.month, date.day, time)
        (self.date, self.offset, self.zoneName) = (date, offset, zoneName)
    }

    init(_ interval: IntervalParts) {
        (year, month) = interval.months.quotientAndRemainder(dividingBy: 12)
        (day, microseconds) = (interval.days, interval.microseconds)
    }

    func write(_ pattern: TimePattern, to text: inout ValueWriter) throws {
        for item in pattern.items {
            switch item {
            case .byte(let byte, _): text.write(binary: byte)
            case .keyword(let keyword): try write(keyword, to: &text)
            }
        }
    }

    private func calendarDay() throws -> CalendarDay {
        guard let date else {
            throw FunctionError("invalid format specification for an interval value")
        }
        return date
    }

    private func write(_ keyword: TimePattern.Keyword, to text: inout ValueWriter) throws {
        let (seconds, hour): (Int64, Int64) = (
            microseconds / 1_000_000, microseconds / 3_600_000_000
        )
        var width: Int = keyword.isPadded ? keyword.width : 1
        let number: Int64
        switch keyword.field {
        case .year, .isoYear:
            let own: Int64 = keyword.field == .year ? year : try calendarDay().thursday.year
            let shown: Int64 = date != nil && own <= 0 ? 1 - own : own
            number = keyword.width == 4 ? shown : shown % Self.powers[keyword.width]
        case .groupedYear:
            let shown: Int64 = try calendarDay().year <= 0 ? 1 - year : year
            text.write(integer: shown / 1000)
            text.write(",")
            (number, width) = (shown % 1000, 3)
        case .century: number = try calendarDay().year > 0 ? (year + 99) / 100 : year / 100 - 1
        case .quarter: number = try (calendarDay().month + 2) / 3
        case .month: number = month
        case .week: number = try (calendarDay().dayOfYear + 6) / 7
        case .isoWeek: number = try (calendarDay().thursday.dayOfYear + 6) / 7
        case .weekOfMonth: number = (day - 1) / 7 + 1
        case .day:
            // The sign of the days counts toward their width.
            (number, width) = (day, day < 0 ? 1 : width)
        case .dayOfYear: number = date?.dayOfYear ?? (12 * year + month) * 30 + day
        case .isoDayOfYear:
            number = try (calendarDay().thursday.dayOfYear - 1) / 7 * 7 + calendarDay().weekday
        case .weekday: number = try calendarDay().weekday % 7 + 1
        case .isoWeekday: number = try calendarDay().weekday
        case .julianDay: number = try calendarDay().number + 2_440_588
        case .hour: number = hour
        case .hour12: number = hour % 12 == 0 ? 12 : hour % 12
        case .minute: number = seconds / 60 % 60
        case .second: number = seconds % 60
        case .secondOfDay: number = seconds
        case .fraction:
            number = microseconds % 1_000_000 / Self.powers[6 - keyword.width]
            width = keyword.width - (number < 0 ? 1 : 0)
        case .zoneHour, .zoneOffset:
            _ = try calendarDay()
            text.write(offset < 0 ? "-" : "+")
            text.write(
                digits: offset.magnitude / 3600, width: keyword.field == .zoneHour ? 2 : width)
            guard keyword.field == .zoneOffset, offset % 3600 != 0 else { return }
            text.write(":")
            fallthrough
        case .zoneMinute: return text.write(digits: offset.magnitude / 60 % 60, width: 2)
        case .exact: return
        case .monthName, .weekdayName, .romanMonth, .meridiem, .era, .zoneName:
            return try writeWord(keyword, to: &text)
        }
        if number < 0 { text.write("-") }
        text.write(
            digits: number.magnitude,
            width: keyword.field == .dayOfYear && number < 0 ? width - 1 : width)
        guard let letterCase = keyword.ordinal else { return }
        let last: UInt64 = number.magnitude / 10 % 10 == 1 ? 0 : number.magnitude % 10
        let suffix: String = last == 1 ? "st" : last == 2 ? "nd" : last == 3 ? "rd" : "th"
        text.write(string: letterCase == .upper ? suffix.uppercased() : suffix)
    }

    private func writeWord(_ keyword: TimePattern.Keyword, to text: inout ValueWriter) throws {
        let (word, isDotted): (String, Bool)
        isDotted = keyword.width == 4
        switch keyword.field {
        case .monthName: word = CalendarDay.monthNames[Int(try calendarDay().month) - 1]
        case .weekdayName: word = CalendarDay.weekdayNames[Int(try calendarDay().weekday) - 1]
        case .romanMonth: word = Self.romanMonths[Int(try calendarDay().month) - 1]
        case .meridiem where microseconds / 3_600_000_000 % 24 >= 12:
            word = isDotted ? "P.M." : "PM"
        case .meridiem: word = isDotted ? "A.M." : "AM"
        case .era where try calendarDay().year <= 0: word = isDotted ? "B.C." : "BC"
        case .era: word = isDotted ? "A.D." : "AD"
        default:
            _ = try calendarDay()
            guard let zoneName else {
                throw FunctionError("the pattern TZ is supported only in the time zone UTC; use OF")
            }
            word = zoneName
        }
        for byte in word.utf8.prefix(keyword.width == 3 ? 3 : .max) {
            switch keyword.letterCase {
            case .upper where byte.isAlphabetic: text.write(binary: byte & ~0x20)
            case .lower where byte.isAlphabetic: text.write(binary: byte | 0x20)
            default: text.write(binary: byte)
            }
        }
        guard keyword.isPadded else { return }
        for _ in 0..<max(keyword.width - word.utf8.count, 0) { text.write(" ") }
    }
}
