import MarbleCluster
import MarbleDB
import MarbleEnvironment
import MarbleFlight
import MarbleJSON
import MarbleServer
import MarbleStore

#if Security
    import MarbleBackupStore
#endif

/// What went wrong with a backup, as the command's error.
enum BackupFailure {
    static func explaining<T>(_ body: () async throws -> T) async throws -> T {
        do {
            return try await body()
        } catch {
            guard let message = message(of: error) else { throw error }
            throw ServerError(.process, message, cause: error)
        }
    }

    /// An error in words for people.
    static func text(of error: any Error) -> String { message(of: error) ?? "\(error)" }

    /// nil for what explains itself.
    private static func message(of error: any Error) -> String? {
        switch error {
        case let error as DatabaseError: error.message
        #if Security
            case let error as BackupStoreError: error.message
        #endif
        case let error as StoreError: error.message
        case let error as FileSystemError: error.message
        case let error as RaftError: error.message
        case let error as FlightError: ClientAccess.explain(error.message)
        case let error as JSONError: error.message
        default: nil
        }
    }
}
