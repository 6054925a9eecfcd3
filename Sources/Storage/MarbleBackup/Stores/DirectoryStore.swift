package import MarbleEnvironment

/// Files in a local directory. A file that is being written has a temporary name, which listings omit.
package struct DirectoryStore: FileStore {
    private let fileSystem: any FileSystem
    private let path: String
    /// The file that identifies the directory. While it is `nil`, a missing directory is created.
    private var mark: (name: String, content: [UInt8])?

    private static let lockName = "LOCK"
    private static let partSuffix = ".part"
    private static let markByteCountMax = 1 << 20
    /// Present on an empty file system.
    private static let systemNames: Set<String> = ["lost+found"]

    /// Does not access the directory.
    package init(_ path: String, fileSystem: any FileSystem = PosixFileSystem()) {
        self.path = path
        self.fileSystem = fileSystem
    }

    package var location: String { path }

    package func marked(by name: String) throws(FileSystemError) -> any FileStore {
        var store = self
        store.mark = (name, try readAll(name, byteCountMax: Self.markByteCountMax))
        return store
    }

    /// Throws `unavailable` if the directory is unmounted, moved or replaced before or during `body`.
    private func inPlace<Result>(
        _ body: () throws(FileSystemError) -> Result
    ) throws(FileSystemError) -> Result {
        try checkPresence()
        let result: Result
        do throws(FileSystemError) {
            result = try body()
        } catch {
            try checkPresence()
            throw error
        }
        try checkPresence()
        return result
    }

    private func checkPresence() throws(FileSystemError) {
        guard let mark else { return }
        let reason: String
        do throws(FileSystemError) {
            let file = try fileSystem.open(FilePaths.join(path, mark.name), .readOnly)
            defer { file.close() }
            if try file.readAll(byteCountMax: Self.markByteCountMax) == mark.content { return }
            reason = "another directory has replaced it"
        } catch {
            if error.code == .tooManyOpenFiles { throw error }
            reason = "\(mark.name): \(error.reason)"
        }
        throw FileSystemError(
            .unavailable, .open, path, reason: "the backup directory is unavailable (\(reason))")
    }

    package func names() throws(FileSystemError) -> [String] {
        try inPlace { () throws(FileSystemError) in
            guard try fileSystem.exists(path) else { return [] }
            return try fileSystem.list(path).filter { name in
                name != Self.lockName && !Self.systemNames.contains(name)
                    && !Self.isUnfinished(name)
            }
        }
    }

    package func files(in folder: String) throws(FileSystemError) -> [String: UInt64] {
        let folder = FilePaths.join(path, folder)
        return try inPlace { () throws(FileSystemError) in
            guard try fileSystem.exists(folder) else { return [:] }
            var files: [String: UInt64] = [:]
            for name in try fileSystem.list(folder) where !Self.isUnfinished(name) {
                do throws(FileSystemError) {
                    let file = try fileSystem.open(FilePaths.join(folder, name), .readOnly)
                    defer { file.close() }
                    files[name] = try file.byteCount()
                } catch {
                    // Another process may be removing old files.
                    if error.code != .notFound { throw error }
                }
            }
            return files
        }
    }

    package func open(_ path: String) throws(FileSystemError) -> any File {
        try inPlace { () throws(FileSystemError) in
            try fileSystem.open(FilePaths.join(self.path, path), .readOnly)
        }
    }

    package func create(_ path: String) throws(FileSystemError) -> any FileStoreWriter {
        let path = FilePaths.join(self.path, path)
        let folder = FilePaths.parent(of: path)
        let part = path + Self.partSuffix
        return try inPlace { () throws(FileSystemError) in
            if try !fileSystem.exists(folder) { try fileSystem.createDirectory(folder) }
            let file = try fileSystem.open(part, .create)
            try file.truncate(byteCount: 0)
            return Writer(file, part, path, self)
        }
    }

    package func remove(_ paths: [String]) throws(FileSystemError) {
        try inPlace { () throws(FileSystemError) in
            var folders: Set<String> = []
            for path in paths.map({ FilePaths.join(self.path, $0) }) {
                do throws(FileSystemError) {
                    try fileSystem.remove(path)
                    folders.insert(FilePaths.parent(of: path))
                } catch {
                    if error.code != .notFound { throw error }
                }
            }
            for folder in folders.sorted() { try fileSystem.syncDirectory(folder) }
        }
    }

    package func removeFolder(_ name: String) throws(FileSystemError) {
        let folder = FilePaths.join(path, name)
        try inPlace { () throws(FileSystemError) in
            guard try fileSystem.exists(folder) else { return }
            for file in try fileSystem.list(folder) {
                try fileSystem.remove(FilePaths.join(folder, file))
            }
            try fileSystem.remove(folder)
        }
    }

    /// Also removes the temporary files of killed writers.
    package func lock() throws(FileSystemError) -> any FileLock {
        let lock = try inPlace { () throws(FileSystemError) in
            if mark == nil, try !fileSystem.exists(path) { try fileSystem.createDirectory(path) }
            return try fileSystem.lock(FilePaths.join(path, Self.lockName))
        }
        for name in try names() where BackupDirectory.owns(folder: name) {
            let files = try fileSystem.list(FilePaths.join(path, name))
            try remove(files.filter(Self.isUnfinished).map { "\(name)/\($0)" })
        }
        return lock
    }

    private static func isUnfinished(_ name: String) -> Bool {
        name.hasSuffix(partSuffix) || name.hasSuffix(".tmp")
    }
}

extension DirectoryStore {
    private final class Writer: FileStoreWriter {
        private let file: any File
        private let part: String
        private let path: String
        private let store: DirectoryStore
        private var byteCount: UInt64 = 0
        private var isOpen = true

        init(_ file: any File, _ part: String, _ path: String, _ store: DirectoryStore) {
            self.file = file
            self.part = part
            self.path = path
            self.store = store
        }

        deinit { abandon() }

        func append(_ bytes: UnsafeRawBufferPointer) throws(FileSystemError) {
            try file.write(bytes, at: byteCount)
            byteCount += UInt64(bytes.count)
        }

        func finish() throws(FileSystemError) {
            do throws(FileSystemError) {
                try store.inPlace { () throws(FileSystemError) in
                    try file.sync()
                    file.close()
                    try store.fileSystem.rename(part, to: path)
                    isOpen = false
                    try store.fileSystem.syncDirectory(FilePaths.parent(of: path))
                }
            } catch {
                // After a failed sync, the kernel may report the lost bytes as written.
                abandon()
                throw error
            }
        }

        func abandon() {
            guard isOpen else { return }
            isOpen = false
            file.close()
            try? store.fileSystem.remove(part)
        }
    }
}
