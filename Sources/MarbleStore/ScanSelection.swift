import MarbleArrow
import MarbleQuery

/// What a scan has to look at, and what it can skip.
package struct ScanExtent: Sendable, Equatable {
    /// Rows of batches that are looked at; those that were overwritten or deleted aren't counted.
    package var rowCount = 0
    /// What these batches take, all columns together.
    package var byteCount = 0
    package var batchCount = 0
    package var skippedBatchCount = 0
    package var fileCount = 0
    package var skippedFileCount = 0
    /// Those of the skipped batches that a secondary index has ruled out.
    package var indexSkippedBatchCount = 0

    /// Without some of its chunks, and the files of which none of the others is.
    func skipping(_ skipped: [RowChunk], but others: [RowChunk]) -> ScanExtent {
        guard !skipped.isEmpty else { return self }
        func files(_ chunks: [RowChunk]) -> Set<ObjectIdentifier> {
            Set(chunks.compactMap { $0.rows.stored.map { ObjectIdentifier($0.file) } })
        }
        let skippedFileCount = files(skipped).subtracting(files(others)).count
        var rest = self
        rest.rowCount -= skipped.reduce(0) { $0 + $1.liveCount }
        rest.byteCount = max(0, byteCount - skipped.reduce(0) { $0 + $1.rows.byteCount })
        rest.batchCount -= skipped.count
        rest.skippedBatchCount += skipped.count
        rest.fileCount -= skippedFileCount
        rest.skippedFileCount += skippedFileCount
        return rest
    }
}

/// The chunks that a scan with a condition has to look at: those of which it isn't known that no row matches.
struct ScanSelection {
    var chunks: [RowChunk] = []
    /// What is left to be checked of each row; nil if all rows match.
    var condition: RowCondition?
    /// Whether the chunks, and the rows in them, lie in the order of their keys.
    private(set) var isInKeyOrder = false
    var extent = ScanExtent()

    /// So many keys are looked up one by one; a condition that names more of them is checked row by row.
    private static let lookUpCountMax = 64
    /// The rows that an index has found are copied at once, up to these limits. Others are read when the scan reaches their chunk.
    private static let copiedRowCountMax: (perChunk: Int, total: Int) = (64, 8192)
    private static let copiedByteCountMax: Int = 8 << 20

    /// - Parameters:
    ///   - columns: those that will be read; nil for all.
    ///   - isOrdered: whether the rows are wanted in the order of their keys.
    init(
        _ capture: TableCapture, _ condition: RowCondition?, keyColumns: [Int], columns: [Int]?,
        isOrdered: Bool, index: @autoclosure () -> IndexLookup?
    ) throws(StoreError) {
        self.condition = condition
        if let condition, !keyColumns.isEmpty,
            let points = condition.keyBounds(keyColumns).points, points.count <= Self.lookUpCountMax
        {
            try lookUp(points, in: capture, condition, columns)
            self.condition = nil
            isInKeyOrder = true
            return
        }
        var indexedFiles: [ObjectIdentifier] = []
        let candidates: [[Int]?]? = try index()?.candidates(in: capture, files: &indexedFiles)
        var files: [ObjectIdentifier: Bool] = [:]
        for file in indexedFiles { files[file] = false }
        for place in capture.chunks.indices {
            let found: [Int]? = candidates?[place]
            if found?.isEmpty == true {
                extent.skippedBatchCount += 1
                extent.indexSkippedBatchCount += 1
                continue
            }
            guard let chunk = capture.chunks[place], chunk.liveCount > 0 else { continue }
            let stored = chunk.rows.stored
            var isNeeded = true
            if let stored {
                isNeeded = condition?.mayMatch(chunk.rows.statistics ?? []) ?? true
                let file = ObjectIdentifier(stored.file)
                files[file] = files[file] == true || isNeeded
            }
            if !isNeeded {
                extent.skippedBatchCount += 1
            } else if let found, let condition {
                let orderedBy: [Int] = isOrdered ? keyColumns : []
                try add(
                    found, of: chunk, columns: columns.map { $0 + condition.columns + orderedBy },
                    keyColumns: orderedBy)
            } else {
                add(chunk)
            }
        }
        extent.fileCount = files.values.count { $0 }
        extent.skippedFileCount = files.count - extent.fileCount
    }

    private mutating func add(_ chunk: RowChunk) {
        chunks.append(chunk)
        extent.batchCount += 1
        extent.rowCount += chunk.liveCount
        extent.byteCount += chunk.rows.byteCount
    }

    /// Adds only some rows of a chunk.
    ///
    /// - Parameter keyColumns: empty unless the chunks will be merged by their keys.
    private mutating func add(_ rows: [Int], of chunk: RowChunk, columns: [Int]?, keyColumns: [Int])
        throws(StoreError)
    {
        guard rows.count <= Self.copiedRowCountMax.perChunk,
            extent.rowCount + rows.count <= Self.copiedRowCountMax.total,
            extent.byteCount + rows.count * chunk.rows.rowByteCount <= Self.copiedByteCountMax
        else {
            var narrowed: RowChunk = chunk
            narrowed.keep(rows)
            return add(narrowed)
        }
        let batch: ArrowRecordBatch = try chunk.rows.take(rows, columns: columns)
        let keys: ChunkKeys? = keyColumns.isEmpty ? nil : ChunkKeys(of: batch, columns: keyColumns)
        add(RowChunk(ChunkRows(batch: batch, keyColumns: keyColumns, keys: keys), level: .small))
    }

    // MARK: Keys

    /// Finds the rows that have one of some keys, and keeps those that match, each as a chunk of its own.
    ///
    /// - Parameter points: the keys, ascending.
    private mutating func lookUp(
        _ points: [[UInt8]], in capture: TableCapture, _ condition: RowCondition, _ columns: [Int]?
    ) throws(StoreError) {
        let places = try capture.places(of: ChunkKeys(points), extent: &extent)
        for case .some(let place) in places {
            guard let chunk = capture.chunks[Int(place.chunk)],
                let row = try look(at: Int(place.row), of: chunk, condition, columns)
            else { continue }
            chunks.append(row)
        }
    }

    /// The row alone, if it matches.
    private mutating func look(
        at row: Int, of chunk: RowChunk, _ condition: RowCondition, _ columns: [Int]?
    ) throws(StoreError) -> RowChunk? {
        let read: [Int]? = columns.map { $0 + condition.columns }
        let batch = try chunk.rows.checked(columns: read, oncePerRound: true)
            .read(read, rows: row..<row + 1)
        extent.rowCount += 1
        extent.batchCount += 1
        extent.byteCount += batch.byteCount
        guard condition.select(in: batch).count > 0 else { return nil }
        return RowChunk(ChunkRows(batch: batch, keys: nil), level: .small)
    }
}
