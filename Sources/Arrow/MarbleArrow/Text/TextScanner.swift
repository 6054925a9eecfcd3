/// Reads a short text from left to right, one part after the other.
package struct TextScanner {
    private let bytes: [UInt8]
    package private(set) var index = 0

    /// Spaces around the text don't count.
    package init(_ text: String) {
        let space = UInt8(ascii: " ")
        var bytes = Array(text.utf8)
        while bytes.last == space { bytes.removeLast() }
        self.bytes = bytes
        while next == space { index += 1 }
    }

    /// The next byte; zero at the end.
    package var next: UInt8 { index < bytes.count ? bytes[index] : 0 }

    package var isAtEnd: Bool { index >= bytes.count }

    /// Goes on if the next byte is this character.
    package mutating func take(_ character: Unicode.Scalar) -> Bool {
        guard !isAtEnd, next == UInt8(ascii: character) else { return false }
        index += 1
        return true
    }

    package mutating func skipSpace() {
        while take(" ") {}
    }

    /// Takes a number of so many digits, and goes on behind it; nil if there are fewer or more.
    package mutating func number(_ digitCounts: ClosedRange<Int>) -> Int? {
        guard let (value, digitCount) = digits(max: digitCounts.upperBound),
            digitCount >= digitCounts.lowerBound, !next.isDigit
        else { return nil }
        return value
    }

    /// Takes what stands behind a decimal point as nanoseconds; nil if it is finer than that.
    package mutating func fraction() -> Int? {
        guard let (value, digitCount) = digits(max: 9), !next.isDigit else { return nil }
        return (digitCount..<9).reduce(value) { value, _ in value * 10 }
    }

    private mutating func digits(max: Int) -> (value: Int, count: Int)? {
        let start = index
        var value = 0
        while next.isDigit, index - start < max {
            value = value * 10 + Int(next - UInt8(ascii: "0"))
            index += 1
        }
        return index > start ? (value, index - start) : nil
    }

    /// Takes letters, in lower case.
    package mutating func word() -> String {
        let start = index
        while next.isLetter { index += 1 }
        return String(decoding: bytes[start..<index], as: UTF8.self).lowercased()
    }

    /// Takes what a number may consist of.
    package mutating func exactNumber() -> ExactNumber? {
        let start = index
        while next.isDigit || next == UInt8(ascii: ".") { index += 1 }
        return ExactNumber(String(decoding: bytes[start..<index], as: UTF8.self))
    }
}

extension UInt8 {
    /// Whether it is one of the ASCII digits.
    @inlinable
    @inline(__always)
    package var isDigit: Bool { 0x30...0x39 ~= self }

    /// Whether it is one of the ASCII letters.
    @inlinable
    @inline(__always)
    package var isLetter: Bool { 0x61...0x7A ~= self | 0x20 }
}
