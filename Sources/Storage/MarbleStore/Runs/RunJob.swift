import Dispatch
package import MarbleArrow
import Synchronization

/// How long to wait for files that are being written.
package enum FilePatience: Sendable {
    /// Until they are there: what keeps them from being written, such as a full disk, will pass. Damage is thrown,
    /// because its repair may need the waiting thread.
    case unlimited
    /// Until something keeps them from being written; that error is thrown.
    case untilFailure
}

/// Writes a run's files, beside the table's changes: of memory that was sealed, of other runs, or of `DeferredRows`.
package final class RunJob: Sendable {
    /// A run that is merged: as it was when that was decided.
    struct Input: Sendable {
        var id: UInt64
        var job: RunJob?
    }

    /// What is the same for all jobs of a table.
    struct Target: Sendable {
        /// What the names of the files begin with.
        var namePrefix: String
        var schema: ArrowSchema
        var keyColumns: [Int]
        /// Nil if the table's columns have never changed.
        var columns: ColumnHistory?
        var directory: TableDirectory
        /// The table's rows as of now.
        var current: @Sendable () -> TableCapture?
    }

    private struct Compression {
        var isEnabled: @Sendable () -> Bool = { true }
    }

    /// What is left to do for the one who puts the files in place.
    private static let followedRowCountMax = 4096
    private static let followCountMax = 8
    private static let lookInterval = DispatchTimeInterval.milliseconds(100)
    private static let cancellation: StoreError = StoreError(
        .inputOutput, "the table is closed, so its files can no longer be written")

    private enum State {
        case waiting
        case finished(RunOutput)
        case cancelled
    }

    let runID: UInt64
    /// Empty for sealed memory. Only those that are merges have their job; see `RunPart.flush`.
    let inputs: [Input]
    private let target: Target
    /// The table as it was when the run was decided on.
    private let captured: Mutex<TableCapture>
    /// How many bytes of rows it is to write, dead ones included.
    package let byteCount: Int
    private let state = Mutex(State.waiting)
    private let compression = Mutex(Compression())
    private let indexes = Mutex<[[Int]]>([])
    private let waiterCount: Atomic<Int> = Atomic(0)
    private let ended = DispatchSemaphore(value: 0)
    /// What keeps its files from being written now.
    private let failure = Mutex<StoreError?>(nil)
    /// The output with what has died since, to be put in place.
    private let followed = Mutex<RunOutput?>(nil)
    /// Whether it writes `DeferredRows` instead of its sealed row, which is their placeholder.
    package let isDeferred: Bool
    /// See `DeferredRows.firstVersion`.
    let firstVersion: UInt64
    /// Nil once the job has ended, so that their sources are released.
    private let deferred: Mutex<DeferredRows?>

    init(
        runID: UInt64, inputs: [Input], capture: TableCapture, target: Target,
        deferred: DeferredRows? = nil
    ) {
        isDeferred = deferred != nil
        firstVersion = deferred?.firstVersion ?? capture.version
        self.deferred = Mutex(deferred)
        self.runID = runID
        self.inputs = inputs.map { $0.job?.isMerge == true ? $0 : Input(id: $0.id) }
        captured = Mutex(capture)
        self.target = target
        byteCount =
            deferred?.byteCount
            ?? capture.byteCount(of: inputs.isEmpty ? [runID] : inputs.map(\.id))
    }

    private var capture: TableCapture { captured.withLock { $0 } }

    /// The table's version when the run was decided on.
    var version: UInt64 { captured.withLock { $0.version } }

    var deferredRows: DeferredRows? { deferred.withLock { $0 } }

    /// Has a merge release the memory of the inputs that have been flushed. It may wait and run for much longer than they do.
    package func releaseFlushedRows() {
        captured.withLock { $0.releaseFlushedRows() }
    }

    /// Notes what keeps its files from being written, until it is tried again; nil when nothing does.
    package func noteFailure(_ error: StoreError?) { failure.withLock { $0 = error } }

    /// Sets what decides, when the job runs, whether its files may be encoded. Replicas need not agree.
    package func compress(if isEnabled: @escaping @Sendable () -> Bool) {
        compression.withLock { $0.isEnabled = isEnabled }
    }

    /// Has the files indexed before they are put in place, unless they are written with former columns.
    ///
    /// - Parameter indexes: the positions of each index's columns in `schema`.
    package func build(_ indexes: [[Int]], of schema: ArrowSchema) {
        guard !indexes.isEmpty, schema.fields == target.schema.fields else { return }
        self.indexes.withLock { $0 = indexes }
    }

    /// The damage that has stopped its last attempt, or a job that it waits for.
    package var damage: StoreError? {
        if isFinished { return nil }
        if let own = failure.withLock({ $0 }), own.code == .damaged { return own }
        return (inputs.compactMap(\.job) + capture.flushes).compactMap(\.damage).first
    }

    /// Whether it is a flush that a thread is waiting for.
    package var isUrgent: Bool {
        !isMerge && !isDeferred && waiterCount.load(ordering: .relaxed) > 0
    }

    /// Whether both write to the same table and shard.
    package func sharesStore(with other: RunJob) -> Bool {
        target.namePrefix == other.target.namePrefix
    }

    /// Whether a table waits for its files.
    package func isAwaited(by table: TableCapture) -> Bool {
        table.runs.contains { $0.job === self || $0.job?.waits(for: self) == true }
    }

    /// The files that it has written, or else those that it reads.
    var neededFiles: [TableFile] {
        if let deferredRows { return deferredRows.sources.flatMap(\.neededFiles) }
        if let output = takeFollowed() { return output.rows.files }
        let capture: TableCapture = capture
        return capture.runs.flatMap(\.parts).flatMap { $0.files ?? [] }
            + (inputs.compactMap(\.job) + capture.flushes).flatMap(\.neededFiles)
    }

    var isKeyed: Bool { !target.keyColumns.isEmpty }

    /// Whether it merges other runs. Those jobs may take long, and must not hold up the others.
    package var isMerge: Bool { !inputs.isEmpty }

    /// Whether it merges the files of another merge, which has to write them first.
    package func waits(for other: RunJob) -> Bool {
        inputs.contains { input in
            input.job.map { $0 === other || $0.waits(for: other) } ?? false
        }
    }

    /// Whether it merges the output of an unfinished merge. A snapshot then has to wait for that one.
    package var isChained: Bool { inputs.contains { $0.job?.isFinished == false } }

    /// What it is about, for those who look at the storage.
    package var description: (runID: UInt64, mergedRunIDs: [UInt64], byteCount: Int) {
        (runID, inputs.map(\.id), byteCount)
    }

    /// Writes the files and makes them durable. Blocks; after an error, such as a full disk, it can be called again.
    package func run() throws(StoreError) {
        guard case .waiting = state.withLock({ $0 }) else { return }
        var stored: [StoredRows] = []
        for input in inputs {
            var rows: StoredRows = try capture.stored(input)
            rows.chunks = target.columns?.adapt(rows.chunks, ofRun: input.id) ?? rows.chunks
            stored.append(rows)
        }
        releaseFlushedRows()
        let rows = isMerge ? stored.flatMap(\.chunks) : try capture.inputs(of: self)
        if let files = joinedFiles(stored) {
            return finish(RunOutput(files: files, inputs: rows))
        }
        var writer = RunWriter(
            directory: target.directory, schema: target.schema, keyColumns: target.keyColumns,
            name: "\(target.namePrefix)-r\(runID)",
            compresses: compression.withLock { $0 }.isEnabled())
        let files: [TableFile]
        do throws(StoreError) {
            files = isDeferred ? try writeDeferredRows(to: &writer) : try writer.write(rows)
        } catch {
            writer.abandon()
            if case .cancelled = state.withLock({ $0 }) { return }
            throw error
        }
        for columns in indexes.withLock({ $0 }) {
            // What fails is built later, in the background.
            for file in files { try? IndexFiles(in: target.directory).prepare(file, on: columns) }
        }
        let output = RunOutput(files: files, inputs: rows)
        var latest = output
        for _ in 0..<Self.followCountMax {
            guard let now = target.current()?.inputsInPlace(of: self) else { break }
            if try latest.follow(now) <= Self.followedRowCountMax { break }
        }
        finish(output, latest)
    }

    private func writeDeferredRows(to writer: inout RunWriter) throws(StoreError) -> [TableFile] {
        guard let rows = deferredRows else { throw Self.cancellation }
        try rows.forEachBatch { batch in
            guard case .waiting = state.withLock({ $0 }) else { throw Self.cancellation }
            try writer.append(batch)
        }
        return try writer.finish()
    }

    private func finish(_ output: RunOutput, _ latest: RunOutput? = nil) {
        followed.withLock { $0 = latest ?? output }
        end(.finished(output))
    }

    /// The inputs' files in the order of their keys, where they needn't be written anew: no rows of theirs were dead, and
    /// none of their keys lie between those of another file. So it is with rows that come in the order of their keys. Files
    /// without live rows are ignored, as other replicas may have released them already.
    private func joinedFiles(_ stored: [StoredRows]) -> [TableFile]? {
        guard isMerge, !target.keyColumns.isEmpty else { return nil }
        var files: [(file: TableFile, prefixes: ClosedRange<UInt64>)] = []
        for (file, chunks) in stored.flatMap(\.liveFiles) {
            // The files of a run have the same columns.
            guard chunks.allSatisfy({ $0.liveCount == $0.rowCount && $0.rows.columnMap == nil }),
                let prefixes = file.keyPrefixes
            else { return nil }
            files.append((file, prefixes))
        }
        files.sort { $0.prefixes.lowerBound < $1.prefixes.lowerBound }
        for (one, next) in zip(files, files.dropFirst())
        where one.prefixes.upperBound >= next.prefixes.lowerBound {
            return nil
        }
        return files.map(\.file)
    }

    /// Gives up: whoever waits for the files gets an error.
    package func cancel() { end(.cancelled) }

    private func end(_ end: State) {
        let isFirst = state.withLock { state in
            guard case .waiting = state else { return false }
            state = end
            return true
        }
        deferred.withLock { $0 = nil }
        if isFirst { ended.signal() }
    }

    /// The files that it merges, as long as it hasn't done so: with the rows that count in a capture, and those that did
    /// when the merge was decided on. Waits for those files.
    func unmergedParts(
        in now: TableCapture, _ patience: FilePatience
    ) throws(StoreError) -> [StoredRun.Part]? {
        guard isMerge, !isFinished else { return nil }
        var parts: [StoredRun.Part] = []
        for input in inputs {
            let before = try capture.stored(input, patience)
            let after = try now.stored(input, patience)
            parts.append(
                StoredRun.Part(
                    runID: input.id, files: after.files,
                    liveness: after.chunks.map(\.livenessBytes),
                    mergedLiveness: before.chunks.map(\.livenessBytes)))
        }
        return parts
    }

    /// Whether its files can be put in place.
    var isFinished: Bool { followed.withLock { $0 != nil } }

    /// What was written; nil while it isn't.
    func takeFollowed() -> RunOutput? { followed.withLock { $0 } }

    /// Waits for the files. Throws once the job was given up, and as the patience says.
    func wait(_ patience: FilePatience) throws(StoreError) -> RunOutput {
        waiterCount.add(1, ordering: .relaxed)
        defer { waiterCount.subtract(1, ordering: .relaxed) }
        while ended.wait(timeout: .now() + Self.lookInterval) == .timedOut {
            guard let failure = damage ?? failure.withLock({ $0 }) else { continue }
            if patience == .untilFailure || failure.code == .damaged { throw failure }
        }
        ended.signal()
        guard case .finished(let output) = state.withLock({ $0 }) else {
            throw Self.cancellation
        }
        return output
    }
}

/// The files of a run, and which of their rows count.
struct RunOutput: Sendable {
    private(set) var rows: StoredRows
    /// The rows that the files were made of, as they counted by then.
    private var inputs: [RowChunk]

    /// - Parameter inputs: whose live rows the files have.
    init(files: [TableFile], inputs: [RowChunk]) {
        rows = StoredRows(
            files: files,
            chunks: files.flatMap { $0.chunks.map { RowChunk($0, level: .sealed) } })
        self.inputs = inputs
    }

    /// Marks the rows dead that have died in the inputs since, and returns how many they are.
    ///
    /// - Parameter now: the same chunks as the inputs, as they are now.
    @discardableResult
    mutating func follow(_ now: [RowChunk]) throws(StoreError) -> Int {
        precondition(now.count == inputs.count, "\(now.count) chunks follow \(inputs.count)")
        guard now.contains(where: { $0.liveCount > 0 }) else {
            // Finding the rows by their keys would read them all.
            for index in rows.chunks.indices { rows.chunks[index].keep([UInt64]()) }
            inputs = now
            return 0
        }
        var count = 0
        for (before, after) in zip(inputs, now) where after.liveCount < before.liveCount {
            let keys = try before.rows.readKeys(of: after.deaths(since: before))
            try kill(keys)
            count += keys.count
        }
        inputs = now
        return count
    }

    /// The rows of a table without a key as they count now. Its files have the inputs' live rows in the same order.
    ///
    /// - Parameter now: the same chunks as the inputs, as they are now.
    func followedInOrder(_ now: [RowChunk]) -> StoredRows {
        precondition(now.count == inputs.count, "\(now.count) chunks follow \(inputs.count)")
        var followed: StoredRows = rows
        guard now.contains(where: { $0.liveCount > 0 }) else {
            for index in followed.chunks.indices { followed.chunks[index].keep([UInt64]()) }
            return followed
        }
        var (chunk, row): (Int, Int) = (0, 0)
        for (before, after) in zip(inputs, now) {
            guard after.liveCount < before.liveCount else {
                row += before.liveCount
                continue
            }
            before.forEachLiveRun { run in
                for source in run {
                    while row >= followed.chunks[chunk].rowCount {
                        row -= followed.chunks[chunk].rowCount
                        chunk += 1
                    }
                    if !after.isLive(source) { followed.chunks[chunk].kill(row) }
                    row += 1
                }
            }
        }
        return followed
    }

    private mutating func kill(_ keys: ChunkKeys) throws(StoreError) {
        var sought = SoughtKeys(keys, rows: (0..<keys.count).map { UInt32($0) })
        var firstChunk = 0
        for file in rows.files where !sought.open.isEmpty {
            let found = try file.find(file.mayHave(sought), of: sought)
            for key in found { rows.chunks[firstChunk + key.chunk].kill(key.row) }
            sought.close(found.lazy.map(\.position))
            firstChunk += file.chunks.count
        }
        guard sought.open.isEmpty else {
            throw StoreError(
                .damaged,
                "a row's key is missing from the table files that were written from it: one of the files is damaged"
            )
        }
    }
}
