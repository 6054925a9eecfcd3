public import MarbleRaft
public import MarbleReplication
import MarbleStore
import Synchronization

extension Database {
    /// Captures the state as of the last applied entry, sharing memory.
    public func snapshot() throws -> any RaftSnapshotCapture { try capture() }

    func capture() throws -> DatabaseCapture {
        if let failure = storage.failure { throw failure }
        storage.placeFiles()
        let (sessions, refusedStreams) = sequencer.state
        let tables = catalog.withLock { $0.sortedByID }
        return DatabaseCapture(
            index: lastApplied,
            tables: tables.map {
                .init(table: $0, rows: $0.store.capture(), changes: $0.store.changes)
            },
            sessions: sessions, refusedStreams: refusedStreams,
            stagedBatch: rows.staged, scanLimit: configuration.scanLimit(columnCount: 0),
            files: membersHave(.stateFiles) ? files : nil)
    }

    /// Replaces the whole state with a snapshot. Scans in progress continue to read the state that
    /// they captured.
    ///
    /// - Throws: `dataLoss` if the snapshot is corrupt, or any error that the source throws. The
    ///   state is then unchanged.
    public func restore(from snapshot: any RaftSnapshotSource, index: RaftIndex) throws {
        var reader = SnapshotReader(
            configuration: configuration, storeConfiguration: storage.storeConfiguration,
            files: files)
        try reader.read(snapshot, index: index)
        applying.withLock { _ in take(reader, index: index) }
    }

    private func take(_ reader: SnapshotReader, index: RaftIndex) {
        catalog.withLock { $0 = reader.catalog }
        sequencer.restore(sessions: reader.sessions, refusedStreams: reader.refusedStreams)
        rows.staged = reader.stagedBatch
        setLastApplied(index)
        changeFeed.restart(at: index)
        storage.restart()
    }
}
