internal import MarbleDB
internal import MarbleEnvironment

/// Decides whether a node may start in a directory, and creates it if necessary.
struct DataDirectoryCheck {
    /// A node deletes the files in these folders that it doesn't use.
    private static let cleanedFolders: [String] = ["sql", "tables"]
    private static let lockName: String = "LOCK"

    let directory: String
    private let files: PosixFileSystem = PosixFileSystem()

    init(directory: String) { self.directory = directory }

    func run() throws(ServerError) {
        let found: String?
        do { found = try obstacle() } catch {
            throw ServerError(
                .dataDirectory,
                "the data directory \(directory) can't be used: \(error.message)", cause: error)
        }
        if let found {
            throw ServerError(.dataDirectory, "the data directory \(directory) \(found)")
        }
    }

    private func obstacle() throws(FileSystemError) -> String? {
        try files.createDirectory(directory)
        let names = Set(try files.list(directory))
        if names.isDisjoint(with: [Self.lockName, "identity.json", StoredDatabase.restoreMarkName])
        {
            for folder in Self.cleanedFolders where names.contains(folder) {
                // An empty folder can be the mount point of another disk.
                if try files.list(path(folder)).allSatisfy({ $0 == "lost+found" }) { continue }
                return
                    "belongs to no node, but has files in \(folder)/, which a node would delete; specify a new or empty directory"
            }
        }
        try files.open(path(".writable"), .create).close()
        try files.remove(path(".writable"))
        // A running node is reported here, before the conflict over its port would be.
        try files.lock(path(Self.lockName)).release()
        return names.contains(StoredDatabase.restoreMarkName)
            ? "contains an incompletely restored backup; run marble restore again" : nil
    }

    private func path(_ name: String) -> String { FilePaths.join(directory, name) }
}
