internal import MarblePostgresValues

/// A JSON number with all its digits. It refers to the bytes of its document.
struct JSONNumber {
    /// This is a valid number.
    let written: UnsafeRawBufferPointer

    /// It limits the zeros that a short text can expand to, and exceeds the range of a double.
    private static let exponentMax: Int = 1000

    private var isNegative: Bool { written.first == UInt8(ascii: "-") }

    /// Returns the digits without leading zeros, and how many places the last one is after the point.
    private func decomposed() throws -> (digits: [UInt8], scale: Int) {
        let mantissa = written.prefix { $0 | 0x20 != UInt8(ascii: "e") }
        var scale: Int =
            mantissa.firstIndex(of: UInt8(ascii: ".")).map { mantissa.count - $0 - 1 } ?? 0
        if mantissa.count < written.count {
            let text = String(decoding: written[(mantissa.count + 1)...], as: UTF8.self)
            guard let exponent = Int(text), exponent.magnitude <= Self.exponentMax else {
                throw FunctionError(
                    "numeric value out of range: the exponent of a JSON number can be at most \(Self.exponentMax)"
                )
            }
            scale -= exponent
        }
        return (mantissa.drop { $0 <= 0x30 }.filter { $0 >= 0x30 }, scale)
    }

    /// Writes the number without an exponent, and zero without a sign.
    func write(to text: inout ValueWriter) throws {
        guard written.starts(with: "-0".utf8) || written.contains(where: { $0 > 0x39 }) else {
            return text.write(written)
        }
        var (digits, scale): ([UInt8], Int) = try decomposed()
        if !digits.isEmpty {
            if isNegative { text.write("-") }
            digits += repeatElement(0x30, count: max(-scale, 0))
        }
        scale = max(scale, 0)
        digits.insert(
            contentsOf: repeatElement(0x30, count: max(scale + 1 - digits.count, 0)), at: 0)
        if scale > 0 { digits.insert(UInt8(ascii: "."), at: digits.count - scale) }
        digits.withUnsafeBytes { text.write($0) }
    }

    /// Writes bytes whose order and equality are those of the numbers, whatever follows them.
    func writeKey(to text: inout ValueWriter) throws {
        let (digits, scale): ([UInt8], Int) = try decomposed()
        guard let last = digits.lastIndex(where: { $0 != 0x30 }) else { return text.write("1") }
        let magnitude: Int = digits.count - scale
        text.write(isNegative ? "0" : "2")
        text.write(
            digits: UInt64(clamping: 5_000_000_000 + (isNegative ? -magnitude : magnitude)),
            width: 10)
        for digit in digits[...last] { text.write(binary: isNegative ? 0x69 - digit : digit) }
        text.write(isNegative ? "~" : "!")
    }
}
