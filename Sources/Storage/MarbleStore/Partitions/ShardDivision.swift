import MarbleArrow

/// Divides the rows of a store among shards, without rewriting files: the shards share them, and each counts its own rows as live.
/// The result depends on the log alone, so that all copies of a shard go on to write the same files.
struct ShardDivision {
    let schema: ArrowSchema
    /// Empty for a table without a key.
    let keyColumns: [Int]
    let partitioning: Partitioning

    private static let scanLimit = ScanBatchLimit(rowCount: 65536, byteCount: 4 << 20)

    /// Reads the keys of all rows, apart from those of prepared files. Waits for sealed rows to be in their files.
    ///
    /// - Parameter targets: empty stores, by shard. Rows of other shards are left out.
    func divide(_ source: any TableStore, among targets: [Int: any ShardStore]) throws(StoreError) {
        guard !targets.isEmpty else { return }
        let capture = source.capture()
        let runs = try capture.storedRuns()
        for (position, run) in runs.enumerated() {
            guard partitioning.isHashed else {
                // Whole runs, in their order.
                try targets[position * partitioning.shardCount / runs.count]?.restore(run)
                continue
            }
            for (shard, divided) in try divide(run, among: targets.keys.sorted()) {
                try targets[shard]?.restore(divided)
            }
        }
        let changes = source.changes
        for target in targets.values {
            target.restore(
                UnsealedChanges(sealCount: changes.sealCount, lastRunID: changes.lastRunID))
        }
        var scan = try StoreScan(
            capture.unsealed, schema: schema, columns: nil, order: .stored, offset: 0,
            rowCountMax: nil, limit: Self.scanLimit)
        while let batch = try scan.next() {
            let pieces =
                partitioning.isHashed
                ? try partitioning.split(batch, keyColumns: keyColumns)
                : [ShardRows(shard: partitioning.shardCount - 1, rows: batch)]
            for piece in pieces {
                guard partitioning.isHashed else {
                    targets[piece.shard]?.upsert(piece.rows, version: capture.version)
                    continue
                }
                // No live row of a file has one of these keys, so an upsert would search the files in vain.
                try targets[piece.shard]?.restore(piece.rows, version: capture.version)
            }
        }
        // Compaction gives each shard files of its own.
        for target in targets.values { partitioning.isHashed ? target.compact() : target.seal() }
    }

    private func divide(_ run: StoredRun, among shards: [Int]) throws(StoreError) -> [Int:
        StoredRun]
    {
        var divided = Dictionary(uniqueKeysWithValues: shards.map { ($0, run) })
        for (position, part) in run.parts.enumerated() {
            let chunks = try part.chunks(part.liveness)
            var first = 0
            for file in part.files {
                let division = try FileDivision(of: file, by: partitioning)
                for shard in shards {
                    for (number, rows) in zip(first..., division.rows(of: shard)) {
                        var kept = chunks[number]
                        kept.keep(rows)
                        divided[shard]?.parts[position].liveness[number] = kept.livenessBytes
                    }
                }
                first += file.chunks.count
            }
        }
        return divided
    }
}
