internal import MarblePostgresValues

/// The parsed format of a date or time, such as `YYYY-MM-DD`.
struct TimePattern {
    enum Field: Int {
        case year, isoYear, groupedYear, century, quarter, month, week, isoWeek, weekOfMonth
        case day, dayOfYear, isoDayOfYear, weekday, isoWeekday, julianDay
        case hour, hour12, minute, second, secondOfDay, fraction
        case monthName, weekdayName, romanMonth, meridiem, era
        case zoneName, zoneOffset, zoneHour, zoneMinute, exact
    }

    enum LetterCase { case upper, capitalized, lower }

    struct Keyword {
        let field: Field
        /// This is the number of digits or letters.
        let width: Int
        var letterCase: LetterCase = .upper
        /// The prefix `FM` suppresses padding.
        var isPadded: Bool = true
        /// The suffix `TH` makes a number ordinal.
        var ordinal: LetterCase?
    }

    enum Item {
        case keyword(Keyword)
        case byte(UInt8, isQuoted: Bool)
    }

    private(set) var items: [Item] = []

    /// A keyword precedes those that it begins with.
    private static let spellings: [(String, Field, Int)] = [
        ("Y,YYY", .groupedYear, 5), ("YYYY", .year, 4), ("YYY", .year, 3), ("YY", .year, 2),
        ("Y", .year, 1), ("IYYY", .isoYear, 4), ("IYY", .isoYear, 3), ("IY", .isoYear, 2),
        ("IDDD", .isoDayOfYear, 3), ("ID", .isoWeekday, 1), ("IW", .isoWeek, 2), ("I", .isoYear, 1),
        ("CC", .century, 2), ("Q", .quarter, 1), ("MONTH", .monthName, 9), ("MON", .monthName, 3),
        ("MM", .month, 2), ("MI", .minute, 2), ("MS", .fraction, 3), ("US", .fraction, 6),
        ("WW", .week, 2), ("W", .weekOfMonth, 1), ("DAY", .weekdayName, 9), ("DY", .weekdayName, 3),
        ("DDD", .dayOfYear, 3), ("DD", .day, 2), ("D", .weekday, 1), ("J", .julianDay, 1),
        ("HH24", .hour, 2), ("HH12", .hour12, 2), ("HH", .hour12, 2), ("SSSSS", .secondOfDay, 1),
        ("SSSS", .secondOfDay, 1), ("SS", .second, 2), ("RM", .romanMonth, 4),
        ("FF1", .fraction, 1), ("FF2", .fraction, 2), ("FF3", .fraction, 3), ("FF4", .fraction, 4),
        ("FF5", .fraction, 5), ("FF6", .fraction, 6), ("FX", .exact, 0),
        ("A.M.", .meridiem, 4), ("P.M.", .meridiem, 4), ("AM", .meridiem, 2), ("PM", .meridiem, 2),
        ("A.D.", .era, 4), ("B.C.", .era, 4), ("AD", .era, 2), ("BC", .era, 2),
        ("TZH", .zoneHour, 2), ("TZM", .zoneMinute, 2), ("TZ", .zoneName, 0),
        ("OF", .zoneOffset, 2),
    ]
    private static let keywords: [UInt8: [(text: [UInt8], keyword: Keyword)]] = Dictionary(
        grouping: spellings.flatMap { text, field, width -> [(text: [UInt8], keyword: Keyword)] in
            var cases: [(String, LetterCase)] = [(text, .upper), (text.lowercased(), .lower)]
            if field == .monthName || field == .weekdayName {
                cases.append((text.prefix(1) + text.dropFirst().lowercased(), .capitalized))
            }
            return cases.map {
                (Array($0.utf8), Keyword(field: field, width: width, letterCase: $1))
            }
        }, by: { $0.text[0] })

    init(_ format: [UInt8]) {
        var rest: ArraySlice<UInt8> = format[...]
        while !rest.isEmpty {
            let isFilled: Bool = rest.take("FM") || rest.take("fm")
            let isTranslated: Bool = !isFilled && (rest.take("TM") || rest.take("tm"))
            guard let first = rest.first else { return }
            guard let match = Self.keywords[first]?.first(where: { rest.starts(with: $0.text) })
            else {
                items += rest.takeLiteral().map { .byte($0, isQuoted: first == 0x22) }
                continue
            }
            rest.removeFirst(match.text.count)
            var keyword: Keyword = match.keyword
            let isName: Bool = keyword.field == .monthName || keyword.field == .weekdayName
            keyword.isPadded = !isFilled && !(isTranslated && isName)
            keyword.ordinal = rest.take("TH") ? .upper : rest.take("th") ? .lower : nil
            if keyword.ordinal == nil { _ = rest.take("SP") }
            items.append(.keyword(keyword))
        }
    }
}

extension ArraySlice<UInt8> {
    mutating func take(_ text: String) -> Bool {
        guard starts(with: text.utf8) else { return false }
        removeFirst(text.utf8.count)
        return true
    }

    /// Removes one byte of a format, or a text in double quotes, and returns what it stands for.
    mutating func takeLiteral() -> [UInt8] {
        if take("\\\"") { return [0x22] }
        guard take("\"") else { return popFirst().map { [$0] } ?? [] }
        var bytes: [UInt8] = []
        while let byte = popFirst(), byte != 0x22 {
            bytes.append(byte == 0x5C ? popFirst() ?? byte : byte)
        }
        return bytes
    }
}
