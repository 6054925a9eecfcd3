/// Some rows of a chunk: one bit a row.
struct RowSet: Sendable {
    private var words: [UInt64]

    /// No rows, of a chunk that has `rowCount`.
    init(rowCount: Int) {
        words = [UInt64](repeating: 0, count: (rowCount + 63) / 64)
    }

    @inline(__always)
    func contains(_ row: Int) -> Bool {
        let word = row >> 6
        return word < words.count && words[word] >> UInt64(row & 63) & 1 != 0
    }

    @inline(__always)
    mutating func insert(_ row: Int) {
        let word = row >> 6
        if word >= words.count { words += [UInt64](repeating: 0, count: word + 1 - words.count) }
        words[word] |= 1 << UInt64(row & 63)
    }

    func forEach(_ body: (Int) -> Void) {
        for (position, word) in words.enumerated() {
            var word = word
            while word != 0 {
                body(position << 6 + word.trailingZeroBitCount)
                word &= word - 1
            }
        }
    }

    /// Takes rows out from the end, 64 at a time, until at least `rowCount` were handed to `body` or none is left.
    ///
    /// - Returns: how many there were.
    mutating func removeLast(_ rowCount: Int, _ body: (Int) -> Void) -> Int {
        var removed = 0
        while removed < rowCount, var word = words.popLast() {
            while word != 0 {
                body(words.count << 6 + word.trailingZeroBitCount)
                word &= word - 1
                removed += 1
            }
        }
        return removed
    }

    /// Whether every row was taken out by `removeLast`.
    var isUsedUp: Bool { words.isEmpty }
}
