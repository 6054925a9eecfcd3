package import MarbleArrow

/// The rows of one table.
///
/// One writer at a time changes it; captures are taken from any thread, beside the writer, and stay
/// as they are whatever is written later. Batches have been validated against the table's schema,
/// and key columns hold no nulls.
package protocol TableStore: AnyObject, Sendable {
    /// Adds rows; a row whose key exists takes the other's place, the last of equal keys wins.
    /// Without a key, rows are appended. `version` is the log index that the change belongs to.
    func upsert(_ batch: ArrowRecordBatch, version: UInt64)

    /// Adds rows, or none if one's key exists already, in the table or in the batch.
    func insert(_ batch: ArrowRecordBatch, version: UInt64) throws(StoreError)

    /// Throws what `insert` would, and changes nothing. By the writer.
    func checkInsert(_ batch: ArrowRecordBatch) throws(StoreError)

    /// Removes the rows with these keys. Without a key, removes the first identical row for each row, in each shard that can have it.
    ///
    /// - Parameters:
    ///   - batch: rows with the key's values.
    ///   - keyColumns: the positions of the key's columns in the batch, in the key's order.
    /// - Returns: how many rows there were.
    func delete(
        _ batch: ArrowRecordBatch, keyColumns: [Int], version: UInt64
    ) throws(StoreError) -> Int

    /// Removes the rows that an expiry selects, and returns how many they were. Batches of files that it selects entirely are
    /// not read. Without such rows the version stays, unless nodes have different shards of the table.
    func expire(_ expiry: RowExpiry, version: UInt64) throws(StoreError) -> Int

    /// Takes some rows of a change that is too large for one batch. Nobody sees any of them before
    /// `finishStaged`; other changes may come in between. One such change at a time.
    func stage(_ batch: ArrowRecordBatch, for change: StagedChange)

    /// Makes all that was staged visible at once, as one `upsert`, `insert` or `delete` of now would.
    /// Takes no longer than marking the rows that it replaces. If it throws, nothing of it is left.
    ///
    /// - Returns: how many rows were staged; for a delete, how many of them there were in the table.
    func finishStaged(version: UInt64) throws(StoreError) -> Int

    /// Forgets what was staged.
    func discardStaged()

    /// Whether batches of these sizes, together, can be taken in a few microseconds: without a merge,
    /// or another work that grows with the table. To be asked by the writer.
    func takesPromptly(batchCount: Int, rowCount: Int, byteCount: Int) -> Bool

    /// The rows as of now.
    func capture() -> TableCapture

    // MARK: Files

    /// What has changed since the table was last sealed.
    var changes: UnsealedChanges { get }

    /// Begins to write the rows in memory to files, if the table may have any.
    func seal()

    /// The same, and merges all files into one run without dead rows.
    func compact()

    /// Rewrites runs without their dead rows. Runs that no longer exist are skipped.
    func rewrite(_ runs: [RunAddress])

    /// Whether `releaseDeadRows` has work to do. For the writer.
    var holdsDeadRows: Bool { get }

    /// Releases the files without live rows, and some of the memory of dead rows. Each node does this in its own time.
    func releaseDeadRows()

    /// The jobs that changes have made since the last call; each must be run or cancelled.
    func takeJobs() -> [RunJob]

    /// Reads rows from the files that are there by now, instead of where they lay before.
    func placeFiles()

    /// Whether files are being written, or wait to be read from.
    var hasOpenJobs: Bool { get }

    /// Why the table's content isn't known any more: a file that a change needed was damaged.
    var failure: StoreError? { get }
}

/// A store with one memtable and one set of files: an ordinary table, or a shard of a partitioned one.
package protocol ShardStore: TableStore {
    /// Has the same effect as an `upsert` of each of the batches that were joined.
    func upsert(_ joined: JoinedRows)

    /// Hands the rows, files and jobs over to a store with the next version of the columns, without reading any row. This store
    /// keeps its last capture for readers, and must not be changed any more. Nothing may be staged.
    func successor(with columns: ColumnHistory) -> Self

    /// Takes over a run of a snapshot, in the order of the snapshot. Before any other change.
    func restore(_ run: StoredRun) throws(StoreError)

    /// Takes over rows of a snapshot that weren't sealed, and doesn't seal them: what `changes` says of them comes
    /// with `restore(_:)`.
    func restore(_ batch: ArrowRecordBatch, version: UInt64) throws(StoreError)

    /// Takes over what a snapshot says of `changes`, after its rows.
    func restore(_ changes: UnsealedChanges)
}

/// The rows of several upserts to one shard, or to an ordinary table.
package struct JoinedRows: Sendable {
    package var shard: Int
    package var rows: ArrowRecordBatch
    /// The sum of the batches' own sizes, which is what counts towards the next seal.
    package var byteCount: Int
    /// The log index of the last upsert.
    package var version: UInt64

    package init(shard: Int, rows: ArrowRecordBatch, byteCount: Int, version: UInt64) {
        self.shard = shard
        self.rows = rows
        self.byteCount = byteCount
        self.version = version
    }
}

/// What becomes of rows that are staged.
package enum StagedChange: Sendable, Equatable {
    case upsert
    case insert
    /// The positions of the key's columns in the batches, in the key's order.
    case delete(keyColumns: [Int])
}

/// When chunks are merged, and into what. Merging changes no content.
package struct StoreConfiguration: Sendable {
    /// Batches with fewer rows and bytes gather in memory as they came, until together they reach it.
    package var smallChunkRowCount = 1024
    package var smallChunkByteCount = 128 << 10
    /// Small chunks gather until together they reach it.
    package var fullChunkRowCount = 65536
    package var fullChunkByteCount = 2 << 20
    /// How many chunks may wait for a merge, however small.
    package var incomingChunkCount = 1024
    let keyedIncomingChunkCount: Int = 64
    package var smallChunkCount = 64
    /// About how many rows a change compacts, or clears the index of, for those before it.
    package var tidiedRowCount = 32768
    /// Makes hash collisions unpredictable for those who write keys.
    package var hashSeed: UInt64
    /// Where the table's files lie; nil for a table that stays in memory.
    package var files: TableFilesConfiguration?
    /// Memory is sealed when so many rows have changed, or so many bytes were written. The same on all replicas.
    package var sealedRowCount = 1 << 20
    package var sealedByteCount = 64 << 20
    /// Raises both limits for a table of which nodes have different shards.
    package var memtableScale: MemtableScale = .one

    /// The shards of a partitioned table that this node begins with; nil while every node has every shard.
    package var heldShards: Set<Int>?
    /// Nil if the table's columns have never changed.
    package var columns: ColumnHistory?

    package init(hashSeed: UInt64 = .random(in: .min ... .max)) {
        self.hashSeed = hashSeed
    }

    func level(rowCount: Int, byteCount: Int) -> RowChunk.Level {
        if rowCount >= fullChunkRowCount / 2 || byteCount >= fullChunkByteCount / 2 { return .full }
        if rowCount >= smallChunkRowCount / 2 || byteCount >= smallChunkByteCount / 2 {
            return .small
        }
        return .incoming
    }

    func isSealDue(_ changes: UnsealedChanges) -> Bool {
        files != nil
            && (changes.rowCount >= sealedRowCount || changes.byteCount >= sealedByteCount)
    }

    /// Many bytes in few chunks wait until they make a full one, and are copied once less.
    func isDue(incoming: ChunkWeight) -> Bool {
        incoming.chunkCount >= incomingChunkCount || incoming.rowCount >= smallChunkRowCount
            || incoming.byteCount >= fullChunkByteCount / 2
    }

    func isDue(small: ChunkWeight) -> Bool {
        small.chunkCount >= smallChunkCount || small.rowCount >= fullChunkRowCount
            || small.byteCount >= fullChunkByteCount
    }
}

/// Where a table's files lie, and what their names begin with.
package struct TableFilesConfiguration: Sendable {
    package var directory: TableDirectory
    package var tableID: UInt64
    /// Nil for a table that isn't partitioned.
    var shard: Int?

    var namePrefix: String { "t\(tableID)" + (shard.map { "-s\($0)" } ?? "") }

    package init(directory: TableDirectory, tableID: UInt64) {
        self.directory = directory
        self.tableID = tableID
    }
}

/// How much waits to be merged.
struct ChunkWeight {
    var chunkCount = 0
    var rowCount = 0
    var byteCount = 0

    func with(_ batchCount: Int, rowCount: Int, byteCount: Int) -> ChunkWeight {
        ChunkWeight(
            chunkCount: chunkCount + batchCount, rowCount: self.rowCount + rowCount,
            byteCount: self.byteCount + byteCount)
    }

    mutating func add(_ chunk: RowChunk) {
        chunkCount += 1
        rowCount += chunk.rowCount
        byteCount += chunk.rows.byteCount
    }
}
