import ArgumentParser
import Foundation
import MarbleDB
import MarbleEnvironment
import MarbleServer

#if Security
    import MarbleBackupStore
#endif

/// Where backups are, and how to read them.
struct BackupPlace: ParsableArguments {
    @Argument(
        help: "The place with the backups of one cluster: a directory, or s3://BUCKET/PREFIX.")
    var directory: String

    @Option(
        help: ArgumentHelp(
            "The store of s3://…, if it isn't Amazon's; without it, AWS_ENDPOINT_URL.",
            valueName: "url"))
    var endpointUrl: String?

    @Option(
        help: ArgumentHelp(
            "The file with the key that encrypts the backups; the first one decides that they are encrypted.",
            valueName: "file"))
    var keyFile: String?

    /// The backups that are there.
    func open() throws -> BackupDirectory { try BackupDirectory(store(isForWriting: false)) }

    /// For a new backup of a cluster.
    func open(forBackupOf clusterID: String) throws -> BackupDirectory {
        try BackupDirectory(store(isForWriting: true), clusterID: clusterID)
    }

    /// For the log of a cluster. Waits for a backup to make the place: one that is away looks like none.
    func open(forLogOf clusterID: String) throws -> BackupDirectory {
        try BackupDirectory(
            store(isForWriting: false), clusterID: clusterID, isNewAllowed: false)
    }

    func validate() throws {
        guard endpointUrl == nil || isBucket else {
            throw ValidationError("--endpoint-url goes with s3://BUCKET/PREFIX")
        }
        // A folder of such a name would be on this machine.
        guard isBucket || !directory.contains("://") && !directory.lowercased().hasPrefix("s3:")
        else {
            throw ValidationError(
                "backups can't be kept at \(directory): write a directory, or s3://BUCKET/PREFIX")
        }
    }

    private var isBucket: Bool { directory.hasPrefix("s3://") }

    #if Security
        private func store(isForWriting: Bool) throws -> any FileStore {
            let key = try keyFile.map { try BackupKey(file: $0) }
            let place: any FileStore =
                if isBucket {
                    try S3Store(
                        S3Configuration(
                            address: directory, endpoint: endpointUrl,
                            environment: ProcessInfo.processInfo.environment))
                } else {
                    DirectoryStore(directory)
                }
            return try EncryptedStore.opening(place, key: key, isForWriting: isForWriting)
        }
    #else
        private func store(isForWriting: Bool) throws -> any FileStore {
            if isBucket { try NodeSecurity.refuse("backups in S3") }
            let place = DirectoryStore(directory)
            if try keyFile != nil || place.names().contains(EncryptionMark.fileName) {
                try NodeSecurity.refuse("encrypted backups")
            }
            return place
        }
    #endif
}
