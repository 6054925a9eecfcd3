/// A capture keeps sealed rows in memory even after their flush. One that lives long can read them from their files instead.
extension TableCapture {
    /// The jobs of the sealed rows that it has in memory.
    var flushes: [RunJob] { runs.flatMap(\.parts).compactMap(\.flush) }

    /// The size of those rows.
    package var sealedByteCount: Int { flushes.reduce(0) { $0 + $1.byteCount } }

    /// Replaces the sealed rows whose flush has finished with their files. The live rows stay the same, and in a table without a
    /// key so does their order. It never waits for a flush.
    package mutating func releaseFlushedRows() {
        let finished: [RunJob] = flushes.filter(\.isFinished)
        guard !finished.isEmpty else { return }
        guard let shards else {
            for flush in finished { place(flush) }
            return
        }
        var captures: [TableCapture] = shards.captures
        for shard in captures.indices { captures[shard].releaseFlushedRows() }
        let united: TableCapture = TableCapture(uniting: captures)
        (chunks, runs, rowCount) = (united.chunks, united.runs, united.rowCount)
        self.shards = ShardCaptures(shards, captures: captures)
    }

    private mutating func place(_ flush: RunJob) {
        // After an error, the rows in memory are still valid.
        guard let part = runs.lazy.flatMap(\.parts).first(where: { $0.flush === flush }),
            let start = part.places.min(),
            let rows = try? stored(RunJob.Input(id: flush.runID, job: flush))
        else { return }
        // Without a map, the columns haven't changed since the rows were written.
        let history: ColumnHistory? = chunks(of: part).first?.rows.columnMap?.history
        let replaced: Set<UInt32> = Set(part.places)
        var (kept, moved): ([RowChunk?], [UInt32]) = ([], [])
        for (place, chunk) in zip(UInt32(0)..., chunks) {
            moved.append(UInt32(kept.count))
            if place == start {
                kept += history?.adapt(rows.chunks, ofRun: flush.runID) ?? rows.chunks
            } else if !replaced.contains(place) {
                kept.append(chunk)
            }
        }
        chunks = kept
        count(rows, of: flush)
        for run in runs.indices {
            if runs[run].job === flush { runs[run].job = nil }
            runs[run].parts = runs[run].parts.map { part in
                guard part.flush !== flush else {
                    return RunPart(
                        runID: part.runID, files: rows.files,
                        places: Array(start..<start + UInt32(rows.chunks.count)))
                }
                var shifted: RunPart = part
                shifted.places = part.places.map { moved[Int($0)] }
                return shifted
            }
        }
    }
}
