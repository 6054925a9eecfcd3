/// Bytes that are written as text.
package enum BinaryText {
    /// What pairs of hexadecimal digits stand for, or nil if the text is something else.
    package static func bytes(hexadecimal text: some StringProtocol) -> [UInt8]? {
        let digits = Array(text.utf8)
        guard digits.count % 2 == 0 else { return nil }
        var bytes: [UInt8] = []
        bytes.reserveCapacity(digits.count / 2)
        for index in stride(from: 0, to: digits.count, by: 2) {
            guard let high = value(of: digits[index]), let low = value(of: digits[index + 1]) else {
                return nil
            }
            bytes.append(high << 4 | low)
        }
        return bytes
    }

    private static func value(of digit: UInt8) -> UInt8? {
        if digit.isDigit { return digit - UInt8(ascii: "0") }
        let letter = digit | 0x20
        return UInt8(ascii: "a")...UInt8(ascii: "f") ~= letter
            ? letter - UInt8(ascii: "a") + 10 : nil
    }

    /// The bytes in hexadecimal digits.
    package static func hexadecimal(_ bytes: [UInt8]) -> String {
        let digits = Array("0123456789ABCDEF".utf8)
        return String(
            decoding: bytes.flatMap { [digits[Int($0 >> 4)], digits[Int($0 & 15)]] },
            as: UTF8.self)
    }

    /// The 16 bytes of a UUID (RFC 9562), with hyphens, without, or in braces; else nil.
    package static func uuid(_ text: String) -> [UInt8]? {
        var digits = text[...]
        if digits.hasPrefix("{") && digits.hasSuffix("}") { digits = digits.dropFirst().dropLast() }
        if digits.utf8.count == 36 {
            let parts = digits.split(separator: "-", omittingEmptySubsequences: false)
            guard parts.map(\.utf8.count) == [8, 4, 4, 4, 12] else { return nil }
            return bytes(hexadecimal: parts.joined())
        }
        return digits.utf8.count == 32 ? bytes(hexadecimal: digits) : nil
    }

    /// What a text stands for beside a binary column: its own bytes, or those behind `\x` as
    /// PostgreSQL writes them; nil if it has other backslashes, which databases read differently.
    package static func bytes(of text: String) -> [UInt8]? {
        if text.hasPrefix("\\x") { return bytes(hexadecimal: text.dropFirst(2)) }
        return text.utf8.contains(UInt8(ascii: "\\")) ? nil : Array(text.utf8)
    }
}
