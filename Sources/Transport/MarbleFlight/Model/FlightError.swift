public import MarbleEnvironment

/// The failure of a Flight call: a gRPC status, a human-readable message and the underlying cause.
///
/// This is the module's only error type: servers fail calls with it, and clients throw it.
public struct FlightError: Error, Sendable {
    /// The gRPC status code; never ``FlightStatusCode/ok``.
    public var code: FlightStatusCode
    /// A stable identifier of the failure's cause, sent as the trailer `marble-reason`.
    ///
    /// It is the name of the status code in lowercase unless a specific reason was set or received.
    public var reason: ErrorReason {
        get { specificReason ?? ErrorReason(statusCode: code.rawValue) }
        set { specificReason = newValue == ErrorReason(statusCode: code.rawValue) ? nil : newValue }
    }
    private var specificReason: ErrorReason?
    /// What failed, why, and what to do about it. Sent as `grpc-message`.
    public var message: String
    /// The bytes of `grpc-status-details-bin`, if the server sent them.
    public var details: [UInt8]?
    /// The underlying local error; never sent to the peer.
    public var cause: (any Error)?
    /// On a client, whether the server certainly didn't process the call: no connection was
    /// established, or the server refused the call unread. Such a call is safe to retry even if it
    /// isn't idempotent. Never sent.
    public var isUnprocessed: Bool { reach == .refused || reach == .nowhere }
    /// On a client, whether the server returned this error, as opposed to the client detecting it.
    /// Never sent.
    public var isAnswer: Bool { reach == .service }

    /// How far a client's call got.
    enum Reach: Sendable {
        /// To the service, which has answered.
        case service
        /// Perhaps to the service.
        case server
        /// To a server that refused it unread.
        case refused
        /// To no server.
        case nowhere
    }
    var reach = Reach.server
    /// On a client: nothing listens at the server's address, though its machine answers.
    package internal(set) var isConnectionRefused = false
    /// What the server says about making the call again.
    var pushback: RetryPushback?
    /// On a client: its own TLS files are unusable, or its TLS settings and the server's don't match.
    var isTLSMismatch: Bool = false
    /// On a client: the server is unavailable until the settings of one of them change, so waiting doesn't help.
    package var isMisconfiguration: Bool {
        code == .unavailable && (isTLSMismatch || pushback == .never)
    }

    /// Creates an error with which a call can fail.
    public init(
        _ code: FlightStatusCode, _ message: String, details: [UInt8]? = nil,
        cause: (any Error)? = nil
    ) {
        self.code = code
        self.message = message
        self.details = details
        self.cause = cause
    }

    /// Creates an error with a specific reason; `nil` leaves the reason of the status code.
    public init(
        _ code: FlightStatusCode, _ message: String, reason: ErrorReason?, details: [UInt8]? = nil,
        cause: (any Error)? = nil
    ) {
        self.init(code, message, details: details, cause: cause)
        if let reason { self.reason = reason }
    }
}

extension FlightError: CustomStringConvertible {
    /// `CODE: message`, followed by the cause if there is one.
    public var description: String {
        guard let cause else { return "\(code): \(message)" }
        return "\(code): \(message) (cause: \(cause))"
    }
}

extension FlightError {
    /// The status that an error of any type, thrown by a service, is answered with.
    init(answering error: any Error) {
        switch error {
        case let error as FlightError:
            self = error
        case is CancellationError:
            self.init(.cancelled, "the call was cancelled", cause: error)
        default:
            self.init(.internal, "the service failed: \(error)", cause: error)
        }
    }

    /// The same error where the message was a server's answer: that is no fault of the caller's argument. Source:
    /// gRPC, `doc/statuscodes.md`, "Error parsing response proto".
    var ofAnswer: FlightError {
        guard code == .invalidArgument else { return self }
        var error = self
        error.code = .internal
        return error
    }

    /// Reads a server's answer, with the errors of one.
    static func readingAnswer<Value>(
        _ read: () throws(FlightError) -> Value
    ) throws(FlightError) -> Value {
        do throws(FlightError) {
            return try read()
        } catch {
            throw error.ofAnswer
        }
    }
}
