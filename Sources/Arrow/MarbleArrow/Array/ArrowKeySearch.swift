/// Looks for many keys at a time, each among some rows of an array whose keys ascend, by the first eight bytes of the
/// keys: so the processor waits for the memory of several rows at once, and not for one after the other.
package struct ArrowKeySearch {
    private struct Search {
        /// Of the array's first row.
        var keys: UnsafeRawPointer
        var low: Int
        var count: Int
        var prefix: UInt64
    }

    private let width: Int
    private let isBigEndian: Bool
    /// Turns a signed number into one that compares as the key's bytes do.
    private let mask: UInt64
    private var searches: [Search] = []
    private var countMax = 0

    /// Nil for types whose keys don't begin with a value of eight bytes or more, each of the same length.
    ///
    /// - Parameters:
    ///   - type: The type of the keys.
    ///   - storedType: The type of all arrays that are searched, if they hold the keys as narrower signed integers.
    package init?(_ type: ArrowType, storedAs storedType: ArrowType? = nil) {
        let numberWidth: Int = storedType?.byteWidth ?? 8
        switch type.physicalType {
        case .int64, .decimal64: (width, isBigEndian, mask) = (numberWidth, false, 1 << 63)
        case .uint64: (width, isBigEndian, mask) = (numberWidth, false, 0)
        case .fixedSizeBinary:
            guard let byteWidth = type.byteWidth, byteWidth >= 8 else { return nil }
            (width, isBigEndian, mask) = (byteWidth, true, 0)
        default: return nil
        }
    }

    /// Adds a search among some rows, at least one. The array must outlive this.
    ///
    /// - Parameter prefix: the key's first eight bytes, as a big-endian number.
    package mutating func append(_ array: ArrowArray, rows: Range<Int>, prefix: UInt64) {
        precondition(
            rows.lowerBound >= 0 && rows.upperBound <= array.length && !rows.isEmpty, "no such rows"
        )
        searches.append(
            Search(
                keys: array.valuesBase + array.offset * width, low: rows.lowerBound,
                count: rows.count, prefix: prefix))
        countMax = max(countMax, rows.count)
    }

    /// For each search the last row whose key begins with the eight bytes, or nil.
    package consuming func run() -> [Int?] {
        var (searches, countMax) = (searches, countMax)
        while countMax > 1 {
            for index in searches.indices {
                let search = searches[index]
                let half = search.count / 2
                let isBelow = prefix(search.keys, search.low + half) <= search.prefix
                searches[index].low += isBelow ? half : 0
                searches[index].count -= half
            }
            countMax -= countMax / 2
        }
        return searches.map { prefix($0.keys, $0.low) == $0.prefix ? $0.low : nil }
    }

    @inline(__always)
    private func prefix(_ keys: UnsafeRawPointer, _ row: Int) -> UInt64 {
        if width < 8 {
            let number: Int64 =
                switch width {
                case 4: Int64(Int32(littleEndian: (keys + row * 4).loadUnaligned(as: Int32.self)))
                case 2: Int64(Int16(littleEndian: (keys + row * 2).loadUnaligned(as: Int16.self)))
                default: Int64((keys + row).load(as: Int8.self))
                }
            return UInt64(bitPattern: number) ^ mask
        }
        let bits = keys.loadUnaligned(fromByteOffset: row * width, as: UInt64.self)
        return (isBigEndian ? UInt64(bigEndian: bits) : UInt64(littleEndian: bits)) ^ mask
    }
}
