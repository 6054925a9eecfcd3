package import MarbleArrow
import Synchronization

/// What a commit in parts does to one store: an ordinary table, or a shard. It removes the rows that are replaced or deleted, and
/// takes over the files of the staged rows without copying them.
package struct Adoption: Sendable {
    package let shard: Int
    /// Sealed, with the store's columns.
    package let rows: TableCapture
    /// Disjoint from the keys of `rows`. With `removals`, they are whole rows of the store.
    package let deletedKeys: TableCapture
    /// For a store without a key.
    package let removed: RowRanks?
    /// Nil for a store without a key.
    private let displaced: DisplacedRows?
    /// Nil unless a store without a key loses rows by value.
    private let removals: StagedRemovals?
    private let lookups: KeyLookups?

    package init(
        shard: Int, rows: TableCapture, deletedKeys: TableCapture, removed: RowRanks?,
        displaced: DisplacedRows?, removals: StagedRemovals? = nil, directory: TableDirectory?
    ) {
        self.removals = removals
        (self.shard, self.rows, self.deletedKeys) = (shard, rows, deletedKeys)
        (self.removed, self.displaced, lookups) = (removed, displaced, directory?.lookups)
    }

    private func survivors(in target: TableCapture) throws(StoreError) -> [(
        place: Int, chunk: RowChunk
    )] {
        if let removals {
            return try removals.survivors(in: target, without: deletedKeys, shard: shard)
        }
        return try displaced?.survivors(
            in: target, of: [rows, deletedKeys], shard: shard, noting: lookups)
            ?? removed?.chunks(of: target, keepingRanked: false) ?? []
    }

    /// The staged runs in their own files. Unlike a snapshot, it waits for merges too, because their files are named after the
    /// staging table.
    private func runs(_ patience: FilePatience) throws(StoreError) -> [StoredRows] {
        try rows.runs.filter { rows.liveCount(of: $0) > 0 }.sorted {
            displaced != nil && $0.id < $1.id
        }.map { (run) throws(StoreError) in
            try rows.stored(RunJob.Input(id: run.id, job: run.job), patience)
        }
    }

    /// Does the slow work ahead of the commit, on any thread, and returns the store as the commit would leave it.
    package func prepare(for target: TableCapture) throws(StoreError) -> TableCapture {
        var left: TableCapture = target
        left.replace(try survivors(in: target))
        _ = try runs(.untilFailure)
        return TableCapture(uniting: [left, rows])
    }

    /// The first step, for the store's writer.
    func removeRows(from store: any ShardStore, version: UInt64) throws(StoreError) {
        store.keep(try survivors(in: store.capture()), version: version)
    }

    /// The second step, after the store was sealed.
    func addRows(to store: any ShardStore, schema: ArrowSchema, version: UInt64) throws(StoreError)
    {
        var changes: UnsealedChanges = store.changes
        for run in try runs(.unlimited) {
            let id: UInt64 = changes.nextRunID()
            try store.restore(
                StoredRun(
                    id: id, rowCount: run.chunks.reduce(0) { $0 + $1.liveCount },
                    sealCount: changes.sealCount,
                    parts: [
                        StoredRun.Part(
                            runID: id, files: run.files, liveness: run.chunks.map(\.livenessBytes))
                    ]))
        }
        store.restore(changes)
        // A database without files seals nothing.
        var scan: StoreScan = try rows.unsealed.scanInOrder(schema: schema, isKeyed: false)
        while let batch = try scan.next() { store.upsert(batch, version: version) }
    }

    /// Applies it to an ordinary table, which must have no staged batch.
    package func apply(to store: any ShardStore, schema: ArrowSchema, version: UInt64)
        throws(StoreError)
    {
        try removeRows(from: store, version: version)
        store.seal()
        try addRows(to: store, schema: schema, version: version)
    }
}

extension ShardStore {
    fileprivate func keep(_ survivors: [(place: Int, chunk: RowChunk)], version: UInt64) {
        _ = (self as? AppendTable)?.remove(leaving: survivors, version: version)
        guard let keyed = self as? KeyedTable else { return }
        keyed.unindexRows(missingFrom: survivors)
        keyed.content.withLock { content in
            content.version = version
            content.replace(survivors)
        }
    }
}

extension TableCapture {
    /// Replaces chunks with those that have fewer live rows.
    fileprivate mutating func replace(_ survivors: [(place: Int, chunk: RowChunk)]) {
        for (place, chunk) in survivors {
            rowCount -= (chunks[place]?.liveCount ?? 0) - chunk.liveCount
            chunks[place] = chunk
        }
    }
}
