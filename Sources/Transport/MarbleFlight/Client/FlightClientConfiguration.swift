public import CoreMetrics
package import NIOCore

/// The server address and connection settings of a ``FlightClient``.
public struct FlightClientConfiguration: Sendable {
    /// The server's host name or IP address. The client tries every address that a name resolves
    /// to.
    public var host: String
    /// The server's TCP port.
    public var port: Int
    /// The path of a Unix domain socket to connect to instead of ``host`` and ``port``.
    public var unixSocketPath: String?
    /// The TLS configuration, or `nil` for plaintext.
    public var tls: FlightClientTLS?
    /// Provides the `authorization` header (`Bearer …`) for calls that don't set one. Called for
    /// each call, from any thread. Not used after ``FlightClient/login(user:password:options:)``,
    /// which supplies the header.
    public var authorization: (@Sendable () -> String?)?
    /// The maximum number of connections for small calls. The client opens another connection when
    /// all are busy, and assigns each call to the one with the fewest open calls.
    public var connectionCount = 1
    /// The maximum number of connections for `DoGet`, `DoPut` and `DoExchange`, whose bulk data
    /// would delay small calls on a shared connection. If 0, bulk calls share the connections of
    /// small calls.
    public var bulkConnectionCount = 1
    /// The timeout for establishing a connection, from name resolution to the server's first HTTP/2
    /// frame.
    public var connectTimeout: Duration = .seconds(5)
    /// The number of consecutive connection failures that opens the circuit breaker. Calls then
    /// fail immediately until the ``reconnectBackoff`` delay has elapsed (see
    /// ``FlightClientHealth/Circuit``). With `Int.max`, every call tries to connect.
    public var connectFailuresToPause = 3
    /// The backoff after connection failures.
    public var reconnectBackoff = FlightBackoff()
    /// The TCP keepalive settings, or `nil` to disable TCP keepalive.
    public var tcpKeepalive: FlightTCPKeepalive? = FlightTCPKeepalive()
    /// The maximum size of a received message, in bytes.
    public var messageByteCountMax = 256 << 20
    /// The maximum size of a sent message, in bytes. A larger message fails its call. The default,
    /// the Protobuf limit, is also the highest supported value.
    public var sentMessageByteCountMax = Int(Int32.max)
    /// The retry policy for calls whose options don't specify one.
    public var retry = FlightRetryPolicy()
    /// The throttle that suspends retries while too many calls fail.
    public var retryThrottle = FlightRetryThrottle()
    /// The memory limit for partially received messages across all calls, in bytes.
    public var partialMessagesByteCountMax = 1 << 30
    /// The compression for request messages, unless a call's options override it. A server that
    /// doesn't support it responds with `UNIMPLEMENTED`. Responses may use any
    /// ``FlightCompression`` encoding.
    public var compression = FlightCompression.identity
    /// The HTTP/2 flow-control window of each stream and each connection, in bytes.
    public var windowByteCount = 4 << 20
    /// The maximum size of a received HTTP/2 frame in bytes, from 16 KiB to 16 MiB - 1.
    public var frameByteCountMax = 1 << 20
    /// The number of buffered outbound bytes above which ``FlightStream/isWritable`` becomes false.
    public var writeHighWatermark = 1 << 20
    /// The number of buffered outbound bytes at or below which a stream becomes writable again.
    public var writeLowWatermark = 256 << 10
    /// How long the server may be silent during open calls before the client sends a keepalive
    /// PING, or `nil` to disable PINGs. The interval doubles if the server closes a connection with
    /// `too_many_pings`.
    public var keepaliveInterval: Duration?
    /// How long the client waits after a PING before it closes the connection. Any data from the
    /// server counts as a response.
    public var keepaliveTimeout: Duration = .seconds(20)
    /// How long a connection may be idle before the client closes it gracefully (GOAWAY), or `nil`
    /// to keep it until the server closes it. The next call opens a new connection.
    ///
    /// The default matches gRPC's own clients (C++, Go, Java). A client that makes occasional calls
    /// keeps its connections, and an abandoned client doesn't hold connections on servers that have
    /// no idle timeout, such as gRPC's.
    public var connectionIdleMax: Duration? = .seconds(30 * 60)
    /// The middleware factories. Middleware is created for each call attempt and invoked in this
    /// order.
    public var middleware: [FlightClientMiddlewareFactory] = []
    /// Makes connections that have no socket, on an event loop; ``host`` then only names the server.
    package var carrier: (@Sendable (any EventLoop) -> CarriedConnection)?
    /// Opens the connections to ``host`` and ``port``; `nil` for TCP sockets.
    package var connector: (any FlightConnector)?
    /// The options for a connection to another node of a cluster; `nil` for an ordinary client.
    package var link: FlightLinkOptions?
    /// The factory for the client's metrics, or `nil` to use the global `MetricsSystem`.
    public var metricsFactory: (any MetricsFactory)?

    /// Creates a configuration with the defaults.
    public init(host: String, port: Int) {
        self.host = host
        self.port = port
    }

    /// Creates a default configuration for the server at a location.
    /// - Parameter location: `grpc+tcp://HOST:PORT`, `grpc+tls://HOST:PORT`, or
    ///   `grpc+unix:///PATH`.
    /// - Throws: `invalidArgument` if the location isn't a server address.
    public init(location: FlightLocation) throws(FlightError) {
        guard let address = location.address else { throw .noServer(at: location) }
        self.init(host: address.host, port: address.port)
        unixSocketPath = address.unixSocketPath
        if address.usesTLS { tls = FlightClientTLS() }
    }
}
