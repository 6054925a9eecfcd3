public import NIOCore

/// A plain HTTP resource, such as a health check or metrics, that a ``FlightServer`` serves on its
/// port.
///
/// The resource responds to `GET` and `HEAD` over HTTP/1.1 and HTTP/2.
public struct FlightHTTPResource: Sendable {
    /// The request path, such as `/health/live`. A request's query string is ignored.
    public let path: String
    /// The role required on a server that has an authenticator, or `nil` if the resource is public.
    public let requiredRole: FlightRole?
    let respond: @Sendable () async -> FlightHTTPResponse

    /// Creates a resource.
    /// - Parameters:
    ///   - path: The request path, with a leading slash and no query string.
    ///   - requiredRole: The role required on a server that has an authenticator, or `nil` if the
    ///     resource is public.
    ///   - respond: Produces the response to a request. Its task is cancelled when the client
    ///     disconnects.
    public init(
        path: String, requiredRole: FlightRole? = nil,
        respond: @escaping @Sendable () async -> FlightHTTPResponse
    ) {
        self.path = path
        self.requiredRole = requiredRole
        self.respond = respond
    }
}

/// The response of a ``FlightHTTPResource``.
public struct FlightHTTPResponse: Sendable {
    /// The HTTP status, 200 to 599.
    public var status: Int
    /// The body's media type.
    public var contentType: String
    /// The response body. A `HEAD` request receives only its length.
    public var body: ByteBuffer

    /// Creates a response.
    public init(status: Int = 200, contentType: String = "application/json", body: ByteBuffer) {
        self.status = status
        self.contentType = contentType
        self.body = body
    }
}
