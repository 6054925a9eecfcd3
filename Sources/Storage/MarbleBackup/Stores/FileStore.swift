package import MarbleEnvironment

/// A directory or object store with write-once files. Paths are `NAME` or `FOLDER/NAME`. All calls block.
package protocol FileStore: Sendable {
    /// The path or URL, for messages.
    var location: String { get }

    /// The names of the files and folders at the top level, sorted. Empty if the location does not exist.
    func names() throws(FileSystemError) -> [String]

    /// The files of a folder, with their sizes. Empty if the folder does not exist.
    func files(in folder: String) throws(FileSystemError) -> [String: UInt64]

    /// Opens a file for reading.
    func open(_ path: String) throws(FileSystemError) -> any File

    /// Begins a file. Finishing it durably replaces any file with the same path.
    func create(_ path: String) throws(FileSystemError) -> any FileStoreWriter

    /// Durably removes files, and ignores those that do not exist.
    func remove(_ paths: [String]) throws(FileSystemError)

    /// Removes a folder with its files.
    func removeFolder(_ name: String) throws(FileSystemError)

    /// Acquires the location's exclusive lock, or throws `locked`.
    func lock() throws(FileSystemError) -> any FileLock

    /// The same store, identified by a top-level file that never changes. While that file is missing or different, all calls
    /// throw `unavailable`, and none recreates the location.
    func marked(by name: String) throws(FileSystemError) -> any FileStore
}

/// The file at the top of an encrypted store.
enum EncryptionMark {
    static let fileName = "encryption.json"
}

/// A file that is being written.
package protocol FileStoreWriter: AnyObject {
    func append(_ bytes: UnsafeRawBufferPointer) throws(FileSystemError)

    /// Commits the file. After an error, it is discarded.
    func finish() throws(FileSystemError)

    /// Discards the file, as deinitializing the writer does.
    func abandon()
}

extension FileStore {
    /// For stores that cannot be unmounted or replaced.
    package func marked(by name: String) throws(FileSystemError) -> any FileStore { self }

    package func write(_ bytes: [UInt8], to path: String) throws(FileSystemError) {
        let writer = try create(path)
        try bytes.withUnsafeBufferPointer { (bytes) throws(FileSystemError) in
            try writer.append(UnsafeRawBufferPointer(bytes))
        }
        try writer.finish()
    }

    /// Reads a whole file.
    /// - Parameter byteCountMax: a longer file is refused (`.tooLarge`) before anything is allocated.
    package func readAll(
        _ path: String, byteCountMax: Int = 1 << 30
    ) throws(FileSystemError) -> [UInt8] {
        let file = try open(path)
        defer { file.close() }
        return try file.readAll(byteCountMax: byteCountMax)
    }

    /// A file's full path or URL, for messages.
    package func location(of path: String) -> String { FilePaths.join(location, path) }
}
