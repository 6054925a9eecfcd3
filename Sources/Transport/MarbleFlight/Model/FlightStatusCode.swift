/// The gRPC status codes: `ok` and sixteen errors. Raw values are the numbers on the wire.
///
/// Source: gRPC, `doc/statuscodes.md`.
public enum FlightStatusCode: Int, Sendable, Hashable, CaseIterable {
    /// The call has succeeded.
    case ok = 0
    /// The caller has cancelled the call.
    case cancelled = 1
    /// The server failed with an unspecified error.
    case unknown = 2
    /// The request is invalid, regardless of the server's state.
    case invalidArgument = 3
    /// The deadline expired before the call completed. The call may still have taken effect.
    case deadlineExceeded = 4
    /// The requested entity doesn't exist.
    case notFound = 5
    /// The entity to be created already exists.
    case alreadyExists = 6
    /// The caller is authenticated but isn't authorized to perform the operation.
    case permissionDenied = 7
    /// A limit was reached, such as on message size, memory or concurrent calls.
    case resourceExhausted = 8
    /// The server isn't in the state that the call requires. Retrying alone doesn't help.
    case failedPrecondition = 9
    /// The call conflicted with a concurrent operation. Retry the enclosing operation from the
    /// start.
    case aborted = 10
    /// The request is outside the valid range.
    case outOfRange = 11
    /// The server doesn't implement the method.
    case unimplemented = 12
    /// An internal error occurred in the server or the transport.
    case `internal` = 13
    /// The server is unreachable or isn't accepting calls. Retry after a delay.
    case unavailable = 14
    /// Data is lost or damaged.
    case dataLoss = 15
    /// The caller's credentials are missing or invalid.
    case unauthenticated = 16
}

extension FlightStatusCode {
    /// The number that Arrow's C++ library has for it (`arrow/status.h`, `StatusCode`).
    var arrowStatus: Int {
        switch self {
        case .ok: 0
        case .notFound: 2
        case .invalidArgument, .outOfRange, .failedPrecondition, .resourceExhausted: 4
        case .cancelled: 8
        case .unknown: 9
        case .unimplemented: 10
        case .alreadyExists: 45
        default: 5
        }
    }
}

extension FlightStatusCode: CustomStringConvertible {
    /// The name as the gRPC documents write it, e.g. `NOT_FOUND`.
    public var description: String {
        switch self {
        case .ok: "OK"
        case .cancelled: "CANCELLED"
        case .unknown: "UNKNOWN"
        case .invalidArgument: "INVALID_ARGUMENT"
        case .deadlineExceeded: "DEADLINE_EXCEEDED"
        case .notFound: "NOT_FOUND"
        case .alreadyExists: "ALREADY_EXISTS"
        case .permissionDenied: "PERMISSION_DENIED"
        case .resourceExhausted: "RESOURCE_EXHAUSTED"
        case .failedPrecondition: "FAILED_PRECONDITION"
        case .aborted: "ABORTED"
        case .outOfRange: "OUT_OF_RANGE"
        case .unimplemented: "UNIMPLEMENTED"
        case .internal: "INTERNAL"
        case .unavailable: "UNAVAILABLE"
        case .dataLoss: "DATA_LOSS"
        case .unauthenticated: "UNAUTHENTICATED"
        }
    }
}
