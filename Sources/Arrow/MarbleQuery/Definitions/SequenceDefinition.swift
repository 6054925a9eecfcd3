/// The values of a sequence or an identity column. Its counter is stored separately, as the number of values that were reserved.
package struct SequenceDefinition: Codable, Sendable, Equatable {
    /// Names the counter. A restart replaces it, which invalidates the ranges that nodes have reserved.
    package var id: String = ""
    package var increment: Int64 = 1
    package var start: Int64?
    /// Takes precedence over `start`, after `RESTART WITH`.
    package var restart: Int64?
    package var minimum: Int64?
    package var maximum: Int64?
    package var cycles: Bool = false
    /// How many values a node reserves at a time; nil if that follows the demand.
    package var cache: Int64?
    /// The range of the column's type. It isn't stored, so that a wider type extends the sequence.
    package var limits: ClosedRange<Int64> = .min ... .max

    private enum CodingKeys: CodingKey {
        case id, increment, start, restart, minimum, maximum, cycles, cache
    }

    package init() {}

    package var lowest: Int64 { minimum ?? (increment > 0 ? 1 : limits.lowerBound) }
    package var highest: Int64 { maximum ?? (increment > 0 ? limits.upperBound : -1) }
    package var initial: Int64 { start ?? (increment > 0 ? lowest : highest) }
    private var first: Int64 { restart ?? initial }

    /// Why the definition is invalid. The other members require a valid one.
    package var flaw: String? {
        if increment == 0 { return "INCREMENT can't be 0" }
        if cache ?? 1 < 1 { return "CACHE must be at least 1" }
        if lowest >= highest {
            return "MINVALUE (\(lowest)) must be less than MAXVALUE (\(highest))"
        }
        if !limits.contains(lowest) || !limits.contains(highest) {
            return "MINVALUE and MAXVALUE must fit the column's type"
        }
        if !(1...64).contains(id.utf8.count) { return "its ID must have 1 to 64 bytes" }
        return [initial, first].first { $0 < lowest || $0 > highest }.map {
            "the first value (\($0)) must be between MINVALUE (\(lowest)) and MAXVALUE (\(highest))"
        }
    }

    /// How many values there are.
    package var count: UInt64 { cycles ? .max : UInt64(clamping: count(from: first)) }

    private func count(from value: Int64) -> Int128 {
        (Int128(increment > 0 ? highest : lowest) - Int128(value)) / Int128(increment) + 1
    }

    /// The values with some numbers, which are less than `count`.
    package func values(_ numbers: Range<UInt64>) -> [Int64] {
        let (origin, end): (Int64, Int64) = increment > 0 ? (lowest, highest) : (highest, lowest)
        let beyond: Int128 = Int128(numbers.lowerBound) - count(from: first)
        let (base, steps): (Int64, Int128) =
            beyond < 0
            ? (first, Int128(numbers.lowerBound)) : (origin, beyond % count(from: origin))
        var value: Int64 = Int64(Int128(base) + steps * Int128(increment))
        return (0..<numbers.count).map { _ in
            let (next, overflow): (Int64, Bool) = value.addingReportingOverflow(increment)
            defer { value = overflow || (increment > 0 ? next > end : next < end) ? origin : next }
            return value
        }
    }
}
