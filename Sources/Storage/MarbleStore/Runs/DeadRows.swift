/// A run of a table, on every node.
package struct RunAddress: Sendable, Hashable {
    /// 0 in a table that isn't partitioned.
    package var shard: Int
    package var runID: UInt64

    package init(shard: Int, runID: UInt64) {
        self.shard = shard
        self.runID = runID
    }
}

/// Finds the disk space that dead rows occupy.
///
/// A file without live rows leaves its run whenever a node notices it. That needs no log entry, because no replicated decision
/// looks at such files. Rewriting a run changes the files of all replicas, and is a command.
extension TableCapture {
    /// Less isn't worth a rewrite, unless the run has no live rows at all.
    private static let wastedByteCountMin: Int = 1 << 20

    /// The runs whose files hold mostly dead rows, or dropped columns, each with its number of live rows.
    ///
    /// - Parameter imminent: rows that will soon expire. A run is left alone if most of its live rows are among them.
    package func wastefulRuns(imminent: RowExpiry?) throws(StoreError) -> [RunAddress: Int] {
        var found: [RunAddress: Int] = [:]
        for (shard, capture) in (shards?.captures ?? [self]).enumerated() {
            for run in capture.runs where run.job == nil && run.rowCount > 0 {
                guard try capture.isWasteful(run, imminent: imminent) else { continue }
                found[RunAddress(shard: shard, runID: run.id)] = capture.liveCount(of: run)
            }
        }
        return found
    }

    private func isWasteful(_ run: TableRun, imminent: RowExpiry?) throws(StoreError) -> Bool {
        let live: Int = liveCount(of: run)
        guard live > 0 else { return true }
        let stored: [RowChunk] = run.parts.flatMap { chunks(of: $0) }
        let wastedByteCount: Int = stored.reduce(0) {
            $0 + $1.rows.byteCount / max($1.rowCount, 1) * ($1.rowCount - $1.liveCount)
        }
        let isHollow: Bool =
            2 * live < stored.reduce(0) { $0 + $1.rowCount }
            && wastedByteCount >= Self.wastedByteCountMin
        let hasDroppedColumns: Bool =
            stored.first?.rows.columnMap?.history.hasDroppedColumns(inRun: run.id) == true
            && stored.reduce(0) { $0 + $1.rows.byteCount } >= Self.wastedByteCountMin
        guard isHollow || hasDroppedColumns else { return false }
        guard let imminent else { return true }
        return try 2 * TableCapture(chunks: stored).count(imminent) <= live
    }

    /// Whether `removeDeadFiles` would change anything.
    var hasDeadFiles: Bool {
        runs.contains { run in
            run.job == nil && run.rowCount == 0 || !deadFiles(of: run).isEmpty
        }
    }

    /// Takes the files without live rows out of their runs, and returns them. Their places are left empty.
    mutating func removeDeadFiles() -> [(file: TableFile, places: [UInt32])] {
        var removed: [(file: TableFile, places: [UInt32])] = []
        for index in runs.indices {
            let dead: [(file: TableFile, places: [UInt32])] = deadFiles(of: runs[index])
            guard !dead.isEmpty else { continue }
            let places = Set(dead.flatMap(\.places))
            runs[index].parts[0].files?.removeAll { file in dead.contains { $0.file === file } }
            runs[index].parts[0].places.removeAll(where: places.contains)
            for place in places { chunks[Int(place)] = nil }
            removed += dead
        }
        runs.removeAll {
            $0.job == nil && $0.rowCount == 0 && $0.parts.allSatisfy(\.places.isEmpty)
        }
        return removed
    }

    private func deadFiles(of run: TableRun) -> [(file: TableFile, places: [UInt32])] {
        // A job follows its inputs by position.
        guard run.job == nil, run.parts.count == 1, let files = run.parts[0].files else {
            return []
        }
        var rest: ArraySlice<UInt32> = run.parts[0].places[...]
        var dead: [(file: TableFile, places: [UInt32])] = []
        for file in files {
            let places: ArraySlice<UInt32> = rest.prefix(file.chunks.count)
            rest = rest.dropFirst(file.chunks.count)
            if places.allSatisfy({ chunks[Int($0)]?.liveCount == 0 }) {
                dead.append((file, Array(places)))
            }
        }
        // The merge policy still counts such a run, but a snapshot would omit it without files.
        return dead.count == files.count && run.rowCount > 0 ? [] : dead
    }
}

extension StoredRows {
    /// The files that have live rows, each with its chunks.
    var liveFiles: [(file: TableFile, chunks: ArraySlice<RowChunk>)] {
        var rest: ArraySlice<RowChunk> = chunks[...]
        return files.compactMap { file in
            let own: ArraySlice<RowChunk> = rest.prefix(file.chunks.count)
            rest = rest.dropFirst(file.chunks.count)
            return own.contains { $0.liveCount > 0 } ? (file, own) : nil
        }
    }
}
