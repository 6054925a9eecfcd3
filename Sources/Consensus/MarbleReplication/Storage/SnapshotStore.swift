package import MarbleEnvironment
internal import MarbleLog
package import MarbleRaft
package import NIOCore

/// A group's snapshots on disk, one file each: `snapshot-<index>-<term>`. The grammar is in
/// `docs/formats/snapshot-file.md`. All calls block.
package struct SnapshotStore: Sendable {
    package struct Name: Sendable, Equatable {
        package var index: RaftIndex
        package var term: RaftTerm
        package init(index: RaftIndex, term: RaftTerm) {
            self.index = index
            self.term = term
        }

        /// In a request to a peer: whichever is its newest.
        package static let newest = Name(index: 0, term: 0)
        /// In a request to a running peer: a snapshot of the root that it writes after the request.
        package static let fresh = Name(index: 0, term: 1)
    }

    let fileSystem: any FileSystem
    let directory: String

    package init(fileSystem: any FileSystem, directory: String) throws(RaftError) {
        self.fileSystem = fileSystem
        self.directory = directory
        do { try fileSystem.createDirectory(directory) } catch { throw Self.failure(error) }
    }

    /// The newest complete snapshot, whose name is durable when this returns. Files that a crash left
    /// unfinished are removed.
    package func newest() throws(RaftError) -> Name? {
        var best: Name?
        for file in try list() {
            if file.hasSuffix(Self.partSuffix) {
                try remove(file)
            } else if let name = Self.parse(file), name.index > best?.index ?? 0 {
                best = name
            }
        }
        // The process before may have ended between naming a snapshot and making the name durable.
        do { try fileSystem.syncDirectory(directory) } catch { throw Self.failure(error) }
        return best
    }

    /// The newest complete snapshot, for those who only look: nothing is changed, and a node may be running.
    package static func latest(
        in directory: String, _ fileSystem: any FileSystem
    ) throws(RaftError) -> (name: Name, source: SnapshotFileSource)? {
        let found: (Name, any File)?
        do throws(FileSystemError) {
            let names =
                try fileSystem.exists(directory)
                ? try fileSystem.list(directory).compactMap(parse) : []
            found = try names.max { $0.index < $1.index }.map { (name) throws(FileSystemError) in
                (name, try fileSystem.open(FilePaths.join(directory, fileName(name)), .readOnly))
            }
        } catch {
            throw failure(error)
        }
        guard let (name, file) = found else { return nil }
        return (name, try SnapshotFileSource(file: file, name: name))
    }

    /// Writes a capture and makes it durable under its name; then older snapshots go, all but one,
    /// which a member may still be reading.
    ///
    /// - Parameters:
    ///   - members: who belongs to the group by then; nil for those with which it was founded.
    ///   - offered: members are fetching the snapshots at these indices: they stay.
    ///   - pause: called after each of the steps in which the file is synced.
    /// - Returns: the file's bytes.
    @discardableResult
    package func write(
        _ name: Name, _ capture: any RaftSnapshotCapture, members: RaftMembers? = nil,
        keeping offered: [RaftIndex] = [], pause: @escaping () -> Void = {}
    ) throws -> UInt64 {
        let writer = try SnapshotWriter(
            store: self, name: name, members: members?.payload ?? ByteBuffer(), pause: pause)
        do {
            try capture.write { chunk throws in try writer.append(chunk) }
            try writer.finish()
        } catch {
            writer.abandon()
            throw error
        }
        try removeOlder(than: name, keeping: offered)
        return writer.byteCount
    }

    /// Opens a snapshot for restoring; every chunk is checked as it is read.
    package func source(_ name: Name) throws(RaftError) -> SnapshotFileSource {
        try SnapshotFileSource(file: open(name), name: name)
    }

    /// Reads a whole snapshot, and says what the disk has changed in it; nil if nothing, or if it can't be opened.
    package func damage(in name: Name) -> RaftError? {
        // One failed read must not discard an intact snapshot.
        if (try? source(name).verify()) != nil { return nil }
        do {
            try source(name).verify()
            return nil
        } catch {
            return error.damage == nil ? nil : error
        }
    }

    /// Reads the snapshot at an index, or a newer one, from the disk. One that is missing or unreadable counts as damaged.
    package func scrub(covering index: RaftIndex) throws -> (byteCount: Int, damage: String?) {
        // Its replacement needs the directory.
        if try !fileSystem.exists(directory) { try fileSystem.createDirectory(directory) }
        guard let name = try current(), name.index >= index else {
            return (0, "the snapshot at index \(index) is missing from \(directory)")
        }
        let file: any File = try open(name)
        let byteCount: UInt64 = try file.byteCount()
        file.evictFromCache(0..<byteCount)
        defer { file.evictFromCache(0..<byteCount) }
        do throws(RaftError) { try SnapshotFileSource(file: file, name: name).verify() } catch {
            guard error.damage != nil || (error.cause as? FileSystemError)?.code == .io else {
                throw error
            }
            return (Int(clamping: byteCount), error.message)
        }
        return (Int(clamping: byteCount), nil)
    }

    /// A part of a snapshot's file as it is, for shipping. Empty at its end.
    package func read(_ name: Name, at offset: UInt64, byteCountMax: Int) throws(RaftError)
        -> (bytes: ByteBuffer, fileByteCount: UInt64)
    {
        let file = try open(name)
        defer { file.close() }
        do throws(FileSystemError) {
            let total = try file.byteCount()
            guard offset < total else { return (ByteBuffer(), total) }
            let count = Int(min(total - offset, UInt64(byteCountMax)))
            return (try file.readBuffer(count, at: offset), total)
        } catch {
            throw Self.failure(error)
        }
    }

    /// Where a snapshot that comes from a peer gathers; `adopt` puts it in its place.
    package func receive(_ name: Name) throws(RaftError) -> SnapshotReceiver {
        try SnapshotReceiver(store: self, name: name)
    }

    /// Moves a snapshot here from another store on the same disk, and removes all others.
    package func replaceAll(with name: Name, from other: SnapshotStore) throws(RaftError) {
        do throws(FileSystemError) {
            try fileSystem.rename(other.path(Self.fileName(name)), to: path(Self.fileName(name)))
            try fileSystem.syncDirectory(directory)
        } catch {
            throw Self.failure(error)
        }
        try removeAll(but: name)
    }

    /// The indices of the snapshots that are here.
    package func indices() throws(RaftError) -> [RaftIndex] {
        try list().compactMap { Self.parse($0)?.index }
    }

    /// Removes all snapshots but one.
    package func removeAll(but name: Name) throws(RaftError) {
        for old in try list().compactMap(Self.parse) where old != name {
            try remove(Self.fileName(old))
        }
    }

    /// The newest complete snapshot; nothing is changed, so others may be under way.
    package func current() throws(RaftError) -> Name? {
        try list().compactMap(Self.parse).max { $0.index < $1.index }
    }

    /// - Parameter keepsPrevious: false once nobody is offered an older one any more but those at `offered`.
    package func removeOlder(
        than name: Name, keeping offered: [RaftIndex] = [], keepsPrevious: Bool = true
    ) throws(RaftError) {
        let older = try list().compactMap(Self.parse).filter { $0.index < name.index }
        for old in older.sorted(by: { $0.index > $1.index }).dropFirst(keepsPrevious ? 1 : 0)
        where !offered.contains(old.index) {
            try remove(Self.fileName(old))
        }
    }

    // MARK: Checkpoints

    private var checkpointDirectory: String { path("checkpoints") }

    /// Makes a checkpoint durable: as a snapshot without chunks, in a directory from which no peer is served.
    package func write(_ checkpoint: RaftCheckpoint) throws {
        try SnapshotStore(fileSystem: fileSystem, directory: checkpointDirectory)
            .write(checkpoint.name, EmptySnapshot(), members: checkpoint.members)
    }

    /// The newest checkpoint, if it is newer than all snapshots.
    package func newestCheckpoint() throws(RaftError) -> RaftCheckpoint? {
        let exists: Bool
        do { exists = try fileSystem.exists(checkpointDirectory) } catch {
            throw Self.failure(error)
        }
        guard exists else { return nil }
        let checkpoints = try SnapshotStore(fileSystem: fileSystem, directory: checkpointDirectory)
        guard let name = try checkpoints.newest(), name.index > (try current()?.index ?? 0)
        else { return nil }
        let source = try checkpoints.source(name)
        try source.verify()
        return RaftCheckpoint(name: name, members: source.members)
    }

    /// The last entry that a snapshot or a checkpoint stands for; nil if there is neither.
    package func coveredIndex() throws(RaftError) -> RaftIndex? {
        if let checkpoint = try newestCheckpoint() { return checkpoint.name.index }
        return try newest()?.index
    }

    // MARK: Files

    static let partSuffix = ".part"

    package static func fileName(_ name: Name) -> String { "snapshot-\(name.index)-\(name.term)" }

    private static func parse(_ file: String) -> Name? {
        let parts = file.split(separator: "-", omittingEmptySubsequences: false)
        guard parts.count == 3, parts[0] == "snapshot", let index = RaftIndex(parts[1]),
            let term = RaftTerm(parts[2])
        else { return nil }
        return Name(index: index, term: term)
    }

    func path(_ file: String) -> String { FilePaths.join(directory, file) }

    /// Opens a file for writing, even if the directory was removed while the node runs.
    func create(_ path: String) throws(FileSystemError) -> any File {
        do { return try fileSystem.open(path, .create) } catch {
            guard error.code == .notFound else { throw error }
            try fileSystem.createDirectory(directory)
            return try fileSystem.open(path, .create)
        }
    }

    private func list() throws(RaftError) -> [String] {
        do { return try fileSystem.list(directory) } catch { throw Self.failure(error) }
    }

    private func remove(_ file: String) throws(RaftError) {
        do { try fileSystem.remove(path(file)) } catch {
            // A snapshot that is made and one that arrives may both find this one old.
            if error.code != .notFound { throw Self.failure(error) }
        }
    }

    private func open(_ name: Name) throws(RaftError) -> any File {
        do { return try fileSystem.open(path(Self.fileName(name)), .readOnly) } catch {
            throw Self.failure(error)
        }
    }

    static func failure(_ error: FileSystemError) -> RaftError {
        var failure: RaftError = RaftError(.storage, "snapshot: \(error.message)", cause: error)
        if error.isMediaError { failure.damage = .snapshot }
        return failure
    }
}
