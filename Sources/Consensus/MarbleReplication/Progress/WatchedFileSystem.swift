package import MarbleEnvironment

/// A file system whose operations a `DiskWatch` observes.
package struct WatchedFileSystem: FileSystem {
    package let watch: DiskWatch = DiskWatch()
    private let base: any FileSystem
    private let logPrefix: String
    private let writes: WatchedWrites

    /// The log's open files are exempt, so that small writes cost no more. Its drivers and its thread observe them.
    package init(_ base: any FileSystem, dataDirectory: String) {
        (self.base, logPrefix) = (base, OpenedNode.logDirectory(dataDirectory) + "/")
        writes = WatchedWrites(
            watch: watch,
            prefixes: ["tables", "snapshots", "shards"].map { FilePaths.join(dataDirectory, $0) })
    }

    package func open(_ path: String, _ mode: FileOpenMode) throws(FileSystemError) -> any File {
        let file: any File =
            mode == .create
            ? try writes.run { () throws(FileSystemError) in try base.open(path, mode) }
            : try watch.run { () throws(FileSystemError) in try base.open(path, mode) }
        return mode != .readOnly && path.hasPrefix(logPrefix)
            ? file : WatchedFile(file, writes: writes)
    }

    package func list(_ directory: String) throws(FileSystemError) -> [String] {
        try watch.run { () throws(FileSystemError) in try base.list(directory) }
    }

    package func createDirectory(_ path: String) throws(FileSystemError) {
        try writes.run { () throws(FileSystemError) in try base.createDirectory(path) }
    }

    package func rename(_ path: String, to target: String) throws(FileSystemError) {
        try writes.run { () throws(FileSystemError) in try base.rename(path, to: target) }
    }

    package func remove(_ path: String) throws(FileSystemError) {
        try watch.run { () throws(FileSystemError) in try base.remove(path) }
    }

    package func exists(_ path: String) throws(FileSystemError) -> Bool {
        try watch.run { () throws(FileSystemError) in try base.exists(path) }
    }

    package func syncDirectory(_ path: String) throws(FileSystemError) {
        try writes.run { () throws(FileSystemError) in try base.syncDirectory(path) }
    }

    package func lock(_ path: String) throws(FileSystemError) -> any FileLock {
        try watch.run { () throws(FileSystemError) in try base.lock(path) }
    }

    package func freeByteCount(at path: String) throws(FileSystemError) -> UInt64 {
        try watch.run { () throws(FileSystemError) in try base.freeByteCount(at: path) }
    }
}

/// Reports the failed writes of the files without which a node keeps no copy.
private struct WatchedWrites: Sendable {
    let watch: DiskWatch
    let prefixes: [String]

    func run<Value>(_ write: () throws(FileSystemError) -> Value) throws(FileSystemError) -> Value {
        do throws(FileSystemError) { return try watch.run(write) } catch {
            // A full disk has its own detection.
            if [.io, .permission, .notDirectory].contains(error.code),
                prefixes.contains(where: { error.path.hasPrefix($0) })
            {
                watch.noteFailedWrite()
            }
            throw error
        }
    }
}

private final class WatchedFile: File {
    private let base: any File
    private let writes: WatchedWrites

    init(_ base: any File, writes: WatchedWrites) { (self.base, self.writes) = (base, writes) }

    private var watch: DiskWatch { writes.watch }

    var path: String { base.path }

    func read(into buffer: UnsafeMutableRawBufferPointer, at offset: UInt64) throws(FileSystemError)
        -> Int
    {
        try watch.run { () throws(FileSystemError) in try base.read(into: buffer, at: offset) }
    }

    func write(_ buffer: UnsafeRawBufferPointer, at offset: UInt64) throws(FileSystemError) {
        try writes.run { () throws(FileSystemError) in try base.write(buffer, at: offset) }
    }

    func preallocate(byteCount: UInt64) throws(FileSystemError) {
        try writes.run { () throws(FileSystemError) in try base.preallocate(byteCount: byteCount) }
    }

    func truncate(byteCount: UInt64) throws(FileSystemError) {
        try writes.run { () throws(FileSystemError) in try base.truncate(byteCount: byteCount) }
    }

    func sync() throws(FileSystemError) {
        try writes.run { () throws(FileSystemError) in try base.sync() }
    }

    func byteCount() throws(FileSystemError) -> UInt64 {
        try watch.run { () throws(FileSystemError) in try base.byteCount() }
    }

    func map() throws(FileSystemError) -> FileMapping {
        try watch.run { () throws(FileSystemError) in try base.map() }
    }

    func evictFromCache(_ range: Range<UInt64>) { base.evictFromCache(range) }

    func shrinkIfUnlinked(by byteCount: UInt64) -> Bool { base.shrinkIfUnlinked(by: byteCount) }

    func close() { base.close() }
}
