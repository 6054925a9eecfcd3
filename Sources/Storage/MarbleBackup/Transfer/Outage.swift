import Foundation
import MarbleEnvironment
import MarbleFlight

/// Receives messages for the operator that do not stop the command.
package typealias BackupNotices = @Sendable (String) -> Void

/// Tracks a node or a store that is temporarily unavailable, and reports each outage and its end once.
struct Outage {
    /// After how long an outage is an error; `nil` for never.
    private let limit: Duration?
    private let notice: BackupNotices
    private var start: ContinuousClock.Instant?

    private static let pause = Duration.milliseconds(500)

    init(limit: Duration? = nil, notice: @escaping BackupNotices) {
        self.limit = limit
        self.notice = notice
    }

    /// Records a failure, and throws it if the outage has lasted too long.
    mutating func note(_ error: any Error) throws {
        let now = ContinuousClock.now
        if start == nil {
            start = now
            let end = limit.map { " for up to \($0.components.seconds) seconds" } ?? ""
            notice("\(error); retrying\(end)")
        }
        if let limit, let start, now - start >= limit { throw error }
    }

    /// Records a success.
    mutating func end() {
        if start != nil { notice("the outage has ended; resuming") }
        start = nil
    }

    /// Retries `body` after transient errors. Throws `CancellationError` once `isStopping` is true.
    mutating func wait<Result>(
        isStopping: () -> Bool = { false }, for body: () async throws -> Result
    ) async throws -> Result {
        while true {
            do {
                let result = try await body()
                end()
                return result
            } catch  where Self.isTransient(error) {
                try note(error)
            }
            if isStopping() { throw CancellationError() }
            try await Task.sleep(for: Self.pause)
        }
    }

    /// Whether the same request may succeed later.
    static func isTransient(_ error: any Error) -> Bool {
        switch error {
        case let error as BackupError: (error.cause as? FlightError).map(isTransient) ?? false
        case let error as FlightError:
            switch error.code {
            case .unauthenticated, .permissionDenied, .invalidArgument, .unimplemented,
                .failedPrecondition:
                false
            default: true
            }
        case let error as FileSystemError:
            // An unusable path has no code of its own.
            [.unavailable, .noSpace, .io].contains(error.code)
                && ![ENAMETOOLONG, ELOOP].contains(error.errorNumber)
        default: false
        }
    }
}
