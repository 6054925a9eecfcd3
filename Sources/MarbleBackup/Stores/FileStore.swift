package import MarbleEnvironment

/// A place for whole files that are written once and then read, such as backups: a directory, or what holds objects by
/// their names. Paths are `NAME` or `FOLDER/NAME`. All calls block.
package protocol FileStore: Sendable {
    /// What people call it: a path or an address.
    var location: String { get }

    /// The names of the files and folders at the top, sorted. None if the place isn't there yet.
    func names() throws(FileSystemError) -> [String]

    /// The files of a folder, with their sizes. None if there is no such folder.
    func files(in folder: String) throws(FileSystemError) -> [String: UInt64]

    /// Opens a file for reading.
    func open(_ path: String) throws(FileSystemError) -> any File

    /// Begins a file. It is there, durably, once it is finished, and replaces what had its path.
    func create(_ path: String) throws(FileSystemError) -> any FileStoreWriter

    /// Removes files, durably. Those that aren't there are no matter.
    func remove(_ paths: [String]) throws(FileSystemError)

    /// Removes a folder and all that it has.
    func removeFolder(_ name: String) throws(FileSystemError)

    /// Keeps other processes from changing the place until the lock is released.
    func lock() throws(FileSystemError) -> any FileLock

    /// The same place, known by a file at its top that never changes. Where that file is missing or another one, the place
    /// is away: all calls throw `unavailable`, and none makes it anew.
    func marked(by name: String) throws(FileSystemError) -> any FileStore
}

/// The file at the top of an encrypted store.
enum EncryptionMark {
    static let fileName = "encryption.json"
}

/// A file that is being written.
package protocol FileStoreWriter: AnyObject {
    func append(_ bytes: UnsafeRawBufferPointer) throws(FileSystemError)

    /// Puts the file in place. After an error nothing of it is left.
    func finish() throws(FileSystemError)

    /// Forgets what was written. Also done when the last reference goes.
    func abandon()
}

extension FileStore {
    /// For a place that can't be exchanged for another one.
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

    /// A file's path as people can look for it.
    package func location(of path: String) -> String { FilePaths.join(location, path) }
}
