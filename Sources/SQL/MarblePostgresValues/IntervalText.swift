package import MarbleArrow

/// Reads an interval in PostgreSQL's own styles, or in that of ISO 8601.
package struct IntervalText {
    private enum Unit {
        case months(Int128), days(Int128), nanoseconds(Int128)
    }

    package var months: Int128 = 0
    package var days: Int128 = 0
    package var nanoseconds: Int128 = 0

    private static let billion: Int128 = 1_000_000_000
    private static let spellings: [(String, Unit)] = [
        ("millennium millennia", .months(12_000)), ("century centuries", .months(1200)),
        ("decade decades", .months(120)), ("y yr yrs year years", .months(12)),
        ("mon mons month months", .months(1)), ("w week weeks", .days(7)), ("d day days", .days(1)),
        ("h hr hrs hour hours", .nanoseconds(3600 * billion)),
        ("m min mins minute minutes", .nanoseconds(60 * billion)),
        ("s sec secs second seconds", .nanoseconds(billion)),
        ("ms msec msecs millisecond milliseconds", .nanoseconds(1_000_000)),
        ("us usec usecs microsecond microseconds", .nanoseconds(1000)),
    ]
    private static let units: [String: Unit] = Dictionary(
        uniqueKeysWithValues: spellings.flatMap { names, unit in
            names.split(separator: " ").map { (String($0), unit) }
        })

    package init(binary reader: inout ValueReader) throws(ValueFlaw) {
        nanoseconds = try Int128(reader.binary(Int64.self)) * 1000
        (days, months) = try (Int128(reader.binary(Int32.self)), Int128(reader.binary(Int32.self)))
    }

    package init(_ reader: inout ValueReader) throws(ValueFlaw) {
        // With this limit, the sums can't overflow.
        guard reader.bytes.count <= 256 else { throw .malformed }
        if reader.skip("p") {
            var isTime = false
            repeat {
                isTime = isTime || reader.skip("t")
                let amount = try Int128(reader.sign()) * Self.billionths(&reader)
                let letter = String(decoding: try reader.take(1), as: UTF8.self).lowercased()
                try add(amount, of: letter == "m" && !isTime ? "mon" : letter)
            } while !reader.isAtEnd
            return
        }
        _ = reader.skip("@")
        repeat {
            try addTerm(&reader)
            _ = reader.skip(",")
            reader.skipSpace()
            if reader.skip("ago") {
                (months, days, nanoseconds) = (-months, -days, -nanoseconds)
                return
            }
        } while !reader.isAtEnd
    }

    private mutating func addTerm(_ reader: inout ValueReader) throws(ValueFlaw) {
        reader.skipSpace()
        let (sign, amount) = (Int128(reader.sign()), try Self.billionths(&reader))
        if reader.next == 0x3A {
            let start = reader.position
            var time = try amount * 3600 + Int128(reader.minutesAndSeconds())
            // Two fields with a fraction are minutes and seconds.
            if reader.next == 0x2E, reader.position - start <= 3 {
                time = time / 60 + Int128(reader.billionths())
            }
            nanoseconds += sign * time
        } else if reader.skip("-") {
            months += try sign * (amount / Self.billion * 12 + Int128(reader.field(0...11)))
        } else {
            reader.skipSpace()
            let name = reader.text(while: \.isLetter).lowercased()
            let isBeforeClock = reader.bytes[reader.position...].contains(0x3A)
            try add(
                sign * amount,
                of: !name.isEmpty ? name : reader.isAtEnd ? "s" : isBeforeClock ? "d" : "")
        }
    }

    private static func billionths(_ reader: inout ValueReader) throws(ValueFlaw) -> Int128 {
        try (reader.next == 0x2E ? 0 : Int128(reader.digits())) * billion
            + Int128(reader.billionths())
    }

    /// A fraction of a year is rounded to months. Those of months and days are added to the smaller units.
    private mutating func add(_ billionths: Int128, of name: String) throws(ValueFlaw) {
        let (whole, fraction) = billionths.quotientAndRemainder(dividingBy: Self.billion)
        switch Self.units[name] {
        case .months(1):
            months += whole
            try add(fraction * 30, of: "d")
        case .months(let size):
            months += (billionths * size + billionths.signum() * Self.billion / 2) / Self.billion
        case .days(let size):
            days += billionths * size / Self.billion
            nanoseconds += billionths * size % Self.billion * 86_400
        case .nanoseconds(let size): nanoseconds += whole * size + fraction * size / Self.billion
        case nil: throw .malformed
        }
    }

    /// Rounded to the microseconds of SQL's `INTERVAL`.
    package func interval() throws(ValueFlaw) -> ArrowInterval {
        let microseconds = try ArrowTimeUnit.microsecond.count(
            nanoseconds: Int64(fitting: nanoseconds))
        return try ArrowInterval(
            months: Int32(fitting: months), days: Int32(fitting: days),
            nanoseconds: Int64(fitting: Int128(microseconds) * 1000))
    }

    package func duration(in unit: ArrowTimeUnit) throws(ValueFlaw) -> Int64 {
        guard months == 0 else { throw .outOfRange }
        return try unit.count(
            seconds: Int64(fitting: days * 86_400 + nanoseconds / Self.billion),
            nanoseconds: Int64(nanoseconds % Self.billion))
    }
}

extension ValueWriter {
    /// Writes an interval. Its text has the style `postgres` or `iso_8601`.
    package mutating func write(
        months: Int32 = 0, days: Int32 = 0, time: Int64, _ unit: ArrowTimeUnit,
        as format: ValueFormat
    ) throws(ValueFlaw) {
        let time: Int64 = truncatesNanoseconds && unit == .nanosecond ? time - time % 1000 : time
        guard format == .text else {
            write(binary: try unit.microseconds(time))
            write(binary: days)
            return write(binary: months)
        }
        if hasISOIntervals { return writeISO(months: months, days: days, time: time, unit) }
        var previous: Int64 = 0
        write(Int64(months / 12), " year", after: &previous)
        write(Int64(months % 12), " mon", after: &previous)
        write(Int64(days), " day", after: &previous)
        guard time != 0 || previous == 0 else { return }
        writeSign(of: time, after: previous)
        write(clock: time.magnitude, unit)
    }

    /// Each part has its own sign.
    private mutating func writeISO(months: Int32, days: Int32, time: Int64, _ unit: ArrowTimeUnit) {
        guard months != 0 || days != 0 || time != 0 else { return write("PT0S") }
        write("P")
        writeISO(Int64(months / 12), "Y")
        writeISO(Int64(months % 12), "M")
        writeISO(Int64(days), "D")
        guard time != 0 else { return }
        let (minutes, rest) = time.quotientAndRemainder(dividingBy: 60 * unit.perSecond)
        write("T")
        writeISO(minutes / 60, "H")
        writeISO(minutes % 60, "M")
        guard rest != 0 else { return }
        if rest < 0 { write("-") }
        write(digits: (rest / unit.perSecond).magnitude)
        write(fraction: (rest % unit.perSecond).magnitude, width: unit.fractionDigits)
        write("S")
    }

    private mutating func writeISO(_ amount: Int64, _ designator: StaticString) {
        guard amount != 0 else { return }
        write(integer: amount)
        write(designator)
    }

    private mutating func write(_ amount: Int64, _ unit: StaticString, after previous: inout Int64)
    {
        guard amount != 0 else { return }
        writeSign(of: amount, after: previous)
        write(digits: amount.magnitude)
        write(unit)
        if amount != 1 { write("s") }
        previous = amount
    }

    private mutating func writeSign(of amount: Int64, after previous: Int64) {
        if previous != 0 { write(" ") }
        if amount < 0 || previous < 0 { write(amount < 0 ? "-" : "+") }
    }
}
