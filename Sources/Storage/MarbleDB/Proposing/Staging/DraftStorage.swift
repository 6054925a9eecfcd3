package import MarbleArrow
import MarbleEnvironment
import MarbleReplication
package import MarbleStore
import Synchronization

/// The memory and the disk that open transactions use on this node, and their limits.
package final class DraftStorage: Sendable {
    /// Counts a complete scratch table as being in memory, for as long as it exists.
    final class Reservation: Sendable {
        private let storage: DraftStorage
        private let byteCount: Int

        fileprivate init(byteCount: Int, in storage: DraftStorage) {
            (self.storage, self.byteCount) = (storage, byteCount)
            storage.reservedByteCount.add(byteCount, ordering: .relaxed)
        }

        deinit { storage.reservedByteCount.subtract(byteCount, ordering: .relaxed) }
    }

    private let catalog: SharedCatalog
    private let features: MemberFeatures
    private let storage: TableStorage
    private let entryByteCountMax: Int
    private let byteCountMax: Atomic<Int>
    private let shardRefreshMin: Atomic<Int>
    private let reservedByteCount: Atomic<Int> = Atomic(0)

    /// Smaller scratch tables always stay in memory, so that a small refresh never waits for the disk.
    private static let spilledByteCountMin: Int = 1 << 20

    init(
        _ configuration: DatabaseConfiguration, catalog: SharedCatalog, features: MemberFeatures,
        storage: TableStorage
    ) {
        (self.catalog, self.features, self.storage) = (catalog, features, storage)
        entryByteCountMax = min(
            (configuration.entryByteCountMax ?? .max) / 3, DatabaseTransaction.byteCountMax)
        byteCountMax = Atomic(configuration.transactionByteCountMax)
        shardRefreshMin = Atomic(configuration.shardRefreshByteCountMin)
    }

    /// Larger changes are committed in parts; nil while a member can't do that.
    package var thresholdByteCount: Int? {
        features.contains(.largeCommits) ? entryByteCountMax : nil
    }

    /// Whether a commit in parts would write a journal of the table in the background.
    func defersJournal(of table: String) -> Bool {
        catalog.hasJournal(table) && features.contains(.deferredJournals)
    }

    /// Estimates the previous values that a write copies into a journal while all other entries wait, unless it is committed
    /// in parts. A few keys can replace or delete many bytes.
    package func previousByteCount(of operation: RowOperation, rowCount: Int, in name: String)
        -> Int
    {
        guard operation != .insert, defersJournal(of: name), let table = try? catalog.find(name),
            table.isKeyed
        else { return 0 }
        let mean: Int = catalog.withLock { $0.journals[name]?.rowByteCount ?? 0 }
        guard mean == 0, rowCount > 1 else { return rowCount * mean }
        return rowCount * table.store.capture().meanRowByteCount
    }

    /// The size of the batches in which large changes are processed.
    package var partByteCount: Int { entryByteCountMax / 4 }

    /// The drafts of a transaction spill at this size.
    package var memoryByteCountMax: Int {
        min(entryByteCountMax * 4, storage.budget.draftByteCountMax)
    }

    private var directory: TableDirectory? { storage.files?.directory }

    /// See `DatabaseConfiguration.shardRefreshByteCountMin`.
    package var shardRefreshByteCountMin: Int {
        get { shardRefreshMin.load(ordering: .relaxed) }
        set { shardRefreshMin.store(newValue, ordering: .relaxed) }
    }

    package func setLimit(byteCount: Int) { byteCountMax.store(byteCount, ordering: .relaxed) }

    /// Throws if a transaction may not change so much.
    ///
    /// - Parameter unstagedMax: the limit without commits in parts.
    package func check(byteCount: Int, unstagedMax: Int = .max) throws(DatabaseError) {
        let setting: Int = byteCountMax.load(ordering: .relaxed)
        guard byteCount > setting || byteCount > unstagedMax && thresholdByteCount == nil else {
            return
        }
        let limit: String =
            byteCount > setting
            ? "\(byteText(setting)); change fewer rows at a time, or raise the setting max_transaction_bytes"
            : "\(byteText(unstagedMax)) until all nodes run this version; commit earlier, or write without a transaction"
        throw DatabaseError(
            .resourceExhausted,
            "the rows that the transaction changes would exceed the limit of \(limit)"
        )
    }

    /// Moves the drafts of a transaction to the disk if they take too much memory, and returns whether it did.
    func spillIfDue(_ drafts: inout [DraftChanges]) throws(DatabaseError) -> Bool {
        guard drafts.reduce(0, { $0 + $1.memoryByteCount }) > memoryByteCountMax else {
            return false
        }
        for position in drafts.indices {
            try spilling(drafts[position].name) { try drafts[position].rows.spill(to: directory) }
            drafts[position].overheadByteCount = 0
        }
        return true
    }

    /// The same for the intermediate rows of a refresh.
    func spillIfDue(_ rows: inout SpillingRows) throws(StoreError) {
        if rows.memoryByteCount > min(2 * entryByteCountMax, storage.budget.scratchByteCountMax) {
            try rows.spill(to: directory)
        }
    }

    func spill(_ rows: inout SpillingRows) throws(StoreError) { try rows.spill(to: directory) }

    /// Reserves the memory of a complete scratch table, or else spills it.
    func retain(_ rows: inout SpillingRows) throws(StoreError) -> Reservation? {
        let byteCount: Int = rows.memoryByteCount
        guard byteCount >= Self.spilledByteCountMin else { return nil }
        guard
            reservedByteCount.load(ordering: .relaxed) + byteCount
                > storage.budget.retainedScratchByteCountMax
        else { return Reservation(byteCount: byteCount, in: self) }
        try rows.spill(to: directory)
        return nil
    }

    /// Keeps a batch on the disk, for a statement that must write it later.
    package func spilled(_ batch: ArrowRecordBatch, of table: String) throws(DatabaseError)
        -> SpillingRows
    {
        var rows: SpillingRows = SpillingRows(schema: batch.schema)
        try spilling(table) {
            try rows.add(batch)
            try rows.spill(to: directory)
        }
        return rows
    }

    /// Copies the shards that a snapshot has on other nodes into a draft.
    func fetchShards(of draft: inout DraftChanges, from snapshot: DatabaseState) async throws {
        let (table, capture) = try snapshot.captured(draft.name)
        let held: [Bool] = capture.shards?.held ?? []
        for shard in held.indices where !held[shard] {
            var request: ScanRequest = ScanRequest(table: table.name)
            request.shards = ShardSelection(ShardSet(shard: shard), of: held.count)
            var rows: SpillingRows = SpillingRows(schema: table.schema)
            try await snapshot.remote?.scan(request) { batch in
                guard batch.rowCount > 0 else { return }
                try spilling(table.name) {
                    try rows.add(batch.with(schema: table.schema))
                    if rows.memoryByteCount > memoryByteCountMax { try rows.spill(to: directory) }
                }
            }
            try spilling(table.name) { try rows.spill(to: directory) }
            draft.rows.include(rows, ofShard: shard)
        }
    }

    private func spilling(_ table: String, _ body: () throws -> Void) throws(DatabaseError) {
        do throws(DatabaseError) { try withTableErrors(table, body) } catch {
            throw error.namingFullDisk(table: table)
        }
    }
}

extension DatabaseError {
    /// The refusal of a large change if this error is that of a full disk.
    func namingFullDisk(table: String) -> DatabaseError {
        guard (cause as? StoreError)?.code == .noSpace else { return self }
        return DatabaseError(
            .resourceExhausted,
            "the changes of table \"\(table)\" don't fit on the disk, and weren't applied; free space, or change fewer rows at a time",
            reason: .diskFull, cause: cause)
    }
}
