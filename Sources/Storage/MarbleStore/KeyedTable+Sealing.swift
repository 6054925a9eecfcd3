import MarbleArrow
import Synchronization

/// Where rows of a table are found by their keys that its index doesn't know.
struct UnindexedKeys {
    /// A chunk in memory, in the order of its keys. These came behind all others that the memory had then, so the index
    /// would have been of no use for it.
    struct Chunk {
        /// Nil until the memory is sealed.
        var runID: UInt64?
        let prefixes: ClosedRange<UInt64>
        let place: UInt32
    }

    /// The index of memory that is being written to files. It may lead to rows that don't count any more.
    struct Memory {
        let runID: UInt64
        let index: KeyIndex
        let prefixes: ClosedRange<UInt64>
    }

    struct File {
        let runID: UInt64
        let file: TableFile
        let prefixes: ClosedRange<UInt64>
        /// Of its chunks.
        let places: [UInt32]
    }

    var chunks: [Chunk] = []
    var memory: [Memory] = []
    /// Those of the run with the most live rows come first: most searches end there.
    var files: [File] = []

    var isEmpty: Bool { chunks.isEmpty && memory.isEmpty && files.isEmpty }

    /// - Parameter liveCount: how many rows live of the chunk at a place.
    mutating func sortFiles(liveCount: (UInt32) -> Int) {
        var liveCounts: [UInt64: Int] = [:]
        for file in files {
            liveCounts[file.runID, default: 0] += file.places.reduce(0) { $0 + liveCount($1) }
        }
        files.sort { liveCounts[$0.runID, default: 0] > liveCounts[$1.runID, default: 0] }
    }

    /// Without what can't have any key of a batch.
    func narrowed(to keys: ChunkKeys) -> UnindexedKeys {
        guard !isEmpty, keys.count > 0 else { return self }
        let range = keys.prefixes
        return UnindexedKeys(
            chunks: chunks.filter { $0.prefixes.overlaps(range) },
            memory: memory.filter { $0.prefixes.overlaps(range) },
            files: files.filter { $0.prefixes.overlaps(range) })
    }

    mutating func addChunk(_ keys: ChunkKeys, at place: UInt32) {
        chunks.append(Chunk(prefixes: keys.prefixes, place: place))
    }

    mutating func remove(_ runIDs: [UInt64]) {
        chunks.removeAll { $0.runID.map(runIDs.contains) == true }
        memory.removeAll { runIDs.contains($0.runID) }
        files.removeAll { runIDs.contains($0.runID) }
    }
}

/// What has changed in a table since its memory was last sealed. It is part of the state: the same on all replicas.
package struct UnsealedChanges: Sendable, Equatable {
    /// How often the table was sealed.
    package var sealCount = 0
    /// Rows that were written or deleted.
    package var rowCount = 0
    /// Of the rows that were written.
    package var byteCount = 0
    /// The last ID that a run of the table got.
    package var lastRunID: UInt64 = 0

    package init(
        sealCount: Int = 0, rowCount: Int = 0, byteCount: Int = 0, lastRunID: UInt64 = 0
    ) {
        self.sealCount = sealCount
        self.rowCount = rowCount
        self.byteCount = byteCount
        self.lastRunID = lastRunID
    }

    /// After a seal.
    mutating func reset() {
        sealCount += 1
        rowCount = 0
        byteCount = 0
    }

    /// An ID for a run, which no other one of the table has.
    mutating func nextRunID() -> UInt64 {
        lastRunID += 1
        return lastRunID
    }

    /// About how much memory the rows take, with the index of their keys.
    package var memoryByteCount: Int { byteCount + rowCount * 32 }

    func with(rowCount: Int, byteCount: Int) -> UnsealedChanges {
        var sum = self
        sum.rowCount += rowCount
        sum.byteCount += byteCount
        return sum
    }
}

/// Sealing memory, and putting files in place of what they were made of.
extension KeyedTable {
    func noteChange(rowCount: Int, byteCount: Int) {
        unsealed = unsealed.with(rowCount: rowCount, byteCount: byteCount)
        if configuration.isSealDue(unsealed) { seal() }
    }

    package func seal() { seal(mergingAll: false) }

    package func compact() { seal(mergingAll: true) }

    private func seal(mergingAll: Bool) {
        // The rows of a staged change belong to the index; they are sealed with the next change.
        guard let target, staged == nil else { return }
        mergeAll()
        hollow = []
        unsealed.reset()
        sealMemory(id: unsealed.nextRunID(), target)
        mergeRuns(target, all: mergingAll)
    }

    private var target: RunJob.Target? {
        configuration.files.map { files in
            RunJob.Target(
                namePrefix: files.namePrefix, schema: schema, keyColumns: keyColumns,
                columns: configuration.columns, directory: files.directory,
                current: { [weak self] in self?.capture() })
        }
    }

    private func sealMemory(id: UInt64, _ target: RunJob.Target) {
        let sealCount = unsealed.sealCount
        // The index leads to rows that don't count any more; so these places are needed as long as it is.
        let abandoned = stale.abandoned
        stale = StaleRows()
        let capture = content.withLock { content -> TableCapture? in
            var places = abandoned.sorted()
            var rowCount = 0
            for place in content.chunks.indices {
                guard let chunk = content.chunks[place], chunk.level != .sealed else { continue }
                content.chunks[place]?.level = .sealed
                places.append(UInt32(place))
                rowCount += chunk.liveCount
            }
            guard !places.isEmpty else { return nil }
            content.runs.append(
                TableRun(
                    id: id, rowCount: rowCount, sealCount: sealCount,
                    parts: [RunPart(runID: id, files: nil, places: places)]))
            return content.only(content.runs.suffix(1))
        }
        incoming = WaitingChunks()
        small = WaitingChunks()
        guard let capture else { return }
        for chunk in unindexedKeys.chunks.indices where unindexedKeys.chunks[chunk].runID == nil {
            unindexedKeys.chunks[chunk].runID = id
        }
        if index.count > 0, let prefixes = memoryPrefixes {
            unindexedKeys.memory.append(
                UnindexedKeys.Memory(runID: id, index: index, prefixes: prefixes))
        }
        index = KeyIndex()
        memoryPrefixes = nil
        start(RunJob(runID: id, inputs: [], capture: capture, target: target))
    }

    /// - Parameter all: whether to merge all runs into one, if there is more than one, or one with dead rows.
    private func mergeRuns(_ target: RunJob.Target, all: Bool) {
        let sealCount = unsealed.sealCount
        mergeRuns(target) {
            all ? MergePolicy.all($0) : MergePolicy.choose($0, sealCount: sealCount)
        }
    }

    package func rewrite(_ runs: [RunAddress]) {
        guard let target else { return }
        for address in runs
        where capture().runs.contains(where: { $0.id == address.runID && $0.rowCount > 0 }) {
            mergeRuns(target) { _ in [address.runID] }
        }
    }

    private func mergeRuns(
        _ target: RunJob.Target, choosing choose: ([MergePolicy.Run]) -> [UInt64]
    ) {
        let sealCount = unsealed.sealCount
        let id = unsealed.nextRunID()
        let decided = content.withLock { content -> ([RunJob.Input], TableCapture)? in
            let runs = content.runs.map {
                MergePolicy.Run(
                    id: $0.id, rowCount: $0.rowCount, liveCount: content.liveCount(of: $0),
                    sealCount: $0.sealCount,
                    hasDroppedColumns: configuration.hasDroppedColumns(inRun: $0.id))
            }
            let chosen = choose(runs)
            guard !chosen.isEmpty else { return nil }
            let inputs = content.runs.filter { chosen.contains($0.id) }
            let capture = content.only(inputs)
            content.runs.removeAll { chosen.contains($0.id) }
            content.runs.append(
                TableRun(
                    id: id, rowCount: inputs.reduce(0) { $0 + capture.liveCount(of: $1) },
                    sealCount: sealCount, parts: inputs.flatMap(\.parts)))
            return (inputs.map { RunJob.Input(id: $0.id, job: $0.job) }, capture)
        }
        guard let (inputs, capture) = decided else { return }
        start(RunJob(runID: id, inputs: inputs, capture: capture, target: target))
    }

    private func start(_ job: RunJob) {
        content.withLock { $0.assign(job) }
        openJobs.append(job)
        newJobs.append(job)
    }

    package func takeJobs() -> [RunJob] {
        defer { newJobs = [] }
        return newJobs
    }

    /// Reads rows from the files that are there by now, instead of where they lay before.
    package func placeFiles() {
        // A staged change remembers rows by where they lie.
        guard !openJobs.isEmpty, staged == nil else { return }
        openJobs.removeAll { job in
            guard let output = job.takeFollowed() else { return false }
            do throws(StoreError) { return try place(output, of: job) } catch {
                fail(error)
                return false
            }
        }
    }

    /// False if runs that the job's run was made of aren't in place yet.
    private func place(_ output: RunOutput, of job: RunJob) throws(StoreError) -> Bool {
        var output = output
        let before = capture()
        guard let inputs = before.inputsInPlace(of: job) else { return false }
        try output.follow(inputs)
        var rows = output.rows
        rows.chunks = configuration.adapt(rows.chunks, ofRun: job.runID)
        let places = rows.chunks.map { _ in takePlace(for: nil) }
        let replaced = job.isMerge ? job.inputs.map(\.id) : [job.runID]
        let freed = content.withLock { content in
            for (place, chunk) in zip(places, rows.chunks) { put(chunk, at: place, in: &content) }
            let freed = content.replaceParts(
                replaced,
                by: RunPart(runID: job.runID, files: rows.files, places: places))
            for place in freed { content.chunks[Int(place)] = nil }
            return freed
        }
        for place in freed { givePlaceBack(place) }
        unindexedKeys.remove(replaced)
        addKeys(of: rows.files, runID: job.runID, places: places)
        return true
    }

    private func addKeys(of files: [TableFile], runID: UInt64, places: [UInt32]) {
        var first = 0
        for file in files {
            let end = first + file.chunks.count
            if let prefixes = file.keyPrefixes {
                unindexedKeys.files.append(
                    UnindexedKeys.File(
                        runID: runID, file: file, prefixes: prefixes,
                        places: Array(places[first..<end])))
            }
            first = end
        }
        content.withLock { content in
            unindexedKeys.sortFiles { content.chunks[Int($0)]?.liveCount ?? 0 }
        }
    }

    /// Takes over a run of a snapshot. For a table that has no rows in memory yet.
    package func restore(_ run: StoredRun) throws(StoreError) {
        var parts: [RunPart] = []
        for part in run.parts {
            let chunks = configuration.adapt(try part.chunks(part.liveness), ofRun: part.runID)
            let places = chunks.map { _ in takePlace(for: nil) }
            content.withLock { content in
                for (place, chunk) in zip(places, chunks) {
                    put(chunk, at: place, in: &content)
                    content.rowCount += chunk.liveCount
                }
            }
            addKeys(of: part.files, runID: part.runID, places: places)
            parts.append(RunPart(runID: part.runID, files: part.files, places: places))
        }
        content.withLock { content in
            content.runs.append(
                TableRun(
                    id: run.id, rowCount: run.rowCount, sealCount: run.sealCount, parts: parts))
        }
        guard let merged = try run.merged(), let target else { return }
        start(
            RunJob(
                runID: run.id, inputs: run.parts.map { RunJob.Input(id: $0.runID) },
                capture: merged, target: target.ofRun(run.id)))
    }

    package func restore(_ changes: UnsealedChanges) { unsealed = changes }

    package var changes: UnsealedChanges { unsealed }

    package var hasOpenJobs: Bool { !openJobs.isEmpty }
}

extension TableCapture {
    /// Puts files in place of the parts that they were made of, and returns these parts' places.
    mutating func replaceParts(_ replaced: [UInt64], by part: RunPart) -> [UInt32] {
        var freed: [UInt32] = []
        for index in runs.indices {
            let old = runs[index].parts.filter { replaced.contains($0.runID) }
            guard !old.isEmpty else { continue }
            freed += old.flatMap(\.places)
            runs[index].parts.removeAll { replaced.contains($0.runID) }
            runs[index].parts.append(part)
            if runs[index].id == part.runID { runs[index].job = nil }
        }
        runs.removeAll { $0.job == nil && $0.parts.allSatisfy(\.places.isEmpty) }
        return freed
    }
}
