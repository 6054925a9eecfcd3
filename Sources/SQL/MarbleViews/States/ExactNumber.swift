/// A binary fraction of any precision. Equal numbers have equal digits.
struct ExactNumber {
    /// The power of 2³² that the first digit counts.
    private(set) var scale: Int = 0
    /// The least significant comes first. Each has its own sign, and neither the first nor the last is 0.
    private(set) var digits: [Int32] = []

    init() {}

    /// - Parameter term: for each place, a multiple of its power, which may exceed a digit.
    init(places: Range<Int>, term: (Int) -> Int128) {
        var (place, carry): (Int, Int128) = (places.lowerBound, 0)
        digits.reserveCapacity(places.count + 1)
        while place < places.upperBound || carry != 0 {
            if place < places.upperBound { carry += term(place) }
            let digit = Int32(truncatingIfNeeded: carry)
            if digit != 0, digits.isEmpty { scale = place }
            if digit != 0 || !digits.isEmpty { digits.append(digit) }
            carry = (carry - Int128(digit)) &>> 32
            place += 1
        }
        while digits.last == 0 { digits.removeLast() }
    }

    /// An integer times a power of two.
    init(_ integer: Int128, exponent: Int = 0) {
        let first = exponent >> 5
        self.init(places: first..<first + 3) { place in
            let rest = integer &>> Int128(32 * (place - first))
            return (place == first + 2 ? rest : rest & 0xFFFF_FFFF) &<< Int128(exponent & 31)
        }
    }

    private var end: Int { scale + digits.count }

    private subscript(place: Int) -> Int128 {
        place >= scale && place < end ? Int128(digits[place - scale]) : 0
    }

    func adding(_ other: ExactNumber, isNegated: Bool = false) -> ExactNumber {
        guard !other.digits.isEmpty else { return self }
        guard !digits.isEmpty || isNegated else { return other }
        return ExactNumber(places: min(scale, other.scale)..<max(end, other.end)) {
            isNegated ? self[$0] - other[$0] : self[$0] + other[$0]
        }
    }

    static func * (left: ExactNumber, right: ExactNumber) -> ExactNumber {
        ExactNumber(places: left.scale + right.scale..<left.end + right.end) { place in
            (left.scale..<left.end).reduce(0) { $0 + left[$1] &* right[place - $1] }
        }
    }

    /// The nearest floating-point number. The division precedes an overflow.
    func rounded(dividedBy divisor: Double = 1) -> Double {
        // Three digits have more than 53 bits, so the others can only break a tie.
        let leading = (1...3).reduce(0 as Int128) { $0 &<< 32 + self[end - $1] }
        let rest = digits.dropLast(3).last { $0 != 0 }?.signum() ?? 0
        return Double(
            sign: .plus, exponent: 32 * (end - 3) - 1,
            significand: Double(2 * leading + Int128(rest)) / divisor)
    }
}
