public import MarbleEnvironment
package import MarbleFlight

/// The failure of a ``MarbleDatabase`` operation.
public struct MarbleDatabaseError: Error, Sendable {
    /// What kind of failure it is.
    #if hasAttribute(nonexhaustive)
        @nonexhaustive(warn)
    #endif
    public enum Code: String, Sendable {
        /// The call's arguments, condition or rows are invalid.
        case invalidArgument
        /// The table doesn't exist.
        case notFound
        /// The table, or a row with this key, already exists.
        case alreadyExists
        /// The rows don't match the table's schema, the operation requires a key that the table
        /// lacks, or the database was closed.
        case doesNotFit
        /// The table was modified concurrently; read it again.
        case conflict
        /// A named position doesn't have the expected value, so nothing was written. Read the
        /// position, and resume from there.
        case positionMismatch
        /// The database is unreachable or has no quorum. Nothing was written, so the call can be
        /// retried.
        case unavailable
        /// The write may or may not have taken effect.
        case outcomeUnknown
        /// The credentials are missing or don't permit the operation.
        case accessDenied
        /// A limit was exceeded, or the disk is full.
        case limitExceeded
        /// The operation isn't supported.
        case unsupported
        /// The waiting task was cancelled.
        case cancelled
        /// Another process, or this one, has the directory open.
        case directoryInUse
        /// The directory is damaged, belongs to another cluster, or can't be read or written.
        case unusableDirectory
        /// A setting is invalid, or the port can't be bound.
        case invalidConfiguration
        /// An internal error of the database, or a response that can't be decoded.
        case failed
    }

    /// The category of the failure.
    public var code: Code
    /// A stable identifier of the failure's cause; `nil` for an error that didn't come from a call
    /// to the database.
    public var reason: ErrorReason?
    /// The table that the call referred to, if any.
    public var table: String?
    /// What happened, why, and what to do about it.
    public var message: String
    /// The underlying error.
    public var cause: (any Error)?

    /// Creates an error.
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
            case .failedPrecondition:
                error.reason == .positionMismatch ? .positionMismatch : .doesNotFit
            case .aborted: .conflict
            case .unavailable, .deadlineExceeded:
                isWrite && !error.hadNoEffect ? .outcomeUnknown : .unavailable
            case .unauthenticated, .permissionDenied: .accessDenied
            case .resourceExhausted: .limitExceeded
            case .unimplemented: .unsupported
            case .cancelled: .cancelled
            case .ok, .unknown, .internal, .dataLoss: .failed
            }
        var message = error.message
        if code == .notFound, error.reason != .tableAltered, let table {
            // The node's words are for other clients.
            message = "there is no table \"\(table)\"; tables() lists the existing tables"
        }
        self.init(code, message, table: table, cause: error)
        reason = code == .outcomeUnknown ? .outcomeUnknown : error.reason
    }

    /// The error of a write's last attempt, where an earlier one got no answer. What keeps a write from the log says
    /// nothing of that one.
    var afterUnansweredAttempt: MarbleDatabaseError {
        guard
            [.unavailable, .limitExceeded, .accessDenied].contains(code)
                || reason == .sequenceTooOld || reason == .sessionRace
        else { return self }
        var error = MarbleDatabaseError(
            .outcomeUnknown,
            "the write got no response, so it may or may not take effect, and can't be retried safely: \(message)",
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

extension FlightError {
    /// Whether a write certainly failed before it took effect. `UNAVAILABLE` without a specific reason leaves that open.
    var hadNoEffect: Bool {
        isUnprocessed || reason == .overloaded
            || code == .unavailable && reason != .outcomeUnknown
                && reason != ErrorReason(statusCode: code.rawValue)
    }
}

extension MarbleDatabaseError: CustomStringConvertible {
    /// The message, prefixed with the table's name unless the message contains it.
    public var description: String {
        guard let table, !message.contains(table) else { return message }
        return "table \"\(table)\": \(message)"
    }
}
