package import Foundation
import MarbleDB
import MarbleEnvironment
package import MarbleRaft
package import MarbleReplication
import MarbleStore
package import NIOCore

/// Writes one backup: the snapshot, then the table files that the location lacks, and finally the manifest, which commits the
/// backup. All calls block.
package final class BackupWriter: @unchecked Sendable {
    // Unchecked: only one thread at a time uses it.

    package let name: String
    /// The bytes that the location did not have yet.
    package private(set) var newByteCount: UInt64 = 0
    private let store: any FileStore
    private let directory: BackupDirectory
    private let snapshotName: SnapshotStore.Name
    private let snapshot: any FileStoreWriter
    private var manifest: BackupManifest
    /// The sizes of the table files and `.damaged` markers in the location when the backup began.
    private let present: [String: UInt64]
    /// Files whose checksums are known.
    private var known: [String: BackupManifest.File]
    private var written: [BackupManifest.File]

    /// `written.json` is updated after this many files, so that a retry does not have to read them.
    private static let notedFileCount = 16

    /// Begins a backup of the state at a log index.
    ///
    /// - Parameters:
    ///   - time: when the snapshot was pinned.
    ///   - tables: the row count of each table.
    ///   - earlier: a failed attempt, whose files are not read again.
    package init(
        in directory: BackupDirectory, index: RaftIndex, term: RaftTerm, time: Date,
        tables: [(name: String, rowCount: Int)], after earlier: BackupWriter? = nil
    ) throws {
        self.directory = directory
        store = directory.store
        name = BackupName(time: time, index: index).text
        known = try earlier?.known ?? directory.knownFiles()
        written = earlier?.written ?? []
        present = try store.files(in: BackupDirectory.tablesName)
        // The snapshot of an earlier attempt may be from another node.
        try store.removeFolder(name)
        snapshotName = SnapshotStore.Name(index: index, term: term)
        let fileName = SnapshotStore.fileName(snapshotName)
        snapshot = try store.create("\(name)/\(fileName)")
        manifest = BackupManifest(
            clusterID: directory.clusterID, index: index, term: term, time: time,
            snapshot: BackupManifest.File(name: fileName, byteCount: 0, checksum: 0),
            tables: tables.map {
                BackupManifest.Table(name: $0.name, rowCount: $0.rowCount, files: [])
            })
    }

    /// Appends to the snapshot file.
    package func append(_ bytes: ByteBuffer) throws {
        try bytes.withUnsafeReadableBytes { bytes in
            try snapshot.append(bytes)
            manifest.snapshot.checksum = CRC32C.checksum(
                bytes, continuing: manifest.snapshot.checksum)
        }
        manifest.snapshot.byteCount += UInt64(bytes.readableBytes)
    }

    /// Makes the snapshot file durable, and checks it.
    ///
    /// - Returns: the table files that it references and that the location lacks.
    package func finishSnapshot() throws -> [RaftStateFile] {
        try snapshot.finish()
        newByteCount += manifest.snapshot.byteCount
        let file = try store.open("\(name)/\(manifest.snapshot.name)")
        defer { file.close() }
        let files = try StoredDatabase.files(
            in: SnapshotFileSource(file: file, name: snapshotName))
        guard files.map(\.name) == manifest.tables.map(\.name) else {
            throw BackupError(
                .dataLoss,
                "the snapshot does not contain the tables that the node listed; run the command again"
            )
        }
        var missing: [RaftStateFile] = []
        for (position, table) in files.enumerated() {
            var names: Set<String> = []
            for file in table.files where names.insert(file.name).inserted {
                manifest.tables[position].files.append(
                    BackupManifest.File(name: file.name, byteCount: file.byteCount, checksum: 0))
                if try !isHere(file) { missing.append(file) }
            }
        }
        return missing
    }

    /// Whether a file can be reused. It is read only if no backup has recorded its checksum. Its size may differ from
    /// the node's copy, if it came from a replica that encoded it differently.
    private func isHere(_ file: RaftStateFile) throws -> Bool {
        guard let byteCount = present[file.name],
            present[BackupDirectory.damagedName(of: file.name)] == nil
        else { return false }
        if known[file.name]?.byteCount == byteCount { return true }
        let stored = try store.open(BackupDirectory.path(ofTableFile: file.name))
        defer { stored.close() }
        do {
            let mapping = try stored.map()
            try TableDirectory.verify(mapping, name: file.name, byteCount: file.byteCount)
            learn(file, mapping)
            return true
        } catch let error as StoreError where error.code == .damaged {
            return false
        } catch let error as FileSystemError where error.code == .io {
            return false
        }
    }

    private func learn(_ file: RaftStateFile, _ mapping: FileMapping) {
        known[file.name] = BackupManifest.File(
            name: file.name, byteCount: UInt64(mapping.bytes.count),
            checksum: CRC32C.checksum(mapping.bytes))
    }

    /// Checks and writes a completely received file. Throws `damaged` if it is corrupt.
    package func write(_ received: ReceivedTableFile) throws {
        let file = received.file
        let mapping = try received.checkedBytes()
        let path = BackupDirectory.path(ofTableFile: file.name)
        let writer = try store.create(path)
        try writer.append(mapping.bytes)
        try writer.finish()
        learn(file, mapping)
        newByteCount += UInt64(mapping.bytes.count)
        written += known[file.name].map { [$0] } ?? []
        if written.count.isMultiple(of: Self.notedFileCount) {
            try store.write(
                [UInt8](JSONEncoder().encode(written)), to: BackupDirectory.writtenPath(of: name))
        }
        if present[BackupDirectory.damagedName(of: file.name)] != nil {
            try store.remove([BackupDirectory.damagedName(of: path)])
        }
    }

    /// Commits the backup by writing its manifest, after all files were written, and then records its completion.
    package func finish() throws -> BackupManifest {
        for position in manifest.tables.indices {
            manifest.tables[position].files = try manifest.tables[position].files.map { file in
                guard let known = known[file.name] else {
                    throw BackupError(
                        .internalError, "the table file \(file.name) was not received")
                }
                return known
            }
        }
        try checkStored([manifest.snapshot], in: name)
        try checkStored(manifest.tables.flatMap(\.files), in: BackupDirectory.tablesName)
        try store.write(try manifest.text(), to: BackupDirectory.manifestPath(of: name))
        try directory.recordCompleteBackups()
        return manifest
    }

    /// A lifecycle rule or another program may have removed a file during the backup.
    private func checkStored(_ files: [BackupManifest.File], in folder: String) throws {
        let stored = try store.files(in: folder)
        guard let lost = files.first(where: { stored[$0.name] != $0.byteCount }) else { return }
        throw BackupError(
            .dataLoss,
            "\(store.location(of: "\(folder)/\(lost.name)")) was removed or truncated during the backup; check that nothing else deletes files in this location, and run the command again"
        )
    }
}
