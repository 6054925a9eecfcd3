/// Decimals as floats. Few decimals are sums of powers of two, as floats are, so the nearest float is taken,
/// if it can be told from the decimals beside it.
struct ArrowDecimalFloats {
    /// A float type.
    let type: ArrowType
    /// Of the decimals.
    let scale: Int

    /// The float that is nearest to a decimal; nil unless it gives the same decimal back when it is rounded
    /// to the decimal's scale.
    ///
    /// It always does for up to 15 digits in a `float64`, 6 in a `float32` and 3 in a `float16`.
    func nearest(to unscaled: ArrowInt256) -> Double? {
        let isNegative = unscaled.high < 0
        let magnitude = isNegative ? unscaled.negated : unscaled
        guard let digits = magnitude.shifted(by: max(-scale, 0)), digits.high >= 0 else {
            return nil
        }
        let nearest = nearest(digits, scale: max(scale, 0))
        guard nearest.isFinite,
            ArrowInt256(rounding: nearest, scale: max(scale, 0)) == digits
        else { return nil }
        return isNegative ? -nearest : nearest
    }

    private func nearest(_ digits: ArrowInt256, scale: Int) -> Double {
        // The quotient of two floats that are exact is the nearest one.
        if digits.high == 0, scale < Self.powersOfTen.count {
            let power = Self.powersOfTen[scale]
            if type == .float64, digits.low <= 1 << 53 { return Double(digits.low) / power }
            if type == .float32, digits.low <= 1 << 24, scale <= 10 {
                return Double(Float(digits.low) / Float(power))
            }
        }
        let text = "\(digits)e-\(scale)"
        if type == .float32 { return Float(text).map { Double($0) } ?? .nan }
        let nearest = Double(text) ?? .nan
        return type == .float16 ? Double(halfPrecisionBits: nearest.halfPrecisionBits) : nearest
    }

    /// Those that a `Double` has exactly.
    private static let powersOfTen: [Double] = (0...22).map { Double("1e\($0)") ?? .nan }
}
