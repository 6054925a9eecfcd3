internal import Foundation
internal import MarbleArrow

/// The character before the fraction of a number.
enum DecimalMark: UInt8, Sendable {
    case point = 0x2E
    case comma = 0x2C
}

/// A number in decimal digits, and the details of how it is written.
struct WrittenNumber {
    private(set) var isNegative = false
    private(set) var hasPlus = false
    /// Whether the integer part has a leading zero: `007`.
    private(set) var isPadded = false
    /// The first byte of the thousands separator; 0 if there is none.
    private(set) var groupSeparator: UInt8 = 0
    /// The digits as an integer; meaningful if there are at most 19.
    private(set) var digits: UInt64 = 0
    /// The number of digits, from the first that is not zero.
    private(set) var digitCount = 0
    /// The number of digits that are written before the decimal mark.
    private(set) var wholeCount = 0
    /// The value is `digits` × 10 ^ `exponent`.
    private(set) var exponent = 0
    /// Whether there is neither a decimal mark nor an exponent.
    private(set) var isInteger = true
    /// Whether there is an exponent, but neither a decimal mark nor a sign after the `E`, as in the code `12E3`.
    private(set) var hasBareExponent = false
    /// Infinity or NaN.
    private(set) var special: Double?
    private let bytes: Bytes
    private let mark: DecimalMark

    /// Nil if the bytes, which must outlive the result, are not a number.
    @inline(__always)
    init?(_ bytes: Bytes, mark: DecimalMark) {
        guard !bytes.isEmpty else { return nil }
        self.bytes = bytes
        self.mark = mark
        var position = 0
        switch bytes[0] {
        case 0x2D: (isNegative, position) = (true, 1)
        case 0x2B: (hasPlus, position) = (true, 1)
        case 0xE2 where bytes.starts(with: "−".utf8): (isNegative, position) = (true, 3)
        default: break
        }
        let start = position
        wholeCount = takeDigits(&position)
        isPadded = wholeCount > 1 && bytes[start] == 0x30
        guard position < bytes.count else {
            guard wholeCount > 0 else { return nil }
            return
        }
        if bytes[position] != mark.rawValue {
            guard takeGroups(&position) else { return nil }
            if wholeCount == 0 {
                guard let value = Self.special(bytes.part(start..<bytes.count)) else { return nil }
                (special, isInteger) = (isNegative ? -value : value, false)
                return
            }
        }
        if position < bytes.count, bytes[position] == mark.rawValue {
            position &+= 1
            exponent = -takeDigits(&position)
            isInteger = false
            guard wholeCount > 0 || exponent < 0 else { return nil }
        }
        guard position == bytes.count || takeExponent(position) else { return nil }
    }

    @inline(__always)
    private mutating func takeDigits(_ position: inout Int) -> Int {
        let start = position
        var (value, end) = (digits, position)
        if digitCount == 0 { while end < bytes.count, bytes[end] == 0x30 { end &+= 1 } }
        let first = end
        PlainNumber.takeDigits(bytes, &end, &value)
        digits = value
        digitCount &+= end &- first
        position = end
        return end &- start
    }

    /// Takes groups of three digits, or of two before the last as in India. False if the groups are malformed.
    private mutating func takeGroups(_ position: inout Int) -> Bool {
        guard (1...3).contains(wholeCount), digitCount == wholeCount else { return true }
        var lastCount = 3
        while position < bytes.count, bytes[position] != mark.rawValue {
            let byte = bytes[position]
            let rest = bytes[position...]
            let width: Int
            switch byte {
            case 0x2C, 0x2E, 0x20, 0x27: width = 1
            case 0xC2 where rest.starts(with: "\u{A0}".utf8): width = 2
            case 0xE2 where rest.starts(with: "\u{202F}".utf8) || rest.starts(with: "’".utf8):
                width = 3
            default: return lastCount == 3
            }
            guard groupSeparator == 0 || groupSeparator == byte else { return false }
            groupSeparator = byte
            position += width
            lastCount = takeDigits(&position)
            wholeCount += lastCount
            guard lastCount == 3 || lastCount == 2 && byte == 0x2C else { return false }
        }
        return lastCount == 3
    }

    private mutating func takeExponent(_ position: Int) -> Bool {
        guard bytes[position] | 0x20 == 0x65, bytes.count - position <= 7 else { return false }
        var cursor = ByteCursor(bytes.part(position + 1..<bytes.count))
        let isNegative = cursor.take("-")
        let isSigned = isNegative || cursor.take("+")
        guard let power = cursor.number(countMax: 6)?.value, cursor.isAtEnd else { return false }
        exponent += isNegative ? -power : power
        hasBareExponent = isInteger && !isSigned
        isInteger = false
        return true
    }

    private static func special(_ word: Bytes) -> Double? {
        word.spells("nan") ? .nan : word.spells("inf") || word.spells("infinity") ? .infinity : nil
    }

    // MARK: Exact values

    /// The value if it is a whole number in the range of `Int64`.
    @inline(__always)
    var int64: Int64? {
        guard exponent == 0, digitCount <= 18, special == nil else {
            return scaled(by: 0)?.int128.flatMap { Int64(exactly: $0) }
        }
        let value = Int64(truncatingIfNeeded: digits)
        return isNegative ? 0 &- value : value
    }

    /// The value × 10 ^ `scale`, if that is a whole number.
    func scaled(by scale: Int) -> ArrowInt256? {
        guard special == nil else { return nil }
        if digitCount <= 19, (0...18).contains(exponent + scale) {
            var value = Int128(digits)
            for _ in 0..<exponent + scale { value *= 10 }
            return ArrowInt256(isNegative ? -value : value)
        }
        guard case .at(let value)? = exact?.place(scale: scale) else { return nil }
        return value
    }

    /// The number of digits before the decimal point, without leading zeros; negative below 0.1.
    var magnitude: Int { digitCount == 0 ? 0 : digitCount &+ exponent }

    private var exact: ExactNumber? {
        let mantissa = bytes.prefix { $0 | 0x20 != 0x65 }.filter(\.isDigit)
        let sign = isNegative ? "-" : ""
        return ExactNumber("\(sign)\(String(decoding: mantissa, as: UTF8.self))e\(exponent)")
    }

    // MARK: Floating point

    /// The nearest `Double`, and whether it preserves the number: whether printing it with as many significant digits
    /// gives the same number. `0.1` is preserved, and so is any output of `printf("%.17g")`; `9007199254740993` is not.
    var double: (value: Double, isExact: Bool) {
        if let special { return (special, true) }
        guard digitCount > 0 else { return (isNegative ? -0.0 : 0, true) }
        if digitCount <= 19, exponent <= 0,
            let value = PlainNumber.double(digits, digitCount: digitCount, scale: -exponent)
        {
            return (isNegative ? -value : value, true)
        }
        guard let exact else { return (.nan, false) }
        let value = exact.double
        return (value, exact.digits.count <= 15 && value.isNormal || Self.prints(value, as: exact))
    }

    /// `double.isExact`, without computing the value if it has few digits.
    @inline(__always)
    var isExactDouble: Bool { digitCount <= 15 && abs(exponent) < 290 || double.isExact }

    /// The nearest `Float`, and whether it preserves the number.
    var float: (value: Float, isExact: Bool) {
        let wide = double.value
        let value = Float(wide)
        if special != nil || digitCount == 0 || digitCount <= 6 && value.isNormal {
            return (value, true)
        }
        guard let exact else { return (value, false) }
        let nearest = exact.float
        let isShortest = ExactNumber(nearest.description) == exact
        return (nearest, isShortest || Self.prints(Double(nearest), as: exact))
    }

    /// The nearest half-precision number, and whether it preserves the number.
    var half: (value: Double, isExact: Bool) {
        let value = Double(halfPrecisionBits: double.value.halfPrecisionBits)
        guard special == nil, digitCount > 0, let exact else { return (value, true) }
        return (value, Self.prints(value, as: exact))
    }

    private static func prints(_ value: Double, as number: ExactNumber) -> Bool {
        value.isFinite && number.digits.count <= 800
            && (ExactNumber(value.description) == number
                || ExactNumber(String(format: "%.\(number.digits.count - 1)e", value)) == number)
    }
}
