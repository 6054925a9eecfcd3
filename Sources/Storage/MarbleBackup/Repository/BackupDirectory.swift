import Foundation
package import MarbleEnvironment

/// The backups of one cluster, which share table files (`docs/formats/backup.md`). All calls block. A caller that adds or
/// removes backups must hold the lock.
package struct BackupDirectory: Sendable {
    package let store: any FileStore
    package let clusterID: String
    /// Distinguishes this location from others of the same cluster; `nil` if an earlier release created it.
    let id: String?

    /// The content of `backups.json`.
    private struct Mark: Codable {
        static let currentVersion = 1

        var version = currentVersion
        var clusterID: String
        var id: String? = UUID().uuidString

        private enum CodingKeys: String, CodingKey {
            case version, id
            case clusterID = "cluster_id"
        }
    }

    private static let markName = "backups.json"
    static let manifestName = "manifest.json"
    static let tablesName = "tables"
    /// The folder with an empty file for each backup that was completed.
    private static let recordsName: String = "complete"
    private static let damagedSuffix = ".damaged"

    private init(_ store: any FileStore, mark: Mark) throws {
        self.store = try store.marked(by: Self.markName)
        clusterID = mark.clusterID
        id = mark.id
    }

    /// Opens a location that contains backups. Throws `notFound` for any other.
    package init(_ store: any FileStore) throws {
        let names = try store.names()
        guard names.contains(Self.markName) else {
            if names.contains(where: { BackupName($0) != nil }) {
                throw Self.unusableMark("is missing", in: store)
            }
            throw BackupError(
                .notFound,
                "\(store.location) has no backups; specify the location that marble backup writes to"
            )
        }
        let text = Data(try store.readAll(Self.markName, byteCountMax: 1 << 20))
        guard let content = try? JSONDecoder().decode(Mark.self, from: text) else {
            throw Self.unusableMark("is corrupt", in: store)
        }
        guard content.version <= Mark.currentVersion else {
            throw BackupError.laterRelease(store.location)
        }
        try self.init(store, mark: content)
    }

    private static func unusableMark(_ flaw: String, in store: any FileStore) -> BackupError {
        BackupError(
            .dataLoss,
            "\(store.location(of: markName)) \(flaw); to recreate it, see \"Repair a backup location\" in docs/operations/backup.md"
        )
    }

    /// Opens the location for the backups of a cluster.
    ///
    /// - Parameter isNewAllowed: whether an empty or missing location is initialized. Otherwise it counts as unavailable.
    /// - Throws: `failedPrecondition` if it contains anything else.
    package init(_ store: any FileStore, clusterID: String, isNewAllowed: Bool = true) throws {
        let names = try store.names()
        if names.contains(Self.markName) {
            try self.init(store)
            guard self.clusterID == clusterID else {
                throw BackupError(
                    .failedPrecondition,
                    "\(store.location) has backups of the cluster \"\(self.clusterID)\", not of \"\(clusterID)\"; use a separate location for each cluster"
                )
            }
            return
        }
        if names.contains(where: { BackupName($0) != nil }) {
            throw Self.unusableMark("is missing", in: store)
        }
        guard names.isEmpty else {
            throw BackupError(
                .failedPrecondition,
                "\(store.location) contains files that are not backups; specify an empty or new location"
            )
        }
        guard isNewAllowed else {
            throw FileSystemError(
                .unavailable, .open, store.location,
                reason:
                    "the location has no backups; mount it, or run marble backup to initialize it"
            )
        }
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
        let mark = Mark(clusterID: clusterID)
        try store.write([UInt8](encoder.encode(mark)), to: Self.markName)
        try self.init(store, mark: mark)
    }

    /// Excludes other processes that add or remove backups.
    package func lock() throws -> any FileLock { try store.lock() }

    // MARK: Backups

    /// The backups that were completed, oldest first, including those whose manifest is now corrupt or missing.
    package func backups() throws -> [StoredBackup] {
        try completeNames().map { try read($0.text) }
    }

    /// The backup with a name, or the newest one. Throws `notFound` if there is none.
    package func backup(named name: String?) throws -> StoredBackup {
        guard let found = try completeNames().last(where: { (name ?? $0.text) == $0.text }) else {
            throw BackupError(
                .notFound,
                name.map {
                    "\(store.location) has no backup \($0); list the backups with marble backup \(store.location) --list"
                } ?? "\(store.location) has no complete backup")
        }
        return try read(found.text)
    }

    /// The backups that are running or were interrupted.
    package func incompleteNames() throws -> [String] { try inventory().incomplete.map(\.text) }

    /// A warning for each of the oldest backups that another program has deleted since the last backup.
    package func pruningWarnings() throws -> [String] {
        try inventory().pruned.map {
            "warning: the old backup \($0.text) was deleted by another program; remove backups with --keep or --remove"
        }
    }

    func completeNames() throws -> [BackupName] { try inventory().complete }

    private func inventory() throws -> BackupInventory {
        // The records are listed first, so that a backup which completes meanwhile doesn't seem lost.
        let records = try store.files(in: Self.recordsName).keys.compactMap(BackupName.init(_:))
        let folders = try store.names().compactMap(BackupName.init(_:))
        return try BackupInventory(records: records, folders: folders) {
            try store.files(in: $0.text)[Self.manifestName] != nil
        }
    }

    /// Writes the completion record of each backup that has a manifest but no record.
    func recordCompleteBackups() throws {
        for name in try inventory().unrecorded {
            try store.write([], to: Self.recordPath(of: name.text))
        }
    }

    private static func recordPath(of name: String) -> String { "\(recordsName)/\(name)" }

    /// Throws only if the whole location is unavailable, so that one unreadable manifest does not block the other backups.
    private func read(_ name: String) throws -> StoredBackup {
        let path = Self.manifestPath(of: name)
        do {
            let manifest = try BackupManifest(
                text: store.readAll(path), path: store.location(of: path))
            return StoredBackup(name: name, content: .success(manifest))
        } catch let error as BackupError {
            return StoredBackup(name: name, content: .failure(error))
        } catch let error as FileSystemError where error.code == .notFound {
            let loss = BackupError(
                .notFound,
                "\(store.location(of: path)) is missing, although the backup was complete; restore another backup with --backup, and remove this one with marble backup \(store.location) --remove \(name)"
            )
            return StoredBackup(name: name, content: .failure(loss))
        } catch let error as FileSystemError
            where ![.unavailable, .tooManyOpenFiles].contains(error.code)
        {
            return StoredBackup(
                name: name, content: .failure(BackupError(.storage, error.message, cause: error)))
        }
    }

    /// Removes backups, and the files that only they reference. The files of an incomplete backup are kept.
    package func remove(_ removed: [StoredBackup]) throws {
        if removed.isEmpty { return }
        let manifests = removed.compactMap(\.manifest)
        let names = Set(manifests.flatMap(\.tables).flatMap(\.files).map(\.name))
        for backup in removed { try removeBackup(named: backup.name) }
        try removeFiles { names.contains($0) }
        try LogArchive(self).removeUnused()
    }

    /// Removes incomplete backups, the records of pruned ones, and the table files that no complete backup references.
    package func removeUnused() throws {
        let found = try inventory()
        for name in found.incomplete { try removeBackup(named: name.text) }
        try store.remove(found.pruned.map { Self.recordPath(of: $0.text) })
        try removeFiles { _ in true }
    }

    private func removeBackup(named name: String) throws {
        // In this order, a crash leaves a whole backup or an incomplete one, but never one that seems lost.
        try store.remove([Self.recordPath(of: name)])
        try store.remove([Self.manifestPath(of: name)])
        try store.removeFolder(name)
    }

    /// Removes table files that no backup references. Removes none while a manifest is unreadable.
    ///
    /// - Parameter isCandidate: whether the file with this name may be removed.
    private func removeFiles(_ isCandidate: (String) -> Bool) throws {
        let manifests = try backups().map(\.manifest)
        guard !manifests.contains(nil) else { return }
        let kept = Set(manifests.compactMap(\.self).flatMap(\.tables).flatMap(\.files).map(\.name))
        let unused = try store.files(in: Self.tablesName).keys.filter { name in
            // A file's `.damaged` marker is removed with it.
            guard let suffix = name.firstRange(of: ".arrow") else { return false }
            let file = String(name[..<suffix.upperBound])
            return isCandidate(file) && !kept.contains(file)
        }
        try store.remove(unused.sorted().map { "\(Self.tablesName)/\($0)" })
    }

    static func manifestPath(of name: String) -> String { "\(name)/\(manifestName)" }

    /// The table files whose checksums a complete or incomplete backup has recorded, by name.
    func knownFiles() throws -> [String: BackupManifest.File] {
        var files: [BackupManifest.File] = []
        for name in try incompleteNames() {
            // Without this list, the files are read again.
            guard let text = try? store.readAll(Self.writtenPath(of: name)),
                let written = try? JSONDecoder().decode(
                    [BackupManifest.File].self, from: Data(text))
            else { continue }
            files += written
        }
        files += try backups().compactMap(\.manifest).flatMap(\.tables).flatMap(\.files)
        return Dictionary(files.map { ($0.name, $0) }) { $1 }
    }

    /// The list of the table files that an incomplete backup has written.
    static func writtenPath(of name: String) -> String { "\(name)/written.json" }

    // MARK: Files

    /// Whether a folder at the top of a location is one that backups or the archive write to.
    static func owns(folder name: String) -> Bool {
        [tablesName, recordsName, LogArchive.folderName].contains(name) || BackupName(name) != nil
    }

    static func path(ofTableFile name: String) -> String { "\(tablesName)/\(name)" }

    /// The marker that makes the next backup copy a corrupt file again.
    static func damagedName(of name: String) -> String { name + damagedSuffix }

    /// Reads a whole file and returns its size and checksum.
    ///
    /// - Parameter take: receives each part of the file with its offset.
    static func checksum(
        of file: any File, _ take: (UnsafeRawBufferPointer, UInt64) throws -> Void = { _, _ in }
    ) throws -> (byteCount: UInt64, checksum: UInt32) {
        let buffer = UnsafeMutableRawBufferPointer.allocate(byteCount: 1 << 20, alignment: 16)
        defer { buffer.deallocate() }
        var (offset, checksum) = (UInt64(0), UInt32(0))
        while true {
            let count = try file.read(into: buffer, at: offset)
            guard count > 0 else { return (offset, checksum) }
            let part = UnsafeRawBufferPointer(rebasing: buffer[..<count])
            checksum = CRC32C.checksum(part, continuing: checksum)
            try take(part, offset)
            offset += UInt64(count)
        }
    }
}

/// A backup that was completed.
package struct StoredBackup: Sendable {
    package let name: String
    /// The manifest, or why it cannot be read.
    package let content: Result<BackupManifest, BackupError>

    /// `nil` if the manifest cannot be read.
    package var manifest: BackupManifest? { try? content.get() }
}

/// A backup's time and log index: `2026-12-23T160306Z-57`.
struct BackupName: Comparable {
    let text: String
    private let time: Substring
    let index: UInt64

    init(time: Date, index: UInt64) {
        let text = time.formatted(.iso8601).replacing(":", with: "")
        self.text = "\(text)-\(index)"
        self.time = text[...]
        self.index = index
    }

    /// `nil` if `text` is not the name of a backup.
    init?(_ text: String) {
        guard let end = text.lastIndex(of: "-"),
            let index = UInt64(text[text.index(after: end)...]),
            text[..<end].wholeMatch(of: /\d{4}-\d\d-\d\dT\d{6}Z/) != nil
        else { return nil }
        self.text = text
        time = text[..<end]
        self.index = index
    }

    static func < (left: BackupName, right: BackupName) -> Bool {
        (left.time, left.index) < (right.time, right.index)
    }
}
