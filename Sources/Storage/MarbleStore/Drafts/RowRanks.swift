/// Some rows of a store without a key, by their ranks among its live rows. Ranks are the same on all replicas, and appending rows
/// doesn't change them.
package struct RowRanks: Sendable, Equatable {
    /// Stretches of a bitmap, ascending: the number of the stretch's first word, how many words it has, and those words.
    package private(set) var words: [UInt64] = []
    package private(set) var count: Int = 0

    /// Nil unless the words have that form.
    package init?(words: [UInt64]) {
        var (rest, end): (ArraySlice<UInt64>, UInt64) = (words[...], 0)
        while let first = rest.popFirst() {
            guard first >= end, first < 1 << 48, let length = rest.popFirst(), length <= rest.count
            else { return nil }
            count += rest.prefix(Int(length)).reduce(0) { $0 + $1.nonzeroBitCount }
            (rest, end) = (rest.dropFirst(Int(length)), first + length)
        }
        self.words = words
    }

    /// The rows that live in some chunks, but not in a later state of the same chunks.
    init(diedBetween before: [RowChunk?], and after: ArraySlice<RowChunk?>) {
        var (rank, head): (Int, Int) = (0, 0)
        for case (let old?, let new?) in zip(before, after) {
            guard new.liveCount < old.liveCount else {
                rank += old.liveCount
                continue
            }
            old.forEachLiveRun { rows in
                for row in rows {
                    if !new.isLive(row) { append(rank, head: &head) }
                    rank += 1
                }
            }
        }
    }

    /// - Parameter head: where the last stretch begins in `words`.
    private mutating func append(_ rank: Int, head: inout Int) {
        let word: UInt64 = UInt64(rank >> 6)
        if words.isEmpty || word > words[head] + words[head + 1] + 2 {
            head = words.count
            words += [word, 0]
        }
        while words[head] + words[head + 1] <= word {
            words.append(0)
            words[head + 1] += 1
        }
        words[words.count - 1] |= 1 << UInt64(rank & 63)
        count += 1
    }

    /// The chunks of a capture that have some of the rows: either without those, or with only those.
    func chunks(of capture: TableCapture, keepingRanked: Bool) -> [(place: Int, chunk: RowChunk)] {
        var bitmap: [UInt64] = Array(repeating: 0, count: capture.rowCount / 64 + 2)
        var rest: ArraySlice<UInt64> = words[...]
        while let first = rest.popFirst(), let length = rest.popFirst() {
            for (position, word) in zip(
                bitmap.indices.dropFirst(Int(first)), rest.prefix(Int(length)))
            { bitmap[position] = word }
            rest = rest.dropFirst(Int(length))
        }
        var (found, end): ([(place: Int, chunk: RowChunk)], Int) = ([], 0)
        for case (let place, var chunk?) in capture.chunks.enumerated() {
            var rank: Int = end
            end += chunk.liveCount
            guard bitmap[(rank >> 6)...(end >> 6)].contains(where: { $0 != 0 }) else { continue }
            var ranked: [UInt64] = Array(repeating: 0, count: (chunk.rowCount + 63) / 64)
            chunk.forEachLiveRun { rows in
                var row: Int = rows.lowerBound
                while row < rows.upperBound {
                    let length: Int = min(rows.upperBound - row, 64 - row & 63, 64 - rank & 63)
                    let bits: UInt64 =
                        (bitmap[rank >> 6] >> UInt64(rank & 63)) & ~(UInt64.max << UInt64(length))
                    ranked[row >> 6] |= bits << UInt64(row & 63)
                    (row, rank) = (row + length, rank + length)
                }
            }
            chunk.keep(keepingRanked ? ranked : ranked.map { ~$0 })
            found.append((place, chunk))
        }
        return found
    }

    /// A capture with only these rows.
    package func rows(of capture: TableCapture) -> TableCapture {
        let ranked: [RowChunk] = chunks(of: capture, keepingRanked: true).map(\.chunk)
        return TableCapture(chunks: ranked, rowCount: ranked.reduce(0) { $0 + $1.liveCount })
    }
}
