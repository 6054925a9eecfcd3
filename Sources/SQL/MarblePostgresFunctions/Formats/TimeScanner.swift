internal import MarblePostgresValues

/// Reads a date or time by a pattern.
struct TimeScanner {
    private typealias Field = TimePattern.Field

    /// Has a number for each field, without the cost of a dictionary for each row.
    private struct Values {
        private var numbers: SIMD32<Int32> = SIMD32(repeating: -1)

        subscript(field: Field) -> Int64? {
            get { numbers[field.rawValue] < 0 ? nil : Int64(numbers[field.rawValue]) }
            set { numbers[field.rawValue] = Int32(clamping: newValue ?? -1) }
        }
    }

    private var reader: ValueReader
    private var values: Values = Values()
    private var isWestOfUTC: Bool = false
    private var isExact: Bool = false
    /// This counts the characters that were skipped since the last field, less those that the pattern has.
    private var surplus: Int = 0

    init(_ text: UnsafeRawBufferPointer) { reader = ValueReader(text) }

    /// Text after the end of the pattern is ignored, and so are the fields after the end of the text.
    mutating func read(_ pattern: TimePattern) throws -> WrittenTime {
        for (index, item) in pattern.items.enumerated() where !reader.isAtEnd {
            switch item {
            case .keyword(let keyword) where keyword.field == .exact: isExact = true
            case .keyword(let keyword):
                if !isExact { surplus += reader.skipSpaces() }
                let isDelimited: Bool =
                    !keyword.isPadded || keyword.ordinal != nil
                    || pattern.items.dropFirst(index + 1).first?.beginsWithDigit != true
                try read(keyword, isDelimited: isDelimited)
                if !isExact { surplus = reader.skipSpaces() }
            case .byte(let byte, let isQuoted):
                if index == 0 { surplus += reader.skipSpaces() }
                skip(for: byte, isQuoted: isQuoted)
            }
        }
        return try WrittenTime(day: day(), microseconds: microseconds(), zone: zone())
    }

    /// A separator skips any separator. Another character skips any character.
    private mutating func skip(for byte: UInt8, isQuoted: Bool) {
        guard byte & 0xC0 != 0x80 else { return }
        if !isExact, !isQuoted, byte.isSeparator {
            if reader.next.isSeparator { reader.position += 1 } else { surplus -= 1 }
        } else if !isExact, surplus > 0 {
            surplus -= 1
        } else {
            reader.skipCharacter()
        }
    }

    private mutating func read(_ keyword: TimePattern.Keyword, isDelimited: Bool) throws {
        let isDotted: Bool = keyword.width == 4
        switch keyword.field {
        case .monthName:
            return try set(.month, to: 1 + choice(of: CalendarDay.monthNames, width: keyword.width))
        case .weekdayName:
            return try set(
                .isoWeekday, to: 1 + choice(of: CalendarDay.weekdayNames, width: keyword.width))
        case .meridiem:
            return try set(.meridiem, to: choice(of: isDotted ? ["a.m.", "p.m."] : ["am", "pm"]))
        case .era:
            return try set(.era, to: choice(of: isDotted ? ["a.d.", "b.c."] : ["ad", "bc"]))
        case .zoneHour:
            // A separator of the pattern may have consumed the sign.
            let wasMinus: Bool =
                surplus > 0 && reader.position > 0 && reader.bytes[reader.position - 1] == 0x2D
            isWestOfUTC = reader.skip("-") || !(reader.skip("+") || reader.skip(" ")) && wasMinus
        case .groupedYear, .century, .week, .weekOfMonth, .isoDayOfYear, .weekday, .julianDay,
            .romanMonth, .zoneName, .zoneOffset:
            throw FunctionError(
                "the patterns Y,YYY, CC, WW, W, IDDD, D, J, RM, TZ and OF are supported only in to_char"
            )
        default: break
        }
        let start: Int = reader.position
        var value: Int64 = try number(
            width: isDelimited ? nil : keyword.field == .secondOfDay ? 4 : keyword.width)
        let length: Int = reader.position - start
        if keyword.field == .fraction {
            guard length <= keyword.width else { throw ValueFlaw.outOfRange }
            for _ in length..<6 { value *= 10 }
        } else if keyword.field == .year || keyword.field == .isoYear, keyword.width < 4, length < 4
        {
            // A short year is the one nearest to 2020.
            value += value < 70 ? 2000 : value < 100 ? 1900 : value < 520 ? 2000 : 1000
        }
        try set(keyword.field, to: value)
        if keyword.ordinal != nil { for _ in 0..<2 { reader.skipCharacter() } }
    }

    private mutating func number(width: Int?) throws -> Int64 {
        reader.skipSpaces()
        guard let width else {
            _ = reader.skip("+")
            return try reader.field(0...999_999_999)
        }
        var digits = ValueReader(try reader.take(width))
        let value: Int64 = try digits.field(0...999_999)
        guard digits.isAtEnd else { throw ValueFlaw.malformed }
        return value
    }

    /// Reads one of some words in any case, and returns its index.
    private mutating func choice(of words: [String], width: Int = .max) throws -> Int64 {
        for (index, word) in words.enumerated() {
            let letters = word.utf8.prefix(width)
            if reader.bytes[reader.position...].starts(
                with: letters, by: { $0 | 0x20 == $1 | 0x20 })
            {
                reader.position += letters.count
                return Int64(index)
            }
        }
        throw ValueFlaw.malformed
    }

    private mutating func set(_ field: Field, to value: Int64) throws {
        let old: Int64? = values[field]
        values[field] = value
        guard old == nil || old == 0 || old == value else { throw ValueFlaw.malformed }
    }

    /// Zero counts as a missing value.
    private func given(_ field: Field) -> Int64? { values[field] == 0 ? nil : values[field] }

    private func day() throws -> Int64 {
        var year: Int64 = given(.year) ?? given(.isoYear) ?? 0
        if year > 0, values[.era] == 1 { year = 1 - year }
        if values[.isoYear] != nil || values[.isoWeek] != nil {
            guard [.year, .month, .day, .dayOfYear].allSatisfy({ values[$0] == nil }) else {
                throw FunctionError("invalid combination of date conventions")
            }
        }
        if let week = given(.isoWeek) {
            let fourth = CalendarDay(try CalendarDay.number(year: year, month: 1, day: 4))
            let weekday: Int64 = values[.isoWeekday] ?? 1
            guard week <= 53, (1...7).contains(weekday) else { throw ValueFlaw.outOfRange }
            return fourth.number - fourth.weekday + 7 * (week - 1) + weekday
        }
        var (month, day): (Int64?, Int64?) = (given(.month), given(.day))
        if let count = given(.dayOfYear) {
            let date = CalendarDay(try CalendarDay.number(year: year, month: 1, day: 1) + count - 1)
            guard date.year == year, given(.year) != nil else { throw ValueFlaw.outOfRange }
            (month, day) = (month ?? 1 > 1 ? month : date.month, day ?? 1 > 1 ? day : date.day)
        }
        return try CalendarDay.number(year: year, month: month ?? 1, day: day ?? 1)
    }

    private func microseconds() throws -> Int64 {
        let total: Int64 = values[.secondOfDay] ?? 0
        var hour: Int64 = given(.hour) ?? given(.hour12) ?? total / 3600
        let minute: Int64 = given(.minute) ?? total / 60 % 60
        let second: Int64 = given(.second) ?? total % 60
        if values[.hour12] != nil || values[.meridiem] != nil {
            guard (1...12).contains(hour) else {
                throw FunctionError("hour \"\(hour)\" is invalid for the 12-hour clock; use HH24")
            }
            hour = hour % 12 + 12 * (values[.meridiem] ?? 0)
        }
        guard hour < 24, minute < 60, second < 60 else { throw ValueFlaw.outOfRange }
        return (hour * 3600 + minute * 60 + second) * 1_000_000 + (values[.fraction] ?? 0)
    }

    private func zone() throws -> WrittenZone? {
        guard values[.zoneHour] != nil || values[.zoneMinute] != nil else { return nil }
        let (hour, minute): (Int64, Int64) = (values[.zoneHour] ?? 0, values[.zoneMinute] ?? 0)
        guard hour < 16, minute < 60 else { throw ValueFlaw.outOfRange }
        return .offset((isWestOfUTC ? -60 : 60) * (60 * hour + minute))
    }
}

extension TimePattern.Item {
    fileprivate var beginsWithDigit: Bool {
        switch self {
        case .byte(let byte, _): byte.isNumeral
        case .keyword(let keyword):
            ![
                .monthName, .weekdayName, .romanMonth, .meridiem, .era, .zoneName, .zoneOffset,
                .zoneHour, .exact,
            ]
            .contains(keyword.field)
        }
    }
}

extension UInt8 {
    fileprivate var isSeparator: Bool {
        isSpace || self > 0x20 && self < 0x7F && !isNumeral && !isAlphabetic
    }
}

extension ValueReader {
    mutating func skipCharacter() {
        if !isAtEnd { position += 1 }
        while next & 0xC0 == 0x80 { position += 1 }
    }
}
