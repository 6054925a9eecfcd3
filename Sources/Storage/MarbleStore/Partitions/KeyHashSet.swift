package import MarbleArrow

/// A set of 64-bit hashes of keys. `Set` would hash them again, which takes several times as long.
package struct KeyHashSet: Sendable {
    /// Open addressing with linear probing. The lowest bit marks a slot as used.
    private var slots: [UInt64] = []
    private var count: Int = 0
    /// Differs between processes, so that no choice of keys makes long chains. No result depends on it.
    private let multiplier: UInt64 = UInt64(truncatingIfNeeded: Hasher().finalize()) | 1

    package init(_ lists: [[UInt64]] = []) {
        reserve(lists.reduce(0) { $0 + $1.count })
        for hashes in lists { insert(hashes) }
    }

    package func intersects(_ hashes: [UInt64]) -> Bool {
        count > 0
            && slots.withUnsafeBufferPointer { slots in
                hashes.contains { slots[Self.position(of: $0, in: slots, multiplier)] != 0 }
            }
    }

    /// Adds hashes, and returns whether an earlier call has added one of them.
    package mutating func add(_ hashes: [UInt64]) -> Bool {
        let isKnown: Bool = intersects(hashes)
        reserve(count + hashes.count)
        insert(hashes)
        return isKnown
    }

    private mutating func insert(_ hashes: [UInt64]) {
        count += hashes.count
        slots.withUnsafeMutableBufferPointer { [multiplier] slots in
            for hash in hashes {
                slots[Self.position(of: hash, in: UnsafeBufferPointer(slots), multiplier)] =
                    hash | 1
            }
        }
    }

    private mutating func reserve(_ capacity: Int) {
        guard 3 * capacity > slots.count else { return }
        let hashes: [UInt64] = slots.filter { $0 != 0 }
        (slots, count) = (Array(repeating: 0, count: max(4 * capacity, 2 * slots.count)), 0)
        insert(hashes)
    }

    @inline(__always)
    private static func position(
        of hash: UInt64, in slots: UnsafeBufferPointer<UInt64>, _ multiplier: UInt64
    ) -> Int {
        var position: Int = Int(
            truncatingIfNeeded: ((hash | 1) &* multiplier).multipliedFullWidth(
                by: UInt64(truncatingIfNeeded: slots.count)
            ).high)
        while slots[position] != 0, slots[position] != hash | 1 {
            position = position &+ 1 == slots.count ? 0 : position &+ 1
        }
        return position
    }
}

extension ArrowRecordBatch {
    /// A hash of each row's key that is the same on all nodes.
    ///
    /// - Parameter domain: equal keys of different domains have different hashes.
    package func keyHashes(columns: [Int], domain: UInt64) -> [UInt64] {
        let keys: ChunkKeys = ChunkKeys(of: self, columns: columns)
        return (0..<keys.count).map { keys.storedHash($0) ^ Self.salt(domain) }
    }

    /// The same for the values of a `UNIQUE` constraint. Those with a null are left out.
    package func valueHashes(columns: [Int], domain: UInt64) -> [UInt64] {
        let values: IndexValues = IndexValues(of: self, columns: columns)
        return (0..<rowCount).compactMap {
            values[$0]?.withUnsafeBytes { ChunkKeys.storedHash(of: $0) ^ Self.salt(domain) }
        }
    }

    private static func salt(_ domain: UInt64) -> UInt64 { domain &* 0x9E37_79B9_7F4A_7C15 }
}
