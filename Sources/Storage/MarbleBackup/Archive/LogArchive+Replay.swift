import MarbleDB
import MarbleEnvironment
import MarbleReplication
import NIOCore

extension LogArchive {
    /// Applies archived entries to the backup that was copied into a data directory, and writes a snapshot of the result.
    func replay(
        _ point: RestorePoint, _ manifest: BackupManifest, snapshots: String, tables: String,
        on fileSystem: any FileSystem, progress: (Int) -> Void
    ) throws {
        guard point.index > manifest.index else { return }
        guard try !diverges(from: manifest, segments: segments()) else {
            throw BackupError(
                .dataLoss,
                "the archived log does not continue the backup \(point.backup.name), because the cluster was rolled back after that backup; restore the backup alone, or select another one with --backup"
            )
        }
        let store = try SnapshotStore(fileSystem: fileSystem, directory: snapshots)
        let start = SnapshotStore.Name(index: manifest.index, term: manifest.term)
        let replay = try LogReplay(
            from: store.source(start), index: start.index, tables: tables, fileSystem)
        defer { replay.close() }
        var (index, term) = (manifest.index, manifest.term)
        for segment in point.segments {
            for entry in try entries(of: segment) where entry.index > index {
                guard entry.index <= point.index else { break }
                (index, term) = (entry.index, entry.term)
                progress(entry.payload.readableBytes)
                guard entry.isCommand else { continue }
                do {
                    try replay.apply(
                        RaftEntry(index: index, term: term, kind: .command, payload: entry.payload))
                } catch LogReplay.Failure.unknownCommand {
                    throw BackupError.laterRelease("log entry \(index)")
                } catch LogReplay.Failure.missingParts {
                    throw BackupError(
                        .dataLoss,
                        "the log cannot be replayed from the backup \(point.backup.name): a node of version 0.2.0 omitted a large batch that was being written during that backup; select an earlier one with --backup"
                    )
                }
            }
        }
        guard index == point.index else {
            throw BackupError(
                .dataLoss, "the archived log ends at entry \(index), before entry \(point.index)")
        }
        try store.write(SnapshotStore.Name(index: index, term: term), replay.snapshot())
    }
}
