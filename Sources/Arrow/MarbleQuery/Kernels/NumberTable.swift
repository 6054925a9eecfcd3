import MarbleArrow

/// The numbers of an `in` list, to be found fast.
struct NumberTable: Sendable {
    /// How numbers are looked up. Those of up to 64 bits are taken as their bits.
    enum Lookup: Sendable {
        /// One bit for each number from `least` on.
        case bitmap(least: UInt64, words: [UInt64])
        /// An open hash table with a power of two of places; those that are free have `free`.
        case slots([UInt64], free: UInt64, seed: UInt64)
        /// Numbers of more than 64 bits are searched for in `items`.
        case search
    }

    /// Ascending, each once.
    let items: [ArrowInt256]
    let lookup: Lookup

    /// Makes a table of numbers of a type, at least two and ascending.
    init(sorted numbers: [ArrowInt256], type: ArrowType) {
        items = numbers.removingRepeated(by: ==)
        let isShort =
            switch type {
            case .decimal256: false
            case .decimal128: items.allSatisfy { $0.int128.flatMap { Int64(exactly: $0) } != nil }
            default: true
            }
        lookup =
            isShort ? Self.lookup(items.map { UInt64(truncatingIfNeeded: $0.low) }) : .search
    }

    /// - Parameter bits: of the numbers in their order, so that distances are right for signed ones too.
    private static func lookup(_ bits: [UInt64]) -> Lookup {
        guard let least = bits.first, let greatest = bits.last else { return .search }
        let distance = greatest &- least
        // As long as it takes no more memory than a hash table of a few numbers.
        if distance < max(1 << 16, UInt64(bits.count) * 128) {
            var words = [UInt64](repeating: 0, count: Int(distance >> 6) + 1)
            for number in bits {
                words[Int((number &- least) >> 6)] |= 1 << ((number &- least) & 63)
            }
            return .bitmap(least: least, words: words)
        }
        // So far apart, there is a number between two of them, or behind the last one.
        let gap = zip(bits, bits.dropFirst()).first { $1 &- $0 > 1 }
        let free = gap.map { $0.0 &+ 1 } ?? greatest &+ 1
        var capacity = 16
        while capacity < bits.count * 2 { capacity *= 2 }
        let seed = HashMix.makeSeed()
        var slots = [UInt64](repeating: free, count: capacity)
        for number in bits {
            var place = Int(truncatingIfNeeded: HashMix.mix(number, seed)) & (capacity - 1)
            while slots[place] != free { place = (place + 1) & (capacity - 1) }
            slots[place] = number
        }
        return .slots(slots, free: free, seed: seed)
    }
}

extension Array {
    /// The elements without those that are the same as the one before.
    func removingRepeated(by areSame: (Element, Element) -> Bool) -> [Element] {
        var kept: [Element] = []
        kept.reserveCapacity(count)
        for element in self {
            if let last = kept.last, areSame(last, element) { continue }
            kept.append(element)
        }
        return kept
    }

    /// The position of the first element that doesn't come before, in an array in which those that do
    /// come first.
    func firstPosition(where isBehind: (Element) -> Bool) -> Int {
        var (low, high) = (0, count)
        while low < high {
            let middle = (low + high) / 2
            if isBehind(self[middle]) { high = middle } else { low = middle + 1 }
        }
        return low
    }
}
