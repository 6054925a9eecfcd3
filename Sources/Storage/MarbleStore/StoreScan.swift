package import MarbleArrow
package import MarbleQuery

/// Where the rows of a batch lie, one behind the other, in a table's file.
package struct StoredPlace: Sendable, Equatable {
    /// The file's name.
    package var file: String
    /// The number of the batch in the file, and of its first row in that.
    package var batch: Int
    package var row: Int
    package var rowCount: Int
    /// The positions of the scan's columns in the file, where they may have other names.
    package var columns: [Int]
}

/// The next rows of a scan, for a reader that can map table files itself.
package enum ScannedRows: Sendable {
    case batch(ArrowRecordBatch)
    /// Nothing has been decoded. The reader must compare the checksums.
    case stored(StoredPlace)
}

/// Hands a capture's rows out in batches, in the order asked for, skipping and limiting as asked for.
///
/// Whole stretches of rows that lie as they are wanted go out without a copy, unless they are encoded; others are
/// gathered.
package struct StoreScan {
    private(set) var limit: ScanBatchLimit
    /// Whether it decodes only about one batch at a time, instead of a whole stretch.
    private var dividesSteps: Bool = false
    let columns: [Int]?
    /// How many rows are yet to be skipped, and to be handed out.
    private var skipCount: Int
    private var leftCount: Int
    private var gather: ArrowGather
    /// The number of each plain chunk among the gatherer's sources; negative for those that it hasn't had rows of since the last
    /// batch was made.
    private var sources: [Int32]
    private var steps: StoreScanSteps
    /// Steps that were made and not taken yet: those from `dueStep` on.
    private var dueSteps: [ScanStep] = []
    private var dueStep = 0
    /// The chunks whose wanted columns are known to be as they were written.
    private var checked: [CheckedRows?]
    /// The size of a row if all wanted columns have a fixed width.
    private let fixedRowByteCount: Int?
    /// By chunk; negative until it is needed.
    private var rowByteCounts: [Int]
    /// Short steps of encoded chunks that were decoded together, and aren't gathered yet: those from `decodedStep` on.
    private var decoded: ScatteredRows?
    private var decodedStep = 0
    /// Batches that are ready to go.
    private var ready: [ScannedRows] = []
    private var readyPosition = 0
    /// What has to be looked at to find all rows that match, and what is skipped.
    package let extent: ScanExtent
    /// The size of the bitmaps that it has made at its start. It keeps them until it ends.
    package let bitmapByteCount: Int
    /// What was looked at so far; all else counts as skipped.
    package var extentSoFar: ScanExtent {
        let (read, unread) = steps.progress
        return extent.skipping(unread, but: read)
    }
    /// How many rows were looked at.
    package var rowsScanned: Int { steps.rowsScanned }
    /// How many rows were handed out.
    package private(set) var rowsReturned = 0
    /// Whether the rows may stay in a memtable, where nothing would notice later damage to the file that they are a view of.
    package var fillsMemtable: Bool = false
    /// The chunk that was last copied for that reason.
    private var detached: (chunk: Int, rows: CheckedRows)?

    /// Only a scan's last rows fit into the memtables. Earlier rows are flushed at once, and their copies could exhaust the memory.
    private static let detachedByteCountMax: Int = 256 << 20
    /// A merge that holds so much continues with smaller pieces of its files, which is slower.
    private static let wholeMergeByteCountMax: Int = 48 << 20
    /// Stretches from here on go out by themselves, without a copy.
    private static let stretchRowCount = 4096
    private static let stretchByteCount = 256 << 10
    /// Shorter ones aren't worth asking how many bytes they have.
    private static let stretchCandidateRowCount = 64

    /// - Parameters:
    ///   - columns: positions in the schema, in the order wanted; nil for all.
    ///   - keyColumns: the key's columns, by which rows can be found that a condition names.
    ///   - indexes: the columns of each secondary index, by which rows can be found as well.
    ///   - condition: which rows are wanted; nil for all.
    ///   - isConditionLoose: whether other rows of a file may come as well; see `LooseCondition`.
    ///   - part: which of them this scan has to do with; nil for all.
    ///   - keys: the key's columns. If given, rows with other keys may be left out.
    package init(
        _ capture: TableCapture, schema: ArrowSchema, columns: [Int]?, order: StoreScanOrder,
        offset: Int, rowCountMax: Int?, limit: ScanBatchLimit, keyColumns: [Int] = [],
        indexes: [[Int]] = [], condition: RowCondition? = nil, isConditionLoose: Bool = false,
        part: ScanPart? = nil, keys: ArrowRecordBatch? = nil
    ) throws(StoreError) {
        self.limit = limit
        self.columns = columns
        skipCount = offset
        leftCount = rowCountMax ?? .max
        // Full a little earlier: else the last rows would mostly take a batch past the limit, and it be cut in two.
        gather = ArrowGather(
            schema: columns.map { schema.select($0) } ?? schema,
            rowCountMax: limit.rowCount - limit.rowCount / 16,
            byteCountMax: limit.byteCount - limit.byteCount / 16)
        fixedRowByteCount = gather.schema.fields.reduce(0) { (sum: Int?, field) in
            sum.flatMap { sum in field.type.byteWidth.map { sum + $0 } }
        }
        let capture =
            keys.flatMap { capture.shards?.capture(withKeys: $0) }
            ?? condition.flatMap { capture.shards?.capture(matching: $0, keyColumns: keyColumns) }
            ?? capture
        let limited = try part.map { (part) throws(StoreError) in try capture.limited(to: part) }
        let selection = try ScanSelection(
            limited ?? capture, condition, schema: schema, keyColumns: keyColumns, columns: columns,
            isOrdered: order != .stored,
            keys: keys.map { ChunkKeys(of: $0, columns: Array($0.columns.indices)) },
            index: condition.flatMap { IndexLookup($0, indexes: indexes, schema: schema) })
        extent = selection.extent
        var bitmapByteCount = selection.bitmapByteCount
        for case (let whole?, let kept?) in zip(capture.chunks, limited?.chunks ?? [])
        where kept.liveCount < whole.liveCount {
            bitmapByteCount += kept.bitmapByteCount
        }
        self.bitmapByteCount = bitmapByteCount
        switch order {
        case _ where rowCountMax == 0:
            steps = .stored(StoredScanSteps(selection.chunks))
        case .stored:
            let loose: LooseCondition? = selection.condition.flatMap {
                isConditionLoose ? LooseCondition($0, columns: columns, of: schema) : nil
            }
            steps = .stored(StoredScanSteps(selection.chunks, selection.condition, loose: loose))
        case _ where selection.isInKeyOrder:
            let chunks = selection.chunks
            steps = .stored(StoredScanSteps(order == .keyAscending ? chunks : chunks.reversed()))
        case .keyAscending, .keyDescending:
            steps = .merged(
                try MergeScanSteps(
                    selection.chunks, schema: schema, descending: order == .keyDescending,
                    condition: selection.condition, wholeByteCountMax: Self.wholeMergeByteCountMax))
        }
        sources = [Int32](repeating: -1, count: steps.chunkCount)
        rowByteCounts = [Int](repeating: -1, count: steps.chunkCount)
        checked = [CheckedRows?](repeating: nil, count: steps.chunkCount)
    }

    /// Makes the batches smaller, and what the scan holds between them. Only before the first batch.
    package mutating func limitBatches(toByteCount byteCount: Int) {
        precondition(rowsReturned == 0, "the scan has begun")
        guard byteCount < limit.byteCount else { return }
        // A change stream adds two columns to each row.
        limit = ScanBatchLimit(rowCount: min(limit.rowCount, byteCount / 16), byteCount: byteCount)
        gather = ArrowGather(
            schema: gather.schema, rowCountMax: limit.rowCount / 2 + 1, byteCountMax: byteCount / 2)
        dividesSteps = true
    }

    /// An estimate of the size of its batches.
    package var batchByteCount: Int {
        let rowByteCount = fixedRowByteCount ?? extent.byteCount / max(extent.rowCount, 1)
        return min(min(extent.rowCount, leftCount, limit.rowCount) * rowByteCount, limit.byteCount)
    }

    /// About how much memory it holds apart from its last batch and its table's rows.
    package var heldByteCount: Int {
        var byteCount = dueSteps.capacity * MemoryLayout<ScanStep>.stride
        for case .batch(let batch) in ready[readyPosition...] { byteCount += batch.byteCount }
        if case .merged(let merge) = steps { byteCount += merge.heldByteCount }
        return byteCount
    }

    /// The size of its largest chunk. A batch that isn't copied keeps its whole chunk in memory.
    package var chunkByteCountMax: Int {
        (0..<steps.chunkCount).reduce(0) { max($0, steps.chunk($1).rows.byteCount) }
    }

    /// The size of its bitmaps, and of the rows that it has copied or sorted at its start.
    package var copiedByteCount: Int {
        (0..<steps.chunkCount).reduce(bitmapByteCount) { sum, number in
            let rows = steps.chunk(number).rows
            let isOwn =
                rows.byteCount >= MemtableChunks.byteCountMin && rows.stored == nil
                && rows.memtableRows == nil
            return isOwn ? sum + rows.byteCount : sum
        }
    }

    /// The next rows, at least one; nil at the end.
    package mutating func next() throws(StoreError) -> ArrowRecordBatch? {
        guard case .batch(let batch) = try next(placing: false) else { return nil }
        return batch
    }

    /// The same, but long stretches of a file are returned as their place. A scan uses only one of the two methods.
    package mutating func nextStored() throws(StoreError) -> ScannedRows? {
        try next(placing: true)
    }

    private mutating func next(placing: Bool) throws(StoreError) -> ScannedRows? {
        while true {
            if readyPosition < ready.count {
                readyPosition += 1
                switch ready[readyPosition - 1] {
                case .batch(let batch): rowsReturned += batch.rowCount
                case .stored(let place): rowsReturned += place.rowCount
                }
                return ready[readyPosition - 1]
            }
            ready.removeAll(keepingCapacity: true)
            readyPosition = 0
            if decoded != nil {
                try gatherDecoded()
                continue
            }
            if leftCount > 0, dueStep == dueSteps.count {
                dueSteps.removeAll(keepingCapacity: true)
                dueStep = 0
                try steps.next(&dueSteps, skipping: &skipCount)
            }
            guard leftCount > 0, !dueSteps.isEmpty else {
                try finishGather()
                if ready.isEmpty { return nil }
                continue
            }
            while dueStep < dueSteps.count, ready.isEmpty, decoded == nil, leftCount > 0 {
                if dividesSteps, let part = dividedStep() {
                    try take(part, placing: placing)
                    continue
                }
                if skipCount == 0, try appendShortSteps() { continue }
                let step = dueSteps[dueStep]
                dueStep += 1
                try take(step, placing: placing)
            }
        }
    }

    /// Removes the first rows of the next step if it has too many for one batch, and returns them.
    private mutating func dividedStep() -> ScanStep? {
        let step = dueSteps[dueStep]
        let size = max(rowByteCount(of: steps.chunk(step.chunk).rows), 1)
        let count = max(min(limit.byteCount / 4 * 3 / size, limit.rowCount), 1)
        guard step.rows.count > count else { return nil }
        dueSteps[dueStep] = ScanStep(chunk: step.chunk, rows: step.rows.dropFirst(count))
        return ScanStep(chunk: step.chunk, rows: step.rows.prefix(count))
    }

    private mutating func check(_ chunk: Int) throws(StoreError) -> CheckedRows {
        if let known = checked[chunk] { return known }
        let rows: CheckedRows = try steps.chunk(chunk).checked(columns: columns)
        // Keeping a memtable's batch here would keep it in memory after it has moved into a file.
        let own = steps.chunk(chunk).rows
        if own.columnMap != nil || own.memtableRows.map({ $0.file != nil }) ?? true {
            checked[chunk] = rows
        }
        return rows
    }

    private mutating func take(_ step: ScanStep, placing: Bool) throws(StoreError) {
        var rows = step.rows
        if skipCount > 0 {
            let skipped = min(skipCount, rows.count)
            skipCount -= skipped
            rows = rows.lowerBound + skipped..<rows.upperBound
        }
        if rows.count > leftCount { rows = rows.lowerBound..<rows.lowerBound + leftCount }
        guard !rows.isEmpty else { return }
        leftCount -= rows.count
        let chunk: ChunkRows = steps.chunk(step.chunk).rows
        if placing, chunk.stored?.isEncoded == true || rows.count >= Self.stretchRowCount,
            Self.isStretch(rowCount: rows.count, byteCount: rows.count * rowByteCount(of: chunk)),
            let place = place(of: rows, in: chunk)
        {
            try finishGather()
            return ready.append(.stored(place))
        }
        let checked: CheckedRows = try check(step.chunk)
        if rows.count >= Self.stretchCandidateRowCount, !dividesSteps {
            let byteCount: Int =
                if case .plain = checked {
                    try checked.select(columns, rows: rows).byteCount
                } else { rows.count * rowByteCount(of: chunk) }
            if Self.isStretch(rowCount: rows.count, byteCount: byteCount) {
                try finishGather()
                if placing, let place = place(of: rows, in: chunk) {
                    return ready.append(.stored(place))
                }
                return emit(try stretch(rows, of: step.chunk))
            }
        }
        // As of a row that was found by its key.
        if steps.chunkCount == 1, rows.count == chunk.rowCount {
            return emit(try stretch(rows, of: step.chunk))
        }
        guard case .plain(let batch) = checked else {
            return try decodeShortSteps(from: ScanStep(chunk: step.chunk, rows: rows))
        }
        try append(rows, of: step.chunk, batch)
    }

    /// Neighboring rows, which are a view of their chunk unless they may be retained for long.
    private mutating func stretch(_ rows: Range<Int>, of number: Int) throws(StoreError)
        -> ArrowRecordBatch
    {
        let chunk = steps.chunk(number).rows
        guard fillsMemtable,
            (extent.rowCount - rowsReturned) * chunk.rowByteCount <= Self.detachedByteCountMax
        else { return try check(number).select(columns, rows: rows) }
        if let detached, detached.chunk == number {
            return try detached.rows.select(columns, rows: rows)
        }
        let copy = try chunk.detached()
        detached = (number, copy)
        return try copy.select(columns, rows: rows)
    }

    private static func isStretch(rowCount: Int, byteCount: Int) -> Bool {
        rowCount >= stretchCandidateRowCount
            && (rowCount >= stretchRowCount || byteCount >= stretchByteCount)
    }

    /// Estimates the size of a row without decoding it.
    private func rowByteCount(of rows: ChunkRows) -> Int {
        fixedRowByteCount ?? rows.rowByteCount
    }

    private func place(of range: Range<Int>, in rows: ChunkRows) -> StoredPlace? {
        guard let stored = rows.stored, !TableFileFormat.isSpill(stored.file.name),
            let positions = rows.storedPositions(of: columns ?? Array(gather.schema.fields.indices))
        else { return nil }
        return StoredPlace(
            file: stored.file.name, batch: stored.number, row: range.lowerBound,
            rowCount: range.count, columns: positions)
    }

    /// Decodes a short step together with the short ones that follow it, up to about one batch. Decoding whole chunks instead would
    /// take memory for each of the files that a scan merges.
    private mutating func decodeShortSteps(from first: ScanStep) throws(StoreError) {
        var short: [ScanStep] = [first]
        var (rowCount, byteCount): (Int, Int) = (Int(first.count), 0)
        while dueStep < dueSteps.count, rowCount < limit.rowCount, byteCount < limit.byteCount {
            let step: ScanStep = dueSteps[dueStep]
            if rowByteCounts[step.chunk] < 0 {
                rowByteCounts[step.chunk] = rowByteCount(of: steps.chunk(step.chunk).rows)
            }
            let size: Int = rowByteCounts[step.chunk]
            let count = Int(step.count)
            guard count <= leftCount,
                !dividesSteps || byteCount + count * size <= limit.byteCount / 4,
                !Self.isStretch(rowCount: count, byteCount: count * size)
            else { break }
            short.append(step)
            dueStep += 1
            leftCount -= count
            rowCount += count
            byteCount += count * size
        }
        let rows = try ScatteredRows(short, columns: columns) { (chunk, _) throws(StoreError) in
            try check(chunk)
        }
        (decoded, decodedStep) = (rows, 0)
    }

    /// Gathers decoded steps until a batch is full, or none is left.
    private mutating func gatherDecoded() throws(StoreError) {
        guard let rows = decoded else { return }
        let numbers: [Int32] = try gathering {
            try rows.sources.map { Int32(try gather.addSource($0)) }
        }
        while decodedStep < rows.steps.count, !gather.isFull {
            decodedStep +=
                gather.append(
                    rows.steps[decodedStep...], numbers: numbers, runRowCountMax: .max,
                    rowCountMax: .max
                ).runCount
        }
        if decodedStep == rows.steps.count { decoded = nil }
        if gather.isFull { try finishGather() }
    }

    /// Gathers the next steps as far as they are short, and of chunks that it had rows of already.
    ///
    /// - Returns: whether there were any.
    private mutating func appendShortSteps() throws(StoreError) -> Bool {
        let first = dueSteps[dueStep]
        guard sources[first.chunk] >= 0, first.count < Self.stretchCandidateRowCount else {
            return false
        }
        let appended = gather.append(
            dueSteps[dueStep...], numbers: sources,
            runRowCountMax: Self.stretchCandidateRowCount - 1, rowCountMax: leftCount)
        dueStep += appended.runCount
        leftCount -= appended.rowCount
        if gather.isFull { try finishGather() }
        return appended.runCount > 0
    }

    private mutating func append(_ rows: Range<Int>, of chunk: Int, _ batch: ArrowRecordBatch)
        throws(StoreError)
    {
        var source = Int(sources[chunk])
        if source < 0 {
            source = try gathering {
                try gather.addSource(columns.map { batch.select($0) } ?? batch)
            }
            sources[chunk] = Int32(source)
        }
        if rows.count == 1 {
            gather.append(source: source, row: rows.lowerBound)
        } else {
            gather.append(source: source, rows: rows)
        }
        if gather.isFull { try finishGather() }
    }

    /// Queues a stretch of rows, cut so that no part is beyond the limits.
    private mutating func emit(_ stretch: ArrowRecordBatch) {
        let isSmallEnough =
            stretch.rowCount <= limit.rowCount && stretch.byteCount <= limit.byteCount
        if isSmallEnough || stretch.rowCount == 1 { return ready.append(.batch(stretch)) }
        let half = stretch.rowCount / 2
        for rows in [0..<half, half..<stretch.rowCount] {
            emit(stretch.slice(offset: rows.lowerBound, length: rows.count))
        }
    }

    /// Queues what has been gathered.
    private mutating func finishGather() throws(StoreError) {
        guard gather.rowCount > 0 else { return }
        let batch: ArrowRecordBatch
        do throws(ArrowError) { batch = try gather.finish() } catch {
            throw nameDamage(behind: error)
        }
        // The last row may have taken it past the limit.
        emit(batch)
        gather.removeSources()
        for index in sources.indices { sources[index] = -1 }
    }

    /// Rows that can't be read though they could be before lie in a file that its disk has damaged meanwhile.
    private func nameDamage(behind error: ArrowError) -> StoreError {
        guard error.code == .malformed else { return .gatherFailure(error) }
        do throws(StoreError) {
            for chunk in sources.indices where sources[chunk] >= 0 {
                try steps.chunk(chunk).rows.check(columns: columns)
            }
        } catch {
            return error
        }
        return .gatherFailure(error)
    }
}

/// Neighbouring rows of one chunk that come next.
typealias ScanStep = ArrowGather.Run

extension ScanStep {
    @inline(__always)
    init(chunk: Int, rows: Range<Int>) {
        self.init(
            source: Int32(chunk), start: Int32(rows.lowerBound), count: Int32(rows.count))
    }

    @inline(__always)
    var chunk: Int { Int(source) }

    @inline(__always)
    var rows: Range<Int> { Int(start)..<Int(start) + Int(count) }
}

/// Where a scan's rows come from.
enum StoreScanSteps {
    case stored(StoredScanSteps)
    case merged(MergeScanSteps)

    var chunkCount: Int {
        switch self {
        case .stored(let steps): steps.chunks.count
        case .merged(let steps): steps.chunks.count
        }
    }

    func chunk(_ index: Int) -> RowChunk {
        switch self {
        case .stored(let steps): steps.chunks[index]
        case .merged(let steps): steps.chunks[index]
        }
    }

    /// How many rows were looked at.
    var rowsScanned: Int {
        switch self {
        case .stored(let steps): steps.rowsScanned
        case .merged(let steps): steps.rowsScanned
        }
    }

    /// The chunks that were looked at, and the others.
    var progress: (read: [RowChunk], unread: [RowChunk]) {
        switch self {
        case .stored(let steps): steps.progress
        case .merged(let steps): steps.progress
        }
    }

    /// Appends the next steps; none at the end.
    mutating func next(_ next: inout [ScanStep]) throws(StoreError) {
        var skipCount = 0
        try self.next(&next, skipping: &skipCount)
    }

    /// Appends the next steps; none at the end.
    ///
    /// - Parameter skipCount: how many rows needn't be handed out. Less those that were left out.
    mutating func next(
        _ next: inout [ScanStep], skipping skipCount: inout Int
    ) throws(StoreError) {
        switch self {
        case .stored(var steps):
            self = .stored(StoredScanSteps([]))
            defer { self = .stored(steps) }
            try steps.next(&next)
        case .merged(var steps):
            self = .merged(MergeScanSteps())
            defer { self = .merged(steps) }
            try steps.next(&next, skipping: &skipCount)
        }
    }
}

/// Live rows in the order in which they lie.
struct StoredScanSteps {
    let chunks: [RowChunk]
    private(set) var rowsScanned = 0
    private let condition: RowCondition?
    private let loose: LooseCondition?
    private var nextChunk = 0

    /// - Parameters:
    ///   - condition: which rows are wanted; nil for all.
    ///   - loose: the same condition, if other rows may come as well.
    init(_ chunks: [RowChunk], _ condition: RowCondition? = nil, loose: LooseCondition? = nil) {
        self.chunks = chunks
        self.condition = condition
        self.loose = loose
    }

    var progress: (read: [RowChunk], unread: [RowChunk]) {
        (Array(chunks[..<nextChunk]), Array(chunks[nextChunk...]))
    }

    /// Appends the steps of the next chunk that has rows; none at the end.
    mutating func next(_ steps: inout [ScanStep]) throws(StoreError) {
        while steps.isEmpty, nextChunk < chunks.count {
            let chunk = nextChunk
            nextChunk += 1
            rowsScanned += chunks[chunk].liveCount
            let whole: RowChunk = chunks[chunk]
            let selected: RowChunk =
                if let loose { try loose.narrow(whole) } else { try whole.selecting(condition) }
            selected.forEachLiveRun { steps.append(ScanStep(chunk: chunk, rows: $0)) }
        }
    }
}
