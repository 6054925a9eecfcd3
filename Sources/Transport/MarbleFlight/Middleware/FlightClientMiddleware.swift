/// Client middleware for one call attempt. It can add request headers and observe the response
/// headers and status.
///
/// The factories in ``FlightClientConfiguration/middleware`` create an instance for each attempt,
/// so an instance can hold per-call state. All methods are called on the call's event loop and must
/// not block. Client middleware can't reject a call. The default implementations do nothing.
///
/// Source: Arrow, `cpp/src/arrow/flight/client_middleware.h`.
public protocol FlightClientMiddleware {
    /// Called before the request headers are sent, so that the middleware can add to them.
    /// - Parameter headers: The headers that earlier middleware added. Reserved names (`grpc-…`)
    ///   aren't sent.
    func sendingHeaders(_ headers: inout FlightMetadata)

    /// Called when the response headers arrive. Not called if the attempt ends without headers.
    func receivedHeaders(_ headers: FlightMetadata)

    /// Called once, as the last callback, when the attempt ends. It runs before the caller receives
    /// the result, unless the caller's task was cancelled.
    /// - Parameters:
    ///   - error: The call's status, or the failure that prevented one; `nil` means `OK`.
    ///   - trailers: The response trailers, or empty metadata if none were received.
    func callEnded(_ error: FlightError?, trailers: FlightMetadata)
}

extension FlightClientMiddleware {
    public func sendingHeaders(_ headers: inout FlightMetadata) {}
    public func receivedHeaders(_ headers: FlightMetadata) {}
    public func callEnded(_ error: FlightError?, trailers: FlightMetadata) {}
}

/// Creates the middleware for one call attempt, or returns `nil` for none. Called on the call's
/// event loop.
public typealias FlightClientMiddlewareFactory =
    @Sendable (FlightClientCall) -> (any FlightClientMiddleware)?

/// A call attempt that a client is about to start.
public struct FlightClientCall: Sendable {
    /// The Flight method being called.
    public let method: FlightMethod
    /// The server's `HOST:PORT`, from the client's configuration.
    public let peerName: String
    /// The request headers set so far.
    public let metadata: FlightMetadata
    /// The number of earlier attempts of this call; 0 for the first attempt.
    public let previousAttemptCount: Int
}
