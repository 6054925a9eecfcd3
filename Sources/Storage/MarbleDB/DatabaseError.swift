public import MarbleEnvironment

/// An error from a database operation.
public struct DatabaseError: Error, Sendable, CustomStringConvertible {
    /// What kind of failure it is. The raw values are gRPC's status codes.
    #if hasAttribute(nonexhaustive)
        @nonexhaustive(warn)
    #endif
    public enum Code: UInt8, Sendable, CaseIterable {
        /// The request is invalid in any state, for example malformed Arrow data or unknown keys.
        case invalidArgument = 3
        /// The table doesn't exist, or was dropped concurrently.
        case notFound = 5
        /// A table with this name, or a row with this key, already exists.
        case alreadyExists = 6
        /// A size or count exceeds a limit.
        case resourceExhausted = 8
        /// The operation is not possible in the current state, for example a delete from a table
        /// without a key, or a schema that doesn't match the table's.
        case failedPrecondition = 9
        /// The operation isn't supported by this version.
        case unimplemented = 12
        /// An internal error of the database.
        case internalError = 13
        /// Stored data is corrupt.
        case dataLoss = 15
    }

    /// The kind of failure.
    public var code: Code
    /// Why it failed, as a stable word. It is the name of the gRPC status in lowercase unless there is a specific reason.
    public var reason: ErrorReason {
        specificReason ?? ErrorReason(statusCode: Int(code.rawValue))
    }
    private var specificReason: ErrorReason?
    /// A description of what failed, why, and what to do.
    public var message: String
    /// The underlying error, if any.
    public var cause: (any Error)?

    /// Creates an error.
    public init(_ code: Code, _ message: String, cause: (any Error)? = nil) {
        self.code = code
        self.message = message
        self.cause = cause
    }

    /// Creates an error with a specific reason; `nil` leaves the reason of the code.
    public init(
        _ code: Code, _ message: String, reason: ErrorReason?, cause: (any Error)? = nil
    ) {
        self.init(code, message, cause: cause)
        specificReason = reason
    }

    /// The error of a write whose condition no longer holds. Its code is `failedPrecondition` because the public codes can't
    /// grow without breaking programs that list them; clients receive `ABORTED`.
    ///
    /// - Parameter change: what happened, beginning with the table's name.
    static func conflict(_ change: String) -> DatabaseError {
        DatabaseError(
            .failedPrecondition, AppliedOutcome.conflictPrefix + change, reason: .conflict)
    }

    package var isConflict: Bool { reason == .conflict }

    public var description: String {
        guard let cause else { return "\(code): \(message)" }
        return "\(code): \(message) (\(cause))"
    }
}
