package import MarbleArrow
import Synchronization

/// A table whose rows are divided among shards, each with its own memtable and files. A change of several shards is atomic.
package final class PartitionedTable: TableStore, @unchecked Sendable {
    // Unchecked: everything but `published` is touched by the table's one writer only.

    private struct Published {
        var version: UInt64 = 0
        /// The sum over all shards.
        var changes = UnsealedChanges()
        /// Nil after a change, until somebody asks for it.
        var capture: TableCapture?
    }

    package let partitioning: Partitioning
    /// For restoring a snapshot; call `restored(version:)` afterward.
    package let shards: [any ShardStore]
    private let keyColumns: [Int]
    private let configuration: StoreConfiguration
    private let published = Mutex(Published())
    private var staged: (change: StagedChange, parts: [ArrowRecordBatch])?
    private var splitFailure: StoreError?
    /// Whether a shard may have jobs that `takeJobs` hasn't returned.
    private var hasNewJobs = false

    /// Readers don't wait for a change of so many rows. They get the capture from before it.
    private static let slowRowCount = 1024

    /// - Parameter keyColumns: the positions of the key's columns, in key order; empty for a table without a key.
    package init(
        schema: ArrowSchema, keyColumns: [Int], partitioning: Partitioning,
        configuration: StoreConfiguration
    ) {
        self.partitioning = partitioning
        self.keyColumns = keyColumns
        self.configuration = configuration
        shards = (0..<partitioning.shardCount).map { shard in
            let configuration = configuration.ofShard(shard, isKeyed: !keyColumns.isEmpty)
            return keyColumns.isEmpty
                ? AppendTable(schema: schema, configuration: configuration)
                : KeyedTable(schema: schema, keyColumns: keyColumns, configuration: configuration)
        }
    }

    // MARK: Writes

    /// Applies a change whose rows are already divided, to all shards or to none.
    ///
    /// - Parameter pieces: a shard may have several, in the order of their rows.
    /// - Returns: how many rows were written; for a delete, how many of them existed.
    package func write(
        _ pieces: [ShardRows], as change: StagedChange, version: UInt64
    ) throws(StoreError) -> Int {
        let pieces = change == .insert ? try checkedInsert(pieces) : pieces
        let isSlow = pieces.reduce(0) { $0 + $1.rows.rowCount } >= Self.slowRowCount
        let rowCount = try publishing(isSlow: isSlow, version: version) { () throws(StoreError) in
            var rowCount = 0
            for piece in pieces {
                if case .delete(let keyColumns) = change {
                    rowCount += try shards[piece.shard].delete(
                        piece.rows, keyColumns: keyColumns, version: version)
                } else {
                    shards[piece.shard].upsert(piece.rows, version: version)
                    rowCount += piece.rows.rowCount
                }
            }
            return rowCount
        }
        // All shards are sealed together, so that a snapshot right afterward has no rows to write.
        if configuration.isSealDue(changes) { seal() }
        return rowCount
    }

    /// Divides a batch, and applies it.
    package func write(
        _ batch: ArrowRecordBatch, as change: StagedChange, version: UInt64
    ) throws(StoreError) -> Int {
        try write(split(batch, for: change, version), as: change, version: version)
    }

    /// If the batch can't be divided, the table fails. Clients' batches use `write`, which throws instead.
    package func upsert(_ batch: ArrowRecordBatch, version: UInt64) {
        do throws(StoreError) { _ = try write(batch, as: .upsert, version: version) } catch {
            splitFailure = splitFailure ?? error
        }
    }

    package func insert(_ batch: ArrowRecordBatch, version: UInt64) throws(StoreError) {
        _ = try write(batch, as: .insert, version: version)
    }

    package func checkInsert(_ batch: ArrowRecordBatch) throws(StoreError) {
        _ = try checkedInsert(split(batch, for: .insert, 0))
    }

    package func delete(
        _ batch: ArrowRecordBatch, keyColumns: [Int], version: UInt64
    ) throws(StoreError) -> Int {
        try write(batch, as: .delete(keyColumns: keyColumns), version: version)
    }

    package func stage(_ batch: ArrowRecordBatch, for change: StagedChange) {
        staged = (change, (staged?.parts ?? []) + [batch])
    }

    package func finishStaged(version: UInt64) throws(StoreError) -> Int {
        guard let (change, parts) = staged.take() else { return 0 }
        var pieces: [ShardRows] = []
        for part in parts { pieces += try split(part, for: change, version) }
        return try write(pieces, as: change, version: version)
    }

    package func discardStaged() { staged = nil }

    package func takesPromptly(batchCount: Int, rowCount: Int, byteCount: Int) -> Bool {
        rowCount < Self.slowRowCount
            && !configuration.isSealDue(changes.with(rowCount: rowCount, byteCount: byteCount))
            && shards.allSatisfy {
                $0.takesPromptly(batchCount: batchCount, rowCount: rowCount, byteCount: byteCount)
            }
    }

    private func split(
        _ batch: ArrowRecordBatch, for change: StagedChange, _ version: UInt64
    ) throws(StoreError) -> [ShardRows] {
        if case .delete(let columns) = change {
            guard !keyColumns.isEmpty else {
                throw StoreError(.noKey, "rows can't be deleted from a table without a primary key")
            }
            return try partitioning.split(batch, keyColumns: columns)
        }
        guard keyColumns.isEmpty else {
            return try partitioning.split(batch, keyColumns: keyColumns)
        }
        let shard = Int(version % UInt64(shards.count))
        return batch.rowCount == 0 ? [] : [ShardRows(shard: shard, rows: batch)]
    }

    /// Throws if a key exists or repeats. Returns the rows as one piece per shard.
    private func checkedInsert(_ pieces: [ShardRows]) throws(StoreError) -> [ShardRows] {
        guard !keyColumns.isEmpty else { return pieces }
        var joined: [ShardRows] = []
        let byShard = Dictionary(grouping: pieces, by: \.shard).sorted { $0.key < $1.key }
        for (shard, parts) in byShard {
            let rows: ArrowRecordBatch
            do throws(ArrowError) {
                rows = parts.count == 1 ? parts[0].rows : try .concatenate(parts.map(\.rows))
            } catch {
                throw StoreError(.gather, "rows can't be combined into one batch", cause: error)
            }
            do throws(StoreError) { try shards[shard].checkInsert(rows) } catch {
                throw error.withoutRowNumbers
            }
            joined.append(ShardRows(shard: shard, rows: rows))
        }
        return joined
    }

    // MARK: Captures

    package func capture() -> TableCapture {
        published.withLock { published in
            if let capture = published.capture { return capture }
            let captures = shards.map { $0.capture() }
            var capture = TableCapture(uniting: captures)
            capture.version = published.version
            capture.shards = ShardCaptures(
                partitioning, captures: captures, changes: shards.map(\.changes))
            published.capture = capture
            return capture
        }
    }

    /// Changes shards so that no capture has a part of the change.
    private func publishing<Result>(
        isSlow: Bool, version: UInt64? = nil, _ change: () throws(StoreError) -> Result
    ) throws(StoreError) -> Result {
        func publish(_ published: inout Published) {
            published.version = version ?? published.version
            published.changes = shards.reduce(into: UnsealedChanges()) { sum, shard in
                let changes = shard.changes
                sum = sum.with(rowCount: changes.rowCount, byteCount: changes.byteCount)
            }
            published.capture = nil
        }
        if isSlow {
            _ = capture()
            defer { published.withLock { publish(&$0) } }
            return try change()
        }
        var result: Swift.Result<Result, StoreError>?
        published.withLock { published in
            // Otherwise the shards would copy what the capture shares with them.
            published.capture = nil
            result = Swift.Result(catching: change)
            publish(&published)
        }
        guard let result else { preconditionFailure("the change has run") }
        return try result.get()
    }

    // MARK: Files

    package var changes: UnsealedChanges { published.withLock { $0.changes } }

    package func seal() { rearrange { $0.seal() } }

    package func compact() { rearrange { $0.compact() } }

    package func placeFiles() {
        guard hasOpenJobs else { return }
        rearrange { $0.placeFiles() }
    }

    /// Changes where the shards' rows are stored, but not the rows.
    private func rearrange(_ change: (any TableStore) -> Void) {
        hasNewJobs = true
        try? publishing(isSlow: true) { for shard in shards { change(shard) } }
    }

    package func takeJobs() -> [RunJob] {
        defer { hasNewJobs = false }
        return hasNewJobs ? shards.flatMap { $0.takeJobs() } : []
    }

    package var hasOpenJobs: Bool { shards.contains { $0.hasOpenJobs } }

    package var failure: StoreError? {
        splitFailure ?? shards.lazy.compactMap(\.failure).first
    }

    /// Publishes what has been restored into the shards.
    package func restored(version: UInt64) {
        hasNewJobs = true
        try? publishing(isSlow: false, version: version) {}
    }
}

extension StoreConfiguration {
    /// The configuration of one shard of a table.
    fileprivate func ofShard(_ shard: Int, isKeyed: Bool) -> StoreConfiguration {
        var configuration = self
        configuration.files?.shard = shard
        // The table decides when its shards are sealed.
        configuration.sealedRowCount = .max
        configuration.sealedByteCount = .max
        // A capture of the table has the unmerged chunks of all shards.
        configuration.incomingChunkCount = max(incomingChunkCount / 8, 2)
        configuration.smallChunkCount = max(smallChunkCount / 4, 2)
        guard isKeyed else { return configuration }
        // A shard gets a fraction of each batch. The pieces of large batches stay as they are, as those batches would.
        configuration.fullChunkRowCount = max(fullChunkRowCount / 16, smallChunkRowCount)
        configuration.fullChunkByteCount = max(fullChunkByteCount / 16, smallChunkByteCount)
        return configuration
    }
}
