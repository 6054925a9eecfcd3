/// Why a backup, an archive or a restore failed.
package struct BackupError: Error, Sendable, CustomStringConvertible {
    package enum Code: String, Sendable {
        /// The encryption key is unusable, missing, or not the key of these backups.
        case key
        /// An address, or a setting for it, is missing or unusable.
        case configuration
        /// The backup or the requested point in time doesn't exist.
        case notFound
        /// The location holds other data, or the backups of another cluster.
        case failedPrecondition
        /// A later release wrote the data, or a node's release lacks a feature.
        case unimplemented
        /// Stored bytes are corrupt, or log entries are missing.
        case dataLoss
        /// A file cannot be read or removed. The cause is the `FileSystemError`.
        case storage
        /// A call to a node failed. The cause is the `FlightError`.
        case unreachable
        /// A bug in this module.
        case internalError
    }

    package var code: Code
    /// What failed, why, and what to do.
    package var message: String
    package var cause: (any Error)?

    package init(_ code: Code, _ message: String, cause: (any Error)? = nil) {
        self.code = code
        self.message = message
        self.cause = cause
    }

    package var description: String { message }

    /// Data in a format that this release does not know.
    static func laterRelease(_ subject: String) -> BackupError {
        BackupError(
            .unimplemented, "\(subject) was written by a later release of marble; use that release")
    }
}
