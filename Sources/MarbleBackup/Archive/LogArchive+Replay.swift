import MarbleDB
import MarbleEnvironment
import MarbleRaft
import MarbleReplication
import NIOCore

extension LogArchive {
    /// Applies entries to the state that a backup has left in a data directory, and writes a snapshot of what comes out.
    func replay(
        _ point: RestorePoint, _ manifest: BackupManifest, snapshots: String, tables: String,
        on fileSystem: any FileSystem, progress: (Int) -> Void
    ) throws {
        guard point.index > manifest.index else { return }
        let store = try SnapshotStore(fileSystem: fileSystem, directory: snapshots)
        let database = Database(
            configuration: DatabaseConfiguration(), fileSystem: fileSystem, directory: tables)
        defer { database.close() }
        let start = SnapshotStore.Name(index: manifest.index, term: manifest.term)
        try database.restore(from: store.source(start), index: start.index)
        var (index, term) = (manifest.index, manifest.term)
        for segment in point.segments {
            for entry in try entries(of: segment) where entry.index > index {
                guard entry.index <= point.index else { break }
                (index, term) = (entry.index, entry.term)
                progress(entry.payload.readableBytes)
                guard entry.isCommand else { continue }
                guard database.summary(of: entry.payload) != nil else {
                    throw BackupError(
                        .unimplemented,
                        "entry \(index) of the log was written by a later release; use that release's marble"
                    )
                }
                _ = database.apply([
                    RaftEntry(index: index, term: term, kind: .command, payload: entry.payload)
                ])
            }
        }
        guard index == point.index else {
            throw BackupError(.dataLoss, "the log ends at entry \(index), before \(point.index)")
        }
        try store.write(SnapshotStore.Name(index: index, term: term), database.snapshot())
    }
}
