public import CoreMetrics

/// Where a ``FlightServer`` listens, and what it allows its clients.
public struct FlightServerConfiguration: Sendable {
    /// A name or address; `localhost` listens on both 127.0.0.1 and ::1 where IPv6 exists.
    public var host: String
    /// A TCP port; 0 takes a free one, see ``FlightServer/boundPort``.
    public var port: Int
    /// The path of a Unix domain socket to listen on instead of ``host`` and ``port``, for clients on this
    /// machine. Its file is removed when the server shuts down.
    public var unixSocketPath: String?
    /// The longest message that is taken; a longer one gets `RESOURCE_EXHAUSTED`. Bytes.
    public var messageByteCountMax = 64 << 20
    /// The memory for messages that have arrived in part, of all clients together. Bytes. A compressed message
    /// needs twice its own: give at least that of ``messageByteCountMax``.
    public var partialMessagesByteCountMax = 512 << 20
    /// How answers are compressed to clients that accept it. Requests may always be compressed, in any
    /// way of ``FlightCompression``.
    public var compression = FlightCompression.identity
    /// The HTTP/2 window of a stream and of a connection: what a client may send ahead. Bytes.
    public var windowByteCount = 4 << 20
    /// The largest HTTP/2 frame that is taken. Bytes, 16 KiB to 16 MiB - 1.
    public var frameByteCountMax = 1 << 20
    /// The streams that one connection may have open at a time. Times ``windowByteCount``, it bounds
    /// what a connection can make the server hold of streams that aren't read from.
    public var concurrentStreamsMax = 256
    /// The connections that may be open at a time, or fewer where the process may have too few files open
    /// (`ulimit -n`): each is a file. More are refused: ``connectionsReserved`` says how.
    public var connectionsMax = 4096
    /// How many connections beyond ``connectionsMax`` are accepted for calls that need ``FlightRole/peer``,
    /// and for health checks. Other calls on them get `UNAVAILABLE`, as the server is full. When all of them
    /// are in use, further connections are closed at once.
    public var connectionsReserved = 16
    /// How many open files are left to the rest of the process when the limit of open files bounds the
    /// connections.
    public var filesReserved = 64
    /// The size of a request's headers, counted as HTTP/2 does: names, values, and 32 bytes for each. More
    /// gets `RESOURCE_EXHAUSTED`; more than four times as much ends the connection.
    public var headerListByteCountMax = 16 << 10
    /// How many streams a client may reset, or have fail, in 30 seconds before its connection is closed.
    public var streamResetsMax = 20_000
    /// A stream isn't ``FlightStream/isWritable`` while more than this waits to be sent. Bytes.
    public var writeHighWatermark = 1 << 20
    /// It is writable again when no more than this waits. Bytes.
    public var writeLowWatermark = 256 << 10
    /// How long a client may be silent before it is sent a keepalive PING; `nil`: forever.
    public var keepaliveInterval: Duration? = .seconds(60)
    /// How long the client may stay silent after the PING before the connection is closed; anything that it
    /// sends counts as an answer.
    public var keepaliveTimeout: Duration = .seconds(20)
    /// How many PINGs a client may send in a minute in which no headers or data travel. More end its connection
    /// with `ENHANCE_YOUR_CALM` and the text `too_many_pings`.
    public var pingsPerMinuteMax = 120
    /// How long a connection may be without calls before it is closed gracefully (GOAWAY); `nil`: forever.
    public var connectionIdleMax: Duration? = .seconds(30 * 60)
    /// How old a connection may become, give or take a tenth, before it is closed gracefully, so that clients
    /// look up the servers again; `nil`: there is no limit.
    public var connectionAgeMax: Duration?
    /// How long the calls of a connection that is closed gracefully may go on; `nil`: to their end.
    public var connectionGraceMax: Duration?
    /// How long the request message of a call with exactly one may take to arrive. Also how long the rest of
    /// any message may take, unless at least a megabyte of it came in that time. Then the call ends with
    /// `DEADLINE_EXCEEDED`.
    public var messageTimeout: Duration = .seconds(60)
    /// How long a connection may take for the TLS handshake and its first bytes: the HTTP/2 preface, or an
    /// HTTP/1.1 request's head.
    public var handshakeTimeout: Duration = .seconds(10)
    /// The longest body of a plain HTTP request; the results of an action that is asked for by plain HTTP
    /// may have as many together. Bytes.
    public var httpBodyByteCountMax = 8 << 20
    /// How long a plain HTTP request may take to arrive, and its answer to be taken.
    public var httpTimeout: Duration = .seconds(30)
    /// How long an HTTP/1.1 connection may wait for its next request.
    public var httpIdleTimeout: Duration = .seconds(60)
    /// Where the server's metrics go; `nil`: where the program's do (`MetricsSystem`).
    public var metricsFactory: (any MetricsFactory)?
    /// The server's health, as the gRPC health service reports it; each server has one of its own.
    public var health = FlightHealth()
    /// The pages that are served to `GET` requests on the same port.
    public var resources: [FlightHTTPResource] = []
    /// The host names by which browsers may address the server, besides IP addresses and `localhost`; `nil`: any name.
    ///
    /// Set it for a server without TLS and authentication. Otherwise any web page can reach the server by resolving its own name
    /// to the server's address (DNS rebinding). Requests of other clients are not affected.
    public var browserHosts: [String]?
    /// TLS on the same port; `nil`: everything travels in the clear.
    public var tls: FlightServerTLS?
    /// Authenticates callers: each call must come from a known caller, with a role that covers
    /// ``FlightService/requiredRole(for:metadata:)``. `nil`: everyone may do everything.
    public var authenticator: (any FlightAuthenticator)?
    /// The middleware of each call, also of actions over plain HTTP, made and called in this order. It isn't
    /// made for calls that the ``authenticator`` refuses, nor for gRPC's health and reflection; for
    /// handshakes it is called before the caller is authenticated.
    public var middleware: [FlightServerMiddlewareFactory] = []

    /// Makes a configuration with the defaults.
    public init(host: String = "localhost", port: Int = 0) {
        self.host = host
        self.port = port
    }

    /// Makes a configuration for clients on this machine, with the defaults.
    /// - Parameter unixSocketPath: Where the socket is made, which clients call as `grpc+unix://PATH`. Every
    ///   process that may write to it may connect.
    public init(unixSocketPath: String) {
        self.init()
        self.unixSocketPath = unixSocketPath
    }
}
