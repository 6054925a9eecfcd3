internal import MarbleArrow
internal import Synchronization

/// Finds the rows of one chunk by the hashes that `RowIndex` gives whole rows. It covers what index files don't: rows in memory, and
/// the rows of a file that have a null in an indexed column.
final class IdentityIndex: Sendable {
    /// The bytes of the indexes of files. They last as long as their files, so no further ones are built beyond a limit.
    private static let storedByteCount: Atomic<Int> = Atomic(0)
    private static let storedByteCountMax: Int = 64 << 20

    /// The index has the rows with a null in one of these columns; nil if it has all rows.
    let nullColumns: [Int]?
    private let index: HashIndex

    var byteCount: Int { index.bytes.count }

    /// Nil if the indexes of files have reached their limit.
    fileprivate init?(of chunk: ChunkRows, nullColumns: [Int]?) throws(StoreError) {
        var rows = [Int32](0..<Int32(chunk.rowCount))
        if let nullColumns {
            guard Self.storedByteCount.load(ordering: .relaxed) < Self.storedByteCountMax else {
                return nil
            }
            let read = try chunk.read(columns: nullColumns)
            let nullable = nullColumns.map { read.columns[$0] }.filter { $0.nullCount > 0 }
            rows.removeAll { row in !nullable.contains { $0.isNull(Int(row)) } }
        }
        var entries: [RankedRow] = []
        if !rows.isEmpty {
            let hashes = RowIndex.hashes(of: rows, in: try chunk.read(columns: nil).columns)
            entries = zip(hashes, rows).map {
                RankedRow(rank: UInt64(Self.probe(for: $0)), row: UInt32($1))
            }
        }
        self.nullColumns = nullColumns
        index = HashIndex(
            &entries, of: HashIndex.Subject(columns: [], checksum: 0, batchEnds: [chunk.rowCount]))
        if nullColumns != nil { Self.storedByteCount.add(byteCount, ordering: .relaxed) }
    }

    deinit {
        if nullColumns != nil { Self.storedByteCount.subtract(byteCount, ordering: .relaxed) }
    }

    /// What `rows(with:)` takes for the hash of a row.
    static func probe(for hash: UInt64) -> UInt32 { UInt32(truncatingIfNeeded: hash >> 32) }

    /// - Parameter probes: ascending, without repetitions.
    func rows(with probes: [UInt32]) -> [Int]? { try? index.rows(with: probes) }
}

extension ChunkRows {
    /// The index is built by whoever asks first, and then remembered.
    func identityIndex(nullColumns: [Int]?) throws(StoreError) -> IdentityIndex? {
        if let known = indexes.identities.withLock({ $0 }), known.nullColumns == nullColumns {
            return known
        }
        let index = try IdentityIndex(of: self, nullColumns: nullColumns)
        indexes.identities.withLock { $0 = index }
        return index
    }
}
