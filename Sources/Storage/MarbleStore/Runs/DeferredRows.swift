package import MarbleArrow

/// Rows for a table without a key that a background job derives from captures, and writes straight into the files of a run.
///
/// Until then, one placeholder row stands for them. The table may only lose them all together, by an expiry that selects
/// the placeholder too, and must not merge their run.
package struct DeferredRows: Sendable {
    /// Passes at least one row to its argument, and the same rows on every call and on all replicas. It blocks.
    package typealias Producer = @Sendable ((ArrowRecordBatch) throws -> Void) throws -> Void

    let placeholder: ArrowRecordBatch
    /// What the producer reads.
    let sources: [TableCapture]
    /// An estimate, for monitoring.
    let byteCount: Int
    /// The version of the first row; nil if all rows have the placeholder's version.
    let firstVersion: UInt64?
    private let producer: Producer

    package init(
        placeholder: ArrowRecordBatch, sources: [TableCapture], byteCount: Int,
        firstVersion: UInt64? = nil, producer: @escaping Producer
    ) {
        precondition(placeholder.rowCount == 1, "a placeholder has \(placeholder.rowCount) rows")
        self.placeholder = placeholder
        self.sources = sources
        self.byteCount = byteCount
        self.firstVersion = firstVersion
        self.producer = producer
    }

    func forEachBatch(_ body: (ArrowRecordBatch) throws -> Void) throws(StoreError) {
        do { try producer(body) } catch { throw error as? StoreError ?? .gatherFailure(error) }
    }
}

extension TableCapture {
    /// The live placeholders, in order.
    private var placeholders: [(place: Int, job: RunJob)] {
        runs.compactMap { run in
            guard let job = run.job, job.isDeferred, run.rowCount > 0 else { return nil }
            return (Int(run.parts[0].places[0]), job)
        }
    }

    /// Whether the files of some deferred rows are yet to be written.
    package var awaitsDeferredRows: Bool { placeholders.contains { !$0.job.isFinished } }

    /// Blocks until they are. Throws what keeps them from being written.
    package func waitForDeferredRows() throws(StoreError) {
        for (_, job) in placeholders { _ = try job.wait(.untilFailure) }
    }

    /// Replaces the placeholders whose files have been written, and returns whether those were all.
    @discardableResult
    package mutating func resolvePlaceholders() -> Bool {
        if placeholders.isEmpty { return true }
        releaseFlushedRows()
        return placeholders.isEmpty
    }

    /// The number of rows, including the deferred rows that have been written.
    package var resolvedRowCount: Int {
        var resolved: TableCapture = self
        resolved.resolvePlaceholders()
        return resolved.rowCount
    }

    /// The rows of a store before its first placeholder of at least some version, and the version of the first row that
    /// the placeholder stands for.
    package func prefix(beforePlaceholderFrom version: UInt64) -> (
        rows: TableCapture, end: UInt64?
    ) {
        guard let (place, job) = placeholders.first(where: { $0.job.version >= version }) else {
            return (self, nil)
        }
        let earlier: [RowChunk?] = Array(chunks[..<place])
        let rowCount: Int = earlier.reduce(0) { $0 + ($1?.liveCount ?? 0) }
        return (TableCapture(chunks: earlier, rowCount: rowCount), job.firstVersion)
    }

    /// The same chunks with all deferred rows in place of their placeholders. Those without files are derived in memory.
    package func derivingDeferredRows() throws(StoreError) -> TableCapture {
        if placeholders.isEmpty { return self }
        var derived = TableCapture(chunks: chunks, rowCount: rowCount, version: version)
        for (place, job) in placeholders.reversed() {
            var rows: [RowChunk] = []
            if let deferred = job.deferredRows {
                try deferred.forEachBatch {
                    rows.append(RowChunk(ChunkRows(batch: $0, keys: nil), level: .full))
                }
            } else {
                rows = try job.wait(.untilFailure).rows.chunks
            }
            derived.chunks.replaceSubrange(place...place, with: rows)
            derived.rowCount += rows.reduce(0) { $0 + $1.liveCount } - 1
        }
        return derived
    }

    /// Counts the rows that a job has written instead of their placeholder.
    mutating func count(_ written: StoredRows, of job: RunJob) {
        guard job.isDeferred, let run = runs.firstIndex(where: { $0.id == job.runID }) else {
            return
        }
        rowCount += written.liveCount - runs[run].rowCount
        runs[run].rowCount = written.liveCount
    }
}
