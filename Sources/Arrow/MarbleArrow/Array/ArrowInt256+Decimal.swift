/// What changing a decimal's scale needs.
extension ArrowInt256 {
    /// 10 to the power of `exponent`, from 0 to 76.
    static func powerOfTen(_ exponent: Int) -> ArrowInt256 {
        guard let power = ArrowInt256(1).shifted(by: exponent) else {
            preconditionFailure("10 to the power of \(exponent) has more than 256 bits")
        }
        return power
    }

    /// The unscaled value of a number that is written in decimal digits; nil if more of them stand behind the point
    /// than `scale` allows, or if it doesn't fit.
    package init?(decimal text: String, scale: Int) {
        let parts = text.drop { $0 == "-" }.split(separator: ".", omittingEmptySubsequences: false)
        guard parts.count <= 2 else { return nil }
        let zero = UInt8(ascii: "0")
        var value = ArrowInt256(0)
        for digit in parts.joined(separator: "").utf8 {
            guard zero...zero + 9 ~= digit, let shifted = value.times(10) else { return nil }
            let (low, carry) = shifted.low.addingReportingOverflow(UInt128(digit - zero))
            value = ArrowInt256(high: shifted.high &+ (carry ? 1 : 0), low: low)
            guard value.high >= 0 else { return nil }
        }
        let fractionDigitCount = parts.count == 2 ? parts[1].utf8.count : 0
        guard let unscaled = value.shifted(by: scale - fractionDigitCount) else { return nil }
        self = text.hasPrefix("-") ? unscaled.negated : unscaled
    }

    /// The unscaled value of a finite number that isn't negative, rounded to so many digits behind the point; nil if
    /// it doesn't fit.
    init?(rounding number: Double, scale: Int) {
        // The number is `value` times 2 to the power of `exponent`.
        var value = ArrowInt256(Int128(number.significand * 0x1p52))
        var exponent = number == 0 ? 0 : Int(number.exponent) - 52
        // A power of ten is one of five and one of two.
        for _ in 0..<scale {
            guard let next = value.times(5) else { return nil }
            value = next
        }
        exponent += scale
        while exponent > 0, value != ArrowInt256(0) {
            guard let next = value.times(2) else { return nil }
            value = next
            exponent -= 1
        }
        self = exponent < 0 ? value.halved(-exponent) : value
    }

    /// The value, which isn't negative, divided by 2 to the power of `count`, at least 1, and rounded.
    private func halved(_ count: Int) -> ArrowInt256 {
        func shifted(_ value: ArrowInt256, _ count: Int) -> ArrowInt256 {
            // Shifts by negative counts go the other way.
            ArrowInt256(
                high: value.high >> count,
                low: value.low >> count | UInt128(truncatingIfNeeded: value.high) << (128 - count))
        }
        let almost = count == 1 ? self : shifted(self, count - 1)
        let (low, carry) = almost.low.addingReportingOverflow(1)
        return shifted(ArrowInt256(high: almost.high &+ (carry ? 1 : 0), low: low), 1)
    }

    /// The value with the other sign.
    package var negated: ArrowInt256 {
        let low = ~low &+ 1
        return ArrowInt256(high: ~high &+ (low == 0 ? 1 : 0), low: low)
    }

    /// The value times 10 to the power of `digits`; nil if it doesn't fit, or if digits would be cut
    /// off.
    package func shifted(by digits: Int) -> ArrowInt256? {
        if digits == 0 || self == ArrowInt256(0) { return self }
        var value = self
        // No number of 256 bits has more digits than this, so the loop ends early.
        for _ in 0..<min(digits.magnitude, 100) {
            guard let next = digits > 0 ? value.times(10) : value.tenth else { return nil }
            value = next
        }
        return value
    }

    /// Nil if the product doesn't fit.
    private func times(_ factor: UInt8) -> ArrowInt256? {
        let (carry, low) = low.multipliedFullWidth(by: UInt128(factor))
        let (product, overflow) = high.multipliedReportingOverflow(by: Int128(factor))
        let (high, isBeyond) = product.addingReportingOverflow(Int128(truncatingIfNeeded: carry))
        return overflow || isBeyond ? nil : ArrowInt256(high: high, low: low)
    }

    /// Nil if there is a rest.
    private var tenth: ArrowInt256? {
        if high < 0 { return negated.positiveTenth?.negated }
        return positiveTenth
    }

    private var positiveTenth: ArrowInt256? {
        var rest: UInt64 = 0
        func divide(_ half: UInt128) -> UInt128 {
            let upper = UInt64(10).dividingFullWidth((rest, UInt64(truncatingIfNeeded: half >> 64)))
            let lower = UInt64(10).dividingFullWidth(
                (upper.remainder, UInt64(truncatingIfNeeded: half)))
            rest = lower.remainder
            return UInt128(upper.quotient) << 64 | UInt128(lower.quotient)
        }
        let high = divide(UInt128(truncatingIfNeeded: high))
        let low = divide(low)
        return rest == 0 ? ArrowInt256(high: Int128(truncatingIfNeeded: high), low: low) : nil
    }
}
