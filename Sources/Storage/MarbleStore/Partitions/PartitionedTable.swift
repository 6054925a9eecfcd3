package import MarbleArrow
import Synchronization

/// A table whose rows are divided among shards, each with its own memtable and files. A change of several shards is atomic.
///
/// A node may have only some of the shards. Its captures then have the rows of those.
package final class PartitionedTable: TableStore, @unchecked Sendable {
    // Unchecked: everything but `published` is touched by the table's one writer only.

    private struct Published {
        var version: UInt64 = 0
        /// The sum over all shards.
        var changes = UnsealedChanges()
        /// Nil after a change, until somebody asks for it.
        var capture: TableCapture?
    }

    /// For the writer. Change it with `changeCopies`.
    package private(set) var copies: ShardCopies
    /// Whether the whole primary key is hashed. Otherwise, one stream or one value can put all rows into the same shard.
    package let isSpreadEvenly: Bool
    private let currentPartitioning: Mutex<Partitioning>
    private let keyColumns: [Int]
    private var configuration: StoreConfiguration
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
        self.keyColumns = keyColumns
        self.configuration = configuration
        isSpreadEvenly =
            !keyColumns.isEmpty && partitioning.keyMask.nonzeroBitCount == keyColumns.count
        currentPartitioning = Mutex(partitioning)
        copies = ShardCopies(
            schema: schema, keyColumns: keyColumns, partitioning: partitioning,
            configuration: configuration)
    }

    /// See `ShardStore.successor(with:)`.
    package func successor(with columns: ColumnHistory) -> PartitionedTable {
        let version: UInt64 = capture().version
        var configuration: StoreConfiguration = configuration
        configuration.columns = columns
        let next = PartitionedTable(
            schema: columns.schema, keyColumns: columns.keyColumns, partitioning: partitioning,
            configuration: configuration)
        next.copies = copies.successor(with: columns)
        next.splitFailure = splitFailure
        next.restored(version: version, ledger: copies.ledger)
        return next
    }

    /// From any thread. A split changes it.
    package var partitioning: Partitioning { currentPartitioning.withLock { $0 } }

    // These spare the writer a copy of `copies`.

    /// For the writer.
    package var shardCount: Int { copies.copies.count }

    /// Whether this node has the current rows of a shard. For the writer.
    package func holds(_ shard: Int) -> Bool { copies[shard] != nil }

    /// Whether this node has or fetches a shard. For the writer.
    package func isFollowing(_ shard: Int) -> Bool { copies.isFollowing(shard) }

    // MARK: Writes

    /// Applies a change whose rows are already divided, to all shards or to none.
    ///
    /// Once nodes have different shards, none can check an insert by itself: the caller must know that its keys are new.
    ///
    /// - Returns: how many rows were written to this node's shards; for a delete, how many of them existed.
    package func write(
        _ write: ShardedWrite, as change: StagedChange, version: UInt64
    ) throws(StoreError) -> Int {
        let isChecked = change == .insert && copies.ledger == nil
        let pieces = isChecked ? try checkedInsert(write.pieces) : write.pieces
        let isSlow = pieces.reduce(0) { $0 + $1.rows.rowCount } >= Self.slowRowCount
        let rowCount = try publishing(isSlow: isSlow, version: version) { () throws(StoreError) in
            let number = (copies.ledger?.stepCount ?? 0) + 1
            copies.ledger?.stepCount = number
            copies.ledger?.changes.rowCount += write.rowCount
            copies.ledger?.changes.byteCount += write.byteCount
            for shard in write.missingShards { copies.copies[shard].missWrite(at: version) }
            var rowCount = 0
            for piece in pieces {
                if let byteCount = piece.countedByteCount, let store = copies[piece.shard] {
                    store.upsert(
                        JoinedRows(
                            shard: piece.shard, rows: piece.rows, byteCount: byteCount,
                            version: version))
                    rowCount += piece.rows.rowCount
                    continue
                }
                var step: ShardCopy.Step = .write(piece.rows, change, version: version)
                if let merge = write.deferredMerge, !holds(piece.shard) {
                    step = .merge(piece.rows, merge, version: version)
                }
                rowCount += try copies.copies[piece.shard].take(step, number: number)
            }
            return rowCount
        }
        // All shards are sealed together, so that a snapshot right afterward has no rows to write.
        if isSealDue(changes) { seal() }
        return rowCount
    }

    /// Has the same effect as several upserts that cause no seal, to shards that this node either has or doesn't follow.
    ///
    /// - Parameter counted: the size of all writes, including those to other nodes' shards.
    package func upsert(
        _ pieces: [JoinedRows], writeCount: Int, counted: UnsealedChanges, version: UInt64
    ) {
        let isSlow: Bool = pieces.reduce(0) { $0 + $1.rows.rowCount } >= Self.slowRowCount
        try? publishing(isSlow: isSlow, version: version) {
            copies.ledger?.stepCount += UInt64(writeCount)
            copies.ledger?.changes.rowCount += counted.rowCount
            copies.ledger?.changes.byteCount += counted.byteCount
            for piece in pieces { copies[piece.shard]?.upsert(piece) }
        }
    }

    /// How many times as many rows the table takes between seals as an ordinary one. The lower bound is the rule of version
    /// 0.3.0, which assumes 12 shards per node. For the writer.
    package var sealScale: (numerator: Int, denominator: Int) {
        let one: Int = MemtableScale.denominator
        guard copies.ledger != nil else { return (one, one) }
        return (max(copies.copies.count, configuration.memtableScale.numerator), one)
    }

    /// Seals the table if it has reached the new limits.
    package func setMemtableScale(_ scale: MemtableScale) {
        configuration.memtableScale = scale
        if isSealDue(changes) { seal() }
    }

    private func isSealDue(_ changes: UnsealedChanges) -> Bool {
        let (numerator, denominator) = sealScale
        return configuration.isSealDue(
            UnsealedChanges(
                rowCount: changes.rowCount * denominator / numerator,
                byteCount: changes.byteCount * denominator / numerator))
    }

    /// Divides a batch, and applies it.
    package func write(
        _ batch: ArrowRecordBatch, as change: StagedChange, version: UInt64
    ) throws(StoreError) -> Int {
        try write(
            ShardedWrite(split(batch, for: change, version), of: [batch]), as: change,
            version: version)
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

    /// Whether this node has a shard, and some keys are distinct and new in it. It uses the writer's index, and changes nothing.
    package func areNew(keys batch: ArrowRecordBatch, in shard: Int) -> Bool {
        guard shard < copies.copies.count, let store = copies[shard] as? KeyedTable else {
            return false
        }
        let keys: ChunkKeys = ChunkKeys(of: batch, columns: Array(batch.columns.indices))
        return keys.repeated.isEmpty && store.places(of: keys).allSatisfy { $0 == nil }
            && store.failure == nil
    }

    package func checkInsert(_ batch: ArrowRecordBatch) throws(StoreError) {
        if copies.ledger == nil { _ = try checkedInsert(split(batch, for: .insert, 0)) }
    }

    package func delete(
        _ batch: ArrowRecordBatch, keyColumns: [Int], version: UInt64
    ) throws(StoreError) -> Int {
        guard !partitioning.isHashed else {
            return try write(batch, as: .delete(keyColumns: keyColumns), version: version)
        }
        let step: ShardCopy.Step = .remove(RowMultiset(batch), version: version)
        return try publishing(isSlow: true, version: version) { () throws(StoreError) in
            try takeInAllShards(step)
        }
    }

    /// Returns how many rows the step removes from this node's shards.
    private func takeInAllShards(_ step: ShardCopy.Step) throws(StoreError) -> Int {
        let number: UInt64 = (copies.ledger?.stepCount ?? 0) + 1
        copies.ledger?.stepCount = number
        var rowCount: Int = 0
        for shard in copies.copies.indices {
            rowCount += try copies.copies[shard].take(step, number: number)
        }
        return rowCount
    }

    package func expire(_ expiry: RowExpiry, version: UInt64) throws(StoreError) -> Int {
        var rowCount: Int = 0
        // Readers get this capture meanwhile.
        _ = capture()
        // No node knows whether the other nodes' shards have changed.
        defer {
            let hasChanged: Bool = rowCount > 0 || copies.ledger != nil
            published.withLock { publish(&$0, version: hasChanged ? version : nil) }
        }
        rowCount = try takeInAllShards(.expire(expiry, version: version))
        return rowCount
    }

    /// Applies a commit in parts. A copy of a shard without an adoption misses it.
    package func apply(_ adoptions: [Adoption], schema: ArrowSchema, version: UInt64)
        throws(StoreError)
    {
        try publishing(isSlow: true, version: version) { () throws(StoreError) in
            for shard in copies.copies.indices {
                if let store = copies[shard],
                    let adoption = adoptions.first(where: { $0.shard == shard })
                {
                    try adoption.removeRows(from: store, version: version)
                } else {
                    copies.copies[shard].missWrite(at: version)
                }
            }
            hasNewJobs = true
            _ = try takeInAllShards(.seal)
            copies.ledger?.changes = UnsealedChanges()
            for adoption in adoptions {
                guard let store = copies[adoption.shard] else { continue }
                try adoption.addRows(to: store, schema: schema, version: version)
            }
        }
    }

    /// Seals a table without a key, and appends a run to some shards. A copy that is being fetched misses its run.
    ///
    /// - Parameter missingShards: those whose rows this node can't determine.
    package func append(deferred rows: [Int: DeferredRows], missingShards: [Int], version: UInt64)
        throws(StoreError)
    {
        try publishing(isSlow: true, version: version) { () throws(StoreError) in
            for shard in missingShards { copies.copies[shard].missWrite(at: version) }
            hasNewJobs = true
            _ = try takeInAllShards(.seal)
            copies.ledger?.changes = UnsealedChanges()
            for (shard, own) in rows {
                if let store = copies[shard] as? AppendTable {
                    try store.append(deferred: own, version: version)
                } else {
                    copies.copies[shard].missWrite(at: version)
                }
            }
        }
    }

    package func stage(_ batch: ArrowRecordBatch, for change: StagedChange) {
        staged = (change, (staged?.parts ?? []) + [batch])
    }

    package func finishStaged(version: UInt64) throws(StoreError) -> Int {
        guard let (change, parts) = staged.take() else { return 0 }
        var pieces: [ShardRows] = []
        for part in parts { pieces += try split(part, for: change, version) }
        return try write(ShardedWrite(pieces, of: parts), as: change, version: version)
    }

    package func discardStaged() { staged = nil }

    package func takesPromptly(batchCount: Int, rowCount: Int, byteCount: Int) -> Bool {
        rowCount < Self.slowRowCount
            && !isSealDue(changes.with(rowCount: rowCount, byteCount: byteCount))
            && copies.stores.allSatisfy {
                $0.takesPromptly(batchCount: batchCount, rowCount: rowCount, byteCount: byteCount)
            }
    }

    /// Divides a batch as a write at a log index does. Without a hash, a delete concerns all shards, and goes where an insert would.
    package func split(
        _ batch: ArrowRecordBatch, for change: StagedChange, _ version: UInt64
    ) throws(StoreError) -> [ShardRows] {
        if case .delete(let columns) = change, !keyColumns.isEmpty {
            return try partitioning.split(batch, keyColumns: columns)
        }
        guard !partitioning.isHashed else {
            return try partitioning.split(batch, keyColumns: keyColumns)
        }
        let shard = Int(version % UInt64(copies.copies.count))
        return batch.rowCount == 0 ? [] : [ShardRows(shard: shard, rows: batch)]
    }

    /// Throws if a key exists or repeats. Returns the rows as one piece per shard.
    private func checkedInsert(_ pieces: [ShardRows]) throws(StoreError) -> [ShardRows] {
        guard !keyColumns.isEmpty else { return pieces }
        var joined: [ShardRows] = []
        let byShard = Dictionary(grouping: pieces, by: \.shard).sorted { $0.key < $1.key }
        for (shard, parts) in byShard {
            let rows: ArrowRecordBatch = try gathering {
                parts.count == 1 ? parts[0].rows : try .concatenate(parts.map(\.rows))
            }
            do throws(StoreError) { try copies[shard]?.checkInsert(rows) } catch {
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
            let shards = ShardCaptures(copies)
            var capture = TableCapture(uniting: shards.captures)
            capture.version = published.version
            capture.shards = shards
            published.capture = capture
            return capture
        }
    }

    /// Changes shards so that no capture has a part of the change.
    private func publishing<Result>(
        isSlow: Bool, version: UInt64? = nil, _ change: () throws(StoreError) -> Result
    ) throws(StoreError) -> Result {
        if isSlow {
            _ = capture()
            defer { published.withLock { publish(&$0, version: version) } }
            return try change()
        }
        var result: Swift.Result<Result, StoreError>?
        published.withLock { published in
            // Otherwise the shards would copy what the capture shares with them.
            published.capture = nil
            result = Swift.Result(catching: change)
            publish(&published, version: version)
        }
        guard let result else { preconditionFailure("the change has run") }
        return try result.get()
    }

    private func publish(_ published: inout Published, version: UInt64?) {
        published.version = version ?? published.version
        published.changes =
            copies.ledger?.changes
            ?? copies.stores.reduce(into: UnsealedChanges()) { sum, shard in
                let changes = shard.changes
                sum = sum.with(rowCount: changes.rowCount, byteCount: changes.byteCount)
            }
        published.capture = nil
    }

    // MARK: Files

    package var changes: UnsealedChanges { published.withLock { $0.changes } }

    package func seal() { rearrange(.seal) }

    package func compact() { rearrange(.compact) }

    private func rearrange(_ step: ShardCopy.Step) {
        changeCopies { copies in
            let number = (copies.ledger?.stepCount ?? 0) + 1
            if copies.ledger != nil { copies.ledger = ShardLedger(stepCount: number) }
            for shard in copies.copies.indices {
                _ = try? copies.copies[shard].take(step, number: number)
            }
        }
    }

    package func rewrite(_ runs: [RunAddress]) {
        changeCopies { copies in
            let number: UInt64 = (copies.ledger?.stepCount ?? 0) + 1
            copies.ledger?.stepCount = number
            for (shard, runs) in Dictionary(grouping: runs, by: \.shard)
            where copies.copies.indices.contains(shard) {
                _ = try? copies.copies[shard].take(.rewrite(runs), number: number)
            }
        }
    }

    package var holdsDeadRows: Bool { copies.stores.contains { $0.holdsDeadRows } }

    package func releaseDeadRows() {
        changeCopies { for store in $0.stores { store.releaseDeadRows() } }
    }

    package func placeFiles() {
        guard hasOpenJobs else { return }
        changeCopies { for store in $0.stores { store.placeFiles() } }
    }

    package func takeJobs() -> [RunJob] {
        defer { hasNewJobs = false }
        return hasNewJobs ? copies.stores.flatMap { $0.takeJobs() } : []
    }

    package var hasOpenJobs: Bool { copies.stores.contains { $0.hasOpenJobs } }

    package var failure: StoreError? {
        // Only a table with a key reads its files in order to write.
        guard splitFailure == nil, !keyColumns.isEmpty else { return splitFailure }
        for store in copies.stores { if let failure = store.failure { return failure } }
        return nil
    }

    // MARK: Copies

    /// Changes which shards this node has, or where their rows are stored.
    @discardableResult
    package func changeCopies<Value, Failure>(
        _ change: (inout ShardCopies) throws(Failure) -> Value
    )
        throws(Failure) -> Value
    {
        hasNewJobs = true
        // Readers get this capture meanwhile, and don't look at the copies.
        _ = capture()
        defer {
            published.withLock { publish(&$0, version: nil) }
            currentPartitioning.withLock { $0 = copies.partitioning }
        }
        return try change(&copies)
    }

    /// From now on, nodes may have different shards. Seals the table, so that the ledger begins without changes.
    package func distribute() {
        guard copies.ledger == nil else { return }
        seal()
        changeCopies { $0.ledger = ShardLedger() }
    }

    /// Doubles the shards. If it throws, nothing has changed.
    package func split() throws(StoreError) {
        try changeCopies { copies throws(StoreError) in try copies.split() }
        seal()
    }

    /// Publishes what has been restored into the shards.
    package func restored(version: UInt64, ledger: ShardLedger?) {
        hasNewJobs = true
        try? publishing(isSlow: false, version: version) { copies.ledger = ledger }
    }
}

/// A write to a partitioned table, as one node has received it.
package struct ShardedWrite: Sendable {
    /// A shard may have several, in the order of their rows.
    package var pieces: [ShardRows]
    /// The shards with rows that this node didn't get.
    package var missingShards: [Int]
    /// Of all shards together.
    package var rowCount: Int
    package var byteCount: Int
    /// Completes the pieces of the shards that this node is fetching, once it has their rows. Nil unless the write is a merge.
    package var deferredMerge: RowMerge?

    package init(pieces: [ShardRows], missingShards: [Int], rowCount: Int, byteCount: Int) {
        self.pieces = pieces
        self.missingShards = missingShards
        self.rowCount = rowCount
        self.byteCount = byteCount
    }

    /// A write of which every node has all rows.
    package init(_ pieces: [ShardRows], of batches: [ArrowRecordBatch]) {
        self.init(
            pieces: pieces, missingShards: [], rowCount: batches.reduce(0) { $0 + $1.rowCount },
            byteCount: batches.reduce(0) { $0 + $1.byteCount })
    }
}
