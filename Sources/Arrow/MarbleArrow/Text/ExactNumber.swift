/// A number as it was written in decimal digits: exact, however many there are.
package struct ExactNumber: Sendable, Equatable {
    package let isNegative: Bool
    /// ASCII digits without zeroes at the beginning and the end; none for zero.
    package let digits: [UInt8]
    /// The number is the digits, read as a whole number, times ten to this power.
    package let exponent: Int

    /// Reads digits with sign, point and exponent, all but some digits optional; nil if the text is
    /// something else.
    package init?(_ text: some StringProtocol) {
        let bytes = Array(text.utf8)
        var index = 0
        func next() -> UInt8 { index < bytes.count ? bytes[index] : 0 }
        let hasSign = next() == UInt8(ascii: "-") || next() == UInt8(ascii: "+")
        let isNegative = next() == UInt8(ascii: "-")
        if hasSign { index += 1 }
        var digits: [UInt8] = []
        var exponent = 0
        while next().isDigit {
            digits.append(next())
            index += 1
        }
        if next() == UInt8(ascii: ".") {
            index += 1
            while next().isDigit {
                digits.append(next())
                exponent -= 1
                index += 1
            }
        }
        guard !digits.isEmpty else { return nil }
        if next() | 0x20 == UInt8(ascii: "e") {
            index += 1
            let isSmall = next() == UInt8(ascii: "-")
            if isSmall || next() == UInt8(ascii: "+") { index += 1 }
            guard next().isDigit else { return nil }
            var written = 0
            while next().isDigit {
                // More than any number of digits that a text can have makes up for.
                written = min(written * 10 + Int(next() - UInt8(ascii: "0")), 1 << 48)
                index += 1
            }
            exponent += isSmall ? -written : written
        }
        guard index == bytes.count else { return nil }
        let zero = UInt8(ascii: "0")
        let end = (digits.lastIndex { $0 != zero } ?? -1) + 1
        exponent += digits.count - end
        self.digits = Array(digits[..<end].drop { $0 == zero })
        self.exponent = self.digits.isEmpty ? 0 : exponent
        self.isNegative = isNegative && !self.digits.isEmpty
    }

    /// Where the number stands among the whole numbers once it is multiplied by ten to the power of
    /// `scale`.
    package func place(scale: Int) -> NumberPlace {
        if digits.isEmpty { return .at(ArrowInt256(0)) }
        let wholeCount = digits.count + exponent + scale
        guard let value = whole(digitCount: max(wholeCount, 0)) else {
            return isNegative ? .belowAll : .aboveAll
        }
        if digits.count <= wholeCount { return .at(isNegative ? value.negated : value) }
        return .after(isNegative ? value.negated.predecessor : value)
    }

    /// The number that so many digits are, with zeroes behind those that there are; nil if it has more
    /// than 256 bits.
    private func whole(digitCount: Int) -> ArrowInt256? {
        let whole = digits.prefix(digitCount)
        if digitCount <= 38 {
            var value: Int128 = 0
            for digit in whole { value = value * 10 + Int128(digit - UInt8(ascii: "0")) }
            for _ in whole.count..<digitCount { value *= 10 }
            return ArrowInt256(value)
        }
        guard digitCount <= 78 else { return nil }
        return ArrowInt256(decimal: String(decoding: whole, as: UTF8.self), scale: 0)?
            .shifted(by: digitCount - whole.count)
    }

    /// The text of a number that floats round to the same value, and that isn't longer than needed.
    private var floatText: String {
        // No number half-way between two floats has more digits than this, so what follows can only
        // say that there is more.
        let digitCountMax = 800
        guard !digits.isEmpty else { return "0" }
        var text = String(decoding: digits.prefix(digitCountMax), as: UTF8.self)
        var exponent = exponent
        if digits.count > digitCountMax {
            exponent += digits.count - digitCountMax - 1
            text += "1"
        }
        // Beyond these there are only zero and infinity.
        return "\(isNegative ? "-" : "")\(text)e\(min(max(exponent, -5000), 5000))"
    }

    /// The nearest number of double precision; infinite if all of them are smaller.
    package var double: Double { Double(floatText) ?? .nan }

    /// The nearest number of single precision; infinite if all of them are smaller.
    package var float: Float { Float(floatText) ?? .nan }
}

extension ExactNumber: Comparable {
    package static func < (left: ExactNumber, right: ExactNumber) -> Bool {
        guard left.isNegative == right.isNegative else { return left.isNegative }
        return left.isNegative
            ? right.isSmallerInSize(than: left) : left.isSmallerInSize(than: right)
    }

    private func isSmallerInSize(than other: ExactNumber) -> Bool {
        guard !digits.isEmpty && !other.digits.isEmpty else { return !other.digits.isEmpty }
        let (mine, theirs) = (digits.count + exponent, other.digits.count + other.exponent)
        return mine == theirs ? digits.lexicographicallyPrecedes(other.digits) : mine < theirs
    }
}
