public import Logging
import NIOConcurrencyHelpers
public import NIOCore
import NIOHPACK
public import NIOPosix

/// A client of a Flight server.
///
/// The client connects on the first call. It reconnects on the next call after a connection breaks
/// or is closed as idle (``FlightClientConfiguration/connectionIdleMax``). Each call uses the
/// connection with the fewest open calls; bulk calls and small calls use separate connections.
/// Errors identify the server, the failure, and what to check; ``health`` reports the same
/// information between calls.
///
/// ```swift
/// let client = FlightClient(configuration: .init(host: "localhost", port: 5001))
/// let results = try await client.doAction(FlightAction(type: "status"))
/// await client.close()
/// ```
public final class FlightClient: Sendable {
    /// The configuration that the client was created with.
    public let configuration: FlightClientConfiguration
    private let limits: FlightStreamLimits
    /// The headers that every call of a method begins with, by the method's ordinal.
    private let requestHeaders: [HPACKHeaders]
    let pool: ClientPool
    /// The `authorization` header that the server returned for user and password.
    let loginAuthorization = NIOLockedValueBox<String?>(nil)

    /// Creates a client without connecting.
    public init(
        configuration: FlightClientConfiguration,
        eventLoopGroup: any EventLoopGroup = MultiThreadedEventLoopGroup.singleton,
        logger: Logger = Logger(label: "marble.flight.client")
    ) {
        self.configuration = configuration
        self.requestHeaders = FlightMethod.allCases.map { method in
            [
                ":method": "POST", ":scheme": configuration.tls == nil ? "http" : "https",
                ":path": method.path,
                ":authority": configuration.authority, "te": "trailers",
                "content-type": GRPCHeader.contentType, "user-agent": "marble-flight",
                GRPCHeader.acceptEncoding: FlightCompression.accepted,
            ]
        }
        self.pool = ClientPool(
            configuration: configuration, eventLoopGroup: eventLoopGroup, logger: logger)
        self.limits = FlightStreamLimits(
            messageByteCountMax: configuration.messageByteCountMax,
            sentMessageByteCountMax: configuration.sentMessageByteCountMax,
            writeHighWatermark: configuration.writeHighWatermark,
            writeLowWatermark: configuration.writeLowWatermark,
            budget: BufferBudget(byteCountMax: configuration.partialMessagesByteCountMax),
            metrics: pool.metrics, tracing: FlightTracing())
    }

    deinit {
        pool.abandon()
    }

    /// Whether the server can be reached, and if not, why.
    public var health: FlightClientHealth { pool.health }

    /// Tries to connect without a call, if there is no connection and an attempt is allowed.
    func probe() { pool.probe() }

    /// Starts a call with the event-loop API (``FlightStream``).
    ///
    /// This method returns immediately. Messages are buffered until the connection is established.
    /// If the connection fails, the delegate receives the error in
    /// ``FlightStreamDelegate/flightStream(_:closed:)``.
    /// - Parameters:
    ///   - method: The method to call.
    ///   - options: The options for this call.
    ///   - eventLoop: The event loop to bind the stream to, using a connection on that loop, or
    ///     `nil` for the loop of any connection. Use the stream only on its event loop.
    ///   - delegate: The delegate that receives the messages and the final status, on the stream's
    ///     event loop.
    @discardableResult
    public func openStream(
        _ method: FlightMethod, options: FlightCallOptions = FlightCallOptions(),
        on eventLoop: (any EventLoop)? = nil, delegate: any FlightStreamDelegate & Sendable
    ) -> FlightStream {
        openStream(method, options: options, on: eventLoop) { _ in delegate }
    }

    /// Starts a call with the event-loop API, creating the delegate on the stream's event loop.
    /// - Parameters:
    ///   - method: The method to call.
    ///   - options: The options for this call.
    ///   - eventLoop: The event loop to bind the stream to, or `nil` for the loop of any
    ///     connection.
    ///   - makeDelegate: Creates the delegate. Called on the stream's event loop before any other
    ///     event of the stream.
    @discardableResult
    public func openStream(
        _ method: FlightMethod, options: FlightCallOptions = FlightCallOptions(),
        on eventLoop: (any EventLoop)? = nil,
        makeDelegate: @escaping @Sendable (FlightStream) -> any FlightStreamDelegate
    ) -> FlightStream {
        let (stream, connection) = makeStream(method, options: options, on: eventLoop)
        if stream.eventLoop.inEventLoop {
            connection.open(stream, delegate: makeDelegate(stream))
        } else {
            stream.eventLoop.execute {
                connection.open(stream, delegate: makeDelegate(stream))
            }
        }
        return stream
    }

    /// Ends all calls and closes all connections, with a GOAWAY first. The client can't be used afterwards.
    public func close() async {
        await pool.close()
    }

    func makeStream(
        _ method: FlightMethod, options: FlightCallOptions, on eventLoop: (any EventLoop)? = nil
    ) -> (FlightStream, FlightClientConnection) {
        let connection = pool.connection(for: method.lane, on: eventLoop)
        var limits = limits
        if let byteCount = options.messageByteCountMax { limits.messageByteCountMax = byteCount }
        if let byteCount = options.sentMessageByteCountMax {
            limits.sentMessageByteCountMax = byteCount
        }
        let stream = FlightStream(
            method: method, role: .client, eventLoop: connection.eventLoop, limits: limits)
        stream.peerName = connection.peerName
        stream.poolConnection = connection
        stream.waitsForReady = options.waitsForReady
        var headers = requestHeaders[method.ordinal]
        let compression = options.compression ?? configuration.compression
        if compression != .identity {
            headers.add(name: GRPCHeader.encoding, value: compression.rawValue)
            stream.outgoing.startCompressing(compression)
        }
        if let timeout = options.timeout.map({ TimeAmount($0) }) {
            headers.add(name: GRPCHeader.timeout, value: GRPCTimeout.encode(timeout))
            stream.deadline = .now() + timeout
        }
        if options.attemptCount > 0 {
            headers.add(name: GRPCHeader.previousAttempts, value: String(options.attemptCount))
        }
        headers.append(options.metadata)
        if !options.metadata.headers.contains(name: FlightCredentials.authorizationHeader),
            let value = loginAuthorization.withLockedValue({ $0 })
                ?? configuration.authorization?()
        {
            headers.add(name: FlightCredentials.authorizationHeader, value: value)
        }
        if let tracing = limits.tracing {
            stream.span = tracing.startCall(
                method, to: configuration.unixSocketPath ?? configuration.host,
                configuration.unixSocketPath == nil ? configuration.port : nil, &headers)
        }
        stream.headersToSend = headers
        return (stream, connection)
    }
}
