package import MarbleRaft
package import MarbleReplication
import MarbleStore
package import NIOCore

/// This node's copies of the shards of a distributed database: which it has, and how it gains and loses them. None of that is
/// replicated. Unless stated otherwise, the methods block while entries are being applied.
package struct LocalShards: Sendable {
    /// What this node has, between two entries.
    package struct Inventory: Sendable {
        /// Nil unless the database is distributed.
        package var layout: ShardLayout?
        package var hasTables = false
        /// The shards that are current in all tables.
        package var held: ShardSet = []
        /// Those of which any table has a current or a stale copy.
        package var present: ShardSet = []
        /// Those that were gained since the last snapshot.
        package var unsecured: ShardSet = []
        /// Those that are being fetched.
        package var fetched: ShardSet = []
        /// By shard: the first entry that a stale copy lacks.
        package var staleIndexes: [Int: RaftIndex] = [:]
        /// By shard that is present but not held: the first entry that it may lack. A table without a copy lacks all its writes.
        package var lackedIndexes: [Int: RaftIndex] = [:]
        /// By shard.
        package var sizes: [(rowCount: Int, byteCount: Int)] = []

        /// The shards that a restart may lose. A copy is held shortly before its fetch ends.
        package var volatile: ShardSet { unsecured.union(fetched) }
        package var secured: ShardSet { held.subtracting(volatile) }
    }

    let database: Database
    private var distribution: Distribution { database.storage.distribution }
    private var tables: [Table] {
        database.catalog.current.sortedByID.filter { $0.partitioned != nil }
    }

    package var inventory: Inventory {
        var inventory = database.progress.betweenEntries {
            let state = distribution.current
            var inventory = Inventory(layout: state.layout)
            inventory.unsecured = state.unsecured.union(state.securing)
            inventory.fetched = state.fetched
            database.catalog.copies.complete(&inventory)
            return inventory
        }
        inventory.sizes = database.catalog.shardSizes
        return inventory
    }

    /// To be called before a snapshot begins, which will have the shards that were gained so far. Doesn't block.
    package func beginSecuring() {
        distribution.update { ($0.securing, $0.unsecured) = ($0.securing.union($0.unsecured), []) }
        database.files?.throttle.setUrgent(awaitsSnapshot)
    }

    /// To be called once that snapshot is durable. Doesn't block.
    package func endSecuring() {
        distribution.update { $0.securing = [] }
        database.files?.throttle.setUrgent(false)
    }

    /// Whether a snapshot has yet to make the distribution or a gained shard durable. Doesn't block.
    package var awaitsSnapshot: Bool {
        let state = distribution.current
        return !state.unsecured.isEmpty || !state.securing.isEmpty
    }

    /// Reads the keys that a split of the layout needs, while entries are applied. It ends early once the layout has changed.
    package func prepareSplit(of layout: ShardLayout) {
        for table in tables {
            guard let partitioning = table.partitioning,
                partitioning.shardCount == layout.shardCount
            else { continue }
            table.store.capture().prepareSplit(of: partitioning) { distribution.layout == layout }
        }
    }

    /// Gives up this node's copies. Their files go with the next snapshot, unless a pin or a read has them.
    ///
    /// - Parameter layout: the one that the numbers refer to. After a split, nothing is dropped.
    package func drop(_ shards: ShardSet, of layout: ShardLayout) {
        changeCopies(of: shards) { copies, shard in
            if copies.partitioning.shardCount == layout.shardCount { copies.set(nil, for: shard) }
        }
    }

    private func changeCopies(of shards: ShardSet, _ change: (inout ShardCopies, Int) -> Void) {
        database.progress.betweenEntries {
            let shards = shards.intersection(.all(distribution.layout?.shardCount ?? 0))
            for table in tables {
                database.storage.changeCopies(of: table) { copies in
                    for shard in shards.shards { change(&copies, shard) }
                }
            }
            distribution.noteCopies(in: database.catalog.current)
        }
    }

    // MARK: Sending

    /// Captures a shard for another node. Throws `shardUnavailable` unless this node has it in all tables.
    package func sections(of shard: Int) throws(DatabaseError) -> ShardSections {
        let state: DatabaseCapture = database.progress.betweenEntries {
            database.state.current(at: database.lastApplied)
        }
        try database.storage.checkUndamaged()
        return try ShardSections(ShardSet(shard: shard), of: state)
    }

    // MARK: Fetching

    /// Keeps the files that have come of these shards, so that an interrupted fetch can resume. Doesn't block.
    package func keepFiles(of shards: ShardSet) { database.files?.keep(ofShards: shards) }

    /// Begins, or begins again, to record the writes to a shard, which `install` applies to what is fetched.
    package func beginFetch(of shard: Int) {
        distribution.update { $0.fetched[shard] = true }
        changeCopies(of: ShardSet(shard: shard)) { $0.setRecording(true, for: $1) }
    }

    package func endFetch(of shard: Int) {
        // Tables that were created meanwhile have the shard too, but wouldn't get it in a replay of the log.
        let isHeld = inventory.held[shard]
        distribution.update { state in
            state.fetched[shard] = false
            if isHeld { state.unsecured[shard] = true }
        }
        changeCopies(of: ShardSet(shard: shard)) { $0.setRecording(false, for: $1) }
    }

    /// The files that another node's sections name, and that aren't here.
    package func missingFiles(of shard: Int, in sections: [ByteBuffer]) throws -> [RaftStateFile] {
        guard let files = database.files else { return [] }
        let named = try SnapshotReader.files(in: ChunkSource(sections))
        files.expect(named, ofShard: shard)
        return try named.filter { try !files.directory.has($0.name, byteCount: $0.byteCount) }
    }

    /// Takes over another node's sections, once their files are here and their index has been applied. A table that has
    /// changed too much meanwhile stays without the shard.
    package func install(_ sections: [ByteBuffer], of shard: Int) throws {
        var reader = SnapshotReader(
            configuration: database.configuration, storeConfiguration: StoreConfiguration(),
            files: database.files)
        let catalog = database.catalog.current
        let fetched = try reader.readSections(ChunkSource(sections)) { section in
            guard section.shard == shard, let table = catalog.byID[section.writeID],
                table.writeID == section.writeID, let partitioned = table.partitioned
            else { return nil }
            return database.progress.betweenEntries {
                let copies = partitioned.copies
                guard copies.partitioning.shardCount == section.shardCount, copies[shard] == nil
                else { return nil }
                return (table, copies.makeStore(shard))
            }
        }
        try database.progress.betweenEntries {
            defer { distribution.noteCopies(in: database.catalog.current) }
            for (section, store) in fetched {
                guard let table = database.catalog.withLock({ $0.byID[section.writeID] }),
                    table.writeID == section.writeID,
                    table.partitioning?.shardCount == section.shardCount
                else { continue }
                try database.storage.changeCopies(of: table) { copies throws(StoreError) in
                    _ = try copies.install(store, for: shard, stepCount: section.stepCount)
                }
            }
        }
    }
}

/// Chunks that are in memory.
private final class ChunkSource: RaftSnapshotSource {
    private var chunks: ArraySlice<ByteBuffer>

    init(_ chunks: [ByteBuffer]) { self.chunks = chunks[...] }

    func next() -> ByteBuffer? { chunks.popFirst() }
}
