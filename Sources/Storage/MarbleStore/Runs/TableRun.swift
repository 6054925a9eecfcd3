/// Rows of a table that are sealed: they lie in files, or will once the run's job has written them.
///
/// Which runs there are, and what rows their files have, depends on the log alone. When files are there doesn't:
/// until then the rows are read where they lay before.
struct TableRun: Sendable {
    /// Names its files; no other run of the table has it.
    let id: UInt64
    /// How many rows its files have, or will have, apart from expired ones. At 0 the run counts as gone.
    var rowCount: Int
    /// How often the table had been sealed when the run was made.
    let sealCount: Int
    /// What writes the files; nil once the rows are read from them.
    var job: RunJob?
    /// Where the rows lie.
    var parts: [RunPart]
}

/// Rows that belong together wherever they lie: in the memory of one seal, or in the files of one run.
struct RunPart: Sendable {
    /// The run that the rows were sealed or written for.
    let runID: UInt64
    /// The files in the order of their rows; nil while the rows are in memory.
    var files: [TableFile]?
    /// The places of its chunks, in the order of the rows in files.
    var places: [UInt32]
    /// What writes the files, while the rows are in memory. It holds those rows as long as it exists.
    var flush: RunJob?
}

extension TableCapture {
    /// The files of its rows and of its jobs. A file may occur several times.
    package var neededFiles: [TableFile] {
        runs.flatMap(\.parts).flatMap { $0.files ?? [] }
            + runs.flatMap { $0.job?.neededFiles ?? [] }
    }

    /// Records the job of a new run.
    mutating func assign(_ job: RunJob) {
        for index in runs.indices where runs[index].id == job.runID {
            runs[index].job = job
            if !job.isMerge { runs[index].parts[0].flush = job }
        }
    }

    /// All parts of all runs.
    private func part(_ runID: UInt64, isStored: Bool) -> RunPart? {
        for run in runs {
            for part in run.parts where part.runID == runID && (part.files != nil) == isStored {
                return part
            }
        }
        return nil
    }

    /// Some runs alone: a job may have to wait, and other rows shouldn't stay in memory for so long.
    func only(_ runs: some Collection<TableRun>) -> TableCapture {
        var left = TableCapture(
            chunks: [RowChunk?](repeating: nil, count: chunks.count), version: version)
        left.runs = Array(runs)
        for place in runs.flatMap(\.parts).flatMap(\.places) {
            left.chunks[Int(place)] = chunks[Int(place)]
            left.rowCount += chunks[Int(place)]?.liveCount ?? 0
        }
        return left
    }

    func chunks(of part: RunPart) -> [RowChunk] {
        part.places.compactMap { chunks[Int($0)] }
    }

    /// How many bytes the rows of some runs have.
    func byteCount(of runIDs: [UInt64]) -> Int {
        runs.filter { runIDs.contains($0.id) }.flatMap(\.parts)
            .reduce(0) { sum, part in chunks(of: part).reduce(sum) { $0 + $1.rows.byteCount } }
    }

    /// How many rows of a run count.
    func liveCount(of run: TableRun) -> Int {
        run.parts.reduce(0) { sum, part in
            sum + part.places.reduce(0) { $0 + (chunks[Int($1)]?.liveCount ?? 0) }
        }
    }

    /// A run's rows as they lie in its own files, and as they count in this capture. Waits for the files.
    func stored(
        _ run: RunJob.Input, _ patience: FilePatience = .unlimited
    ) throws(StoreError) -> StoredRows {
        if let part = part(run.id, isStored: true), let files = part.files {
            return StoredRows(files: files, chunks: chunks(of: part))
        }
        guard let job = run.job ?? part(run.id, isStored: false)?.flush else {
            return StoredRows(files: [], chunks: [])
        }
        var output = try job.wait(patience)
        guard job.isKeyed else { return output.followedInOrder(try inputs(of: job)) }
        try output.follow(try inputs(of: job))
        return output.rows
    }

    /// The rows that a job's run is made of, as they count in this capture. Waits for their files.
    func inputs(of job: RunJob) throws(StoreError) -> [RowChunk] {
        guard job.isMerge else {
            return part(job.runID, isStored: false).map { chunks(of: $0) } ?? []
        }
        var inputs: [RowChunk] = []
        for input in job.inputs { inputs += try stored(input).chunks }
        return inputs
    }

    /// As `inputs(of:)`, without waiting: nil while some of their files aren't in place.
    func inputsInPlace(of job: RunJob) -> [RowChunk]? {
        guard job.isMerge else {
            return part(job.runID, isStored: false).map { chunks(of: $0) }
        }
        var inputs: [RowChunk] = []
        for input in job.inputs {
            guard let part = part(input.id, isStored: true) else { return nil }
            inputs += chunks(of: part)
        }
        return inputs
    }
}

/// Rows in files, and which of them count.
struct StoredRows: Sendable {
    var files: [TableFile]
    /// The chunks of all files, one behind the other.
    var chunks: [RowChunk]

    var liveCount: Int { chunks.reduce(0) { $0 + $1.liveCount } }
}
