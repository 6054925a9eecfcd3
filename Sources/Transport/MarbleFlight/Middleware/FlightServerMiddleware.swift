/// Server middleware for one call. It can reject the call, add response headers and trailers, and
/// observe the final status.
///
/// The factories in ``FlightServerConfiguration/middleware`` create an instance for each call, so
/// an instance can hold per-call state. All methods are called on the call's event loop and must
/// not block. The default implementations do nothing.
///
/// Source: Arrow, `cpp/src/arrow/flight/server_middleware.h`.
public protocol FlightServerMiddleware {
    /// Called after the caller is authenticated and before the service is invoked.
    /// - Throws: The status with which to reject the call. The service and later middleware are
    ///   then skipped; this middleware and earlier middleware receive ``callEnded(_:)``.
    func callBegins(_ call: FlightCall) throws(FlightError)

    /// Called before the response headers are sent. Not called if the call ends without a response.
    /// - Parameter headers: The headers that the service and earlier middleware set. Reserved names
    ///   (`grpc-…`) aren't sent.
    func sendingHeaders(_ headers: inout FlightMetadata)

    /// Called before the call's status is sent. Not called if the call ends without a response.
    /// - Parameters:
    ///   - trailers: The trailers that the service and earlier middleware set. Reserved names
    ///     (`grpc-…`) aren't sent.
    ///   - status: The call's status; `nil` means `OK`.
    func sendingTrailers(_ trailers: inout FlightMetadata, status: FlightError?)

    /// Called once, as the last callback, when the call ends.
    /// - Parameter error: The status sent to the client, or the reason that none was sent, such as
    ///   `cancelled` by the client or `unavailable` for a broken connection; `nil` means `OK`.
    func callEnded(_ error: FlightError?)
}

extension FlightServerMiddleware {
    public func callBegins(_ call: FlightCall) throws(FlightError) {}
    public func sendingHeaders(_ headers: inout FlightMetadata) {}
    public func sendingTrailers(_ trailers: inout FlightMetadata, status: FlightError?) {}
    public func callEnded(_ error: FlightError?) {}
}

/// Creates the middleware for one call, or returns `nil` for none. Called on the call's event loop,
/// before ``FlightServerMiddleware/callBegins(_:)``.
public typealias FlightServerMiddlewareFactory =
    @Sendable (FlightCall) -> (any FlightServerMiddleware)?
