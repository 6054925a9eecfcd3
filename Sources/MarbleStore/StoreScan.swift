package import MarbleArrow
package import MarbleQuery

/// Where the rows of a batch lie, one behind the other, in a table's file.
package struct StoredPlace: Sendable, Equatable {
    /// The file's name.
    package var file: String
    /// The number of the batch in the file, and of its first row in that.
    package var batch: Int
    package var row: Int
    /// The positions of the scan's columns in the file, where they may have other names.
    package var columns: [Int]
}

/// Hands a capture's rows out in batches, in the order asked for, skipping and limiting as asked for.
///
/// Whole stretches of rows that lie as they are wanted go out without a copy; others are gathered.
package struct StoreScan {
    let limit: ScanBatchLimit
    let columns: [Int]?
    /// How many rows are yet to be skipped, and to be handed out.
    private var skipCount: Int
    private var leftCount: Int
    private var gather: ArrowGather
    /// The number of each chunk among the gatherer's sources; negative for those that it hasn't had rows of since the last
    /// batch was made.
    private var sources: [Int32]
    private var steps: StoreScanSteps
    /// Steps that were made and not taken yet: those from `dueStep` on.
    private var dueSteps: [ScanStep] = []
    private var dueStep = 0
    /// The chunks whose wanted columns are known to be as they were written.
    private var isChecked: [Bool]
    /// Batches that are ready to go.
    private var ready: [(rows: ArrowRecordBatch, place: StoredPlace?)] = []
    private var readyPosition = 0
    /// What has to be looked at to find all rows that match, and what is skipped.
    package let extent: ScanExtent
    /// What was looked at so far; all else counts as skipped.
    package var extentSoFar: ScanExtent {
        let (read, unread) = steps.progress
        return extent.skipping(unread, but: read)
    }
    /// How many rows were looked at.
    package var rowsScanned: Int { steps.rowsScanned }
    /// How many rows were handed out.
    package private(set) var rowsReturned = 0

    /// Stretches from here on go out by themselves, without a copy.
    private static let stretchRowCount = 4096
    private static let stretchByteCount = 256 << 10
    /// Shorter ones aren't worth asking how many bytes they have.
    private static let stretchCandidateRowCount = 64

    /// - Parameters:
    ///   - columns: positions in the schema, in the order wanted; nil for all.
    ///   - keyColumns: the key's columns, by which rows can be found that a condition names.
    ///   - condition: which rows are wanted; nil for all.
    ///   - isConditionLoose: whether other rows of a file may come as well, where most match: they need no copy then.
    ///   - part: which of them this scan has to do with; nil for all.
    package init(
        _ capture: TableCapture, schema: ArrowSchema, columns: [Int]?, order: StoreScanOrder,
        offset: Int, rowCountMax: Int?, limit: ScanBatchLimit, keyColumns: [Int] = [],
        condition: RowCondition? = nil, isConditionLoose: Bool = false, part: ScanPart? = nil
    ) throws(StoreError) {
        self.limit = limit
        self.columns = columns
        skipCount = offset
        leftCount = rowCountMax ?? .max
        // Full a little earlier: else the last rows would mostly take a batch past the limit, and it be cut in two.
        gather = ArrowGather(
            schema: schema, columns: columns, rowCountMax: limit.rowCount - limit.rowCount / 16,
            byteCountMax: limit.byteCount - limit.byteCount / 16)
        let capture =
            condition.flatMap { capture.shards?.capture(matching: $0, keyColumns: keyColumns) }
            ?? capture
        let selection = try ScanSelection(
            part.map { (part) throws(StoreError) in try capture.limited(to: part) } ?? capture,
            condition, keyColumns: keyColumns, columns: columns)
        extent = selection.extent
        switch order {
        case _ where rowCountMax == 0:
            steps = .stored(StoredScanSteps(selection.chunks))
        case .stored:
            steps = .stored(
                StoredScanSteps(selection.chunks, selection.condition, isLoose: isConditionLoose))
        case _ where selection.isInKeyOrder:
            let chunks = selection.chunks
            steps = .stored(StoredScanSteps(order == .keyAscending ? chunks : chunks.reversed()))
        case .keyAscending, .keyDescending:
            steps = .merged(
                try MergeScanSteps(
                    selection.chunks, schema: schema, descending: order == .keyDescending,
                    condition: selection.condition))
        }
        sources = [Int32](repeating: -1, count: steps.chunkCount)
        isChecked = [Bool](repeating: false, count: steps.chunkCount)
    }

    /// The next rows, at least one; nil at the end.
    package mutating func next() throws(StoreError) -> ArrowRecordBatch? {
        try nextStored()?.rows
    }

    /// The same, with the place where they lie in a file; nil for rows that were gathered, or lie in memory.
    package mutating func nextStored() throws(StoreError) -> (
        rows: ArrowRecordBatch, place: StoredPlace?
    )? {
        while true {
            if readyPosition < ready.count {
                readyPosition += 1
                rowsReturned += ready[readyPosition - 1].rows.rowCount
                return ready[readyPosition - 1]
            }
            ready.removeAll(keepingCapacity: true)
            readyPosition = 0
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
            while dueStep < dueSteps.count, ready.isEmpty, leftCount > 0 {
                if skipCount == 0, try appendShortSteps() { continue }
                let step = dueSteps[dueStep]
                dueStep += 1
                if !isChecked[step.chunk], skipCount < step.count {
                    try steps.chunk(step.chunk).rows.check(columns: columns)
                    isChecked[step.chunk] = true
                }
                try take(step)
            }
        }
    }

    private mutating func take(_ step: ScanStep) throws(StoreError) {
        var rows = step.rows
        if skipCount > 0 {
            let skipped = min(skipCount, rows.count)
            skipCount -= skipped
            rows = rows.lowerBound + skipped..<rows.upperBound
        }
        if rows.count > leftCount { rows = rows.lowerBound..<rows.lowerBound + leftCount }
        guard !rows.isEmpty else { return }
        leftCount -= rows.count
        if rows.count >= Self.stretchCandidateRowCount {
            let chunk = steps.chunk(step.chunk)
            var stretch = chunk.rows.batch.slice(offset: rows.lowerBound, length: rows.count)
            if let columns { stretch = stretch.select(columns) }
            let byteCount = stretch.byteCount
            if rows.count >= Self.stretchRowCount || byteCount >= Self.stretchByteCount {
                try finishGather()
                emit(
                    stretch, byteCount: byteCount,
                    at: place(of: rows.lowerBound, in: chunk.rows))
                return
            }
        }
        // As of a row that was found by its key.
        if steps.chunkCount == 1, rows.count == steps.chunk(0).rows.rowCount {
            let batch = steps.chunk(0).rows.batch
            let wanted = columns.map { batch.select($0) } ?? batch
            emit(wanted, byteCount: wanted.byteCount, at: nil)
            return
        }
        try append(rows, of: step.chunk)
    }

    private func place(of row: Int, in rows: ChunkRows) -> StoredPlace? {
        guard let stored = rows.stored,
            let positions = rows.storedPositions(of: columns ?? Array(gather.schema.fields.indices))
        else { return nil }
        return StoredPlace(
            file: stored.file.name, batch: stored.number, row: row, columns: positions)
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

    private mutating func append(_ rows: Range<Int>, of chunk: Int) throws(StoreError) {
        var source = Int(sources[chunk])
        if source < 0 {
            do throws(ArrowError) {
                source = try gather.addSource(steps.chunk(chunk).rows.batch)
            } catch {
                throw Self.failure(error)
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
    private mutating func emit(
        _ stretch: ArrowRecordBatch, byteCount: Int, at place: StoredPlace?
    ) {
        let isSmallEnough = byteCount <= limit.byteCount && stretch.rowCount <= limit.rowCount
        if isSmallEnough || stretch.rowCount == 1 {
            ready.append((stretch, place))
            return
        }
        let half = stretch.rowCount / 2
        for rows in [0..<half, half..<stretch.rowCount] {
            let part = stretch.slice(offset: rows.lowerBound, length: rows.count)
            var place = place
            place?.row += rows.lowerBound
            emit(part, byteCount: part.byteCount, at: place)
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
        emit(batch, byteCount: batch.byteCount, at: nil)
        gather.removeSources()
        for index in sources.indices { sources[index] = -1 }
    }

    /// Rows that can't be read though they could be before lie in a file that its disk has damaged meanwhile.
    private func nameDamage(behind error: ArrowError) -> StoreError {
        guard error.code == .malformed else { return Self.failure(error) }
        do throws(StoreError) {
            for chunk in sources.indices where sources[chunk] >= 0 {
                try steps.chunk(chunk).rows.check(columns: columns)
            }
        } catch {
            return error
        }
        return Self.failure(error)
    }

    private static func failure(_ error: ArrowError) -> StoreError {
        StoreError(.gather, "rows can't be combined into one batch", cause: error)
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
    private(set) var chunks: [RowChunk]
    private(set) var rowsScanned = 0
    private let condition: RowCondition?
    private let isLoose: Bool
    private var nextChunk = 0

    /// - Parameters:
    ///   - condition: which rows are wanted; nil for all.
    ///   - isLoose: whether others may come as well.
    init(_ chunks: [RowChunk], _ condition: RowCondition? = nil, isLoose: Bool = false) {
        self.chunks = chunks
        self.condition = condition
        self.isLoose = isLoose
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
            let selected = try chunks[chunk].selecting(condition)
            let isWhole =
                isLoose && chunks[chunk].rows.stored != nil
                && selected.liveCount > chunks[chunk].liveCount / 8
            if !isWhole { chunks[chunk] = selected }
            chunks[chunk].forEachLiveRun { steps.append(ScanStep(chunk: chunk, rows: $0)) }
        }
    }
}
