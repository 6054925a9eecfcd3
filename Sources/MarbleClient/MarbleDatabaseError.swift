public import MarbleEnvironment
package import MarbleFlight

/// Why a ``MarbleDatabase`` can't do what was asked.
public struct MarbleDatabaseError: Error, Sendable {
    /// What kind of failure it is.
    #if hasAttribute(nonexhaustive)
        @nonexhaustive(warn)
    #endif
    public enum Code: String, Sendable {
        /// The call, its condition, or the rows must change.
        case invalidArgument
        /// There is no such table.
        case notFound
        /// A row with this key, or the table, exists already.
        case alreadyExists
        /// The rows don't fit the table, it has no key for this, or the database was closed.
        case doesNotFit
        /// Others have changed the table meanwhile; read it again.
        case conflict
        /// The database can't be reached or has no majority now; nothing was written. Worth trying again.
        case unavailable
        /// A write may have taken effect or not.
        case outcomeUnknown
        /// Credentials are missing, or don't allow this.
        case accessDenied
        /// More than a limit allows, or a full disk.
        case limitExceeded
        /// This isn't supported.
        case unsupported
        /// The waiting task was cancelled.
        case cancelled
        /// Another process, or this one, has the directory open.
        case directoryInUse
        /// The directory is damaged, another cluster's, or can't be read or written.
        case unusableDirectory
        /// A setting can't be, or the port can't be listened on.
        case invalidConfiguration
        /// A fault of the database, or data that it sent and that can't be read.
        case failed
    }

    /// What kind of failure it is.
    public var code: Code
    /// Why the call to the database failed, as a stable word; `nil` for an error that didn't come from a call.
    public var reason: ErrorReason?
    /// The table that the call was about, if it was about one.
    public var table: String?
    /// What happened, why, and what to do about it.
    public var message: String
    /// The error below this one.
    public var cause: (any Error)?

    /// Makes an error.
    public init(
        _ code: Code, _ message: String, table: String? = nil, cause: (any Error)? = nil
    ) {
        self.code = code
        self.message = message
        self.table = table
        self.cause = cause
    }

    /// - Parameter isWrite: Whether the call could change something.
    package init(_ error: FlightError, table: String? = nil, isWrite: Bool = false) {
        let code: Code =
            switch error.code {
            case .invalidArgument, .outOfRange: .invalidArgument
            case .notFound: .notFound
            case .alreadyExists: .alreadyExists
            case .failedPrecondition: .doesNotFit
            case .aborted: .conflict
            case .unavailable, .deadlineExceeded:
                isWrite && !error.isUnprocessed ? .outcomeUnknown : .unavailable
            case .unauthenticated, .permissionDenied: .accessDenied
            case .resourceExhausted: .limitExceeded
            case .unimplemented: .unsupported
            case .cancelled: .cancelled
            case .ok, .unknown, .internal, .dataLoss: .failed
            }
        var message = error.message
        if code == .notFound, let table {
            // The node's words are for other clients.
            message = "there is no table \"\(table)\"; tables() shows those that there are"
        }
        self.init(code, message, table: table, cause: error)
        reason = code == .outcomeUnknown ? .outcomeUnknown : error.reason
    }

    /// The error of a write's last attempt, where an earlier one got no answer. What keeps a write from the log says
    /// nothing of that one.
    var afterUnansweredAttempt: MarbleDatabaseError {
        guard [.unavailable, .limitExceeded, .accessDenied].contains(code) else { return self }
        var error = MarbleDatabaseError(
            .outcomeUnknown,
            "the write got no answer, so it may or may not take effect, and can't be repeated: \(message)",
            table: table, cause: cause)
        error.reason = .outcomeUnknown
        return error
    }

    init(_ error: ArrowError, table: String?) {
        self.init(
            error.code == .limitExceeded ? .limitExceeded : .invalidArgument, error.message,
            table: table, cause: error)
    }
}

extension MarbleDatabaseError: CustomStringConvertible {
    /// The message, behind the table's name where it doesn't have it.
    public var description: String {
        guard let table, !message.contains(table) else { return message }
        return "table \"\(table)\": \(message)"
    }
}
