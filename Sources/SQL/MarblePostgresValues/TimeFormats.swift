package import MarbleArrow

/// PostgreSQL's binary formats count from 2000-01-01.
enum PostgresEpoch {
    static let day: Int64 = 10_957
    static let microsecond: Int64 = day * 86_400_000_000
}

extension ArrowTimeUnit {
    /// A count of this unit as microseconds, without loss.
    package func microseconds(_ count: Int64) throws(ValueFlaw) -> Int64 {
        guard self != .microsecond else { return count }
        guard self == .nanosecond else {
            return try Int64(fitting: Int128(count) * Int128(1_000_000 / perSecond))
        }
        guard count % 1000 == 0 else { throw .nanoseconds }
        return count / 1000
    }

    /// The nearest count of this unit, or the even one of two. The extreme counts are left for the infinities.
    package func count(seconds: Int64 = 0, nanoseconds: Int64) throws(ValueFlaw) -> Int64 {
        let size = 1_000_000_000 / perSecond
        let (units, rest) = nanoseconds.floorDivided(by: size)
        let rounded = units + (2 * rest + units & 1 > size ? 1 : 0)
        let count = Int128(seconds) &* Int128(perSecond) &+ Int128(rounded)
        guard count.magnitude < UInt128(Int64.max) else { throw .outOfRange }
        return Int64(count)
    }

    package func count(microseconds: Int64) throws(ValueFlaw) -> Int64 {
        try count(seconds: microseconds / 1_000_000, nanoseconds: microseconds % 1_000_000 * 1000)
    }
}

extension ValueWriter {
    /// A time or timestamp with the precision that is written. An infinity stays as it is.
    @inline(__always)
    func truncated(_ count: Int64, _ unit: ArrowTimeUnit) -> (count: Int64, unit: ArrowTimeUnit) {
        guard truncatesNanoseconds, unit == .nanosecond, count.magnitude != Int64.max else {
            return (count, unit)
        }
        return (count.floorDivided(by: 1000).quotient, .microsecond)
    }

    /// Writes a date, what `time` writes, and the era.
    @inline(__always)
    package mutating func write(day: Int64, time: (inout ValueWriter) -> Void = { _ in }) {
        let date = ArrowCalendar.date(ofDay: day)
        write(digits: (date.year > 0 ? date.year : 1 - date.year).magnitude, width: 4)
        write("-", pair: date.month.magnitude)
        write("-", pair: date.day.magnitude)
        time(&self)
        if date.year <= 0 { write(" BC") }
    }

    package mutating func write(clock count: UInt64, _ unit: ArrowTimeUnit) {
        let (seconds, fraction) = count.quotientAndRemainder(dividingBy: unit.perSecond.magnitude)
        write(digits: seconds / 3600, width: 2)
        write(":", pair: seconds / 60 % 60)
        write(":", pair: seconds % 60)
        write(fraction: fraction, width: unit.fractionDigits)
    }

    package mutating func write(timestamp count: Int64, _ unit: ArrowTimeUnit, isZoned: Bool) {
        let (seconds, fraction) = count.floorDivided(by: unit.perSecond)
        let offset = isZoned ? zone.offset(at: seconds) : 0
        let (day, second) = (seconds % 86_400 + offset).floorDivided(by: 86_400)
        write(day: seconds / 86_400 + day) { text in
            text.write(" ")
            text.write(clock: (second * unit.perSecond + fraction).magnitude, unit)
            guard isZoned else { return }
            text.write(offset < 0 ? "-" : "+", pair: offset.magnitude / 3600)
            if offset % 3600 != 0 { text.write(":", pair: offset.magnitude / 60 % 60) }
            if offset % 60 != 0 { text.write(":", pair: offset.magnitude % 60) }
        }
    }

    @inline(__always)
    private mutating func write(_ separator: Unicode.Scalar, pair: UInt64) {
        let (place, number) = (extend(by: 3), UInt8(truncatingIfNeeded: pair))
        (place[0], place[1], place[2]) = (
            UInt8(ascii: separator), 0x30 | number / 10, 0x30 | number % 10
        )
    }
}

/// A date, a time of day or both in ISO 8601's order, each with an optional zone.
package struct DateTimeText {
    /// Since 1970.
    package private(set) var day: Int64?
    /// Since midnight, up to and including 24:00.
    package private(set) var nanoseconds: Int64?
    /// In seconds east of UTC.
    package private(set) var offset: Int64?

    package init(_ reader: inout ValueReader) throws(ValueFlaw) {
        let start = reader.position
        let first = try reader.field(0...99_999_999)
        var date: (year: Int64, month: Int64, day: Int64)?
        if reader.position - start > 2, reader.skip("-") || reader.skip("/") {
            let month = try reader.field(1...12)
            if !reader.skip("/") { try reader.expect("-") }
            date = (first, month, try reader.field(1...31))
        } else if reader.position - start == 8 {
            date = (first / 10_000, first / 100 % 100, first % 100)
        } else {
            reader.position = start
        }
        reader.skipSpace()
        if reader.skip("t") || reader.isAtDigit {
            let hours = try reader.field(0...24)
            let time = try hours * 3_600_000_000_000 + reader.minutesAndSeconds()
            guard time <= 86_400_000_000_000 else { throw .outOfRange }
            nanoseconds = time
        }
        var isBC = reader.skipEra()
        var zone = try readZone(&reader)
        isBC = isBC || reader.skipEra()
        guard let date else {
            guard zone == nil else { throw .unknownZone }
            return
        }
        let (year, month) = (Int(isBC ? 1 - date.year : date.year), Int(date.month))
        guard date.year > 0, (1...12).contains(month), date.day > 0,
            date.day <= TimeText.dayCount(month: month, year: year)
        else { throw .outOfRange }
        day = Int64(TimeText.daysSince1970(year: year, month: month, day: Int(date.day)))
        offset = offset ?? zone?.offset(ofLocal: localSeconds)
    }

    var localSeconds: Int64 { (day ?? 0) * 86_400 + (nanoseconds ?? 0) / 1_000_000_000 }

    /// Reads an offset, or returns the rules of a region. Abbreviations are ambiguous, so only those of UTC are accepted.
    private mutating func readZone(_ reader: inout ValueReader) throws(ValueFlaw) -> ZoneRules? {
        if reader.next == 0x2B || reader.next == 0x2D {
            let (sign, start) = (reader.sign(), reader.position)
            let first = try reader.field(0...1559)
            var seconds =
                reader.position - start > 2 ? first / 100 * 3600 + first % 100 * 60 : first * 3600
            if reader.next == 0x3A { seconds += try reader.minutesAndSeconds() / 1_000_000_000 }
            guard seconds < 16 * 3600, first % 100 < 60 else { throw .outOfRange }
            offset = sign * seconds
        } else if reader.skip("z") || reader.skip("utc") || reader.skip("gmt") {
            offset = 0
        } else if !reader.isAtEnd {
            let name = reader.text { !$0.isSpace }
            guard name.contains("/"), name.utf8.count < 64 else { throw .malformed }
            guard let zone = ZoneRules(name) else { throw .unknownZone }
            return zone
        }
        return nil
    }
}

extension ValueReader {
    /// Reads `:MM[:SS[.fff]]`, as nanoseconds.
    mutating func minutesAndSeconds() throws(ValueFlaw) -> Int64 {
        try expect(":")
        let minutes = try field(0...59) * 60_000_000_000
        return skip(":") ? try minutes + field(0...60) * 1_000_000_000 + billionths() : minutes
    }

    /// Reads an infinity as 1 or -1, or else nothing.
    mutating func infinity() -> Int64? {
        isAtDigit ? nil : skip("infinity") || skip("+infinity") ? 1 : skip("-infinity") ? -1 : nil
    }

    /// Returns whether there was a `BC`.
    fileprivate mutating func skipEra() -> Bool {
        skipSpace()
        defer { skipSpace() }
        return !skip("ad") && skip("bc")
    }
}
