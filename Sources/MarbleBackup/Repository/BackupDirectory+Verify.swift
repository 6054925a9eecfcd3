import MarbleDB
import MarbleEnvironment
import MarbleRaft
import MarbleReplication
import MarbleStore
import NIOCore

/// What was found out of backups by reading them.
package struct BackupVerification: Sendable {
    /// A file that is missing or damaged.
    package struct Flaw: Sendable {
        /// Within the directory.
        package var file: String
        package var reason: String
        /// The tables that have rows in it; empty for a file that concerns all tables of its backup.
        package var tables: [String] = []
        package var backups: [String]
        /// A segment of the log, which only states behind the backups need.
        package var isOfLog = false
    }

    package var flaws: [Flaw] = []
    /// Missing entries of the archived log that follow one of the backups.
    package var gaps: [LogArchive.Gap] = []
    package var fileCount = 0
    package var byteCount: UInt64 = 0
}

extension BackupDirectory {
    /// Reads all files of some backups and compares them with what was written. Then each backup whose files are all right is
    /// opened as a node does it.
    ///
    /// A table's file that isn't right is marked, so that the next backup copies it anew if the cluster still has it.
    ///
    /// - Parameter progress: gets the byte count of each part that was read.
    package func verify(
        _ backups: [StoredBackup], progress: (Int) -> Void
    ) throws -> BackupVerification {
        var verification = BackupVerification()
        /// Each file once, with who names it.
        var files: [String: (file: BackupManifest.File, tables: Set<String>, backups: [String])] =
            [:]
        var whole: [(String, BackupManifest)] = []
        for backup in backups {
            let manifest: BackupManifest
            do {
                manifest = try backup.content.get()
            } catch {
                verification.flaws.append(
                    .init(
                        file: Self.manifestPath(of: backup.name), reason: error.message,
                        backups: [backup.name]))
                continue
            }
            whole.append((backup.name, manifest))
            files["\(backup.name)/\(manifest.snapshot.name)"] = (
                manifest.snapshot, [], [backup.name]
            )
            for table in manifest.tables {
                for file in table.files {
                    let path = Self.path(ofTableFile: file.name)
                    files[path, default: (file, [], [])].tables.insert(table.name)
                    files[path]?.backups.append(backup.name)
                }
            }
        }
        var outlines: [String: TableFileOutline] = [:]
        for (path, named) in files.sorted(by: { $0.key < $1.key }) {
            verification.fileCount += 1
            verification.byteCount += named.file.byteCount
            let reason =
                try named.tables.isEmpty
                ? flaw(of: named.file, at: path) { part, _ in progress(part.count) }
                : flaw(ofTableFile: named.file, at: path, &outlines, progress)
            guard let reason else { continue }
            if !named.tables.isEmpty {
                // Nothing depends on it where nobody may write.
                try? store.write([], to: Self.damagedName(of: path))
            }
            verification.flaws.append(
                .init(
                    file: path, reason: reason, tables: named.tables.sorted(),
                    backups: named.backups))
        }
        try verifyLog(whole.map { ($0.0, $0.1.index) }, &verification, progress)
        let damaged = Set(
            verification.flaws.filter { !$0.isOfLog }.flatMap(\.backups))
        for (name, manifest) in whole where !damaged.contains(name) {
            guard let reason = flaw(opening: manifest, named: name, outlines) else { continue }
            verification.flaws.append(
                .init(file: "\(name)/\(manifest.snapshot.name)", reason: reason, backups: [name]))
        }
        let names = Set(backups.map(\.name))
        verification.gaps = try LogArchive(self).gaps().filter {
            !names.isDisjoint(with: $0.backups)
        }
        return verification
    }

    /// Reads the segments of the log that follow some backups.
    private func verifyLog(
        _ backups: [(name: String, index: RaftIndex)], _ verification: inout BackupVerification,
        _ progress: (Int) -> Void
    ) throws {
        let archive = LogArchive(self)
        for segment in try archive.segments() {
            let needing = backups.filter { $0.index < segment.last }.map(\.name)
            if needing.isEmpty { continue }
            verification.fileCount += 1
            let reason: String
            do {
                let byteCount = try archive.entries(of: segment).reduce(0) {
                    $0 + $1.payload.readableBytes
                }
                verification.byteCount += UInt64(byteCount)
                progress(byteCount)
                continue
            } catch let error as BackupError {
                reason = error.code == .dataLoss ? "isn't as it was written" : error.message
            } catch let error as FileSystemError where error.code == .io {
                reason = "can't be read: \(error.reason)"
            }
            verification.flaws.append(
                .init(
                    file: "\(LogArchive.folderName)/\(segment.name)", reason: reason,
                    backups: needing, isOfLog: true))
        }
    }

    /// Why a table file is damaged; `nil` if it is intact, and then its outline is added.
    private func flaw(
        ofTableFile file: BackupManifest.File, at path: String,
        _ outlines: inout [String: TableFileOutline], _ progress: (Int) -> Void
    ) throws -> String? {
        let received = ReceivedTableFile(RaftStateFile(name: file.name, byteCount: file.byteCount))
        do {
            let reason = try flaw(of: file, at: path) { part, _ in
                try received.append(part)
                progress(part.count)
            }
            if reason == nil { outlines[file.name] = TableFileOutline(try received.checkedBytes()) }
            return reason
        } catch let error as StoreError where error.code == .damaged {
            return "isn't as it was written"
        }
    }

    /// Why a file isn't as it was written; nil if it is.
    ///
    /// - Parameter take: receives each part of the file with its offset.
    private func flaw(
        of file: BackupManifest.File, at path: String,
        _ take: (UnsafeRawBufferPointer, UInt64) throws -> Void
    ) throws -> String? {
        do {
            let stored = try store.open(path)
            defer { stored.close() }
            let byteCount = try stored.byteCount()
            guard byteCount == file.byteCount else {
                return "has \(byteCount) bytes instead of \(file.byteCount)"
            }
            let found = try Self.checksum(of: stored, take)
            return found == (byteCount, file.checksum) ? nil : "isn't as it was written"
        } catch let error as FileSystemError {
            switch error.code {
            case .notFound: return "is missing"
            // The disk can't read it.
            case .io: return "can't be read: \(error.reason)"
            default: throw error
            }
        }
    }

    /// Why a node couldn't start with a backup, or would have other tables; nil if all is well.
    private func flaw(
        opening manifest: BackupManifest, named name: String, _ outlines: [String: TableFileOutline]
    ) -> String? {
        do {
            let file = try store.open("\(name)/\(manifest.snapshot.name)")
            defer { file.close() }
            let source = try SnapshotFileSource(
                file: file, name: SnapshotStore.Name(index: manifest.index, term: manifest.term))
            // A restore copies only the files in the manifest.
            let names = Set(manifest.tables.flatMap(\.files).map(\.name))
            let stored = try StoredDatabase(
                source, index: manifest.index, tables: Self.tablesName,
                OutlineFileSystem(outlines: outlines.filter { names.contains($0.key) }))
            let found = stored.tables.map { "\($0.name) \($0.rowCount)" }.sorted()
            let expected = manifest.tables.map { "\($0.name) \($0.rowCount)" }.sorted()
            return found == expected ? nil : "has other tables or rows than its manifest says"
        } catch {
            return "can't be restored: \(error)"
        }
    }
}
