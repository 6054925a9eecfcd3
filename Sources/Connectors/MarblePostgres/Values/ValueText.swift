internal import Foundation
internal import MarbleArrow

/// A value has no exact equivalent in its column's type.
struct Misfit: Error {}

/// Reads the text of one value, as PostgreSQL prints it with the settings of `PostgresConnection`.
struct ValueText {
    private let bytes: UnsafeRawBufferPointer
    private var position: Int = 0

    private static let dayMicroseconds: Int64 = 86_400_000_000

    static func append(
        _ bytes: UnsafeRawBufferPointer, as type: ValueType, to builder: ArrowColumnBuilder
    ) throws(Misfit) {
        var text: ValueText = ValueText(bytes: bytes)
        switch type {
        case .varchar, .uuid: return builder.append(bytes: bytes)
        case .character:
            var end = bytes.count
            while end > 0, bytes[end - 1] == 0x20 { end -= 1 }
            return builder.append(bytes: UnsafeRawBufferPointer(rebasing: bytes[..<end]))
        case .json:
            try text.checkSurrogates()
            return builder.append(bytes: bytes)
        case .float, .double:
            let string: String = String(decoding: bytes, as: UTF8.self)
            guard let number = type == .float ? Float(string).map({ Double($0) }) : Double(string)
            else { throw Misfit() }
            return builder.append(number)
        case .boolean:
            let isTrue: Bool = text.skip("t")
            if !isTrue { try text.expect("f") }
            builder.append(isTrue)
        case .smallint, .integer, .bigint, .uinteger: builder.append(try text.integer())
        case .decimal(_, let scale):
            text = ValueText(bytes: text.withoutZeros(beyond: scale))
            builder.append(decimal: try text.decimal(scale: scale))
        case .blob: builder.append(try text.hexadecimal())
        case .date:
            builder.append(try text.instant(unit: dayMicroseconds, infinity: Int64(Int32.max)))
        case .timestamp, .timestamptz: builder.append(try text.instant(unit: 1, infinity: .max))
        case .time: builder.append(try text.time())
        case .interval: builder.append(try text.interval())
        case .list(let item):
            try builder.appendList { (items) throws(Misfit) in
                try text.appendItems(as: item, to: items)
            }
        }
        guard text.next == nil else { throw Misfit() }
    }

    private var next: UInt8? { position < bytes.count ? bytes[position] : nil }

    private mutating func take() throws(Misfit) -> UInt8 {
        guard let byte = next else { throw Misfit() }
        position += 1
        return byte
    }

    @inline(__always)
    private mutating func skip(_ word: StaticString) -> Bool {
        let count: Int = word.utf8CodeUnitCount
        guard count <= bytes.count - position else { return false }
        for offset in 0..<count where bytes[position + offset] != word.utf8Start[offset] {
            return false
        }
        position += count
        return true
    }

    private mutating func expect(_ word: StaticString) throws(Misfit) {
        if !skip(word) { throw Misfit() }
    }

    // MARK: JSON

    /// PostgreSQL's `json` accepts half of a surrogate pair, unlike MarbleDB's.
    private mutating func checkSurrogates() throws(Misfit) {
        guard let base = bytes.baseAddress else { return }
        while let escape = memchr(base + position, 0x5C, bytes.count - position) {
            position = UnsafeRawPointer(escape) - base + 1
            guard try take() == UInt8(ascii: "u"), let isHigh = try isHighSurrogate() else {
                continue
            }
            _ = try (take(), take())
            guard isHigh, skip("\\u"), try isHighSurrogate() == false else { throw Misfit() }
        }
    }

    /// Reads the first two digits of an escape. Returns nil unless it is a surrogate.
    private mutating func isHighSurrogate() throws(Misfit) -> Bool? {
        let (first, second) = try (take() | 0x20, take() | 0x20)
        guard first == UInt8(ascii: "d"), second >= UInt8(ascii: "8") else { return nil }
        return second < UInt8(ascii: "c")
    }

    // MARK: Numbers

    /// Appends at least one digit to a number, of at most 38 digits.
    @inline(__always)
    private mutating func digits(after start: Int128 = 0) throws(Misfit) -> Int128 {
        var number: Int128 = start
        let first: Int = position
        if let short = Int64(exactly: start) { number = Int128(shortDigits(after: short)) }
        while let byte = next, byte &- 0x30 < 10 {
            guard number < Int128.max / 17 else { throw Misfit() }
            (number, position) = (number &* 10 &+ Int128(byte &- 0x30), position + 1)
        }
        guard position > first else { throw Misfit() }
        return number
    }

    /// Appends digits only while 64 bits suffice, which is much faster.
    @inline(__always)
    private mutating func shortDigits(after start: Int64) -> Int64 {
        var (number, place): (Int64, Int) = (start, position)
        while place < bytes.count, bytes[place] &- 0x30 < 10, number < Int64.max / 17 {
            (number, place) = (number &* 10 &+ Int64(bytes[place] &- 0x30), place &+ 1)
        }
        position = place
        return number
    }

    private func exactly<Number: FixedWidthInteger>(_ value: Int128) throws(Misfit) -> Number {
        guard let number = Number(exactly: value) else { throw Misfit() }
        return number
    }

    /// The upstream column can have a larger scale than its target, and pads its values to that scale.
    private func withoutZeros(beyond scale: Int) -> UnsafeRawBufferPointer {
        guard bytes.last == 0x30, let point = bytes.lastIndex(of: 0x2E) else { return bytes }
        var end = bytes.count
        while end > point + 1 + scale, bytes[end - 1] == 0x30 { end -= 1 }
        return UnsafeRawBufferPointer(rebasing: bytes[..<(end == point + 1 ? point : end)])
    }

    /// Also the cents of `-$1,234.56`.
    private mutating func integer() throws(Misfit) -> Int64 {
        let (isNegative, isMoney): (Bool, Bool) = (skip("-"), skip("$"))
        var number: Int128 = try digits()
        while isMoney, skip(",") || skip(".") { number = try digits(after: number) }
        return try exactly(isNegative ? -number : number)
    }

    private mutating func decimal(scale: Int) throws(Misfit) -> Int128 {
        let isNegative: Bool = skip("-")
        var (number, missing): (Int128, Int) = (try digits(), scale)
        if skip(".") {
            let start: Int = position
            number = try digits(after: number)
            missing -= position - start
        }
        guard missing >= 0 else { throw Misfit() }
        for _ in 0..<missing {
            guard number < Int128.max / 17 else { throw Misfit() }
            number &*= 10
        }
        return isNegative ? -number : number
    }

    private mutating func hexadecimal() throws(Misfit) -> [UInt8] {
        func value(_ digit: UInt8) throws(Misfit) -> UInt8 {
            guard digit &- 0x30 < 10 || digit &- 0x61 < 6 else { throw Misfit() }
            return digit < 0x61 ? digit - 0x30 : digit - 0x57
        }
        try expect("\\x")
        var decoded: [UInt8] = []
        decoded.reserveCapacity(bytes.count / 2)
        while next != nil { decoded.append(try value(take()) << 4 | value(take())) }
        return decoded
    }

    // MARK: Times

    @inline(__always)
    private mutating func field(_ range: ClosedRange<Int64>, before end: StaticString = "")
        throws(Misfit) -> Int64
    {
        let first: Int = position
        let number: Int64 = shortDigits(after: 0)
        guard position > first, range.contains(number), skip(end) else { throw Misfit() }
        return number
    }

    /// Arrow has no time 24:00.
    private mutating func time() throws(Misfit) -> Int64 {
        let minutes: Int64 = try field(0...23, before: ":") * 60 + field(0...59, before: ":")
        let microseconds: Int128 = try decimal(scale: 6)
        guard (0..<60_000_000).contains(microseconds) else { throw Misfit() }
        return minutes * 60_000_000 + Int64(microseconds)
    }

    /// The units since 1970, with DuckDB's infinities.
    private mutating func instant(unit: Int64, infinity: Int64) throws(Misfit) -> Int64 {
        if skip("infinity") { return infinity }
        if skip("-infinity") { return -infinity }
        var year: Int64 = try field(1...9_999_999, before: "-")
        let (month, day): (Int64, Int64) = try (field(1...12, before: "-"), field(1...31))
        let microseconds: Int64 = unit == 1 && skip(" ") ? try time() : 0
        _ = skip("+00")
        if skip(" BC") { year = 1 - year }
        // Years begin in March here, so a leap day is their last. The shift by whole eras of 400 years keeps them positive.
        let shifted: Int64 = year - (month <= 2 ? 1 : 0) + 25_000 * 400
        let dayOfYear: Int64 = (153 * ((month + 9) % 12) + 2) / 5 + day - 1
        let leapDays: Int64 = shifted / 4 - shifted / 100 + shifted / 400
        let days: Int64 = shifted * 365 + leapDays + dayOfYear - (25_000 * 146_097 + 719_468)
        let value: Int128 =
            Int128(days) &* Int128(Self.dayMicroseconds / unit) + Int128(microseconds)
        guard abs(value) < Int128(infinity) else { throw Misfit() }
        return Int64(value)
    }

    private mutating func interval() throws(Misfit) -> ArrowInterval {
        var (months, days, nanoseconds): (Int128, Int128, Int128) = (0, 0, 0)
        try expect("P")
        while next != nil, !skip("T") {
            let count: Int128 = Int128(try integer())
            if skip("Y") {
                months += 12 * count
            } else if skip("M") {
                months += count
            } else {
                try expect("D")
                days += count
            }
        }
        while next != nil {
            let count: Int128 = Int128(try exactly(decimal(scale: 9)) as Int64)
            if skip("H") {
                nanoseconds += 3600 * count
            } else if skip("M") {
                nanoseconds += 60 * count
            } else {
                try expect("S")
                nanoseconds += count
            }
        }
        return try ArrowInterval(
            months: exactly(months), days: exactly(days), nanoseconds: exactly(nanoseconds))
    }

    // MARK: Arrays

    /// A list has one dimension, and begins at 1.
    private mutating func appendItems(as type: ValueType, to builder: ArrowColumnBuilder)
        throws(Misfit)
    {
        try expect("{")
        guard !skip("}") else { return }
        var item: [UInt8] = []
        repeat {
            item.removeAll(keepingCapacity: true)
            guard !skip("{") else { throw Misfit() }
            let isQuoted: Bool = skip("\"")
            while isQuoted ? !skip("\"") : next != UInt8(ascii: ",") && next != UInt8(ascii: "}") {
                _ = skip("\\")
                item.append(try take())
            }
            guard isQuoted || !item.elementsEqual("NULL".utf8) else {
                builder.appendNull()
                continue
            }
            try item.withUnsafeBufferPointer { (item) throws(Misfit) in
                try Self.append(UnsafeRawBufferPointer(item), as: type, to: builder)
            }
        } while skip(",")
        try expect("}")
    }
}
