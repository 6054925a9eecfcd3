public import MarbleArrow
public import MarbleRaft
package import MarbleStore
import Synchronization

/// A scan that returns, in batches, a snapshot of a table's rows as of the start of the scan.
///
/// Later writes don't affect the results, and the scan doesn't block writes. A scan may be used
/// from any thread, one call at a time.
public final class TableScan: Sendable {
    /// The schema of the returned batches.
    public let schema: ArrowSchema
    /// The log index of the snapshot, which reflects all entries through this index and none after
    /// it.
    public let index: RaftIndex
    private let table: String
    private let scan: Mutex<StoreScan>

    init(schema: ArrowSchema, index: RaftIndex, table: String, scan: sending StoreScan) {
        self.schema = schema
        self.index = index
        self.table = table
        self.scan = Mutex(scan)
    }

    /// Returns the next batch, which has at least one row, or nil after all rows have been
    /// returned.
    ///
    /// Each call finds and copies up to `scanBatchByteCountMax` bytes of rows. In a scan ordered by
    /// key, the first call also sorts.
    public func next() throws(DatabaseError) -> ArrowRecordBatch? {
        try withTableErrors(table) { try scan.withLock { try $0.next() } }
    }

    /// The same, but long stretches of a table file are returned as their place. A scan uses only one of the two methods.
    package func nextStored() throws(DatabaseError) -> ScannedRows? {
        try withTableErrors(table) { try scan.withLock { try $0.nextStored() } }
    }

    /// Makes the batches smaller. Only before the first batch.
    package func limitBatches(toByteCount byteCount: Int) {
        scan.withLock { $0.limitBatches(toByteCount: byteCount) }
    }

    /// An estimate of the size of its batches, and the size of the rows and bitmaps that it has made at its start.
    package var initialByteCounts: (batch: Int, copied: Int) {
        scan.withLock { ($0.batchByteCount, $0.copiedByteCount) }
    }

    /// The size of the bitmaps alone.
    package var bitmapByteCount: Int { scan.withLock { $0.bitmapByteCount } }

    /// The size of its largest chunk, which a large batch keeps in memory.
    package var chunkByteCountMax: Int { scan.withLock { $0.chunkByteCountMax } }

    /// About how much further memory it holds, apart from its last batch.
    package var heldByteCount: Int { scan.withLock { $0.heldByteCount } }

    /// What the scan has to look at, and what it can skip.
    package var extent: ScanExtent {
        scan.withLock { $0.extent }
    }

    /// What it has looked at so far; all else counts as skipped.
    package var extentSoFar: ScanExtent {
        scan.withLock { $0.extentSoFar }
    }

    /// The number of rows examined so far.
    public var rowsScanned: Int {
        scan.withLock { $0.rowsScanned }
    }

    /// The number of rows returned so far.
    public var rowsReturned: Int {
        scan.withLock { $0.rowsReturned }
    }
}
