import MarbleArrow
import MarbleQuery

/// The hashes by which some values are looked up in the indexes of many files.
///
/// A file gets only those within its bounds of the first indexed column. If that column grows with time, as IDs and timestamps do,
/// each value is thus looked up in about one file, however many the table has.
struct IndexProbes {
    /// By value.
    private let hashes: [UInt32]
    /// The same, ascending and without repetitions.
    private let all: [UInt32]
    /// The key bytes of each value's first column; nil for floats, whose bounds don't cover all bits of equal values.
    private let firsts: (keys: ChunkKeys, order: KeyOrder)?

    /// - Parameter firsts: the key bytes of each value's first column, which has the given type.
    init(hashes: [UInt32], firsts: ChunkKeys, of type: ArrowType) {
        self.hashes = hashes
        all = Self.distinct(hashes)
        self.firsts = type.isFloatingPoint ? nil : (firsts, KeyOrder(sorting: firsts))
    }

    /// - Parameter columns: the index's, in which the rows have no nulls.
    init(_ rows: ArrowRecordBatch, columns: [Int]) {
        var entries: [RankedRow] = []
        IndexValues(of: rows, columns: columns).appendHashes(to: &entries)
        self.init(
            hashes: entries.map { UInt32($0.rank) },
            firsts: ChunkKeys(of: rows, columns: [columns[0]]), of: rows.columns[columns[0]].type)
    }

    /// The hashes of the values that an index may have: ascending, without repetitions.
    func hashes(for index: HashIndex) -> [UInt32] {
        guard let (keys, order) = firsts, let bounds = index.subject.bounds else { return all }
        func compare(_ position: Int, _ bound: [UInt8]) -> Int {
            keys.withKey(order.row(at: position)) { key in
                bound.withUnsafeBytes { ChunkKeys.compare(key, $0) }
            }
        }
        var (start, end): (Int, Int) = (0, keys.count)
        if let minimum = bounds.minimum {
            start = (start..<end).partitionPoint { compare($0, minimum) >= 0 }
        }
        if let maximum = bounds.maximum {
            end = (start..<end).partitionPoint { compare($0, maximum) > 0 }
        }
        // Sorting most of the hashes again would cost more than looking up the others.
        guard (end - start) * 4 <= keys.count * 3 else { return all }
        return Self.distinct((start..<end).map { hashes[order.row(at: $0)] })
    }

    /// Ascending, without repetitions.
    static func distinct(_ hashes: [UInt32]) -> [UInt32] {
        var sorted = hashes
        RadixSort.sort(&sorted)
        var distinct: [UInt32] = []
        distinct.reserveCapacity(hashes.count)
        for hash in sorted where hash != distinct.last { distinct.append(hash) }
        return distinct
    }
}
