internal import MarbleArrow
internal import MarblePostgresValues

/// A date or time that has been read from a text. It writes the spelling that DuckDB casts to the same value.
struct WrittenTime {
    /// This counts from 1970.
    var day: Int64?
    /// This counts from midnight, and can reach the next one.
    var microseconds: Int64?
    var zone: WrittenZone?
    private var infinity: StaticString?

    init(day: Int64, microseconds: Int64, zone: WrittenZone?) {
        (self.day, self.microseconds, self.zone) = (day, microseconds, zone)
    }

    /// Reads a date, a time and a zone in this order, each of which is optional.
    init(_ reader: inout ValueReader) throws {
        if !reader.next.isNumeral {
            if reader.skip("infinity") {
                infinity = "infinity"
            } else if reader.skip("-infinity") {
                infinity = "-infinity"
            } else if reader.skip("epoch") {
                (day, zone) = (0, .offset(0))
            }
            if infinity != nil || day != nil {
                guard reader.isAtEnd else { throw ValueFlaw.malformed }
                return
            }
        }
        let isClock: Bool = reader.bytes.first { !$0.isNumeral } == 0x3A
        var date: (year: Int64, month: Int64, day: Int64)? =
            isClock ? nil : try Self.readDate(&reader)
        _ = reader.skip(",")
        reader.skipSpaces()
        if reader.skip("t") || reader.next.isNumeral { microseconds = try Self.readClock(&reader) }
        guard date?.year != 0 else { throw ValueFlaw.outOfRange }
        var isBC: Bool = false
        while !reader.isAtEnd {
            reader.skipSpaces()
            let start: Int = reader.position
            if !isBC, reader.skip("bc"), reader.isAtEnd || reader.next.isSpace {
                isBC = true
                continue
            }
            reader.position = start
            guard zone == nil else { throw ValueFlaw.malformed }
            zone = try Self.readZone(&reader)
        }
        if isBC, let year = date?.year { date?.year = 1 - year }
        if let date {
            day = try CalendarDay.number(year: date.year, month: date.month, day: date.day)
        }
    }

    /// A first number of more than two digits is the year. Otherwise, the month precedes the day.
    private static func readDate(_ reader: inout ValueReader) throws -> (Int64, Int64, Int64) {
        typealias Field = (value: Int64, width: Int)
        // The name of a month has no width.
        func field() throws -> Field {
            let start: Int = reader.position
            if reader.next.isNumeral {
                return (try reader.field(0...99_999_999), reader.position - start)
            }
            let word: String = reader.text(while: \.isAlphabetic).lowercased()
            let index: Int? = CalendarDay.monthNames.firstIndex {
                $0.lowercased() == word || $0.prefix(3).lowercased() == word
            }
            guard let index else { throw ValueFlaw.malformed }
            return (Int64(index + 1), 0)
        }
        func next() throws -> Field {
            _ = reader.skip("-") || reader.skip("/") || reader.skip(".") || reader.skip(",")
            reader.skipSpaces()
            return try field()
        }
        let first: Field = try field()
        if first.width == 8 {
            return (first.value / 10_000, first.value / 100 % 100, first.value % 100)
        }
        let (second, third): (Field, Field) = (try next(), try next())
        guard third.width > 0, first.width + second.width > 0, first.width < 6, second.width < 3
        else { throw ValueFlaw.malformed }
        if first.width > 2 { return (first.value, second.value, third.value) }
        let year: Int64 = third.value + (third.width > 2 ? 0 : third.value < 70 ? 2000 : 1900)
        return second.width == 0
            ? (year, second.value, first.value) : (year, first.value, second.value)
    }

    private static func readClock(_ reader: inout ValueReader) throws -> Int64 {
        var hour: Int64 = try reader.field(0...24)
        guard reader.skip(":") else { throw ValueFlaw.malformed }
        var time: Int64 = try reader.field(0...59) * 60_000_000
        if reader.skip(":") {
            time += try reader.field(0...60) * 1_000_000
            if reader.skip(".") {
                let fraction: Double = Double("0." + reader.text(while: \.isNumeral)) ?? 0
                time += Int64((fraction * 1e6).rounded(.toNearestOrEven))
            }
        }
        reader.skipSpaces()
        let start: Int = reader.position
        let isAfternoon: Bool = reader.skip("pm")
        if isAfternoon || reader.skip("am"), !reader.next.isAlphabetic {
            guard hour <= 12 else { throw ValueFlaw.outOfRange }
            hour = hour % 12 + (isAfternoon ? 12 : 0)
        } else {
            reader.position = start
        }
        time += hour * 3_600_000_000
        guard time <= IntervalParts.microsecondsPerDay else { throw ValueFlaw.outOfRange }
        return time
    }

    /// An offset without a name has ISO 8601's sign.
    private static func readZone(_ reader: inout ValueReader) throws -> WrittenZone {
        if reader.next.isAlphabetic { return try WrittenZone(reader.text { !$0.isSpace }) }
        guard reader.next == 0x2B || reader.next == 0x2D else { throw ValueFlaw.malformed }
        let (sign, start): (Int64, Int) = (reader.sign(), reader.position)
        let first: Int64 = try reader.field(0...1559)
        var seconds: Int64 =
            reader.position - start > 2 ? first / 100 * 3600 + first % 100 * 60 : first * 3600
        if reader.skip(":") { seconds += try reader.field(0...59) * 60 }
        if reader.skip(":") { seconds += try reader.field(0...59) }
        guard seconds < 16 * 3600, first % 100 < 60 else { throw ValueFlaw.outOfRange }
        return .offset(sign * seconds)
    }

    func writeDate(to text: inout ValueWriter) throws {
        if let infinity { return text.write(infinity) }
        guard let day else { throw ValueFlaw.malformed }
        Self.write(day: day, to: &text)
    }

    func writeClock(to text: inout ValueWriter) throws {
        guard let microseconds else { throw ValueFlaw.malformed }
        text.write(clock: microseconds.magnitude, .microsecond)
    }

    func writeTimestamp(to text: inout ValueWriter, withZone: Bool) throws {
        if let infinity { return text.write(infinity) }
        guard let day else { throw ValueFlaw.malformed }
        var time: Int64 = microseconds ?? 0
        if withZone, case .offset(let seconds) = zone { time -= seconds * 1_000_000 }
        let (carry, rest) = time.floorDivided(by: IntervalParts.microsecondsPerDay)
        Self.write(day: day + carry, to: &text)
        text.write(" ")
        text.write(clock: rest.magnitude, .microsecond)
        switch zone {
        case .offset where withZone: text.write("+00")
        case .region(let name) where withZone: text.write(string: " " + name)
        // Any word would pass for the name of a region.
        case .region(let name) where !name.contains("/"): throw ValueFlaw.unknownZone
        default: break
        }
    }

    private static func write(day: Int64, to text: inout ValueWriter) {
        let date = ArrowCalendar.date(ofDay: day)
        if date.year < 0 { text.write("-") }
        text.write(digits: date.year.magnitude, width: 4)
        text.write("-")
        text.write(digits: date.month.magnitude, width: 2)
        text.write("-")
        text.write(digits: date.day.magnitude, width: 2)
    }
}

extension ValueReader {
    /// Returns their number.
    @discardableResult
    mutating func skipSpaces() -> Int {
        let start: Int = position
        while next.isSpace { position += 1 }
        return position - start
    }
}
