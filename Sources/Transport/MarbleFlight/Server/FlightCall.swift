import NIOConcurrencyHelpers
public import NIOCore
public import Tracing

/// An incoming call, before its first message.
public struct FlightCall: Sendable {
    /// The server's end of the call.
    public let stream: FlightStream

    /// The Flight method that was called.
    public var method: FlightMethod { stream.method }
    /// The request's headers.
    public var metadata: FlightMetadata { stream.metadata }
    /// The client's address.
    public var remoteAddress: SocketAddress? { stream.remoteAddress }
    /// The client's deadline for the call.
    public var deadline: NIODeadline? { stream.deadline }
    /// The context of the call's span, for work that a delegate does for the call; `nil` if the
    /// program has no tracer. Async methods receive it as `ServiceContext.current`.
    public var serviceContext: ServiceContext? { stream.span?.context }
    /// The caller's identity; `nil` on a server without an authenticator.
    public var identity: FlightIdentity? { stream.identity }
}

/// The context of a call to an async method of a ``FlightService``.
public final class FlightCallContext: Sendable {
    /// The Flight method that was called.
    public let method: FlightMethod
    /// The request's headers.
    public let metadata: FlightMetadata
    /// The client's address.
    public let remoteAddress: SocketAddress?
    /// The client's deadline for the call.
    public let deadline: NIODeadline?
    /// The caller's identity; `nil` on a server without an authenticator.
    public let identity: FlightIdentity?

    /// The client's connection; `nil` for a call from within the process, or over HTTP/1.
    package let connection: FlightServerConnection?
    private let account: MemoryAccount?

    /// The caller's part of the server's account.
    package var memory: CallerMemory {
        CallerMemory(
            account ?? .unlimited, owner: MemoryOwner(identity: identity, address: remoteAddress))
    }

    /// The context of the call's span.
    let serviceContext: ServiceContext?

    private struct Answer {
        var headers = FlightMetadata()
        var trailers = FlightMetadata()
        var isChanged = false
        var requestMemory: MemoryReservation?
    }
    private let answer = NIOLockedValueBox(Answer())

    /// On the stream's event loop.
    package init(_ call: FlightCall) {
        connection = call.stream.connection?.serverConnection
        account = call.stream.limits.memory?.account
        method = call.method
        metadata = call.metadata
        remoteAddress = call.remoteAddress
        deadline = call.deadline
        serviceContext = call.serviceContext
        identity = call.identity
    }

    /// The reservation that holds a single request's bytes until the service's method returns. Grow it for what the request
    /// allocates.
    package var requestMemory: MemoryReservation {
        answer.withLockedValue { answer in
            let reservation = answer.requestMemory ?? memory.reservation(for: .statement)
            answer.requestMemory = reservation
            return reservation
        }
    }

    func adopt(_ reservation: MemoryReservation) {
        // A replaced reservation ends outside the lock.
        _ = answer.withLockedValue { exchange(&$0.requestMemory, with: reservation) }
    }

    package func releaseRequestMemory() {
        answer.withLockedValue { $0.requestMemory.take() }?.release()
    }

    /// Checks that the caller has a role. Always succeeds on a server without an authenticator.
    /// - Parameters:
    ///   - role: The required role. A role that covers it is also accepted.
    ///   - what: The operation that requires the role, for the error message.
    /// - Throws: `PERMISSION_DENIED` if the caller lacks the role.
    public func require(_ role: FlightRole, for what: String) throws(FlightError) {
        try identity?.require(role, for: what)
    }

    /// Adds a header to the response. Headers that are added after the first message was written are lost.
    public func addResponseHeader(_ name: String, _ value: String) {
        answer.withLockedValue {
            $0.headers.add(name, value)
            $0.isChanged = true
        }
    }

    /// Adds a trailer, which is sent with the call's status.
    public func addResponseTrailer(_ name: String, _ value: String) {
        answer.withLockedValue {
            $0.trailers.add(name, value)
            $0.isChanged = true
        }
    }

    /// Hands the added headers and trailers to the stream. On its event loop.
    package func apply(to stream: FlightStream) {
        answer.withLockedValue { answer in
            guard answer.isChanged else { return }
            answer.isChanged = false
            stream.responseMetadata = answer.headers
            stream.responseTrailers = answer.trailers
        }
    }
}
