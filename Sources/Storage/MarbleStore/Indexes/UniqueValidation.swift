import Synchronization

/// Searches a table's rows for duplicates before it gets a `UNIQUE` constraint or staged rows, and remembers the chunks that had none among them.
///
/// Chunks are immutable, and dead rows stay dead, so a later search reads only the chunks that have appeared since. A node runs the
/// first search beside the writers. The result never depends on what is remembered.
package final class UniqueValidation: Sendable {
    private struct Subject: Hashable {
        var shard: Int
        var columns: [Int]
    }

    private struct Searched: Sendable {
        weak var rows: ChunkRows?
    }

    /// Locked during a search, so that another waits for its result.
    private let searched: Mutex<[Subject: [Searched]]> = Mutex([:])
    private let indexed: Mutex<Set<[Int]>> = Mutex([])

    package init() {}

    /// The indexes that searches have built, and that the constraint will need.
    package var indexedColumns: [[Int]] {
        indexed.withLock { $0 }.sorted { $0.lexicographicallyPrecedes($1) }
    }

    /// Returns a value that two rows have, and how many rows were searched for it.
    ///
    /// - Parameter suspects: the rows that a first search reads, if the others have no duplicates among them.
    package func search(_ index: UniqueIndex, shard: Int, suspects: TableCapture? = nil)
        throws(StoreError) -> (
            duplicate: String?, rowCount: Int
        )
    {
        try searched.withLock { (searched) throws(StoreError) in
            _ = indexed.withLock { $0.insert(index.columns) }
            let subject: Subject = Subject(shard: shard, columns: index.columns)
            let known: Set<ObjectIdentifier> = Set(
                searched[subject]?.compactMap { $0.rows.map(ObjectIdentifier.init) } ?? [])
            let chunks: [RowChunk] = index.capture.chunks.compactMap { $0 }
            let added: [RowChunk] =
                (known.isEmpty ? suspects : nil)?.chunks.compactMap { $0 }
                ?? chunks.filter { !known.contains(ObjectIdentifier($0.rows)) }
            let rowCount: Int = added.reduce(0) { $0 + $1.liveCount }
            let duplicate: String? = try index.duplicate(
                involving: TableCapture(chunks: added, rowCount: rowCount))
            searched[subject] = duplicate == nil ? chunks.map { Searched(rows: $0.rows) } : nil
            if duplicate != nil { _ = indexed.withLock { $0.remove(index.columns) } }
            return (duplicate, rowCount)
        }
    }
}
