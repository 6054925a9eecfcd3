import MarbleDB
package import MarbleEnvironment
import MarbleReplication
import MarbleStore

extension BackupDirectory {
    private static let lockName = "LOCK"
    /// Present on an empty file system.
    private static let ignoredNames: Set<String> = ["lost+found"]

    /// Copies a backup into a data directory, and verifies the checksum of each file.
    ///
    /// - Parameters:
    ///   - dataDirectory: must be empty, missing, or left by an interrupted restore, whose files are reused.
    ///   - point: a later state, which is reached by replaying the archived log.
    ///   - omitted: the table files that are not copied. A replay needs all files.
    ///   - isRepeated: the directory has the result of an earlier restore that no node has used, and which is replaced.
    ///   - complete: adds the node's identity, after the data is durable.
    ///   - progress: receives the byte count of each part that was copied.
    /// - Throws: `failedPrecondition` if the directory has other content; `dataLoss` if a file is corrupt or missing;
    ///   `unimplemented`, before anything is written, if the snapshot has a newer format.
    package func restore(
        _ backup: StoredBackup, to dataDirectory: String,
        on fileSystem: any FileSystem = PosixFileSystem(), upTo point: RestorePoint? = nil,
        omitting omitted: Set<String> = [], isRepeated: Bool = false, complete: () throws -> Void,
        progress: (Int) -> Void
    ) throws {
        let manifest = try backup.content.get()
        try checkVersion(of: manifest, named: backup.name)
        try fileSystem.createDirectory(dataDirectory)
        let mark = FilePaths.join(dataDirectory, StoredDatabase.restoreMarkName)
        let isUnfinished = try fileSystem.exists(mark)
        let found = Set(try fileSystem.list(dataDirectory))
            .subtracting(Self.ignoredNames.union([Self.lockName]))
        guard found.isEmpty || isUnfinished || isRepeated else {
            throw BackupError(
                .failedPrecondition,
                "the data directory \(dataDirectory) is not empty; specify an empty or new directory"
            )
        }
        let lock = try fileSystem.lock(FilePaths.join(dataDirectory, Self.lockName))
        defer { lock.release() }
        try fileSystem.open(mark, .create).close()
        try fileSystem.syncDirectory(dataDirectory)

        let tables = FilePaths.join(dataDirectory, Self.tablesName)
        try fileSystem.createDirectory(tables)
        let files: [BackupManifest.File] = manifest.tables.flatMap(\.files).filter {
            !omitted.contains($0.name)
        }
        for file in files {
            try copy(file, from: Self.tablesName, to: tables, on: fileSystem, of: backup, progress)
        }
        let snapshots = FilePaths.join(dataDirectory, "snapshots")
        try fileSystem.createDirectory(snapshots)
        // A snapshot from an earlier attempt could otherwise count as the newest.
        for other in try fileSystem.list(snapshots) {
            try fileSystem.remove(FilePaths.join(snapshots, other))
        }
        try copy(
            manifest.snapshot, from: backup.name, to: snapshots, on: fileSystem, of: backup,
            progress)
        // Syncing last lets the kernel write the files in the background.
        for file in files {
            try Self.sync(FilePaths.join(tables, file.name), fileSystem)
        }
        try Self.sync(FilePaths.join(snapshots, manifest.snapshot.name), fileSystem)
        try fileSystem.syncDirectory(tables)
        try fileSystem.syncDirectory(snapshots)
        if let point {
            try LogArchive(self).replay(
                point, manifest, snapshots: snapshots, tables: tables, on: fileSystem,
                progress: progress)
        }
        try complete()
        try fileSystem.remove(mark)
        try fileSystem.syncDirectory(dataDirectory)
    }

    private func checkVersion(of manifest: BackupManifest, named name: String) throws(BackupError) {
        do {
            let file: any File = try store.open("\(name)/\(manifest.snapshot.name)")
            defer { file.close() }
            try StoredDatabase.checkVersion(
                of: SnapshotFileSource(
                    file: file, name: SnapshotStore.Name(index: manifest.index, term: manifest.term)
                ))
        } catch let error as DatabaseError where error.code == .unimplemented {
            throw BackupError(
                .unimplemented, "the backup \(name) cannot be restored: \(error.message)",
                cause: error)
        } catch {
            // Copying the snapshot reports that it is missing, corrupt or unreadable.
        }
    }

    private func copy(
        _ file: BackupManifest.File, from source: String, to target: String,
        on fileSystem: any FileSystem, of backup: StoredBackup, _ progress: (Int) -> Void
    ) throws {
        let copy = FilePaths.join(target, file.name)
        let output = try fileSystem.open(copy, .create)
        defer { output.close() }
        if try output.byteCount() == file.byteCount,
            try Self.checksum(of: output) == (file.byteCount, file.checksum)
        {
            return progress(Int(file.byteCount))
        }
        try output.truncate(byteCount: 0)
        let path = "\(source)/\(file.name)"
        let found: (byteCount: UInt64, checksum: UInt32)
        do {
            let input = try store.open(path)
            defer { input.close() }
            guard try input.byteCount() == file.byteCount || source == Self.tablesName else {
                throw damaged(path, "is corrupt", backup)
            }
            found = try Self.checksum(of: input) { part, offset in
                try output.write(part, at: offset)
                progress(part.count)
            }
        } catch let error as FileSystemError where error.code == .notFound {
            throw damaged(path, "is missing", backup)
        }
        if found == (file.byteCount, file.checksum) { return }
        // A later backup may have replaced a damaged table file with a copy that another replica encoded differently.
        guard found.byteCount != file.byteCount,
            (try? TableDirectory.verify(output.map(), name: file.name, byteCount: file.byteCount))
                != nil
        else {
            throw damaged(path, "is corrupt", backup)
        }
    }

    private static func sync(
        _ path: String, _ fileSystem: any FileSystem
    ) throws(FileSystemError) {
        let file = try fileSystem.open(path, .readWrite)
        defer { file.close() }
        try file.sync()
    }

    private func damaged(_ path: String, _ reason: String, _ backup: StoredBackup) -> BackupError {
        BackupError(
            .dataLoss,
            "the backup \(backup.name) cannot be restored: \(store.location(of: path)) \(reason); find an intact backup with marble verify \(store.location), and select it with --backup"
        )
    }
}
