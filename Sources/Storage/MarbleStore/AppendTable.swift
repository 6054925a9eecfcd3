package import MarbleArrow
import Synchronization

/// A table without a key: rows in log order. New rows are in memory; past a limit they are sealed and written to files.
package final class AppendTable: ShardStore {
    /// Chunks of runs come first. From `fullStart` on there are full ones up to `smallStart`, then `small.chunkCount`
    /// small ones, then those that lie as they came.
    fileprivate struct Content {
        var capture = TableCapture()
        var fullStart = 0
        var smallStart = 0
        var small = ChunkWeight()
        var incoming = ChunkWeight()
        var changes = UnsealedChanges()
        /// Jobs whose files aren't in place, in the order in which they were decided on.
        var openJobs: [RunJob] = []
        var newJobs: [RunJob] = []
    }

    private let schema: ArrowSchema
    private let configuration: StoreConfiguration
    private let content = Mutex(Content())
    private let staged = Mutex<[RowChunk]>([])

    package init(schema: ArrowSchema, configuration: StoreConfiguration) {
        var configuration: StoreConfiguration = configuration
        // A merge delays commits by the time that it copies, and larger chunks gain nothing without a key.
        configuration.fullChunkByteCount = min(configuration.fullChunkByteCount, 512 << 10)
        self.schema = schema
        self.configuration = configuration
        content.withLock { $0.changes.lastRunID = configuration.columns?.runIDFloor ?? 0 }
    }

    package func successor(with columns: ColumnHistory) -> AppendTable {
        var configuration: StoreConfiguration = configuration
        configuration.columns = columns
        var moved: Content = content.withLock { content in
            defer { (content.openJobs, content.newJobs) = ([], []) }
            return content
        }
        moved.capture = columns.adapt(moved.capture, from: self.configuration.columns)
        moved.changes.lastRunID = max(moved.changes.lastRunID, columns.runIDFloor)
        let next = AppendTable(schema: columns.schema, configuration: configuration)
        next.content.withLock { [moved] in $0 = moved }
        return next
    }

    package func capture() -> TableCapture {
        content.withLock { $0.capture }
    }

    package func takesPromptly(batchCount: Int, rowCount: Int, byteCount: Int) -> Bool {
        content.withLock { content in
            !content.openJobs.contains(where: \.isFinished)
                && !configuration.isDue(
                    incoming: content.incoming.with(
                        batchCount, rowCount: rowCount, byteCount: byteCount))
                && !configuration.isSealDue(
                    content.changes.with(rowCount: rowCount, byteCount: byteCount))
        }
    }

    package func upsert(_ batch: ArrowRecordBatch, version: UInt64) {
        noteChange(rowCount: batch.rowCount, byteCount: append(batch, version: version))
    }

    package func upsert(_ joined: JoinedRows) {
        _ = append(joined.rows, version: joined.version)
        noteChange(rowCount: joined.rows.rowCount, byteCount: joined.byteCount)
    }

    package func restore(_ batch: ArrowRecordBatch, version: UInt64) {
        _ = append(batch, version: version)
    }

    /// Returns how many bytes the rows have.
    private func append(_ batch: ArrowRecordBatch, version: UInt64) -> Int {
        guard batch.rowCount > 0 else {
            content.withLock { $0.capture.version = version }
            return 0
        }
        let rows = ChunkRows(batch: batch, keys: nil, in: configuration.files?.directory)
        let level = configuration.level(rowCount: batch.rowCount, byteCount: rows.byteCount)
        // What came before lies before: it must be merged now if this chunk ends its waiting.
        if level != .incoming { mergeIncoming() }
        if level == .full { mergeSmall() }
        let incoming: ChunkWeight = content.withLock { content in
            let chunk = RowChunk(rows, level: level)
            content.capture.chunks.append(chunk)
            content.capture.rowCount += batch.rowCount
            content.capture.version = version
            switch level {
            case .incoming: content.incoming.add(chunk)
            case .small: content.small.add(chunk)
            case .full, .sealed: content.smallStart += 1
            }
            return content.incoming
        }
        if configuration.isDue(incoming: incoming) { mergeIncoming() }
        if configuration.isDue(small: content.withLock { $0.small }) { mergeSmall() }
        return rows.byteCount
    }

    package func insert(_ batch: ArrowRecordBatch, version: UInt64) {
        upsert(batch, version: version)
    }

    package func checkInsert(_ batch: ArrowRecordBatch) {}

    package func delete(
        _ batch: ArrowRecordBatch, keyColumns: [Int], version: UInt64
    ) throws(StoreError) -> Int {
        try remove(RowMultiset(batch), version: version)
    }

    /// Removes the first identical row for each row of a multiset, and returns how many there were.
    func remove(_ rows: RowMultiset, version: UInt64) throws(StoreError) -> Int {
        var rows: RowMultiset = rows
        let capture: TableCapture = capture()
        let survivors: [(place: Int, chunk: RowChunk)] = try rows.survivors(
            in: capture, at: capture.chunks.indices, noting: configuration.files?.directory.lookups)
        return remove(leaving: survivors, version: version)
    }

    package func stage(_ batch: ArrowRecordBatch, for change: StagedChange) {
        guard batch.rowCount > 0 else { return }
        let chunk = RowChunk(
            ChunkRows(batch: batch, keys: nil, in: configuration.files?.directory), level: .full)
        staged.withLock { $0.append(chunk) }
    }

    package func finishStaged(version: UInt64) -> Int {
        let chunks = staged.withLock { staged in
            defer { staged = [] }
            return staged
        }
        let rowCount = chunks.reduce(0) { $0 + $1.rowCount }
        // What came before lies before.
        if rowCount > 0 { mergeSmall() }
        content.withLock { content in
            content.capture.chunks += chunks
            content.capture.rowCount += rowCount
            content.capture.version = version
            content.smallStart += chunks.count
        }
        noteChange(rowCount: rowCount, byteCount: chunks.reduce(0) { $0 + $1.rows.byteCount })
        return rowCount
    }

    package func discardStaged() {
        staged.withLock { $0 = [] }
    }

    package func expire(_ expiry: RowExpiry, version: UInt64) throws(StoreError) -> Int {
        // Chunks that wait for a merge keep their memory until then, and a table that isn't written never merges them.
        let waiting = content.withLock { Array($0.capture.chunks[$0.smallStart...]) }
        if try TableCapture(chunks: waiting).contains(expiry) { mergeSmall() }
        let survivors: [(place: Int, chunk: RowChunk)] = try capture().survivors(of: expiry)
        return survivors.isEmpty ? 0 : remove(leaving: survivors, version: version)
    }

    /// Replaces chunks with those that have fewer live rows, and returns how many rows that removes.
    func remove(leaving survivors: [(place: Int, chunk: RowChunk)], version: UInt64) -> Int {
        content.withLock { content in
            let full: Range<Int> = content.fullStart..<content.smallStart
            let removedCount: Int = content.capture.expire(to: survivors)
            content.capture.version = version
            content.removeChunks(
                at: survivors.filter { full.contains($0.place) && $0.chunk.liveCount == 0 }
                    .map(\.place))
            return removedCount
        }
    }

    // MARK: Merging

    /// Turns all incoming chunks into small ones, if possible into one, or into a full one.
    private func mergeIncoming() {
        let (first, chunks) = content.withLock { content in
            let first = content.smallStart + content.small.chunkCount
            return (first, Array(content.capture.chunks[first...]))
        }
        var merged = merge(chunks, level: .small)
        content.withLock { content in
            content.incoming = ChunkWeight()
            // Small chunks that lie before it would have to be merged first.
            if merged.count == 1, let chunk = merged[0], content.small.chunkCount == 0,
                configuration.level(rowCount: chunk.rowCount, byteCount: chunk.rows.byteCount)
                    == .full
            {
                merged[0]?.level = .full
                content.smallStart += 1
            } else {
                for case .some(let chunk) in merged { content.small.add(chunk) }
            }
            content.capture.chunks.replaceSubrange(first..<first + chunks.count, with: merged)
        }
    }

    /// Turns all small chunks into full ones, if possible into one.
    private func mergeSmall() {
        mergeIncoming()
        let (first, chunks) = content.withLock {
            ($0.smallStart, Array($0.capture.chunks[$0.smallStart...]))
        }
        let merged = merge(chunks, level: .full)
        content.withLock { content in
            content.capture.chunks.replaceSubrange(first..<first + chunks.count, with: merged)
            content.small = ChunkWeight()
            content.smallStart = first + merged.count
        }
    }

    private func merge(_ chunks: [RowChunk?], level: RowChunk.Level) -> [RowChunk?] {
        let chunks: [RowChunk?] = chunks.filter { $0?.liveCount != 0 }
        if chunks.count > 1,
            let batch = try? ArrowRecordBatch.concatenate(
                chunks.compactMap { $0?.liveness == nil ? $0?.rows.batch : try $0?.liveRows() })
        {
            return [
                RowChunk(
                    ChunkRows(batch: batch, keys: nil, in: configuration.files?.directory),
                    level: level)
            ]
        }
        // One chunk, or more than 2 GiB of text in a column: they stay as they are.
        return chunks.map { chunk in
            var chunk = chunk
            chunk?.level = level
            return chunk
        }
    }

    // MARK: Files

    package var failure: StoreError? { nil }

    package var changes: UnsealedChanges { content.withLock { $0.changes } }

    private func noteChange(rowCount: Int, byteCount: Int) {
        let isDue = content.withLock { content in
            content.changes = content.changes.with(rowCount: rowCount, byteCount: byteCount)
            return configuration.isSealDue(content.changes)
        }
        if isDue { seal() }
    }

    /// Seals the table, and appends a run. A table without files derives the rows at once.
    package func append(deferred rows: DeferredRows, version: UInt64) throws(StoreError) {
        guard configuration.files != nil else {
            return try rows.forEachBatch { restore($0, version: version) }
        }
        seal()
        restore(rows.placeholder, version: version)
        seal(writing: rows)
    }

    package func seal() { seal(writing: nil) }

    private func seal(writing deferred: DeferredRows?) {
        guard let files = configuration.files else { return }
        mergeSmall()
        content.withLock { content in
            let places = content.fullStart..<content.capture.chunks.count
            content.changes.reset()
            let id = content.changes.nextRunID()
            guard !places.isEmpty else { return }
            var rowCount = 0
            for place in places {
                content.capture.chunks[place]?.level = .sealed
                rowCount += content.capture.chunks[place]?.liveCount ?? 0
            }
            content.fullStart = places.upperBound
            content.smallStart = places.upperBound
            let part = RunPart(runID: id, files: nil, places: places.map { UInt32($0) })
            content.capture.runs.append(
                TableRun(
                    id: id, rowCount: rowCount, sealCount: content.changes.sealCount,
                    parts: [part]))
            content.start(
                RunJob(
                    runID: id, inputs: [],
                    capture: content.capture.only(content.capture.runs.suffix(1)),
                    target: target(files), deferred: deferred))
        }
    }

    /// Each seal may have left a small file, and rows may have expired.
    package func compact() {
        seal()
        guard let files = configuration.files else { return }
        content.withLock { content in
            let runs = content.capture.runs.map {
                MergePolicy.Run(
                    id: $0.id, rowCount: $0.rowCount, liveCount: content.capture.liveCount(of: $0),
                    sealCount: $0.sealCount,
                    hasDroppedColumns: configuration.hasDroppedColumns(inRun: $0.id))
            }
            guard !MergePolicy.all(runs).isEmpty else { return }
            content.mergeRuns(at: runs.indices, target(files))
        }
    }

    package func rewrite(_ runs: [RunAddress]) {
        guard let files = configuration.files else { return }
        content.withLock { content in
            for address in runs {
                let position: Int? = content.capture.runs.firstIndex {
                    $0.id == address.runID && $0.rowCount > 0
                }
                if let position { content.mergeRuns(at: position..<position + 1, target(files)) }
            }
        }
    }

    package var holdsDeadRows: Bool { capture().hasDeadFiles }

    package func releaseDeadRows() {
        // The files are unmapped outside of the lock.
        _ = content.withLock { content in
            let removed: [(file: TableFile, places: [UInt32])] = content.capture.removeDeadFiles()
            content.removeChunks(at: removed.flatMap(\.places).map { Int($0) })
            return removed
        }
    }

    private func target(_ files: TableFilesConfiguration) -> RunJob.Target {
        RunJob.Target(
            namePrefix: files.namePrefix, schema: schema, keyColumns: [],
            columns: configuration.columns, directory: files.directory,
            current: { nil })
    }

    package var hasOpenJobs: Bool { content.withLock { !$0.openJobs.isEmpty } }

    package func takeJobs() -> [RunJob] {
        content.withLock { content in
            defer { content.newJobs = [] }
            return content.newJobs
        }
    }

    package func placeFiles() {
        content.withLock { content in
            // A merge may take long, and what was sealed since needn't wait for it.
            for job in content.openJobs {
                guard let output = job.takeFollowed(),
                    let inputs = content.capture.inputsInPlace(of: job)
                else { continue }
                var rows: StoredRows = output.followedInOrder(inputs)
                rows.chunks = configuration.adapt(rows.chunks, ofRun: job.runID)
                guard content.place(rows, of: job) else { continue }
                content.openJobs.removeAll { $0 === job }
            }
        }
    }

    package func restore(_ run: StoredRun) throws(StoreError) {
        let chunks = try run.parts.map { (part) throws(StoreError) in
            configuration.adapt(try part.chunks(part.liveness), ofRun: part.runID)
        }
        let merged = try run.merged()
        content.withLock { content in
            var parts: [RunPart] = []
            for (part, chunks) in zip(run.parts, chunks) {
                let first = content.capture.chunks.count
                let places = (first..<first + chunks.count).map { UInt32($0) }
                content.capture.chunks += chunks
                content.capture.rowCount += chunks.reduce(0) { $0 + $1.liveCount }
                parts.append(RunPart(runID: part.runID, files: part.files, places: places))
            }
            content.capture.runs.append(
                TableRun(
                    id: run.id, rowCount: run.rowCount, sealCount: run.sealCount, parts: parts))
            content.fullStart = content.capture.chunks.count
            content.smallStart = content.fullStart
            guard let merged, let files = configuration.files else { return }
            content.start(
                RunJob(
                    runID: run.id, inputs: run.parts.map { RunJob.Input(id: $0.runID) },
                    capture: merged, target: target(files).ofRun(run.id)))
        }
    }

    package func restore(_ changes: UnsealedChanges) {
        content.withLock { $0.changes = changes }
    }
}

extension AppendTable.Content {
    /// Begins to write the files of a run.
    fileprivate mutating func start(_ job: RunJob) {
        capture.assign(job)
        openJobs.append(job)
        newJobs.append(job)
    }

    /// Replaces consecutive runs by one with their live rows.
    fileprivate mutating func mergeRuns(at positions: Range<Int>, _ target: RunJob.Target) {
        let inputs: [TableRun] = Array(capture.runs[positions])
        let (id, merged) = (changes.nextRunID(), capture.only(inputs))
        let run = TableRun(
            id: id, rowCount: merged.rowCount, sealCount: changes.sealCount,
            parts: inputs.flatMap(\.parts))
        capture.runs.replaceSubrange(positions, with: [run])
        start(
            RunJob(
                runID: id, inputs: inputs.map { RunJob.Input(id: $0.id, job: $0.job) },
                capture: merged, target: target))
    }

    /// Removes full chunks that belong to no run, and closes the gaps.
    fileprivate mutating func removeChunks(at places: [Int]) {
        guard !places.isEmpty else { return }
        let removed = Set(places)
        var kept: [RowChunk?] = []
        // The new place of each chunk, and of the end.
        var moved: [Int] = []
        for (place, chunk) in capture.chunks.enumerated() {
            moved.append(kept.count)
            if !removed.contains(place) { kept.append(chunk) }
        }
        moved.append(kept.count)
        capture.chunks = kept
        for run in capture.runs.indices {
            for part in capture.runs[run].parts.indices {
                capture.runs[run].parts[part].places = capture.runs[run].parts[part].places
                    .map { UInt32(moved[Int($0)]) }
            }
        }
        (fullStart, smallStart) = (moved[fullStart], moved[smallStart])
    }

    /// Puts the chunks of files in place of those that they were made of; what comes behind them moves. False if some of
    /// these aren't in place themselves.
    fileprivate mutating func place(_ rows: StoredRows, of job: RunJob) -> Bool {
        let replaced = job.isMerge ? job.inputs.map(\.id) : [job.runID]
        let run = capture.runs.firstIndex { run in
            run.parts.contains { replaced.contains($0.runID) }
        }
        guard let run else { return true }
        let old = capture.runs[run].parts.filter { replaced.contains($0.runID) }
        if job.isMerge, old.count != replaced.count || old.contains(where: { $0.files == nil }) {
            return false
        }
        // They lie one behind the other.
        let first = capture.runs[run].parts.firstIndex { replaced.contains($0.runID) } ?? 0
        let start = old.lazy.flatMap(\.places).first.map { Int($0) } ?? 0
        let oldCount = old.reduce(0) { $0 + $1.places.count }
        let shift = rows.chunks.count - oldCount
        capture.chunks.replaceSubrange(start..<start + oldCount, with: rows.chunks)
        let places = (start..<start + rows.chunks.count).map { UInt32($0) }
        capture.runs[run].parts.replaceSubrange(
            first..<first + old.count,
            with: [RunPart(runID: job.runID, files: rows.files, places: places)])
        if capture.runs[run].id == job.runID { capture.runs[run].job = nil }
        for later in capture.runs.indices[run...] {
            let parts = capture.runs[later].parts.indices
            for part in later == run ? parts.dropFirst(first + 1) : parts[...] {
                capture.runs[later].parts[part].places = capture.runs[later].parts[part].places
                    .map { UInt32(Int($0) + shift) }
            }
        }
        capture.count(rows, of: job)
        fullStart += shift
        smallStart += shift
        return true
    }
}
