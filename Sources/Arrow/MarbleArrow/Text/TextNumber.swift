/// Numbers that are written in decimal digits, read in place.
enum TextNumber {
    /// A whole number; nil if the bytes are something else, or if it doesn't fit.
    @inline(__always)
    static func integer(_ bytes: UnsafeRawBufferPointer) -> Int64? {
        guard let first = bytes.first else { return nil }
        let isNegative = first == UInt8(ascii: "-")
        let hasSign = isNegative || first == UInt8(ascii: "+")
        guard let value = digits(bytes, from: hasSign ? 1 : 0) else { return nil }
        if isNegative { return value <= 1 << 63 ? Int64(truncatingIfNeeded: 0 &- value) : nil }
        return Int64(exactly: value)
    }

    /// A whole number that isn't negative.
    static func unsigned(_ bytes: UnsafeRawBufferPointer) -> UInt64? {
        digits(bytes, from: bytes.first == UInt8(ascii: "+") ? 1 : 0)
    }

    @inline(__always)
    private static func digits(_ bytes: UnsafeRawBufferPointer, from start: Int) -> UInt64? {
        guard start < bytes.count else { return nil }
        var value: UInt64 = 0
        for position in start..<bytes.count {
            let digit = bytes[position] &- UInt8(ascii: "0")
            guard digit < 10 else { return nil }
            if position - start < 18 {
                value = value &* 10 &+ UInt64(digit)
                continue
            }
            let (product, isBeyond) = value.multipliedReportingOverflow(by: 10)
            let (sum, isSumBeyond) = product.addingReportingOverflow(UInt64(digit))
            if isBeyond || isSumBeyond { return nil }
            value = sum
        }
        return value
    }

    /// The nearest number of double precision; nil if the bytes are no number.
    static func double(_ bytes: UnsafeRawBufferPointer) -> Double? {
        var position = 0
        let isNegative = bytes.first == UInt8(ascii: "-")
        if isNegative || bytes.first == UInt8(ascii: "+") { position = 1 }
        var digits: UInt64 = 0
        var digitCount = 0
        var scale = 0
        var hasPoint = false
        while position < bytes.count {
            let digit = bytes[position] &- UInt8(ascii: "0")
            if digit < 10 {
                digits = digits &* 10 &+ UInt64(digit)
                // Zeroes at the beginning are no digits of the number.
                digitCount += digits == 0 ? 0 : 1
                scale += hasPoint ? 1 : 0
            } else if bytes[position] == UInt8(ascii: "."), !hasPoint {
                hasPoint = true
            } else {
                return slowDouble(bytes)
            }
            position += 1
        }
        // Both are exact, so the quotient is the nearest number (W. D. Clinger, "How to Read Floating Point Numbers Accurately").
        guard digitCount <= 18, digits <= 1 << 53, scale <= 22, bytes.count > 1 || !hasPoint else {
            return slowDouble(bytes)
        }
        let value = Double(digits) / powersOfTen[scale]
        return isNegative ? -value : value
    }

    private static func slowDouble(_ bytes: UnsafeRawBufferPointer) -> Double? {
        switch TextWord(bytes) {
        case .notANumber: return .nan
        case .infinity: return .infinity
        case .negativeInfinity: return -.infinity
        case .true, .false: return nil
        case nil: break
        }
        // Swift reads more than decimal digits.
        let allowed = "0123456789+-.eE".utf8
        guard bytes.allSatisfy({ allowed.contains($0) }) else { return nil }
        return Double(String(decoding: bytes, as: UTF8.self))
    }

    private static let powersOfTen: [Double] = (0...22).map { Double("1e\($0)") ?? .nan }
}

/// A date, or a date and time, as ISO 8601 and most tools write it: `2026-01-31`, `2026-01-31T12:00:00.5Z`.
///
/// Read without a copy. `TimeText` reads all other forms.
struct TextMoment {
    let secondsSince1970: Int64
    let nanoseconds: Int64
    let fractionDigitCount: Int
    let hasZone: Bool

    /// Nil if the bytes are of another form, or no moment that there is.
    init?(_ bytes: UnsafeRawBufferPointer) {
        func number(_ start: Int, _ count: Int) -> Int? {
            var value = 0
            for position in start..<start + count {
                let digit = bytes[position] &- UInt8(ascii: "0")
                guard digit < 10 else { return nil }
                value = value * 10 + Int(digit)
            }
            return value
        }
        let (dash, colon) = (UInt8(ascii: "-"), UInt8(ascii: ":"))
        guard bytes.count == 10 || (19...30).contains(bytes.count), bytes[4] == dash,
            bytes[7] == dash, let year = number(0, 4), let month = number(5, 2),
            let day = number(8, 2), 1...12 ~= month, day >= 1,
            day <= TimeText.dayCount(month: month, year: year)
        else { return nil }
        let days = Int64(TimeText.daysSince1970(year: year, month: month, day: day))
        guard bytes.count > 10 else {
            (secondsSince1970, nanoseconds) = (days * 86_400, 0)
            (fractionDigitCount, hasZone) = (0, false)
            return
        }
        guard bytes[10] == UInt8(ascii: "T") || bytes[10] == UInt8(ascii: " "), bytes[13] == colon,
            bytes[16] == colon, let hour = number(11, 2), let minute = number(14, 2),
            let second = number(17, 2), hour < 24, minute < 60, second < 60
        else { return nil }
        secondsSince1970 = days * 86_400 + Int64((hour * 60 + minute) * 60 + second)
        hasZone = bytes[bytes.count - 1] == UInt8(ascii: "Z")
        let end = bytes.count - (hasZone ? 1 : 0)
        guard end > 19 else {
            (nanoseconds, fractionDigitCount) = (0, 0)
            return
        }
        guard bytes[19] == UInt8(ascii: "."), end > 20, end <= 29,
            let fraction = number(20, end - 20)
        else { return nil }
        fractionDigitCount = end - 20
        nanoseconds = (fractionDigitCount..<9).reduce(Int64(fraction)) { value, _ in value * 10 }
    }

    /// The count of a unit since 1970; nil if there is none that is exact, or if it doesn't fit.
    func count(_ unit: ArrowTimeUnit) -> Int64? {
        let (scaled, isBeyond) = secondsSince1970.multipliedReportingOverflow(by: unit.perSecond)
        let step = 1_000_000_000 / unit.perSecond
        guard !isBeyond, nanoseconds % step == 0 else { return nil }
        let (count, isSumBeyond) = scaled.addingReportingOverflow(nanoseconds / step)
        return isSumBeyond ? nil : count
    }
}
