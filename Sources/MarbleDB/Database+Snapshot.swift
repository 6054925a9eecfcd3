public import MarbleRaft
public import MarbleReplication
import MarbleStore
import Synchronization

extension Database {
    /// Captures the state as of the last applied entry, sharing memory.
    public func snapshot() throws -> any RaftSnapshotCapture { try capture() }

    func capture() throws -> DatabaseCapture {
        if let failure = storageFailure.withLock({ $0 }) { throw failure }
        placeFiles()
        let tables = catalog.withLock { $0.sortedByID }
        return DatabaseCapture(
            index: lastApplied,
            tables: tables.map {
                .init(table: $0, rows: $0.store.capture(), changes: $0.store.changes)
            },
            sessions: sessions.withLock { $0 }, refusedStreams: refusedStreams.withLock { $0 },
            stagedBatch: stagedBatch.withLock { $0 }, scanLimit: scanLimit(columnCount: 0),
            files: membersHave(.stateFiles) ? files : nil)
    }

    /// Replaces the whole state with a snapshot. Scans in progress continue to read the state that
    /// they captured.
    ///
    /// - Throws: `dataLoss` if the snapshot is corrupt, or any error that the source throws. The
    ///   state is then unchanged.
    public func restore(from snapshot: any RaftSnapshotSource, index: RaftIndex) throws {
        var reader = SnapshotReader(
            configuration: configuration, storeConfiguration: storeConfiguration, files: files)
        try reader.read(snapshot, index: index)
        applying.withLock { _ in take(reader, index: index) }
    }

    private func take(_ reader: SnapshotReader, index: RaftIndex) {
        let (restoredCatalog, restoredSessions) = (reader.catalog, reader.sessions)
        catalog.withLock { $0 = restoredCatalog }
        sessions.withLock { $0 = restoredSessions }
        let (restoredStreams, restoredBatch) = (reader.refusedStreams, reader.stagedBatch)
        refusedStreams.withLock { $0 = restoredStreams }
        stagedBatch.withLock { $0 = restoredBatch }
        setLastApplied(index)
        changeFeed.restart(at: index)
        tablesWithJobs.withLock { $0 = [:] }
        storageFailure.withLock { $0 = nil }
        let tables = restoredCatalog.sortedByID
        unsealedByteCount.withLock { sum in
            sum = tables.reduce(0) { $0 + $1.store.changes.memoryByteCount }
        }
        for table in tables { handOverJobs(of: table) }
        files?.expect(nil)
    }
}
