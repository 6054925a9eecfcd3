import MarbleStore
import Synchronization

/// A constant set of key hashes that is cheap to create, and to test for hashes that it lacks.
///
/// A Bloom filter rules out almost all other hashes. Its first few matches are confirmed by scanning the lists, and later ones by
/// a hash table, so every answer is exact.
final class FilteredKeyHashes: Sendable {
    private struct Confirmation {
        var scanCount: Int = 0
        var table: KeyHashSet?
    }

    /// So many scans take about as long as building the table.
    private static let scanCountMax: Int = 16

    let lists: [[UInt64]]
    /// One word per hash. Each hash sets up to four bits of one word.
    private let filter: [UInt64]
    private let confirmation = Mutex(Confirmation())

    init(_ lists: [[UInt64]]) {
        var filter = [UInt64](repeating: 0, count: lists.reduce(1) { $0 + $1.count })
        filter.withUnsafeMutableBufferPointer { words in
            for list in lists {
                for hash in list {
                    let (word, bits): (Int, UInt64) = Self.place(of: hash, wordCount: words.count)
                    words[word] |= bits
                }
            }
        }
        (self.lists, self.filter) = (lists, filter)
    }

    var hasTable: Bool { confirmation.withLock { $0.table != nil } }

    func intersects(_ hashes: [UInt64]) -> Bool {
        filter.withUnsafeBufferPointer { words in
            for hash in hashes {
                let (word, bits): (Int, UInt64) = Self.place(of: hash, wordCount: words.count)
                if words[word] & bits == bits, confirms(hash) { return true }
            }
            return false
        }
    }

    @inline(never)
    private func confirms(_ hash: UInt64) -> Bool {
        confirmation.withLock { confirmation in
            if confirmation.scanCount < Self.scanCountMax {
                confirmation.scanCount += 1
                return lists.contains { $0.contains(hash) }
            }
            let table: KeyHashSet = confirmation.table ?? KeyHashSet(lists)
            confirmation.table = table
            return table.intersects([hash])
        }
    }

    @inline(__always)
    private static func place(of hash: UInt64, wordCount: Int) -> (word: Int, bits: UInt64) {
        let mixed: UInt64 = hash &* 0x9E37_79B9_7F4A_7C15
        let word: UInt64 = mixed.multipliedFullWidth(by: UInt64(truncatingIfNeeded: wordCount)).high
        func bit(_ shift: UInt64) -> UInt64 { 1 &<< (mixed &>> shift) }
        return (Int(truncatingIfNeeded: word), bit(12) | bit(18) | bit(24) | bit(30))
    }
}
