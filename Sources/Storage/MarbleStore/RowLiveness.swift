/// Which rows of a chunk still count: one bit a row, set while the row lives.
struct RowLiveness: Sendable {
    private(set) var words: [UInt64]

    /// All rows live.
    init(rowCount: Int) {
        words = [UInt64](repeating: .max, count: (rowCount + 63) / 64)
    }

    @inline(__always)
    subscript(row: Int) -> Bool {
        words[row >> 6] >> UInt64(row & 63) & 1 != 0
    }

    /// Kills the rows whose bits aren't set.
    mutating func intersect(_ rows: [UInt64]) {
        for index in words.indices { words[index] &= index < rows.count ? rows[index] : 0 }
    }

    mutating func kill(_ row: Int) {
        words[row >> 6] &= ~(1 << UInt64(row & 63))
    }

    /// The rows that lived before and don't any more.
    ///
    /// - Parameter before: of the same rows; nil if all lived.
    func deaths(since before: RowLiveness?) -> [Int] {
        var rows: [Int] = []
        for index in words.indices {
            var dead = ~words[index] & (before?.words[index] ?? .max)
            while dead != 0 {
                rows.append(index << 6 + dead.trailingZeroBitCount)
                dead &= dead - 1
            }
        }
        return rows
    }

    /// Calls `body` with each range of neighbouring live rows among the first `rowCount`.
    func forEachRun(rowCount: Int, _ body: (Range<Int>) -> Void) {
        var run = 0..<0
        for (index, bits) in words.enumerated() {
            let leftCount = rowCount - index << 6
            guard leftCount > 0 else { break }
            // Bits behind the last row may be set.
            var word = leftCount < 64 ? bits & ~(.max << UInt64(leftCount)) : bits
            while word != 0 {
                let first = word.trailingZeroBitCount
                let count = (~(word >> UInt64(first))).trailingZeroBitCount
                let start = index << 6 + first
                if start == run.upperBound {
                    run = run.lowerBound..<start + count
                } else {
                    if !run.isEmpty { body(run) }
                    run = start..<start + count
                }
                word &= .max << UInt64(first + count)
            }
        }
        if !run.isEmpty { body(run) }
    }

    /// One bit a row, from each byte's lowest on.
    var bytes: [UInt8] {
        words.map(\.littleEndian).withUnsafeBytes { [UInt8]($0) }
    }

    /// Nil if the bytes are not as many as `rowCount` rows have.
    init?(bytes: some Collection<UInt8>, rowCount: Int) {
        guard bytes.count == (rowCount + 63) / 64 * 8 else { return nil }
        words = []
        words.reserveCapacity(bytes.count / 8)
        var word: UInt64 = 0
        for (position, byte) in bytes.enumerated() {
            word |= UInt64(byte) << UInt64(position & 7 * 8)
            guard position & 7 == 7 else { continue }
            words.append(word)
            word = 0
        }
    }

    func liveCount(rowCount: Int) -> Int {
        var count = words.reduce(0) { $0 + $1.nonzeroBitCount }
        // Bits behind the last row may be set.
        let spareCount = words.count * 64 - rowCount
        if let last = words.last, spareCount > 0 {
            count -= (last >> UInt64(64 - spareCount)).nonzeroBitCount
        }
        return count
    }
}
