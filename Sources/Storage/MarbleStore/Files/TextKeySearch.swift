internal import CMarbleArrowData
import MarbleArrow

/// Searches for many keys that begin with a string or a binary value, each among some rows in key order.
///
/// Strings often share their first eight bytes, so a file's samples may leave a whole batch to search. The binary searches compare
/// values in place, and advance together, so that their cache misses overlap.
struct TextKeySearch {
    /// The buffers of an array, which must outlive the search.
    struct Column {
        private let offsets: UnsafeRawPointer
        private let offsetWidth: Int
        private let values: UnsafeRawPointer
        private let byteCount: Int
        fileprivate let length: Int

        /// Nil unless the values are located by offsets.
        init?(_ array: ArrowArray) {
            guard case .variable(let width) = StoredLayout(array.type) else { return nil }
            offsets = array.offsets.withBase { $0 + array.offset * width }
            values = array.values.withBase { $0 }
            (offsetWidth, byteCount, length) = (width, array.values.count, array.length)
        }

        @inline(__always)
        fileprivate subscript(row: Int) -> UnsafeRawBufferPointer {
            let (start, end): (Int, Int) = (offset(row), offset(row + 1))
            // A file may have been damaged since its last check.
            guard start >= 0, start <= end, end <= byteCount else {
                return UnsafeRawBufferPointer(start: values, count: 0)
            }
            return UnsafeRawBufferPointer(start: values + start, count: end - start)
        }

        @inline(__always)
        private func offset(_ row: Int) -> Int {
            offsetWidth == 4 ? Int(offsets[row, as: Int32.self]) : Int(offsets[row, as: Int64.self])
        }
    }

    private struct Search {
        let column: Column
        /// The position of the sought value in `values`.
        let value: Range<Int>
        let end: Int
        /// The rows before `low` have lesser values, and those from `high` on don't.
        var low: Int
        var high: Int

        var isOpen: Bool { low < high }
        var middle: Int { (low + high) / 2 }

        /// Compares a row's value with the sought one, as `memcmp` does.
        @inline(__always)
        func order(of row: Int, _ values: UnsafeRawBufferPointer) -> Int {
            ChunkKeys.compare(column[row], UnsafeRawBufferPointer(rebasing: values[value]))
        }
    }

    private var searches: [Search] = []
    /// The sought values, without the escapes of their keys.
    private var values: [UInt8] = []

    /// About as many cache misses as a processor can wait for at once.
    private static let groupCount: Int = 16

    /// Adds a search for the first column of a key (`docs/formats/keys.md`).
    mutating func append(_ key: UnsafeRawBufferPointer, in column: Column, rows: Range<Int>) {
        precondition(rows.lowerBound >= 0 && rows.upperBound <= column.length, "no such rows")
        let start: Int = values.count
        var position: Int = 0
        while true {
            let zero: Int = key[position...].firstIndex(of: 0) ?? key.count
            values.append(contentsOf: UnsafeRawBufferPointer(rebasing: key[position..<zero]))
            guard zero + 1 < key.count, key[zero + 1] == 0xFF else { break }
            values.append(0)
            position = zero + 2
        }
        searches.append(
            Search(
                column: column, value: start..<values.count, end: rows.upperBound,
                low: rows.lowerBound, high: rows.upperBound))
    }

    /// For each search, a range that begins with all rows that have the value, and has fewer others; empty if no row has it.
    func run() -> [Range<Int>] {
        var searches: [Search] = searches
        return values.withUnsafeBytes { values in
            for start in stride(from: 0, to: searches.count, by: Self.groupCount) {
                let group: Range<Int> = start..<min(start + Self.groupCount, searches.count)
                while group.contains(where: { searches[$0].isOpen }) {
                    for number in group where searches[number].isOpen {
                        marble_fetch_early(
                            searches[number].column[searches[number].middle].baseAddress)
                    }
                    for number in group where searches[number].isOpen {
                        let middle: Int = searches[number].middle
                        if searches[number].order(of: middle, values) < 0 {
                            searches[number].low = middle + 1
                        } else {
                            searches[number].high = middle
                        }
                    }
                }
            }
            return searches.map { search in
                var count: Int = 0
                while search.low + count < search.end,
                    search.order(of: search.low + count, values) == 0
                {
                    count = max(2 * count, 1)
                }
                return search.low..<min(search.low + count, search.end)
            }
        }
    }
}
