internal import Foundation
package import MarbleArrow

/// A value of PostgreSQL's `numeric`, with all its digits.
package enum NumericValue {
    /// The scale counts the decimal places as they were written.
    case finite(ExactNumber, scale: Int)
    /// NaN or an infinity.
    case special(Double)

    /// How many zeros an exponent may stand for, so that a few bytes can't demand much memory.
    private static let zeroCountMax: Int = 1100
    /// More than a `BIGNUM` has.
    private static let digitCountMax: Int = 40_000

    package init(_ bytes: UnsafeRawBufferPointer, format: ValueFormat) throws(ValueFlaw) {
        let (text, scale) =
            format == .text ? Self.parts(text: bytes) : try Self.parts(binary: bytes)
        guard let number = ExactNumber(text) else {
            guard let special = Double(text), !special.isFinite else { throw .malformed }
            self = .special(special)
            return
        }
        guard max(number.exponent, scale) <= Self.zeroCountMax + 2 * bytes.count, scale < 1 << 14,
            number.digits.count + number.exponent <= Self.digitCountMax
        else { throw .outOfRange }
        self = .finite(number, scale: scale)
    }

    private static func parts(text bytes: UnsafeRawBufferPointer) -> (text: String, scale: Int) {
        var reader = ValueReader(trimming: bytes)
        let placeCount = reader.text { $0 | 0x20 != 0x65 }.utf8.drop { $0 != 0x2E }.dropFirst()
            .count
        let exponent = reader.skip("e") ? Int(Int32(reader.text()) ?? .min) : 0
        return (String(decoding: reader.bytes, as: UTF8.self), max(placeCount - exponent, 0))
    }

    private static func parts(binary bytes: UnsafeRawBufferPointer) throws(ValueFlaw) -> (
        text: String, scale: Int
    ) {
        var reader = ValueReader(bytes)
        let (count, weight) = try (Int(reader.binary(UInt16.self)), Int(reader.binary(Int16.self)))
        let (sign, scale) = try (reader.binary(UInt16.self), Int(reader.binary(UInt16.self)))
        if let special = [0xC000: "nan", 0xD000: "inf", 0xF000: "-inf"][sign] {
            return (special, 0)
        }
        guard sign & ~0x4000 == 0, bytes.count == 8 + 2 * count else { throw .malformed }
        var text = ValueWriter()
        text.write(sign == 0 ? "0" : "-0")
        for _ in 0..<count { text.write(digits: try reader.numericGroup(), width: 4) }
        return (text.string + "e\(4 * (weight + 1 - count))", scale)
    }

    /// The smallest decimal type for all values; nil if one is special. The precision has no limit.
    package static func digits(of values: [NumericValue]) -> (precision: Int, scale: Int)? {
        var (whole, places) = (0, 0)
        for value in values {
            guard case .finite(let number, let scale) = value else { return nil }
            (whole, places) = (
                max(whole, number.digits.count + number.exponent), max(places, scale)
            )
        }
        return (max(whole + places, 1), places)
    }

    /// The double with exactly this value, if there is one. Drivers send a float as all of its up to 767 digits.
    package var exactDouble: Double? {
        switch self {
        case .special(let value): value
        case .finite(let number, _):
            Self.exactDigits(of: number.double) == number ? number.double : nil
        }
    }

    private static func exactDigits(of value: Double) -> ExactNumber? {
        var text = [CChar](repeating: 0, count: 800)
        _ = withVaList([value]) { vsnprintf(&text, 800, "%.767e", $0) }
        return text.withUnsafeBytes {
            ExactNumber(String(decoding: $0.prefix { $0 != 0 }, as: UTF8.self))
        }
    }

    /// As PostgreSQL prints it.
    package var text: String {
        switch self {
        case .special(let value): return value.isNaN ? "NaN" : value < 0 ? "-Infinity" : "Infinity"
        case .finite(let number, let scale):
            var digits = Self.rounded(number, scale: scale)
            digits = repeatElement(0x30, count: max(scale + 1 - digits.count, 0)) + digits
            if scale > 0 { digits.insert(0x2E, at: digits.count - scale) }
            return (number.isNegative ? "-" : "") + String(decoding: digits, as: UTF8.self)
        }
    }

    /// The value of a decimal type, rounded half away from zero.
    func unscaled(precision: Int, scale: Int) throws(ValueFlaw) -> ArrowInt256 {
        guard case .finite(let number, _) = self,
            case let digits = Self.rounded(number, scale: scale),
            digits.count <= precision,
            let size = ArrowInt256(decimal: String(decoding: digits, as: UTF8.self), scale: 0)
        else { throw .outOfRange }
        return number.isNegative ? size.negated : size
    }

    /// The stored form of a `BIGNUM`.
    package func bignum() throws(ValueFlaw) -> [UInt8] {
        guard case .finite(let number, _) = self else { throw .outOfRange }
        let digits = Self.rounded(number, scale: 0)
        var bytes: [UInt8] = [0]
        for start in stride(from: 0, to: digits.count, by: 16) {
            let group = digits[start...].prefix(16)
            let factor = Int64.powerOfTen(group.count)
            var carry = group.reduce(Int64(0)) { $0 * 10 + Int64($1 & 15) }
            var index = 0
            while index < bytes.count || carry > 0 {
                if index == bytes.count { bytes.append(0) }
                carry += Int64(bytes[index]) * factor
                (bytes[index], carry, index) = (UInt8(carry & 0xFF), carry >> 8, index + 1)
            }
        }
        bytes += [UInt8(bytes.count & 0xFF), UInt8(bytes.count >> 8), 0x80]
        return bytes.reversed().map { number.isNegative && !digits.isEmpty ? ~$0 : $0 }
    }

    /// The digits of the unscaled magnitude; none for zero.
    private static func rounded(_ number: ExactNumber, scale: Int) -> [UInt8] {
        let count = number.digits.count + number.exponent + scale
        guard count >= 0, !number.digits.isEmpty else { return [] }
        var digits = Array(number.digits.prefix(count))
        guard number.digits.dropFirst(count).first ?? 0 >= 0x35 else {
            return digits + repeatElement(0x30, count: count - digits.count)
        }
        while digits.last == 0x39 { digits.removeLast() }
        let zeros = repeatElement(UInt8(0x30), count: count - digits.count)
        digits.append((digits.popLast() ?? 0x30) + 1)
        return digits + zeros
    }
}
