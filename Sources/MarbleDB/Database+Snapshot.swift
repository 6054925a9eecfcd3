public import MarbleRaft
public import MarbleReplication
import MarbleStore
import Synchronization

extension Database {
    /// Captures the state as of the last applied entry, sharing memory.
    public func snapshot() throws -> any RaftSnapshotCapture { try capture() }

    func capture() throws -> DatabaseCapture {
        if let unknown = unknownEntry.withLock({ $0 }) { throw unknown }
        if let failure = storage.failure { throw failure }
        storage.placeFiles()
        let (sessions, refusedStreams) = sequencer.state
        let tables = catalog.withLock { $0.sortedByID }
        return DatabaseCapture(
            index: lastApplied,
            tables: tables.map(DatabaseCapture.CapturedTable.init),
            sessions: sessions, refusedStreams: refusedStreams,
            stagedBatch: rows.staged, scanLimit: configuration.scanLimit(columnCount: 0),
            files: namesFiles ? files : nil, layout: shardLayout,
            author: storage.distribution.current.nodeID,
            journals: catalog.withLock { $0.journals }, objects: catalogObjects,
            effective: configuration.effectiveEntriesPath.map { (changeFeed.effectiveEntries, $0) })
    }

    /// Replaces the whole state with a snapshot. Scans in progress continue to read the state that
    /// they captured.
    ///
    /// - Throws: `dataLoss` if the snapshot is corrupt, or any error that the source throws. The
    ///   state is then unchanged.
    public func restore(from snapshot: any RaftSnapshotSource, index: RaftIndex) throws {
        var reader = SnapshotReader(
            configuration: configuration, storeConfiguration: storage.storeConfiguration,
            files: files, nodeID: storage.distribution.current.nodeID)
        try reader.read(snapshot, index: index)
        applying.withLock { _ in take(reader, index: index) }
    }

    private func take(_ reader: SnapshotReader, index: RaftIndex) {
        let inherited = inheritCopies(for: reader.catalog)
        catalog.withLock { $0.replace(with: reader.catalog) }
        storage.distribution.update { state in
            state.layout = reader.layout
            state.unsecured = inherited.isEmpty ? [] : .all(reader.layout?.shardCount ?? 0)
        }
        storage.distribution.noteCopies(in: reader.catalog)
        // Until the node knows which shards it is to fetch.
        if reader.layout != nil, reader.nodeID != 0, lastApplied == 0 {
            files?.keep(ofShards: storage.distribution.current.skipped)
        }
        sequencer.restore(sessions: reader.sessions, refusedStreams: reader.refusedStreams)
        rows.staged = reader.stagedBatch
        setLastApplied(index)
        changeFeed.restart(
            at: index,
            effective: configuration.effectiveEntriesPath.flatMap {
                EffectiveEntries(loading: $0, through: reader.capturedIndex)
            })
        rows.journal.forgetSegments()
        storage.restart()
        for table in inherited { storage.changeCopies(of: table) { _ in } }
    }

    /// Another node's snapshot has none of this node's shards. Returns the tables that have kept earlier copies instead.
    private func inheritCopies(for restored: Catalog) -> [Table] {
        let earlier = catalog.current
        return restored.sortedByID.filter { table in
            guard table.isDistributed, let former = earlier.byID[table.id],
                former.isDistributed,
                (table.evolution?.writeIDs ?? [table.writeID]).contains(former.writeID),
                let copies = former.partitioned?.copies
            else { return false }
            table.partitioned?.changeCopies { $0.inherit(from: copies, lacking: lastApplied + 1) }
            return true
        }
    }
}
