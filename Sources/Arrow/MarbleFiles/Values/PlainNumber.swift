/// A number in the form that programs write, such as `-12.5`: without padding, groups or an exponent.
///
/// Unlike `WrittenNumber`, which reads all forms, it fits into registers.
struct PlainNumber {
    /// All digits as an integer.
    private let digits: UInt64
    /// The number of digits from the first that is not zero: at most 19, or 18 in an integer.
    let digitCount: Int32
    /// The numbers of digits before and after the decimal point.
    let wholeCount: Int32
    let scale: Int16
    private let isNegative: Bool

    @inline(__always)
    init?(_ bytes: Bytes) {
        guard bytes.count > 0, bytes.count <= 24 else { return nil }
        let start = bytes[0] == 0x2D ? 1 : 0
        var (position, value) = (start, UInt64(0))
        Self.takeDigits(bytes, &position, &value)
        let wholeCount = position &- start
        guard wholeCount == 1 || wholeCount > 1 && bytes[start] != 0x30 else { return nil }
        var (digitCount, scale) = (bytes[start] == 0x30 ? 0 : wholeCount, 0)
        if position < bytes.count {
            guard bytes[position] == 0x2E else { return nil }
            position &+= 1
            scale = bytes.count &- position
            if digitCount == 0 {
                while position < bytes.count, bytes[position] == 0x30 { position &+= 1 }
            }
            digitCount &+= bytes.count &- position
            Self.takeDigits(bytes, &position, &value)
            guard scale > 0, position == bytes.count else { return nil }
        }
        guard digitCount <= (scale == 0 ? 18 : 19) else { return nil }
        digits = value
        self.digitCount = Int32(truncatingIfNeeded: digitCount)
        self.wholeCount = Int32(truncatingIfNeeded: wholeCount)
        self.scale = Int16(truncatingIfNeeded: scale)
        isNegative = start == 1
    }

    /// Nil if there is a decimal point.
    @inline(__always)
    var int64: Int64? {
        let value = Int64(truncatingIfNeeded: digits)
        return scale > 0 ? nil : isNegative ? 0 &- value : value
    }

    /// The nearest `Double`; nil unless it certainly preserves the number.
    @inline(__always)
    var double: Double? {
        guard let value = Self.double(digits, digitCount: Int(digitCount), scale: Int(scale)) else {
            return nil
        }
        return isNegative ? -value : value
    }

    /// Appends the digits at `position` to `value`, which wraps around after 19 digits.
    @inline(__always)
    static func takeDigits(_ bytes: Bytes, _ position: inout Int, _ value: inout UInt64) {
        while position &+ 8 <= bytes.count, let eight = eightDigits(bytes, at: position) {
            value = value &* 100_000_000 &+ eight
            position &+= 8
        }
        while position < bytes.count {
            let digit = bytes[position] &- 0x30
            guard digit < 10 else { break }
            value = value &* 10 &+ UInt64(digit)
            position &+= 1
        }
    }

    /// Nil unless all eight bytes are digits. Source: D. Lemire, "Number Parsing at a Gigabyte per Second", 2021.
    @inline(__always)
    private static func eightDigits(_ bytes: Bytes, at position: Int) -> UInt64? {
        let word = bytes.loadUnaligned(fromByteOffset: position, as: UInt64.self).littleEndian
        let digits = word &- 0x3030_3030_3030_3030
        guard ((word &+ 0x4646_4646_4646_4646) | digits) & 0x8080_8080_8080_8080 == 0 else {
            return nil
        }
        let pairs: UInt64 = digits &* 10 &+ (digits &>> 8)
        let mask: UInt64 = 0x0000_00FF_0000_00FF
        let even: UInt64 = (pairs & mask) &* 0x000F_4240_0000_0064
        let odd: UInt64 = ((pairs &>> 16) & mask) &* 0x0000_2710_0000_0001
        return (even &+ odd) &>> 32
    }

    /// The `Double` nearest to `digits` ÷ 10 ^ `scale`; nil unless printing it certainly restores the digits.
    @inline(__always)
    static func double(_ digits: UInt64, digitCount: Int, scale: Int) -> Double? {
        // Both operands are exact, so the quotient is correctly rounded (Clinger, 1990).
        if digitCount <= 15, scale <= 22 {
            return Double(Int64(truncatingIfNeeded: digits)) / powersOfTen[scale]
        }
        return digits > 0 && scale <= 27 ? quotient(digits, scale: scale) : nil
    }

    /// Divides by a power of five in 128 bits, which leaves the rounding error available for comparison.
    private static func quotient(_ digits: UInt64, scale: Int) -> Double? {
        let five = Self.powersOfFive[scale]
        let (shift, divisorShift) = (digits.leadingZeroBitCount, five.leadingZeroBitCount)
        let (dividend, divisor) = (digits &<< shift, five &<< divisorShift)
        let (bits, rest) = divisor.dividingFullWidth((dividend >> 1, dividend << 63))
        // The lowest of the 63 or 64 bits records a remainder, so that a tie is not assumed.
        let rounded = Double(bits | (rest == 0 ? 0 : 1))
        guard rounded < 0x1p64 else { return nil }
        let difference = Double(Int64(truncatingIfNeeded: UInt64(rounded) &- bits))
        let error = abs(difference - Double(rest) / Double(divisor))
        let power = UInt64(1023 + divisorShift - shift - 63 - scale)
        guard error * Double(digits) < 0.499 * rounded else { return nil }
        return rounded * Double(bitPattern: power << 52)
    }

    private static let powersOfTen: [Double] = (0...22).map { Double("1e\($0)") ?? .nan }
    private static let powersOfFive: [UInt64] = (0...27).map { (count: Int) in
        (0..<count).reduce(UInt64(1)) { value, _ in value * 5 }
    }
}
