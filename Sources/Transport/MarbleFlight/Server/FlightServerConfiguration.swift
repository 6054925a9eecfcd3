public import CoreMetrics

/// The listening address, limits and security settings of a ``FlightServer``.
public struct FlightServerConfiguration: Sendable {
    /// A host name or IP address. `localhost` listens on 127.0.0.1 and, if IPv6 is available, on
    /// ::1.
    public var host: String
    /// The TCP port. 0 selects a free port; see ``FlightServer/boundPort``.
    public var port: Int
    /// The path of a Unix domain socket to listen on instead of ``host`` and ``port``, for clients on this
    /// machine. Its file is removed when the server shuts down.
    public var unixSocketPath: String?
    /// The maximum size of a received message, in bytes. A larger message fails with
    /// `RESOURCE_EXHAUSTED`.
    public var messageByteCountMax = 64 << 20
    /// The memory budget for partially received messages across all clients, in bytes. A compressed
    /// message needs twice its size, so allow at least twice ``messageByteCountMax``.
    public var partialMessagesByteCountMax = 512 << 20
    /// The compression of responses to clients that accept it. Requests may always use any
    /// ``FlightCompression``.
    public var compression = FlightCompression.identity
    /// The HTTP/2 flow-control window of a stream and of a connection, in bytes.
    public var windowByteCount = 4 << 20
    /// The maximum size of a received HTTP/2 frame, in bytes: 16 KiB to 16 MiB - 1.
    public var frameByteCountMax = 1 << 20
    /// The maximum number of concurrent streams per connection. Multiplied by ``windowByteCount``,
    /// it bounds the data that the server buffers for a connection's unread streams.
    public var concurrentStreamsMax = 256
    /// The maximum number of open connections. The limit of open files (`ulimit -n`) may lower it,
    /// because each connection uses a file descriptor. Further connections are refused as described
    /// for ``connectionsReserved``.
    public var connectionsMax = 4096
    /// The number of connections beyond ``connectionsMax`` that are reserved for health checks and
    /// calls that require ``FlightRole/peer``. Other calls on these connections fail with
    /// `UNAVAILABLE`. When the reserve is exhausted, new connections are closed immediately.
    public var connectionsReserved = 16
    /// The number of file descriptors reserved for the rest of the process when the limit of open
    /// files bounds the connections.
    public var filesReserved = 64
    /// The maximum size of a request's headers as HTTP/2 counts it: names, values and 32 bytes per
    /// header. A larger request fails with `RESOURCE_EXHAUSTED`; more than four times the limit
    /// closes the connection.
    public var headerListByteCountMax = 16 << 10
    /// The maximum number of reset or failed streams in 30 seconds before a client's connection is
    /// closed.
    public var streamResetsMax = 20_000
    /// ``FlightStream/isWritable`` becomes false when more than this many bytes are queued for
    /// sending.
    public var writeHighWatermark = 1 << 20
    /// A stream becomes writable again when at most this many bytes are queued.
    public var writeLowWatermark = 256 << 10
    /// How long a client may be silent before it is sent a keepalive PING; `nil` disables
    /// keepalive.
    public var keepaliveInterval: Duration? = .seconds(60)
    /// How long the server waits after a PING before it closes the connection. Any data from the
    /// client counts as a response.
    public var keepaliveTimeout: Duration = .seconds(20)
    /// The maximum number of PINGs that a client may send in a minute without headers or data. More
    /// PINGs close the connection with `ENHANCE_YOUR_CALM` and the text `too_many_pings`.
    public var pingsPerMinuteMax = 120
    /// How long a connection may be idle before it is closed gracefully (GOAWAY); `nil` means no
    /// limit.
    public var connectionIdleMax: Duration? = .seconds(30 * 60)
    /// The maximum age of a connection, with 10% jitter. An older connection is closed gracefully,
    /// so that clients resolve the servers again; `nil` means no limit.
    public var connectionAgeMax: Duration?
    /// How long calls may continue on a connection that is closing gracefully; `nil` lets them
    /// finish.
    public var connectionGraceMax: Duration?
    /// The timeout for receiving the request of a call with a single request message. It also
    /// applies to the remainder of any message, unless at least a megabyte arrives in that time. On
    /// timeout, the call fails with `DEADLINE_EXCEEDED`.
    public var messageTimeout: Duration = .seconds(60)
    /// The timeout for the TLS handshake and a connection's first bytes: the HTTP/2 preface, or the
    /// head of an HTTP/1.1 request.
    public var handshakeTimeout: Duration = .seconds(10)
    /// The maximum size of a plain HTTP request body, in bytes. It also limits the total size of
    /// the results of an action called over plain HTTP.
    public var httpBodyByteCountMax = 8 << 20
    /// The timeout for receiving a plain HTTP request, and for the client to read the response.
    public var httpTimeout: Duration = .seconds(30)
    /// How long an HTTP/1.1 connection may wait for its next request.
    public var httpIdleTimeout: Duration = .seconds(60)
    /// The metrics backend; `nil` uses the program's `MetricsSystem`.
    public var metricsFactory: (any MetricsFactory)?
    /// The server's health, as the gRPC health service reports it. Each server has its own
    /// instance.
    public var health = FlightHealth()
    /// The pages that are served to `GET` requests on the same port.
    public var resources: [FlightHTTPResource] = []
    /// The host names by which browsers may address the server, besides IP addresses and `localhost`; `nil`: any name.
    ///
    /// Set it for a server without TLS and authentication. Otherwise any web page can reach the server by resolving its own name
    /// to the server's address (DNS rebinding). Requests of other clients are not affected.
    public var browserHosts: [String]?
    /// The TLS settings of the port; `nil` leaves all traffic unencrypted.
    public var tls: FlightServerTLS?
    /// Authenticates callers: each call must come from a known caller, with a role that covers
    /// ``FlightService/requiredRole(for:metadata:)``. `nil` disables authentication and
    /// authorization.
    public var authenticator: (any FlightAuthenticator)?
    /// The middleware of each call, including actions over plain HTTP, created and called in this
    /// order. Middleware is not created for calls that the ``authenticator`` rejects, or for gRPC
    /// health and reflection calls. For handshakes it runs before the caller is authenticated.
    public var middleware: [FlightServerMiddlewareFactory] = []
    /// The options for connections from other nodes of a cluster; `nil` to treat them like any client's.
    package var link: FlightLinkOptions?
    /// Another protocol that clients may speak on the port.
    package var guest: GuestProtocol?
    /// The paths that accept bodies of any format over plain HTTP.
    package var upload: HTTPUploadRoute?
    /// The account that the requests and connections of clients are charged to.
    package var account: MemoryAccount?

    /// Creates a configuration with default settings.
    public init(host: String = "localhost", port: Int = 0) {
        self.host = host
        self.port = port
    }

    /// Creates a configuration for local clients, with default settings.
    /// - Parameter unixSocketPath: The path of the socket, which clients address as
    ///   `grpc+unix://PATH`. Any process with write permission on it can connect.
    public init(unixSocketPath: String) {
        self.init()
        self.unixSocketPath = unixSocketPath
    }
}
