#if Security
    import Foundation
    package import MarbleEnvironment

    /// Encrypts the content of another store's files, and the names of files in folders. Top-level names and sizes stay visible.
    package struct EncryptedStore: FileStore {
        private let stored: any FileStore
        private let key: BackupKey
        private let fileNames: EncryptedNames

        /// The content of `encryption.json`.
        private struct Mark: Codable {
            var key: String
            var version = 1
        }

        private static let markName = EncryptionMark.fileName

        private init(_ stored: any FileStore, _ key: BackupKey) {
            self.stored = stored
            self.key = key
            fileNames = EncryptedNames(key)
        }

        /// Returns a store that decrypts `stored` if it is encrypted, and otherwise `stored` itself.
        ///
        /// - Parameter isForWriting: whether an empty location becomes encrypted if there is a key.
        package static func opening(
            _ stored: any FileStore, key: BackupKey?, isForWriting: Bool
        ) throws -> any FileStore {
            let found = try stored.names()
            if found.contains(markName) {
                let text = Data(try stored.readAll(markName, byteCountMax: 1 << 20))
                guard let mark = try? JSONDecoder().decode(Mark.self, from: text) else {
                    throw BackupError(
                        .key,
                        "\(stored.location(of: markName)) is corrupt; to recreate it, see \"Repair a backup location\" in docs/operations/backup.md"
                    )
                }
                guard mark.version <= 1 else {
                    throw BackupError.laterRelease(stored.location)
                }
                guard let key else {
                    throw BackupError(
                        .key,
                        "\(stored.location) is encrypted; specify its key with --key-file"
                    )
                }
                guard mark.key == key.id else {
                    throw BackupError(
                        .key,
                        "\(stored.location) is encrypted with another key than the one in --key-file; specify the key of its first backup"
                    )
                }
                return EncryptedStore(stored, key)
            }
            guard let key else { return stored }
            guard found.isEmpty else {
                throw BackupError(
                    .key,
                    "\(stored.location) is not encrypted: it has files but no \(markName); omit --key-file, or specify an empty location for encrypted backups"
                )
            }
            guard isForWriting else { return stored }
            let encoder = JSONEncoder()
            encoder.outputFormatting = [.sortedKeys]
            try stored.write([UInt8](encoder.encode(Mark(key: key.id))), to: markName)
            return EncryptedStore(stored, key)
        }

        package var location: String { stored.location }

        package func marked(by name: String) throws(FileSystemError) -> any FileStore {
            EncryptedStore(try stored.marked(by: name), key)
        }

        package func names() throws(FileSystemError) -> [String] {
            try stored.names().filter { $0 != Self.markName }
        }

        package func files(in folder: String) throws(FileSystemError) -> [String: UInt64] {
            var files: [String: UInt64] = [:]
            for (text, byteCount) in try stored.files(in: folder) {
                guard let name = fileNames.name(of: text, in: folder) else { continue }
                files[name] = EncryptedFormat.byteCount(stored: byteCount) ?? 0
            }
            return files
        }

        package func open(_ path: String) throws(FileSystemError) -> any File {
            let file = try stored.open(storedPath(path))
            do throws(FileSystemError) {
                return try EncryptedFile(file, key: key, path: path)
            } catch {
                file.close()
                throw error
            }
        }

        package func create(_ path: String) throws(FileSystemError) -> any FileStoreWriter {
            try EncryptedWriter(stored.create(storedPath(path)), key: key, path: path)
        }

        package func remove(_ paths: [String]) throws(FileSystemError) {
            try stored.remove(paths.map { (path) throws(FileSystemError) in try storedPath(path) })
        }

        package func removeFolder(_ name: String) throws(FileSystemError) {
            try stored.removeFolder(name)
        }

        package func lock() throws(FileSystemError) -> any FileLock { try stored.lock() }

        private func storedPath(_ path: String) throws(FileSystemError) -> String {
            guard let slash = path.firstIndex(of: "/") else { return path }
            let folder = String(path[..<slash])
            do {
                return try
                    "\(folder)/\(fileNames.text(of: String(path[path.index(after: slash)...]), in: folder))"
            } catch {
                throw FileSystemError(
                    .io, .open, path, reason: "the file name cannot be encrypted: \(error)")
            }
        }
    }
#endif
