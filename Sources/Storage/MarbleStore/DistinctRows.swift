package import MarbleArrow

/// Finds the rows of a batch that are identical, as a delete by value compares them.
package enum DistinctRows {
    /// For each row, the position of the first row that is identical to it in some columns.
    package static func firstPositions(in columns: [ArrowArray], rowCount: Int) -> [Int32] {
        var firsts = [Int32](0..<Int32(rowCount))
        var hashes = [UInt64](repeating: 0, count: rowCount)
        let seed = HashMix.makeSeed()
        for column in columns {
            let values = column.identityHashes(of: firsts, seed: seed)
            for row in 0..<rowCount { hashes[row] = HashMix.mix(values[row], hashes[row] &+ seed) }
        }
        // Comparing plain numbers through their arrays would take longer than all the rest.
        let areWords = columns.map {
            $0.nullCount == 0 && !$0.type.isNested && $0.type.byteWidth == 8
        }
        let words = zip(columns, areWords).filter(\.1).map {
            $0.0.values.slice(offset: $0.0.offset * 8, count: rowCount * 8)
        }
        let others = zip(columns, areWords).filter { !$1 }.map(\.0)
        func areIdentical(_ row: Int, _ other: Int) -> Bool {
            words.allSatisfy { $0.load(UInt64.self, at: row) == $0.load(UInt64.self, at: other) }
                && others.indices.allSatisfy { others[$0].isIdentical(row, to: others[$0], other) }
        }
        let mask = 1 << (Int.bitWidth - (2 * rowCount).leadingZeroBitCount) - 1
        var slots = [Int32](repeating: -1, count: mask + 1)
        for row in 0..<rowCount {
            var slot = Int(truncatingIfNeeded: hashes[row]) & mask
            while case let first = Int(slots[slot]), first >= 0,
                hashes[first] != hashes[row]
                    || !areIdentical(row, first)
            { slot = (slot + 1) & mask }
            if slots[slot] < 0 { slots[slot] = Int32(row) }
            firsts[row] = slots[slot]
        }
        return firsts
    }
}
