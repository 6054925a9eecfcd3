/// An action that the Flight protocol defines, with its argument.
///
/// ``FlightClient`` has a method for each action. A service that implements these actions decodes
/// them with ``init(_:)`` and responds with the initializers of ``FlightResult``.
///
/// Source: Arrow, `format/Flight.proto`.
#if hasAttribute(nonexhaustive)
    @nonexhaustive(warn)
#endif
public enum FlightStandardAction: Sendable, Hashable {
    /// `CancelFlightInfo`: cancels the server's work on a flight. The result is a
    /// ``FlightCancelStatus``.
    case cancelFlightInfo(FlightInfo)
    /// `RenewFlightEndpoint`: extends an endpoint's expiration time. The result is a
    /// ``FlightEndpoint``.
    case renewFlightEndpoint(FlightEndpoint)
    /// `SetSessionOptions`: sets session options, starting a session if necessary. The result has a
    /// ``FlightSessionError`` for each option that wasn't set.
    case setSessionOptions([String: FlightSessionValue])
    /// `GetSessionOptions`: returns all session options.
    case getSessionOptions
    /// `CloseSession`: closes the session. The result is a ``FlightSessionCloseStatus``.
    case closeSession
}

/// The result of a request to cancel a flight.
#if hasAttribute(nonexhaustive)
    @nonexhaustive(warn)
#endif
public enum FlightCancelStatus: UInt64, Sendable, Hashable {
    /// The cancellation status is unknown. Retry the request.
    case unspecified = 0
    /// The flight is cancelled.
    case cancelled = 1
    /// Cancellation is in progress. Repeat the request to find out when it completes.
    case cancelling = 2
    /// The flight can't be cancelled.
    case notCancellable = 3
}

/// The value of a session's option.
#if hasAttribute(nonexhaustive)
    @nonexhaustive(warn)
#endif
public enum FlightSessionValue: Sendable, Hashable {
    /// A string.
    case string(String)
    /// A Boolean value.
    case bool(Bool)
    /// A 64-bit signed integer.
    case int64(Int64)
    /// A double-precision floating-point number.
    case double(Double)
    /// A list of strings.
    case strings([String])
    /// Removes the option's value.
    case unset
}

/// Why a session's option wasn't set.
#if hasAttribute(nonexhaustive)
    @nonexhaustive(warn)
#endif
public enum FlightSessionError: UInt64, Sendable, Hashable {
    /// The server didn't specify a reason.
    case unspecified = 0
    /// There is no such option.
    case invalidName = 1
    /// The option can't have this value.
    case invalidValue = 2
    /// The option can't be set now, or by this client.
    case failed = 3
}

/// The result of a request to close a session.
#if hasAttribute(nonexhaustive)
    @nonexhaustive(warn)
#endif
public enum FlightSessionCloseStatus: UInt64, Sendable, Hashable {
    /// The session's status is unknown. Retry the request.
    case unspecified = 0
    /// The session is closed.
    case closed = 1
    /// The session is closing. Repeat the request to find out when it has closed.
    case closing = 2
    /// The session can't be closed.
    case notCloseable = 3
}
