/// The options for a single client call.
public struct FlightCallOptions: Sendable {
    /// Application headers, such as `authorization`.
    public var metadata: FlightMetadata
    /// The timeout for the whole call, which is propagated to the server, or `nil` for no timeout.
    public var timeout: Duration?
    /// The compression for the call's messages, or `nil` to use the client's setting.
    public var compression: FlightCompression?
    /// Whether the call waits for an unreachable server until its timeout instead of failing
    /// immediately.
    public var waitsForReady: Bool
    /// The maximum size of a received message in bytes, or `nil` to use the client's setting.
    public var messageByteCountMax: Int?
    /// The maximum size of a sent message in bytes, or `nil` to use the client's setting.
    public var sentMessageByteCountMax: Int?
    /// The retry policy, or `nil` to use the client's setting.
    public var retry: FlightRetryPolicy?
    /// The hedging policy, or `nil` to disable hedging. It applies only to `getFlightInfo`,
    /// `getSchema`, `pollFlightInfo` and `listActions`.
    public var hedging: FlightHedgingPolicy?

    /// An object that receives the response headers and trailers, or `nil` to discard them. Calls
    /// that return a ``FlightClientStream`` or a ``FlightStream`` ignore this option, because the
    /// stream exposes both.
    public var responseMetadata: FlightResponseMetadata?

    /// How often the call was made before.
    var attemptCount = 0

    /// Creates call options.
    public init(
        metadata: FlightMetadata = FlightMetadata(), timeout: Duration? = nil,
        compression: FlightCompression? = nil, waitsForReady: Bool = false,
        messageByteCountMax: Int? = nil, sentMessageByteCountMax: Int? = nil,
        retry: FlightRetryPolicy? = nil, hedging: FlightHedgingPolicy? = nil,
        responseMetadata: FlightResponseMetadata? = nil
    ) {
        self.metadata = metadata
        self.timeout = timeout
        self.compression = compression
        self.waitsForReady = waitsForReady
        self.messageByteCountMax = messageByteCountMax
        self.sentMessageByteCountMax = sentMessageByteCountMax
        self.retry = retry
        self.hedging = hedging
        self.responseMetadata = responseMetadata
    }
}
