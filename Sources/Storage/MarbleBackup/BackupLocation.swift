import Foundation
import MarbleEnvironment
import MarbleFlight

/// Where the backups of one cluster are stored, and how to access them. All calls block.
package struct BackupLocation: Sendable {
    /// A directory, or `s3://BUCKET/PREFIX`.
    private let address: String
    /// The URL of an object store other than Amazon S3.
    private let endpointURL: String?
    /// The file that contains the encryption key.
    private let keyPath: String?

    package init(address: String, endpointURL: String?, keyPath: String?) {
        self.address = address
        self.endpointURL = endpointURL
        self.keyPath = keyPath
    }

    package var isBucket: Bool { address.hasPrefix("s3://") }

    /// Opens existing backups.
    package func open() throws -> BackupDirectory {
        try BackupDirectory(decrypted(store(), isForWriting: false))
    }

    /// Whether the location is empty or does not exist. It changes nothing, and throws if the key is unusable.
    func isNew() throws -> Bool {
        try decrypted(store(), isForWriting: false).names().isEmpty
    }

    /// Opens the location for a new backup, and initializes it if it is empty.
    func open(forBackupOf clusterID: String) throws -> BackupDirectory {
        let store = try store()
        // Without the lock, two first backups could each write their own cluster ID and key.
        let lock = try store.names().isEmpty ? store.lock() : nil
        defer { lock?.release() }
        return try BackupDirectory(decrypted(store, isForWriting: true), clusterID: clusterID)
    }

    /// Opens the location for archiving. It is never initialized here, because an unmounted disk looks like an empty directory.
    func open(forLogOf clusterID: String) throws -> BackupDirectory {
        try BackupDirectory(
            decrypted(store(), isForWriting: false), clusterID: clusterID, isNewAllowed: false)
    }

    private func store() throws -> any FileStore {
        guard isBucket else { return DirectoryStore(address) }
        #if Security
            return try S3Store(
                S3Configuration(
                    address: address, endpoint: endpointURL,
                    environment: ProcessInfo.processInfo.environment))
        #else
            throw Self.unavailable("backups in S3")
        #endif
    }

    private func decrypted(_ store: any FileStore, isForWriting: Bool) throws -> any FileStore {
        #if Security
            let key = try keyPath.map { try BackupKey(file: $0) }
            return try EncryptedStore.opening(store, key: key, isForWriting: isForWriting)
        #else
            guard keyPath == nil, try !store.names().contains(EncryptionMark.fileName) else {
                throw Self.unavailable("encrypted backups")
            }
            return store
        #endif
    }

    #if !Security
        private static func unavailable(_ feature: String) -> BackupError {
            BackupError(.configuration, PlaintextBuild.refusal(of: feature))
        }
    #endif
}
