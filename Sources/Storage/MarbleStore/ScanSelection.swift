import MarbleArrow
import MarbleQuery

/// What a scan has to look at, and what it can skip.
package struct ScanExtent: Sendable, Equatable {
    /// How a scan finds its rows.
    package enum AccessPath: Sendable { case scan, keyLookup, indexLookup }

    package var accessPath: AccessPath = .scan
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
    /// The size of the bitmaps in which lookups have marked their rows.
    private(set) var bitmapByteCount: Int = 0

    /// So many keys are always looked up, and their rows read one by one.
    private static let singleKeyCountMax: Int = 64
    /// A lookup takes about as long as scanning so many rows.
    private static let rowCountPerLookup: Int = 32
    /// Testing fewer rows in memory takes no longer than computing their statistics.
    private static let summarizedRowCountMin: Int = 128
    /// The rows that a lookup has found are copied at once, up to these limits. Others are read when the scan reaches their chunk.
    private static let copiedRowCountMax: (perChunk: Int, total: Int) = (256, 8192)
    private static let copiedByteCountMax: Int = 8 << 20
    /// A lookup that finds more than one of so many rows of a batch compares its checksums as a scan does.
    private static let sparseDistanceMin: Int = 32

    /// A chunk, and the ascending rows that a lookup has found in it; nil if it has to be scanned.
    private typealias Needed = (chunk: RowChunk, rows: [Int]?)

    /// - Parameters:
    ///   - columns: those that will be read; nil for all.
    ///   - isOrdered: whether the rows are wanted in the order of their keys.
    ///   - keys: if given, rows with other keys may be left out.
    init(
        _ capture: TableCapture, _ condition: RowCondition?, schema: ArrowSchema, keyColumns: [Int],
        columns: [Int]?, isOrdered: Bool, keys: ChunkKeys? = nil,
        index: @autoclosure () -> IndexLookup?
    ) throws(StoreError) {
        self.condition = condition
        let points: [[UInt8]]? =
            keys != nil || keyColumns.isEmpty ? nil : condition?.keyBounds(keyColumns).points
        if let condition, let points, points.count <= Self.singleKeyCountMax {
            try lookUp(points, in: capture, condition, columns)
            self.condition = nil
            isInKeyOrder = true
            return
        }
        let orderedBy: [Int] = isOrdered ? keyColumns : []
        let copied: [Int]? = columns.map { $0 + (condition?.columns ?? []) + orderedBy }
        if let keyCount = keys?.count ?? points?.count,
            keyCount <= Self.singleKeyCountMax
                || scans(atLeast: keyCount * Self.rowCountPerLookup, of: capture)
        {
            let found: [Needed] = try lookUp(keys ?? ChunkKeys(points ?? []), in: capture)
            try add(found, schema: schema, columns: copied, keyColumns: orderedBy)
            return
        }
        var indexedFiles: [ObjectIdentifier] = []
        let candidates: [[Int]?]? = try index()?.candidates(
            in: capture, files: &indexedFiles, where: mayMatch)
        var files: [ObjectIdentifier: Bool] = [:]
        for file in indexedFiles { files[file] = false }
        var needed: [Needed] = []
        for place in capture.chunks.indices {
            let found: [Int]? = candidates?[place]
            if found?.isEmpty == true {
                extent.accessPath = .indexLookup
                extent.skippedBatchCount += 1
                extent.indexSkippedBatchCount += 1
                continue
            }
            guard let chunk = capture.chunks[place], chunk.liveCount > 0 else { continue }
            let isNeeded: Bool = mayMatch(chunk)
            if let file = chunk.rows.stored.map({ ObjectIdentifier($0.file) }) {
                files[file] = files[file] == true || isNeeded
            }
            if found != nil { extent.accessPath = .indexLookup }
            if !isNeeded {
                extent.skippedBatchCount += 1
            } else if candidates == nil {
                add(chunk)
            } else {
                needed.append((chunk, found))
            }
        }
        try add(needed, schema: schema, columns: copied, keyColumns: orderedBy)
        extent.fileCount = files.values.count { $0 }
        extent.skippedFileCount = files.count - extent.fileCount
    }

    private func mayMatch(_ chunk: RowChunk) -> Bool {
        guard let condition,
            chunk.rows.stored != nil || chunk.rowCount >= Self.summarizedRowCountMin
        else { return true }
        return condition.mayMatch(chunk.rows.statistics(of: condition.columns))
    }

    /// Whether so many rows remain after the statistics have excluded chunks.
    private func scans(atLeast rowCount: Int, of capture: TableCapture) -> Bool {
        var sum: Int = 0
        for case let chunk? in capture.chunks where chunk.liveCount > 0 && mayMatch(chunk) {
            sum += chunk.liveCount
            if sum >= rowCount { return true }
        }
        return false
    }

    private mutating func add(_ chunk: RowChunk) {
        chunks.append(chunk)
        extent.batchCount += 1
        extent.rowCount += chunk.liveCount
        extent.byteCount += chunk.rows.byteCount
    }

    /// Adds chunks in order. The rows that are copied from consecutive ones become one chunk.
    ///
    /// - Parameter keyColumns: empty unless the chunks will be merged by their keys.
    private mutating func add(
        _ needed: [Needed], schema: ArrowSchema, columns: [Int]?, keyColumns: [Int]
    ) throws(StoreError) {
        guard !needed.isEmpty else { return }
        var copied: CopiedRows = CopiedRows(columns: columns, among: schema.fields.count)
        var (rowCount, byteCount): (Int, Int) = (0, 0)
        for (chunk, rows) in needed {
            if let rows, rows.count <= Self.copiedRowCountMax.perChunk,
                rowCount + rows.count <= Self.copiedRowCountMax.total,
                byteCount + rows.count * chunk.rows.rowByteCount <= Self.copiedByteCountMax
            {
                let before: Int = copied.byteCount
                try copied.append(rows, of: chunk.rows)
                rowCount += rows.count
                byteCount += copied.byteCount - before
                if copied.isFull { try add(&copied, schema: schema, keyColumns: keyColumns) }
                continue
            }
            try add(&copied, schema: schema, keyColumns: keyColumns)
            var narrowed: RowChunk = chunk
            if let rows {
                narrowed.keep(rows)
                bitmapByteCount += narrowed.bitmapByteCount
                narrowed.isLookedUp = rows.count * Self.sparseDistanceMin <= chunk.rowCount
            }
            add(narrowed)
        }
        try add(&copied, schema: schema, keyColumns: keyColumns)
    }

    private mutating func add(_ copied: inout CopiedRows, schema: ArrowSchema, keyColumns: [Int])
        throws(StoreError)
    {
        guard copied.rowCount > 0 else { return }
        // The extent counts the batches that were read, and not their copy.
        extent.batchCount += copied.chunkCount - 1
        let batch: ArrowRecordBatch = try copied.finish(as: schema)
        let keys: ChunkKeys? = keyColumns.isEmpty ? nil : ChunkKeys(of: batch, columns: keyColumns)
        add(RowChunk(ChunkRows(batch: batch, keyColumns: keyColumns, keys: keys), level: .small))
    }

    // MARK: Keys

    /// The rows that have one of some keys, chunk by chunk.
    private mutating func lookUp(_ keys: ChunkKeys, in capture: TableCapture) throws(StoreError)
        -> [Needed]
    {
        extent.accessPath = .keyLookup
        var rows: [UInt32: [Int]] = [:]
        for case .some(let place) in try capture.places(of: keys, extent: &extent) {
            rows[place.chunk, default: []].append(Int(place.row))
        }
        return rows.sorted { $0.key < $1.key }.compactMap { place, found in
            capture.chunks[Int(place)].map { ($0, Set(found).sorted()) }
        }
    }

    /// Finds the rows that have one of some keys, and keeps those that match, each as a chunk of its own.
    ///
    /// - Parameter points: the keys, ascending.
    private mutating func lookUp(
        _ points: [[UInt8]], in capture: TableCapture, _ condition: RowCondition, _ columns: [Int]?
    ) throws(StoreError) {
        extent.accessPath = .keyLookup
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
        let checked = try chunk.rows.checked(columns: read, at: [row])
        var batch = try checked.read(read, rows: row..<row + 1)
        if case .plain = checked, chunk.rows.stored != nil, let read {
            // Even the size of the other columns depends on unverified offsets.
            let arrays = Dictionary(read.map { ($0, batch.columns[$0]) }) { first, _ in first }
            batch = try gathering {
                try ArrowRecordBatch(placing: arrays, among: batch.columns.count, rowCount: 1)
            }
        }
        extent.rowCount += 1
        extent.batchCount += 1
        extent.byteCount += batch.byteCount
        guard condition.select(in: batch).count > 0 else { return nil }
        return RowChunk(ChunkRows(batch: batch, keys: nil), level: .small)
    }
}
