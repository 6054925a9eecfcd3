import MarbleArrow
import MarbleQuery

/// A hash table of whole rows, in which the rows of a table are looked up.
///
/// A lookup reads one column at a time, and discards the rows whose value no indexed row has. Most batches are therefore
/// ruled out by their statistics, or by a single column.
struct RowIndex: Sendable {
    /// A row that was looked up, and the first indexed row that is identical to it.
    typealias Match = (row: Int, first: Int)

    /// What the indexed rows have in one column.
    private struct Column {
        /// A bit for each hash of a value.
        private var bits: [UInt64]
        /// Nil for floats, whose order doesn't distinguish all values that differ in their bits.
        private let statistics: ColumnStatistics?

        init(_ array: ArrowArray, hashes: [UInt64]) {
            // At least 8 bits for each row.
            bits = [UInt64](
                repeating: 0, count: RowIndex.powerOfTwo(from: max(hashes.count / 8, 64)))
            let isFloat: Bool = [.float16, .float32, .float64].contains(array.type)
            statistics = isFloat ? nil : ColumnStatistics(of: array)
            for hash in hashes { bits[word(of: hash)] |= 1 &<< hash }
        }

        private func word(of hash: UInt64) -> Int {
            Int(truncatingIfNeeded: hash >> 6) & (bits.count - 1)
        }

        func mayContain(_ hash: UInt64) -> Bool { bits[word(of: hash)] &>> hash & 1 == 1 }

        func mayIntersect(_ other: ColumnStatistics) -> Bool {
            guard let own = statistics, own.nullCount == 0 || other.nullCount == 0 else {
                return true
            }
            func isBelow(_ low: ColumnStatistics, _ high: ColumnStatistics) -> Bool {
                guard let maximum = low.maximum, let minimum = high.minimum else { return false }
                return maximum.lexicographicallyPrecedes(minimum)
            }
            return own.nullCount < own.rowCount && other.nullCount < other.rowCount
                && !isBelow(own, other) && !isBelow(other, own)
        }
    }

    let rows: ArrowRecordBatch
    /// For the first of identical rows, how many they are; 0 for the others.
    private(set) var counts: [Int]
    /// The positions of the columns, in the order in which lookups read them.
    private var order: [Int]
    private var columns: [Column] = []
    private(set) var hashes: [UInt64]
    /// Row numbers by open addressing; -1 for a free slot.
    private var slots: [Int32]
    private let seed: UInt64 = HashMix.makeSeed()

    init(_ rows: ArrowRecordBatch) {
        self.rows = rows
        counts = [Int](repeating: 0, count: rows.rowCount)
        hashes = [UInt64](repeating: 0, count: rows.rowCount)
        slots = [Int32](repeating: -1, count: Self.powerOfTwo(from: 2 * rows.rowCount + 1))
        // Numbers are the cheapest to decode and to hash.
        let positions: Range<Int> = rows.columns.indices
        order =
            positions.filter { rows.columns[$0].type.byteWidth != nil }
            + positions.filter { rows.columns[$0].type.byteWidth == nil }
        let all = [Int32](0..<Int32(rows.rowCount))
        for (position, array) in rows.columns.enumerated() {
            let values: [UInt64] = array.identityHashes(of: all, seed: seed)
            columns.append(Column(array, hashes: values))
            for row in values.indices { hashes[row] &+= Self.term(values[row], column: position) }
        }
        for row in 0..<rows.rowCount {
            let slot: Int = slot(of: row, in: rows.columns, hash: hashes[row])
            if slots[slot] < 0 { slots[slot] = Int32(row) }
            counts[Int(slots[slot])] += 1
        }
    }

    /// The hashes that an index would give some rows of some columns.
    static func hashes(of rows: [Int32], in arrays: [ArrowArray]) -> [UInt64] {
        var hashes = [UInt64](repeating: 0, count: rows.count)
        for (position, array) in arrays.enumerated() {
            let values = array.identityHashes(of: rows, seed: HashMix.makeSeed())
            for row in values.indices { hashes[row] &+= term(values[row], column: position) }
        }
        return hashes
    }

    private static func powerOfTwo(from count: Int) -> Int {
        1 << (Int.bitWidth - (count - 1).leadingZeroBitCount)
    }

    /// A row's hash is the sum of these, so columns can be read in any order.
    private static func term(_ hash: UInt64, column: Int) -> UInt64 {
        HashMix.mix(hash, UInt64(truncatingIfNeeded: column))
    }

    /// The slot with an identical row, or else a free one.
    private func slot(of row: Int, in arrays: [ArrowArray], hash: UInt64) -> Int {
        var slot: Int = Int(truncatingIfNeeded: hash) & (slots.count - 1)
        while case let first = Int(slots[slot]), first >= 0 {
            if hashes[first] == hash,
                arrays.indices.allSatisfy({
                    arrays[$0].isIdentical(row, to: rows.columns[$0], first)
                })
            {
                break
            }
            slot = (slot + 1) & (slots.count - 1)
        }
        return slot
    }

    /// The indexed rows of a batch with the same columns, in order.
    mutating func matches(in batch: ArrowRecordBatch) -> [Match] {
        matches(among: [Int32](0..<Int32(batch.rowCount))) {
            batch.columns[$0].slice(offset: $1.lowerBound, length: $1.count)
        }
    }

    /// False if the statistics of a chunk rule out all indexed rows.
    func mayIntersect(_ chunk: RowChunk) -> Bool {
        zip(columns, chunk.rows.statistics ?? []).allSatisfy { column, statistics in
            statistics.map(column.mayIntersect) ?? true
        }
    }

    /// The indexed rows among the live ones of a chunk, in order.
    mutating func matches(in chunk: RowChunk) throws(StoreError) -> [Match] {
        guard mayIntersect(chunk) else { return [] }
        var live: [Int32] = []
        live.reserveCapacity(chunk.liveCount)
        chunk.forEachLiveRun { live += Int32($0.lowerBound)..<Int32($0.upperBound) }
        return try matches(among: live) { (position, rows) throws(StoreError) -> ArrowArray in
            try chunk.rows.read(columns: [position], rows: rows).columns[position]
        }
    }

    private mutating func matches<Failure: Error>(
        among rows: [Int32],
        _ read: (_ column: Int, _ rows: Range<Int>) throws(Failure) -> ArrowArray
    ) throws(Failure) -> [Match] {
        guard !rows.isEmpty else { return [] }
        var candidates: [Int32] = rows
        var sums = [UInt64](repeating: 0, count: rows.count)
        var arrays: [ArrowArray] = self.rows.columns
        // Only the rows from the first candidate to the last are decoded. The arrays and the candidates count from `start`.
        var start = 0
        let columnOrder = order
        for (turn, position) in columnOrder.enumerated() {
            let (first, count) = (
                candidates[0], Int(candidates[candidates.count - 1] - candidates[0]) + 1
            )
            if first > 0 {
                start += Int(first)
                for index in candidates.indices { candidates[index] -= first }
                for known in columnOrder[..<turn] {
                    arrays[known] = arrays[known].slice(offset: Int(first), length: count)
                }
            }
            arrays[position] = try read(position, start..<start + count)
            let column: Column = columns[position]
            let values: [UInt64] = arrays[position].identityHashes(of: candidates, seed: seed)
            var keptCount: Int = 0
            for index in values.indices where column.mayContain(values[index]) {
                candidates[keptCount] = candidates[index]
                sums[keptCount] = sums[index] &+ Self.term(values[index], column: position)
                keptCount += 1
            }
            // A selective column is likely to be so in the next batch too.
            if keptCount <= candidates.count / 16, turn > 0 { order.swapAt(turn, turn - 1) }
            guard keptCount > 0 else { return [] }
            candidates.removeLast(candidates.count - keptCount)
        }
        var matches = identicalRows(among: candidates, of: arrays, hashes: sums)
        for index in matches.indices { matches[index].row += start }
        return matches
    }

    /// Pairs some rows with indexed ones by their hashes, and then compares all pairs one column at a time.
    func identicalRows(among candidates: [Int32], of arrays: [ArrowArray], hashes sums: [UInt64])
        -> [Match]
    {
        var matches: [Match] = []
        matches.reserveCapacity(candidates.count)
        for (row, hash) in zip(candidates, sums) {
            var slot = Int(truncatingIfNeeded: hash) & (slots.count - 1)
            while slots[slot] >= 0, hashes[Int(slots[slot])] != hash {
                slot = (slot + 1) & (slots.count - 1)
            }
            if slots[slot] >= 0 { matches.append((Int(row), Int(slots[slot]))) }
        }
        if zip(arrays, rows.columns).allSatisfy({ $0.areIdentical(matches, to: $1) }) {
            return matches
        }
        // Different rows share a hash.
        return zip(candidates, sums).compactMap { row, hash in
            let first = slots[slot(of: Int(row), in: arrays, hash: hash)]
            return first < 0 ? nil : (Int(row), Int(first))
        }
    }
}
