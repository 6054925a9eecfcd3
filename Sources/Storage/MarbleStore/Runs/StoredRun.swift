/// A run whose rows are all in files: what a snapshot says of it.
package struct StoredRun: Sendable {
    /// Files of one run, and which of their rows count.
    package struct Part: Sendable {
        /// The run that the files were written for.
        package var runID: UInt64
        package var files: [TableFile]
        /// For each batch of each file which rows count: one bit a row, nothing where all do.
        package var liveness: [[UInt8]]
        /// The same as of when the merge that the part waits for was decided on; nil for a run's own files.
        package var mergedLiveness: [[UInt8]]?

        package init(
            runID: UInt64, files: [TableFile], liveness: [[UInt8]], mergedLiveness: [[UInt8]]? = nil
        ) {
            self.runID = runID
            self.files = files
            self.liveness = liveness
            self.mergedLiveness = mergedLiveness
        }

        func chunks(_ liveness: [[UInt8]]) throws(StoreError) -> [RowChunk] {
            let rows = files.flatMap(\.chunks)
            guard rows.count == liveness.count else { throw misfit }
            var chunks: [RowChunk] = []
            chunks.reserveCapacity(rows.count)
            for (rows, liveness) in zip(rows, liveness) {
                guard let chunk = RowChunk(rows, livenessBytes: liveness) else { throw misfit }
                chunks.append(chunk)
            }
            return chunks
        }

        private var misfit: StoreError {
            StoreError(
                .damaged, "the row metadata of run \(runID) doesn't match its files")
        }
    }

    package var id: UInt64
    /// See `TableRun.rowCount`.
    package var rowCount: Int
    package var sealCount: Int
    /// The run's own files; or those of the runs that it merges, as long as that isn't done.
    package var parts: [Part]

    package init(id: UInt64, rowCount: Int, sealCount: Int, parts: [Part]) {
        self.id = id
        self.rowCount = rowCount
        self.sealCount = sealCount
        self.parts = parts
    }

    /// What is still to be merged, as it was when that was decided on; nil if the files are the run's own.
    func merged() throws(StoreError) -> TableCapture? {
        var capture = TableCapture()
        for part in parts {
            guard let liveness = part.mergedLiveness else { return nil }
            let first = capture.chunks.count
            capture.chunks += try part.chunks(liveness)
            capture.runs.append(
                TableRun(
                    id: part.runID, rowCount: 0, sealCount: 0,
                    parts: [
                        RunPart(
                            runID: part.runID, files: part.files,
                            places: (first..<capture.chunks.count).map { UInt32($0) })
                    ]))
        }
        return capture
    }
}

extension TableCapture {
    /// The sealed rows in files. Waits for those that are being written, but not for merges: what these are made of
    /// is there.
    package func storedRuns(
        _ patience: FilePatience = .unlimited
    ) throws(StoreError) -> [StoredRun] {
        var stored: [StoredRun] = []
        for run in runs where run.rowCount > 0 {
            let parts: [StoredRun.Part]
            var rowCount: Int = run.rowCount
            if let merged = try run.job?.unmergedParts(in: self, patience) {
                parts = merged
            } else {
                let rows = try self.stored(RunJob.Input(id: run.id, job: run.job), patience)
                if run.job?.isDeferred == true { rowCount = rows.liveCount }
                parts = [
                    StoredRun.Part(
                        runID: run.id, files: rows.files,
                        liveness: rows.chunks.map(\.livenessBytes))
                ]
            }
            let filled = parts.filter { !$0.files.isEmpty }
            if filled.isEmpty { continue }
            stored.append(
                StoredRun(
                    id: run.id, rowCount: rowCount, sealCount: run.sealCount, parts: filled))
        }
        return stored
    }

    /// The same rows without those that are sealed.
    package var unsealed: TableCapture {
        var rest = self
        for place in runs.flatMap(\.parts).flatMap(\.places) { rest.chunks[Int(place)] = nil }
        rest.runs = []
        rest.rowCount = rest.chunks.reduce(0) { $0 + ($1?.liveCount ?? 0) }
        return rest
    }
}

/// A file of a table, for those who look at the storage.
package struct StoredFileDescription: Sendable {
    package var name: String
    /// The run that the file belongs to: larger ones are newer.
    package var runID: UInt64
    /// How many times larger than sealed memory the run is, in factors of eight.
    package var level: Int
    package var rowCount: Int
    /// How many rows were neither overwritten nor deleted since.
    package var liveCount: Int
    package var byteCount: Int
}

extension TableCapture {
    /// The files that rows are read from now. A file that shards share is listed once.
    package var files: [StoredFileDescription] {
        var descriptions: [StoredFileDescription] = []
        var positions: [String: Int] = [:]
        for part in runs.flatMap(\.parts) {
            var places = part.places[...]
            let level = MergePolicy.sizeClass(chunks(of: part).reduce(0) { $0 + $1.liveCount })
            for file in part.files ?? [] {
                let liveCount = places.prefix(file.chunks.count).reduce(0) {
                    $0 + (chunks[Int($1)]?.liveCount ?? 0)
                }
                places = places.dropFirst(file.chunks.count)
                if let position = positions[file.name] {
                    descriptions[position].liveCount += liveCount
                    continue
                }
                positions[file.name] = descriptions.count
                descriptions.append(
                    StoredFileDescription(
                        name: file.name, runID: part.runID, level: level, rowCount: file.rowCount,
                        liveCount: liveCount, byteCount: file.byteCount))
            }
        }
        return descriptions
    }
}
