package import Foundation
import MarbleDB
import MarbleEnvironment
package import MarbleRaft
package import MarbleReplication
import MarbleStore
package import NIOCore

/// Writes one backup into its place: the snapshot, then the tables' files that aren't there yet, and at last the
/// manifest, without which nothing of it counts. All calls block.
package final class BackupWriter: @unchecked Sendable {
    // Unchecked: one thread at a time calls.

    /// The backup's name.
    package let name: String
    /// How many bytes were written that weren't there before.
    package private(set) var newByteCount: UInt64 = 0
    private let store: any FileStore
    private let directory: BackupDirectory
    private let snapshotName: SnapshotStore.Name
    private let snapshot: any FileStoreWriter
    private var manifest: BackupManifest
    /// The tables' files that are there, and marks of damaged ones.
    private var present: [String: UInt64]
    /// Files whose checksums are known.
    private var known: [String: BackupManifest.File]
    private var written: [BackupManifest.File]

    /// After so many files it is noted which ones are there, so that the next try needn't read them.
    private static let notedFileCount = 16

    /// Begins a backup of the state at an entry.
    ///
    /// - Parameters:
    ///   - time: when that entry was made.
    ///   - tables: how many rows each table has.
    ///   - earlier: a try that broke off, whose files needn't be read again.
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
        // What an earlier try has left of the snapshot may have come from another node.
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

    /// Takes the next bytes of the snapshot's file.
    package func append(_ bytes: ByteBuffer) throws {
        try bytes.withUnsafeReadableBytes { bytes in
            try snapshot.append(bytes)
            manifest.snapshot.checksum = CRC32C.checksum(
                bytes, continuing: manifest.snapshot.checksum)
        }
        manifest.snapshot.byteCount += UInt64(bytes.readableBytes)
    }

    /// Makes the snapshot durable, of which all bytes are here, and checks it.
    ///
    /// - Returns: the files that it names and that aren't here yet.
    package func finishSnapshot() throws -> [RaftStateFile] {
        try snapshot.finish()
        newByteCount += manifest.snapshot.byteCount
        let file = try store.open("\(name)/\(manifest.snapshot.name)")
        defer { file.close() }
        let files = try StoredDatabase.files(
            in: SnapshotFileSource(file: file, name: snapshotName))
        guard files.map(\.name) == manifest.tables.map(\.name) else {
            throw BackupError(.dataLoss, "the snapshot has other tables than the node says")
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

    /// Whether a file is here and its checksum known. One that a backup left that broke off is read for that.
    private func isHere(_ file: RaftStateFile) throws -> Bool {
        guard present[file.name] == file.byteCount,
            present[BackupDirectory.damagedName(of: file.name)] == nil
        else { return false }
        if known[file.name]?.byteCount == file.byteCount { return true }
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
            name: file.name, byteCount: file.byteCount, checksum: CRC32C.checksum(mapping.bytes))
    }

    /// Checks a file of which all bytes have come, and writes it. Throws `damaged` if it isn't as it must be.
    package func write(_ received: ReceivedTableFile) throws {
        let file = received.file
        let mapping = try received.checkedBytes()
        let path = BackupDirectory.path(ofTableFile: file.name)
        let writer = try store.create(path)
        try writer.append(mapping.bytes)
        try writer.finish()
        learn(file, mapping)
        newByteCount += file.byteCount
        written += known[file.name].map { [$0] } ?? []
        if written.count.isMultiple(of: Self.notedFileCount) {
            try store.write(
                [UInt8](JSONEncoder().encode(written)), to: BackupDirectory.writtenPath(of: name))
        }
        if present[BackupDirectory.damagedName(of: file.name)] != nil {
            try store.remove([BackupDirectory.damagedName(of: path)])
        }
    }

    /// Writes the manifest: from then on there is the backup. All files have come.
    package func finish() throws -> BackupManifest {
        for position in manifest.tables.indices {
            manifest.tables[position].files = try manifest.tables[position].files.map { file in
                guard let known = known[file.name] else {
                    throw BackupError(.internalError, "the table file \(file.name) hasn't come")
                }
                return known
            }
        }
        try store.write(try manifest.text(), to: BackupDirectory.manifestPath(of: name))
        return manifest
    }
}
