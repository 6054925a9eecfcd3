import MarbleDB
import MarbleEnvironment
import MarbleReplication
import MarbleStore
import NIOCore

/// The result of verifying backups.
package struct BackupVerification: Sendable {
    /// A file that is missing or corrupt.
    package struct Flaw: Sendable {
        /// The path within the location.
        package var file: String
        package var reason: String
        /// The tables that have rows in it; empty for a file that concerns all tables of its backup.
        package var tables: [String] = []
        package var backups: [String]
        /// Whether it belongs to the archived log, which only point-in-time recovery needs.
        package var isOfLog = false
    }

    package var flaws: [Flaw] = []
    /// Missing entries of the archived log that follow one of the backups.
    package var gaps: [LogArchive.Gap] = []
    /// Backups that the archived log does not continue, because the cluster was rolled back.
    package var diverged: [String] = []
    /// Corrupt table files that could not be marked, so the next backup would reuse them.
    package var unmarked: [String] = []
    package var fileCount = 0
    package var byteCount: UInt64 = 0
}

extension BackupDirectory {
    private static let corrupt = "is corrupt"
    private static let missing = "is missing"

    /// Why a manifest or the archive's range cannot be used.
    private static func reason(for error: BackupError) -> String {
        switch error.code {
        case .dataLoss: corrupt
        case .notFound: missing
        default: "cannot be read: \(error.message)"
        }
    }

    /// Verifies the checksums of all files of some backups, and opens each intact backup as a node would.
    ///
    /// A corrupt table file is marked, so that the next backup copies it again if the cluster still has it.
    ///
    /// - Parameter progress: receives the byte count of each part that was read.
    package func verify(
        _ backups: [StoredBackup], progress: (Int) -> Void
    ) throws -> BackupVerification {
        var verification = BackupVerification()
        // Each file once, with the tables and backups that reference it.
        var files: [String: (file: BackupManifest.File, tables: Set<String>, backups: [String])] =
            [:]
        var whole: [(String, BackupManifest)] = []
        for backup in backups {
            let manifest: BackupManifest
            do {
                manifest = try backup.content.get()
            } catch {
                let reason = Self.reason(for: error)
                verification.fileCount += 1
                verification.flaws.append(
                    .init(
                        file: Self.manifestPath(of: backup.name), reason: reason,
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
                    // The latest manifest describes the present copy, if the file was ever replaced.
                    files[path]?.file = file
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
            if !named.tables.isEmpty, reason != Self.missing,
                (try? store.write([], to: Self.damagedName(of: path))) == nil
            {
                verification.unmarked.append(path)
            }
            verification.flaws.append(
                .init(
                    file: path, reason: reason, tables: named.tables.sorted(),
                    backups: named.backups))
        }
        try verifyLog(whole, &verification, progress)
        let damaged = Set(
            verification.flaws.filter { !$0.isOfLog }.flatMap(\.backups))
        for (name, manifest) in whole where !damaged.contains(name) {
            guard let reason = try flaw(opening: manifest, named: name, outlines) else { continue }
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
        _ backups: [(name: String, manifest: BackupManifest)],
        _ verification: inout BackupVerification,
        _ progress: (Int) -> Void
    ) throws {
        do {
            _ = try ArchivedRange.read(from: store)
        } catch let error as BackupError {
            verification.fileCount += 1
            verification.flaws.append(
                .init(
                    file: ArchivedRange.fileName, reason: Self.reason(for: error),
                    backups: backups.map(\.name), isOfLog: true))
        }
        let archive = LogArchive(self)
        let segments = try archive.segments()
        verification.diverged = try backups.filter {
            try archive.diverges(from: $0.manifest, segments: segments)
        }.map(\.name)
        for segment in segments {
            let needing = backups.filter { $0.manifest.index < segment.last }.map(\.name)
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
            } catch is BackupError {
                reason = Self.corrupt
            } catch let error as FileSystemError where error.code == .io {
                reason = "cannot be read: \(error.reason)"
            }
            verification.flaws.append(
                .init(
                    file: "\(LogArchive.folderName)/\(segment.name)", reason: reason,
                    backups: needing, isOfLog: true))
        }
    }

    /// Why a table file is unusable; `nil` if it is intact, and then its outline is added.
    private func flaw(
        ofTableFile file: BackupManifest.File, at path: String,
        _ outlines: inout [String: TableFileOutline], _ progress: (Int) -> Void
    ) throws -> String? {
        let received = ReceivedTableFile(RaftStateFile(name: file.name, byteCount: file.byteCount))
        do {
            var copy: FileMapping?
            let reason = try flaw(of: file, at: path) { part, _ in
                try received.append(part)
                progress(part.count)
            } isOtherCopy: { stored in
                _ = try Self.checksum(of: stored) { part, _ in try received.append(part) }
                copy = try? received.checkedBytes()
                return copy != nil
            }
            if reason == nil {
                outlines[file.name] = TableFileOutline(try copy ?? received.checkedBytes())
            }
            return reason
        } catch let error as StoreError where error.code == .damaged {
            return Self.corrupt
        }
    }

    /// Why a file is unusable; `nil` if it is intact.
    ///
    /// - Parameters:
    ///   - take: receives each part of the file with its offset.
    ///   - isOtherCopy: whether a file of another size is an intact copy that a replica encoded differently. A later backup may
    ///     have stored it in place of a damaged one.
    private func flaw(
        of file: BackupManifest.File, at path: String,
        _ take: (UnsafeRawBufferPointer, UInt64) throws -> Void,
        isOtherCopy: (any File) throws -> Bool = { _ in false }
    ) throws -> String? {
        do {
            let stored = try store.open(path)
            defer { stored.close() }
            let byteCount = try stored.byteCount()
            guard byteCount == file.byteCount else {
                return try isOtherCopy(stored)
                    ? nil : "has \(byteCount) bytes instead of \(file.byteCount)"
            }
            let found = try Self.checksum(of: stored, take)
            return found == (byteCount, file.checksum) ? nil : Self.corrupt
        } catch let error as FileSystemError {
            switch error.code {
            case .notFound: return Self.missing
            case .io: return "cannot be read: \(error.reason)"
            default: throw error
            }
        }
    }

    /// Why a node could not start from a backup, or would have other tables than its manifest; `nil` if the backup is intact.
    private func flaw(
        opening manifest: BackupManifest, named name: String, _ outlines: [String: TableFileOutline]
    ) throws -> String? {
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
            return found == expected
                ? nil : "does not match the tables and row counts of its manifest"
        } catch let error as FileSystemError where error.code == .unavailable {
            throw error
        } catch {
            return "cannot be restored: \(error)"
        }
    }
}
