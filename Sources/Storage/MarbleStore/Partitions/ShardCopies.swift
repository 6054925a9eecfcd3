import MarbleArrow
import Synchronization

/// What one node has of all shards of a partitioned table. Only the table's writer uses it.
package struct ShardCopies {
    package private(set) var partitioning: Partitioning
    /// Nil while every node has every shard.
    package internal(set) var ledger: ShardLedger?
    var copies: [ShardCopy] = []
    private var schema: ArrowSchema
    private var keyColumns: [Int]
    private var configuration: StoreConfiguration

    init(
        schema: ArrowSchema, keyColumns: [Int], partitioning: Partitioning,
        configuration: StoreConfiguration
    ) {
        self.schema = schema
        self.keyColumns = keyColumns
        self.partitioning = partitioning
        self.configuration = configuration
        ledger = configuration.heldShards == nil ? nil : ShardLedger()
        copies = (0..<partitioning.shardCount).map { shard in
            ShardCopy(configuration.heldShards?.contains(shard) == false ? nil : makeStore(shard))
        }
    }

    /// The current rows of a shard; nil if this node doesn't have them.
    package subscript(shard: Int) -> (any ShardStore)? { copies[shard].store }

    var stores: some Sequence<any ShardStore> { copies.lazy.compactMap(\.store) }

    /// Whether this node needs the rows that are written to a shard.
    package func isFollowing(_ shard: Int) -> Bool { copies[shard].isFollowing }

    /// The first write that this node's copy of a shard lacks; nil if the copy is current, or if there is none.
    package func staleIndex(of shard: Int) -> UInt64? { copies[shard].stale?.index }

    /// An empty store for a shard.
    package func makeStore(_ shard: Int) -> any ShardStore {
        let configuration = configuration.ofShard(shard, isKeyed: !keyColumns.isEmpty)
        return keyColumns.isEmpty
            ? AppendTable(schema: schema, configuration: configuration)
            : KeyedTable(schema: schema, keyColumns: keyColumns, configuration: configuration)
    }

    /// See `ShardStore.successor(with:)`.
    func successor(with columns: ColumnHistory) -> ShardCopies {
        var next: ShardCopies = self
        (next.schema, next.keyColumns) = (columns.schema, columns.keyColumns)
        next.configuration.columns = columns
        next.copies = copies.map { $0.successor(with: columns, stepCount: ledger?.stepCount ?? 0) }
        return next
    }

    // MARK: Gaining and losing copies

    /// Replaces a shard's rows with those of a snapshot, or with none.
    package mutating func set(_ store: (any ShardStore)?, for shard: Int) {
        copies[shard] = ShardCopy(store)
    }

    /// Keeps the shards that only an earlier state of the table has. They are stale if the table has changed since.
    ///
    /// - Parameter index: the first entry that the earlier state lacks.
    package mutating func inherit(from earlier: ShardCopies, lacking index: UInt64) {
        guard earlier.partitioning == partitioning else { return }
        var earlier: ShardCopies = earlier
        var isCurrent: Bool = earlier.ledger == ledger
        let version: Int = earlier.configuration.columns?.currentVersion ?? 0
        if let columns = configuration.columns, version < columns.currentVersion {
            guard columns[version].isViewable else { return }
            (earlier, isCurrent) = (earlier.successor(with: columns), false)
        }
        for shard in copies.indices where copies[shard].store == nil {
            copies[shard] = earlier.copies[shard]
            copies[shard].setRecording(from: nil)
            if !isCurrent { copies[shard].missWrite(at: index) }
        }
    }

    /// Begins or ends recording what happens to a shard that this node is about to fetch.
    package mutating func setRecording(_ isOn: Bool, for shard: Int) {
        copies[shard].setRecording(from: isOn ? ledger?.stepCount : nil)
    }

    /// Takes over a shard that another node has captured at a step count. False if this node didn't record all later steps.
    package mutating func install(_ store: any ShardStore, for shard: Int, stepCount: UInt64)
        throws(StoreError) -> Bool
    {
        guard stepCount <= ledger?.stepCount ?? 0 else { return false }
        return try copies[shard].install(store, stepCount: stepCount)
    }

    /// Declares whatever this node has of a shard to be current, even nothing.
    ///
    /// - Parameter index: the log index of that decision. The lost copies may have written other files under the next run IDs,
    ///   and backups may have those, so the IDs continue far beyond them.
    package mutating func adopt(_ shard: Int, at index: UInt64) {
        guard copies[shard].store == nil else { return }
        let store = copies[shard].stale?.store ?? makeStore(shard)
        var changes = store.changes
        changes.lastRunID = max(changes.lastRunID, index << 16)
        store.restore(changes)
        copies[shard] = ShardCopy(store)
    }

    // MARK: Dividing

    /// Fills the empty shards with the rows of an ordinary table.
    package func fill(from source: any TableStore) throws(StoreError) {
        let targets = copies.indices.compactMap { shard in self[shard].map { (shard, $0) } }
        try ShardDivision(schema: schema, keyColumns: keyColumns, partitioning: partitioning)
            .divide(source, among: Dictionary(uniqueKeysWithValues: targets))
    }

    /// Doubles the shards. This node has both halves of each shard that it had. Rows without a hash stay where they are.
    mutating func split() throws(StoreError) {
        let count = partitioning.shardCount
        let doubled = partitioning.doubled
        let division = ShardDivision(schema: schema, keyColumns: keyColumns, partitioning: doubled)
        var halves = [ShardCopy](repeating: ShardCopy(nil), count: 2 * count)
        for shard in 0..<count {
            guard let source = self[shard] else { continue }
            let (low, high) = (
                partitioning.isHashed ? makeStore(shard) : source, makeStore(shard + count)
            )
            if partitioning.isHashed {
                try division.divide(source, among: [shard: low, shard + count: high])
            }
            (halves[shard], halves[shard + count]) = (ShardCopy(low), ShardCopy(high))
        }
        for file in stores.flatMap({ $0.capture().neededFiles }) {
            file.division.withLock { $0 = nil }
        }
        (partitioning, copies) = (doubled, halves)
    }
}

/// The counters of a partitioned table that are the same on all nodes, whichever shards they have.
package struct ShardLedger: Sendable, Equatable {
    /// How many writes, seals and compactions there have been.
    package var stepCount: UInt64
    /// The writes to all shards since the last seal. They decide when the next one is due.
    package var changes: UnsealedChanges

    package init(stepCount: UInt64 = 0, rowCount: Int = 0, byteCount: Int = 0) {
        self.stepCount = stepCount
        changes = UnsealedChanges(rowCount: rowCount, byteCount: byteCount)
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
