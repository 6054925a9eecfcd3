/// Dates, times of day, moments and lengths of time that are written as text, in nanoseconds.
package enum TimeText {
    package static let second: Int128 = 1_000_000_000
    package static let day: Int128 = 86_400 * second

    /// Midnight of a date such as `2026-01-31`, since 1970; nil if there is no such date.
    package static func date(_ text: String) -> Int128? {
        var scanner = TextScanner(text)
        guard let date = date(&scanner), scanner.isAtEnd else { return nil }
        return date
    }

    /// A time of day such as `12:00` or `12:00:00.5`, since midnight.
    package static func time(_ text: String) -> Int128? {
        var scanner = TextScanner(text)
        guard let time = clock(&scanner), scanner.isAtEnd else { return nil }
        return time
    }

    /// A moment such as `2026-01-31 12:00:00.5+02:00`, since 1970 in UTC; without an offset it is in
    /// UTC already, without a time it is midnight.
    package static func moment(_ text: String) -> Int128? {
        var scanner = TextScanner(text)
        guard let date = date(&scanner) else { return nil }
        if scanner.isAtEnd { return date }
        let hasTime = scanner.take("T") || scanner.take("t") || scanner.take(" ")
        scanner.skipSpace()
        guard hasTime, let time = clock(&scanner), let offset = offset(&scanner), scanner.isAtEnd
        else { return nil }
        return date + time - offset
    }

    private static func date(_ scanner: inout TextScanner) -> Int128? {
        guard let year = scanner.number(4...6), scanner.take("-"),
            let month = scanner.number(1...2), scanner.take("-"),
            let day = scanner.number(1...2), 1...12 ~= month, day >= 1,
            day <= dayCount(month: month, year: year)
        else { return nil }
        return Int128(daysSince1970(year: year, month: month, day: day)) * self.day
    }

    package static func dayCount(month: Int, year: Int) -> Int {
        let isLeapYear = year % 4 == 0 && (year % 100 != 0 || year % 400 == 0)
        return switch month {
        case 2: isLeapYear ? 29 : 28
        case 4, 6, 9, 11: 30
        default: 31
        }
    }

    package static func daysSince1970(year: Int, month: Int, day: Int) -> Int {
        // Howard Hinnant, "chrono-Compatible Low-Level Date Algorithms", days_from_civil: years begin
        // in March, so that the day of a leap year is their last.
        let shiftedYear = month <= 2 ? year - 1 : year
        let era = (shiftedYear >= 0 ? shiftedYear : shiftedYear - 399) / 400
        let yearOfEra = shiftedYear - era * 400
        let dayOfYear = (153 * (month > 2 ? month - 3 : month + 9) + 2) / 5 + day - 1
        let dayOfEra = yearOfEra * 365 + yearOfEra / 4 - yearOfEra / 100 + dayOfYear
        return era * 146_097 + dayOfEra - 719_468
    }

    private static func clock(_ scanner: inout TextScanner) -> Int128? {
        guard let hour = scanner.number(1...2), scanner.take(":"),
            let minute = scanner.number(2...2)
        else { return nil }
        var seconds = 0
        var nanoseconds = 0
        if scanner.take(":") {
            guard let written = scanner.number(2...2) else { return nil }
            seconds = written
            if scanner.take(".") {
                guard let fraction = scanner.fraction() else { return nil }
                nanoseconds = fraction
            }
        }
        let isMidnight = hour == 24 && minute == 0 && seconds == 0 && nanoseconds == 0
        guard hour < 24 && minute < 60 && seconds < 60 || isMidnight else { return nil }
        return Int128((hour * 60 + minute) * 60 + seconds) * second + Int128(nanoseconds)
    }

    /// How far a zone's time is ahead of UTC: zero if nothing is said of it.
    private static func offset(_ scanner: inout TextScanner) -> Int128? {
        scanner.skipSpace()
        if scanner.isAtEnd { return 0 }
        let isBehind = scanner.next == UInt8(ascii: "-")
        guard scanner.take("+") || scanner.take("-") else {
            return ["z", "utc", "gmt"].contains(scanner.word()) ? 0 : nil
        }
        guard var hour = scanner.number(1...4) else { return nil }
        var minute = 0
        if scanner.take(":") {
            guard hour < 100, let written = scanner.number(2...2) else { return nil }
            minute = written
        } else if hour >= 100 {
            (hour, minute) = (hour / 100, hour % 100)
        }
        guard hour < 24 && minute < 60 else { return nil }
        let ahead = Int128((hour * 60 + minute) * 60) * second
        return isBehind ? -ahead : ahead
    }

    /// A length of time: numbers with units, such as `1 h 30 min` or `-2.5 s`, or `36:00:00`; and as Python and pandas
    /// write it: `2 days, 0:00:03`, or `-1 days +23:59:59`, where the hours are counted up.
    package static func duration(_ text: String) -> Int128? {
        var scanner = TextScanner(text)
        let isNegative = scanner.take("-")
        if !isNegative { _ = scanner.take("+") }
        var total: Int128 = 0
        repeat {
            let start = scanner
            guard let number = scanner.exactNumber() else { return nil }
            if scanner.next == UInt8(ascii: ":") {
                scanner = start
                guard let clock = hours(&scanner), scanner.isAtEnd else { return nil }
                total += clock
                break
            }
            scanner.skipSpace()
            guard let unit = units[scanner.word()],
                case .at(let billionths) = number.place(scale: 9),
                // More would be longer than any column's values.
                let count = billionths.int128, count < .max / unit
            else { return nil }
            let (nanoseconds, rest) = (count * unit).quotientAndRemainder(dividingBy: second)
            guard rest == 0 else { return nil }
            total += nanoseconds
            scanner.skipSpace()
            if scanner.next == UInt8(ascii: ",") || scanner.next == UInt8(ascii: "+") {
                if scanner.take(",") { scanner.skipSpace() }
                _ = scanner.take("+")
                guard let clock = hours(&scanner), scanner.isAtEnd else { return nil }
                return (isNegative ? -total : total) + clock
            }
        } while !scanner.isAtEnd
        return isNegative ? -total : total
    }

    /// Hours, minutes and seconds; more hours than a day has may stand there.
    private static func hours(_ scanner: inout TextScanner) -> Int128? {
        guard let hours = scanner.number(1...9), scanner.take(":"),
            let minutes = scanner.number(2...2), minutes < 60
        else { return nil }
        var nanoseconds = Int128(hours * 60 + minutes) * 60 * second
        guard scanner.take(":") else { return nanoseconds }
        guard let seconds = scanner.number(2...2), seconds < 60 else { return nil }
        nanoseconds += Int128(seconds) * second
        guard scanner.take(".") else { return nanoseconds }
        guard let fraction = scanner.fraction() else { return nil }
        return nanoseconds + Int128(fraction)
    }

    private static let units: [String: Int128] = {
        var units: [String: Int128] = [:]
        for (names, unit) in [
            ("ns nanosecond nanoseconds", 1), ("us microsecond microseconds", 1000),
            ("ms millisecond milliseconds", 1_000_000), ("s second seconds", second),
            ("min minute minutes", 60 * second), ("h hour hours", 3600 * second),
            ("d day days", day),
        ] as [(String, Int128)] {
            for name in names.split(separator: " ") { units[String(name)] = unit }
        }
        return units
    }()
}
