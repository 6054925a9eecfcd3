import MarbleArrow

/// A hash table of a chunk's keys. For long keys, it is much cheaper to build and to search than their order.
struct KeySlots: Sendable {
    private let keys: ChunkKeys
    /// Row numbers by open addressing; -1 for a free slot.
    private var slots: [Int32]
    private let seed: UInt64 = HashMix.makeSeed()
    /// Whether two rows have the same key.
    private(set) var hasRepetitions: Bool = false

    init(_ keys: ChunkKeys) {
        self.keys = keys
        slots = Array(
            repeating: -1, count: 1 << (Int.bitWidth - (keys.count * 3 / 2).leadingZeroBitCount))
        for row in 0..<keys.count {
            let slot = slot(of: row, in: keys)
            if slots[slot] >= 0 { hasRepetitions = true }
            slots[slot] = Int32(row)
        }
    }

    /// Includes the keys, which it keeps in memory.
    var byteCount: Int { 4 * slots.count + keys.byteCount }

    /// The last row that has one of some other keys.
    func row(withKey row: Int, of others: ChunkKeys) -> Int? {
        let found = slots[slot(of: row, in: others)]
        return found < 0 ? nil : Int(found)
    }

    /// The slot with an equal key, or else a free one.
    @inline(__always)
    private func slot(of row: Int, in others: ChunkKeys) -> Int {
        var slot = Int(others.hash(row, seed: seed)) & (slots.count - 1)
        others.withKey(row) { key in
            while slots[slot] >= 0,
                keys.withKey(Int(slots[slot]), { ChunkKeys.compare($0, key) }) != 0
            { slot = (slot + 1) & (slots.count - 1) }
        }
        return slot
    }
}
