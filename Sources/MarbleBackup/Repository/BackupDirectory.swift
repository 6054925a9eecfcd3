import Foundation
package import MarbleEnvironment

/// A place with the backups of one cluster, which share the tables' files (`docs/formats/backup.md`). All calls block.
/// Whoever changes something holds the lock.
package struct BackupDirectory: Sendable {
    package let store: any FileStore
    /// The cluster whose backups they are.
    package let clusterID: String
    /// Distinguishes this location from others of the same cluster; `nil` if an earlier release created it.
    let id: String?

    /// Marks the place, and says whose it is.
    private struct Mark: Codable {
        var version = 1
        var clusterID: String
        /// Tells the place from others with backups of the same cluster, such as those on disks that take turns.
        var id: String? = UUID().uuidString

        private enum CodingKeys: String, CodingKey {
            case version, id
            case clusterID = "cluster_id"
        }
    }

    private static let markName = "backups.json"
    static let manifestName = "manifest.json"
    static let tablesName = "tables"
    private static let damagedSuffix = ".damaged"

    private init(_ store: any FileStore, mark: Mark) throws {
        self.store = try store.marked(by: Self.markName)
        clusterID = mark.clusterID
        id = mark.id
    }

    /// Opens a place that has backups. Throws `notFound` for another one.
    package init(_ store: any FileStore) throws {
        guard try store.names().contains(Self.markName) else {
            throw BackupError(
                .notFound,
                "\(store.location) has no backups; give the place that marble backup writes to")
        }
        let text = Data(try store.readAll(Self.markName, byteCountMax: 1 << 20))
        guard let content = try? JSONDecoder().decode(Mark.self, from: text) else {
            throw BackupError(
                .dataLoss,
                "\(store.location(of: Self.markName)) is damaged; it should be {\"cluster_id\":\"…\",\"version\":1}, with the ID of the cluster"
            )
        }
        try self.init(store, mark: content)
    }

    /// Opens the place for backups of a cluster.
    ///
    /// - Parameter isNewAllowed: whether it is made of an empty place, or of none. Else that is taken for a place that is away.
    /// - Throws: `failedPrecondition` if it has something else.
    package init(_ store: any FileStore, clusterID: String, isNewAllowed: Bool = true) throws {
        let names = try store.names()
        if names.contains(Self.markName) {
            try self.init(store)
            guard self.clusterID == clusterID else {
                throw BackupError(
                    .failedPrecondition,
                    "\(store.location) has backups of the cluster \"\(self.clusterID)\", not of \"\(clusterID)\"; give each cluster a place of its own"
                )
            }
            return
        }
        guard names.isEmpty else {
            throw BackupError(
                .failedPrecondition,
                "\(store.location) has other files than backups; give an empty place, or one that doesn't exist yet"
            )
        }
        guard isNewAllowed else {
            throw FileSystemError(
                .unavailable, .open, store.location,
                reason:
                    "no backups are there; if they aren't only away for now, run marble backup"
            )
        }
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
        let mark = Mark(clusterID: clusterID)
        try store.write([UInt8](encoder.encode(mark)), to: Self.markName)
        try self.init(store, mark: mark)
    }

    /// Keeps other processes from changing the place until it is released.
    package func lock() throws -> any FileLock { try store.lock() }

    // MARK: Backups

    /// The complete backups, the oldest first.
    package func backups() throws -> [StoredBackup] {
        try names().filter { try isComplete($0) }.map { name in
            let path = Self.manifestPath(of: name)
            do {
                let manifest = try BackupManifest(
                    text: store.readAll(path), path: store.location(of: path))
                return StoredBackup(name: name, content: .success(manifest))
            } catch let error as BackupError {
                return StoredBackup(name: name, content: .failure(error))
            } catch let error as FileSystemError where error.code == .io {
                return StoredBackup(
                    name: name, content: .failure(BackupError(.dataLoss, error.message)))
            }
        }
    }

    /// The backup with a name, or the newest one. Throws `notFound` if there is none.
    package func backup(named name: String?) throws -> StoredBackup {
        let all = try backups()
        guard let found = name == nil ? all.last : all.first(where: { $0.name == name }) else {
            throw BackupError(
                .notFound,
                name.map {
                    "\(store.location) has no backup \($0); marble backup \(store.location) --list shows them"
                } ?? "\(store.location) has no complete backup")
        }
        return found
    }

    /// Removes some backups, and the files that only they named. What one that broke off has copied stays.
    package func remove(_ removed: [StoredBackup]) throws {
        if removed.isEmpty { return }
        let manifests = removed.compactMap { try? $0.content.get() }
        let names = Set(manifests.flatMap(\.tables).flatMap(\.files).map(\.name))
        for backup in removed { try removeBackup(named: backup.name) }
        try removeFiles { names.contains($0) }
        try LogArchive(self).removeUnused()
    }

    /// Removes what no complete backup names: what broke off, and files that only removed ones had.
    package func removeUnused() throws {
        for name in try names() where try !isComplete(name) { try removeBackup(named: name) }
        try removeFiles { _ in true }
    }

    private func removeBackup(named name: String) throws {
        // Without a manifest, the rest counts for nothing.
        try store.remove([Self.manifestPath(of: name)])
        try store.removeFolder(name)
    }

    /// Removes tables' files that no backup names; none while it isn't known what a backup names.
    ///
    /// - Parameter isCandidate: whether a file of this name may go.
    private func removeFiles(_ isCandidate: (String) -> Bool) throws {
        let manifests = try backups().map { try? $0.content.get() }
        guard !manifests.contains(nil) else { return }
        let kept = Set(manifests.compactMap(\.self).flatMap(\.tables).flatMap(\.files).map(\.name))
        let unused = try store.files(in: Self.tablesName).keys.filter { name in
            // The mark of a damaged file belongs to it.
            guard let suffix = name.firstRange(of: ".arrow") else { return false }
            let file = String(name[..<suffix.upperBound])
            return isCandidate(file) && !kept.contains(file)
        }
        try store.remove(unused.sorted().map { "\(Self.tablesName)/\($0)" })
    }

    static func manifestPath(of name: String) -> String { "\(name)/\(manifestName)" }

    /// Files whose checksums are known, by their names: of all backups, and of those that broke off.
    func knownFiles() throws -> [String: BackupManifest.File] {
        var files: [BackupManifest.File] = []
        for name in try names() where try !isComplete(name) {
            // It only spares reading them.
            guard let text = try? store.readAll(Self.writtenPath(of: name)),
                let written = try? JSONDecoder().decode(
                    [BackupManifest.File].self, from: Data(text))
            else { continue }
            files += written
        }
        for backup in try backups() {
            guard let manifest = try? backup.content.get() else { continue }
            files += manifest.tables.flatMap(\.files)
        }
        return Dictionary(files.map { ($0.name, $0) }) { $1 }
    }

    /// Where a backup that isn't complete notes the tables' files that it has written.
    static func writtenPath(of name: String) -> String { "\(name)/written.json" }

    private func isComplete(_ name: String) throws(FileSystemError) -> Bool {
        try store.files(in: name)[Self.manifestName] != nil
    }

    /// Names of backups, complete or not, the oldest first.
    private func names() throws(FileSystemError) -> [String] {
        try store.names().compactMap(BackupName.init(_:)).sorted().map(\.text)
    }

    // MARK: Files

    static func path(ofTableFile name: String) -> String { "\(tablesName)/\(name)" }

    /// The empty file that has the next backup copy a damaged one anew.
    static func damagedName(of name: String) -> String { name + damagedSuffix }

    /// The checksum of a file, read from its beginning to its end.
    ///
    /// - Parameter take: gets each part of the file.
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

/// A backup in its directory.
package struct StoredBackup: Sendable {
    package let name: String
    /// Its manifest, or why that can't be read.
    package let content: Result<BackupManifest, BackupError>
}

/// Says when a backup was made, and of which entry: `2026-12-23T160306Z-57`.
struct BackupName: Comparable {
    let text: String
    private let time: Substring
    private let index: UInt64

    init(time: Date, index: UInt64) {
        let text = time.formatted(.iso8601).replacing(":", with: "")
        self.text = "\(text)-\(index)"
        self.time = text[...]
        self.index = index
    }

    /// nil for what isn't the name of a backup.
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
