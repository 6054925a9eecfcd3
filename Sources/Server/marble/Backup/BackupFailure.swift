import MarbleBackup
import MarbleCluster
import MarbleDB
import MarbleEnvironment
import MarbleFlight
import MarbleJSON
import MarbleServer
import MarbleStore

/// Converts the errors of backups, archives and restores to the command's error.
enum BackupFailure {
    static func explaining<T>(_ body: () async throws -> T) async throws -> T {
        do {
            return try await body()
        } catch {
            guard let message = message(of: error) else { throw error }
            throw ServerError(.process, message, cause: error)
        }
    }

    /// Prints a message that does not stop the command.
    @Sendable static func notice(_ text: String) {
        StandardOutput.error(ClientAccess.explain(text))
    }

    /// Reports a backup that was never completed.
    static func warn(ofIncomplete name: String) {
        notice(
            "warning: the backup \(name) is ignored because it has no manifest.json; it is still running or was interrupted"
        )
    }

    /// `nil` for errors that need no conversion.
    private static func message(of error: any Error) -> String? {
        switch error {
        case let error as DatabaseError: error.message
        case let error as BackupError: ClientAccess.explain(error.message)
        case let error as StoreError: error.message
        case let error as FileSystemError: error.message
        case let error as RaftError: error.message
        case let error as FlightError: ClientAccess.explain(error.message)
        case let error as JSONError: error.message
        default: nil
        }
    }
}
