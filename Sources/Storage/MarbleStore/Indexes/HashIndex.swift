internal import CMarbleArrowData
import MarbleArrow
import MarbleEnvironment
import MarbleQuery
import Synchronization

/// Maps the hashes of values to the rows that have them, for the immutable rows of a table file or of a chunk in memory.
///
/// The entries are sorted by hash, and divided into buckets by its first bits (`docs/formats/index-file.md`). Each bucket has a
/// checksum, which every use of a mapped index compares: a replica must not miss a duplicate because its disk has lost an entry.
final class HashIndex: Sendable {
    /// What an index is made of.
    struct Subject: Sendable {
        /// Positions among the stored columns.
        let columns: [Int]
        /// Of the table file; 0 for rows in memory.
        let checksum: UInt32
        /// The number of rows up to the end of each batch.
        let batchEnds: [Int]
        /// Of the first column in the whole table file; nil for rows in memory.
        var bounds: ColumnStatistics?

        var rowCount: Int { batchEnds.last ?? 0 }
    }

    /// A bucket isn't as it was written.
    struct Damage: Error {}

    private struct Layout {
        static let headerByteCount: Int = 24
        static let entryByteCount: Int = 5
        /// "MRBLIDX1".
        static let magic: UInt64 = 0x3158_4449_4C42_524D

        let rowBitCount: Int
        /// A bucket has 16 to 32 entries on average, and an entry at most 37 bits.
        let bucketBitCount: Int

        init(rowCount: Int) {
            rowBitCount = Int.bitWidth - max(rowCount - 1, 0).leadingZeroBitCount
            bucketBitCount = max(rowBitCount - 5, 0)
        }

        var bucketCount: Int { 1 << bucketBitCount }
        var entryBitCount: Int { 32 - bucketBitCount + rowBitCount }
        var entriesOffset: Int { Self.headerByteCount + bucketCount * 8 + 4 }

        /// The padding lets the last entry be accessed as eight bytes.
        func byteCount(entryCount: Int) -> Int {
            entriesOffset + entryCount * Self.entryByteCount + 3
        }

        @inline(__always)
        func bucket(of hash: UInt32) -> Int { Int(UInt64(hash) &>> (32 &- bucketBitCount)) }
    }

    /// The buckets of so many hashes are fetched from memory together.
    private static let prefetchedHashCount: Int = 16

    let subject: Subject
    let bytes: ArrowBuffer
    /// Whether the bytes are read from a file.
    let isMapped: Bool
    private let layout: Layout
    private let entryCount: Int

    /// - Parameter entries: as `IndexValues.appendHashes` leaves them. They are sorted in place.
    init(_ entries: inout [RankedRow], of subject: Subject) {
        RadixSort.sort(&entries)
        let layout = Layout(rowCount: subject.rowCount)
        let byteCount: Int = layout.byteCount(entryCount: entries.count)
        let memory = RawMemory(byteCount: byteCount)
        memory.base.initializeMemory(as: UInt8.self, repeating: 0, count: byteCount)
        let header: [UInt8] = Self.header(of: subject, entryCount: entries.count)
        memory.base.copyMemory(from: header, byteCount: header.count)
        let buckets: UnsafeMutableRawPointer = memory.base + Layout.headerByteCount
        let stored: UnsafeMutableRawPointer = memory.base + layout.entriesOffset
        let mask: UInt64 = 1 << layout.entryBitCount - 1
        var end: Int = 0
        for bucket in 0..<layout.bucketCount {
            let start: Int = end
            while end < entries.count, layout.bucket(of: UInt32(entries[end].rank)) == bucket {
                let entry: UInt64 =
                    entries[end].rank &<< layout.rowBitCount | UInt64(entries[end].row)
                (stored + end * Layout.entryByteCount).store(entry & mask, at: 0)
                end += 1
            }
            buckets.store(Self.checksum(of: bucket, start..<end, in: stored), at: 2 * bucket + 1)
            buckets.store(UInt32(end), at: 2 * bucket + 2)
        }
        (self.subject, self.layout) = (subject, layout)
        (bytes, entryCount) = (memory.buffer(byteCount: byteCount), entries.count)
        isMapped = false
    }

    /// Nil unless the file is an intact index of the subject. All of it is read.
    init?(_ mapping: FileMapping, of subject: Subject) {
        let bytes = ArrowBuffer(owner: mapping, bytes: mapping.bytes)
        guard bytes.count >= Layout.headerByteCount else { return nil }
        let layout = Layout(rowCount: subject.rowCount)
        let entryCount = Int(bytes.load(UInt32.self, at: 5))
        guard bytes.count == layout.byteCount(entryCount: entryCount),
            bytes.starts(with: Self.header(of: subject, entryCount: entryCount))
        else { return nil }
        (self.subject, self.layout, self.bytes) = (subject, layout, bytes)
        (self.entryCount, isMapped) = (entryCount, true)
        let isIntact: Bool = bytes.withBase { base in
            (0..<layout.bucketCount).allSatisfy { (try? entries(in: $0, base)) != nil }
        }
        guard isIntact else { return nil }
    }

    private static func header(of subject: Subject, entryCount: Int) -> [UInt8] {
        var header: [UInt8] = []
        header.append(littleEndian: Layout.magic)
        header.append(littleEndian: subject.checksum)
        header.append(
            littleEndian: subject.columns.reduce(UInt32(0)) {
                CRC32C.checksum(of: UInt32($1), continuing: $0)
            })
        header.append(littleEndian: UInt32(subject.rowCount))
        header.append(littleEndian: UInt32(entryCount))
        return header
    }

    @inline(__always)
    private static func checksum(of bucket: Int, _ entries: Range<Int>, in stored: UnsafeRawPointer)
        -> UInt32
    {
        let bounds: UInt64 = UInt64(entries.upperBound) << 32 | UInt64(entries.lowerBound)
        return CRC32C.checksum(
            stored + entries.lowerBound * Layout.entryByteCount,
            byteCount: entries.count * Layout.entryByteCount,
            continuing: CRC32C.checksum(of: bounds, continuing: UInt32(bucket)))
    }

    // MARK: Searching

    /// The rows whose values have one of some hashes, ascending; nil if they are more than `countMax`.
    ///
    /// - Parameter hashes: ascending, without repetitions.
    func rows(with hashes: [UInt32], countMax: Int = .max) throws(Damage) -> [Int]? {
        var rows: [UInt32] = []
        if entryCount < hashes.count / 8 {
            try forEachEntry(in: 0 ... .max) { hash, row in
                let position: Int = hashes.indices.partitionPoint { hashes[$0] >= hash }
                if position < hashes.count, hashes[position] == hash { rows.append(UInt32(row)) }
            }
        } else {
            try bytes.withBase { (base) throws(Damage) in
                var (bucket, left): (Int, Range<Int>) = (-1, 0..<0)
                for (number, hash) in hashes.enumerated() {
                    if number % Self.prefetchedHashCount == 0 {
                        prefetch(hashes[number...].prefix(Self.prefetchedHashCount), base)
                    }
                    if layout.bucket(of: hash) != bucket {
                        bucket = layout.bucket(of: hash)
                        left = try entries(in: bucket, base)
                    }
                    let first: Int = left.partitionPoint { entry($0, bucket, base).hash >= hash }
                    left = first..<left.upperBound
                    for position in left {
                        let (found, row) = entry(position, bucket, base)
                        guard found == hash, rows.count <= countMax else { break }
                        rows.append(UInt32(row))
                    }
                }
            }
        }
        guard rows.count <= countMax else { return nil }
        if rows.count > 1 { RadixSort.sort(&rows) }
        guard rows.last ?? 0 < subject.rowCount else { throw Damage() }
        return rows.map { Int($0) }
    }

    /// Calls `body` with the entries whose hashes are in a range.
    func forEachEntry(in hashes: ClosedRange<UInt32>, _ body: (_ hash: UInt32, _ row: Int) -> Void)
        throws(Damage)
    {
        let rowCount: Int = subject.rowCount
        try bytes.withBase { (base) throws(Damage) in
            let (first, last) = (
                layout.bucket(of: hashes.lowerBound), layout.bucket(of: hashes.upperBound)
            )
            for bucket in first...last {
                for position in try entries(in: bucket, base) {
                    let (hash, row) = entry(position, bucket, base)
                    guard row < rowCount else { throw Damage() }
                    if hashes.contains(hash) { body(hash, row) }
                }
            }
        }
    }

    /// The batch that has a row, and the row's position in it.
    @inline(__always)
    func locate(_ row: Int) -> (batch: Int, row: Int) {
        let batch: Int = subject.batchEnds.indices.partitionPoint { subject.batchEnds[$0] > row }
        return (batch, batch == 0 ? row : row - subject.batchEnds[batch - 1])
    }

    /// Lets the cache misses of several lookups overlap. A bucket of average size spans up to three cache lines.
    @inline(__always)
    private func prefetch(_ hashes: ArraySlice<UInt32>, _ base: UnsafeRawPointer) {
        let (buckets, stored) = (base + Layout.headerByteCount, base + layout.entriesOffset)
        for hash in hashes {
            let start = Int(buckets[2 * layout.bucket(of: hash), as: UInt32.self])
            for line in 0..<3 {
                marble_fetch_early(stored + start * Layout.entryByteCount + line * 64)
            }
        }
    }

    @inline(__always)
    private func entries(in bucket: Int, _ base: UnsafeRawPointer) throws(Damage) -> Range<Int> {
        let buckets: UnsafeRawPointer = base + Layout.headerByteCount
        let start = Int(buckets[2 * bucket, as: UInt32.self])
        let end = Int(buckets[2 * bucket + 2, as: UInt32.self])
        guard start <= end, end <= entryCount,
            !isMapped
                || Self.checksum(of: bucket, start..<end, in: base + layout.entriesOffset)
                    == buckets[2 * bucket + 1, as: UInt32.self]
        else { throw Damage() }
        return start..<end
    }

    @inline(__always)
    private func entry(_ position: Int, _ bucket: Int, _ base: UnsafeRawPointer) -> (
        hash: UInt32, row: Int
    ) {
        let address: UnsafeRawPointer =
            base + layout.entriesOffset + position &* Layout.entryByteCount
        let stored: UInt64 = address[0, as: UInt64.self] & ((1 &<< layout.entryBitCount) &- 1)
        let whole: UInt64 = UInt64(truncatingIfNeeded: bucket) &<< layout.entryBitCount | stored
        return (
            UInt32(truncatingIfNeeded: whole &>> layout.rowBitCount),
            Int(truncatingIfNeeded: stored & ((1 &<< layout.rowBitCount) &- 1))
        )
    }
}

/// The indexes that a file or a chunk has so far.
struct HashIndexes: ~Copyable, Sendable {
    private let indexes = Mutex<[HashIndex]>([])

    var all: [HashIndex] { indexes.withLock { $0 } }

    subscript(columns: [Int]) -> HashIndex? {
        indexes.withLock { $0.first { $0.subject.columns == columns } }
    }

    /// Replaces the index on the same columns, if there is one.
    func add(_ index: HashIndex) {
        indexes.withLock { indexes in
            indexes.removeAll { $0.subject.columns == index.subject.columns }
            indexes.append(index)
        }
    }

    func remove(where isRemoved: (HashIndex) -> Bool) {
        indexes.withLock { $0.removeAll(where: isRemoved) }
    }
}

extension Range<Int> {
    /// The first position that fulfils a condition which holds for the last ones only, or the end.
    @inline(__always)
    func partitionPoint(where holds: (Int) -> Bool) -> Int {
        var (low, count): (Int, Int) = (lowerBound, self.count)
        while count > 0 {
            let half: Int = (count &+ 1) / 2
            low &+= holds(low &+ half &- 1) ? 0 : half
            count &-= half
        }
        return low
    }
}
