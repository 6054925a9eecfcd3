/// Computes a `FloatSum` row by row. Terms of similar size need no allocation, so DuckDB can spill the states of many groups.
package struct FloatAccumulator {
    /// An integer times a power of two. It is split because DuckDB aligns a state to only 8 bytes.
    private struct Register {
        private var low: UInt64 = 0
        private var high: Int64 = 0
        private(set) var exponent: Int = 0

        var integer: Int128 { Int128(high) &<< 64 | Int128(low) }
        var number: ExactNumber {
            integer == 0 ? ExactNumber() : ExactNumber(integer, exponent: exponent)
        }

        /// If the term doesn't fit, it replaces the earlier ones, which move to `rest`.
        @inline(__always)
        mutating func add(_ term: Int128, exponent own: Int, rest: inout ExactNumber) {
            guard term != 0 else { return }
            let common = integer == 0 ? own : min(own, exponent)
            let (termShift, sumShift) = (own - common, integer == 0 ? 0 : exponent - common)
            var sum = term
            if termShift + 2 <= term.magnitude.leadingZeroBitCount,
                sumShift + 2 <= integer.magnitude.leadingZeroBitCount
            {
                sum = term &<< Int128(termShift) + integer &<< Int128(sumShift)
                exponent = common
            } else {
                rest = rest.adding(number)
                exponent = own
            }
            (low, high) = (UInt64(truncatingIfNeeded: sum), Int64(truncatingIfNeeded: sum &>> 64))
        }
    }

    private var upper: Register = Register()
    /// The lower halves of products.
    private var lower: Register = Register()
    private var rest: FloatSum = FloatSum()

    package init() {}

    package var sum: FloatSum {
        var sum = rest
        sum.finite = sum.finite.adding(upper.number).adding(lower.number)
        return sum
    }

    package mutating func add(_ term: Double) {
        guard term.isFinite else { return rest.add(nonFinite: term) }
        let (integer, exponent) = Self.parts(of: term)
        upper.add(integer, exponent: exponent, rest: &rest.finite)
    }

    package mutating func add(_ x: Double, times y: Double) {
        guard x.isFinite, y.isFinite else { return rest.add(nonFinite: x * y) }
        let (x, y) = (Self.parts(of: x), Self.parts(of: y))
        let (product, exponent) = (x.integer &* y.integer, x.exponent + y.exponent)
        upper.add(product &>> 53, exponent: exponent + 53, rest: &rest.finite)
        lower.add(product & 0x1F_FFFF_FFFF_FFFF, exponent: exponent, rest: &rest.finite)
    }

    package mutating func add(_ other: FloatAccumulator) {
        rest.add(other.rest)
        upper.add(other.upper.integer, exponent: other.upper.exponent, rest: &rest.finite)
        lower.add(other.lower.integer, exponent: other.lower.exponent, rest: &rest.finite)
    }

    private static func parts(of number: Double) -> (integer: Int128, exponent: Int) {
        let biased = Int(number.exponentBitPattern)
        let magnitude = Int64(number.significandBitPattern) | (biased == 0 ? 0 : 1 << 52)
        return (Int128(number.sign == .minus ? -magnitude : magnitude), max(biased, 1) - 1075)
    }
}
