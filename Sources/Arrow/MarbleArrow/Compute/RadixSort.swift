/// A row, with a number that says where it comes among others.
package struct RankedRow: BitwiseCopyable, Sendable {
    package var rank: UInt64
    package var row: UInt32

    @inlinable
    package init(rank: UInt64, row: UInt32) {
        self.rank = rank
        self.row = row
    }

    /// Whether a row comes before another one; of those with equal ranks the lower one does.
    @inlinable
    package static func isBefore(_ left: RankedRow, _ right: RankedRow) -> Bool {
        left.rank == right.rank ? left.row < right.row : left.rank < right.rank
    }
}

/// Sorts numbers, or rows by their ranks, in a time that grows no faster than their count.
package enum RadixSort {
    /// Fewer elements are compared instead: 256 counters a byte cost more.
    private static let countMin = 96

    /// Sorts rows, whose numbers ascend where ranks are equal; they still do afterwards.
    package static func sort(_ rows: inout [RankedRow]) {
        var scratch = rows
        rows.withUnsafeMutableBufferPointer { rows in
            scratch.withUnsafeMutableBufferPointer { sort(rows, scratch: $0) }
        }
    }

    /// As the other method. `scratch` has as many rows, of any kind.
    static func sort(
        _ rows: UnsafeMutableBufferPointer<RankedRow>,
        scratch: UnsafeMutableBufferPointer<RankedRow>
    ) {
        guard rows.count >= countMin else {
            var rows = rows
            return rows.sort(by: RankedRow.isBefore)
        }
        sort(rows, scratch: scratch) { $0.rank }
    }

    /// Sorts numbers in ascending order.
    package static func sort(_ numbers: inout [UInt32]) {
        guard numbers.count >= countMin else { return numbers.sort() }
        var scratch = numbers
        numbers.withUnsafeMutableBufferPointer { numbers in
            scratch.withUnsafeMutableBufferPointer { sort(numbers, scratch: $0) { UInt64($0) } }
        }
    }

    @inline(__always)
    private static func sort<Element>(
        _ elements: UnsafeMutableBufferPointer<Element>,
        scratch: UnsafeMutableBufferPointer<Element>, rank: (Element) -> UInt64
    ) {
        var (common, any) = (UInt64.max, UInt64(0))
        var isSorted = true
        var last: UInt64 = 0
        for element in elements {
            common &= rank(element)
            any |= rank(element)
            isSorted = isSorted && last <= rank(element)
            last = rank(element)
        }
        if isSorted { return }
        // One byte after the other, from the last to the first; those that all ranks share are skipped.
        var (source, target) = (elements, scratch)
        for shift in stride(from: 0, to: UInt64(64), by: 8) where (common ^ any) >> shift & 255 != 0
        {
            withUnsafeTemporaryAllocation(of: Int.self, capacity: 257) { starts in
                starts.initialize(repeating: 0)
                for element in source { starts[Int(rank(element) >> shift & 255) + 1] += 1 }
                for byte in 1..<257 { starts[byte] += starts[byte - 1] }
                for element in source {
                    let byte = Int(rank(element) >> shift & 255)
                    target[starts[byte]] = element
                    starts[byte] += 1
                }
            }
            swap(&source, &target)
        }
        if source.baseAddress != elements.baseAddress {
            _ = elements.update(fromContentsOf: source)
        }
    }
}
