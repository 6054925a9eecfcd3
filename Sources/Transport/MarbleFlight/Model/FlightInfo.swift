public import NIOCore

/// A description of a flight's contents and the endpoints that serve it.
///
/// Source: Arrow, `format/Flight.proto`, message `FlightInfo`.
public struct FlightInfo: Sendable, Hashable {
    /// The schema as an encapsulated IPC message (continuation marker, length, flatbuffer); may be empty.
    public var schema: ByteBuffer
    /// The flight's descriptor. Clients in other languages require one, so a server replaces `nil`
    /// with the requested descriptor, or with an empty command in `ListFlights`.
    public var descriptor: FlightDescriptor?
    /// The endpoints, which together make up the flight.
    public var endpoints: [FlightEndpoint]
    /// The number of rows, or -1 if unknown.
    public var totalRecords: Int64
    /// The number of bytes, or -1 if unknown.
    public var totalBytes: Int64
    /// Whether the endpoints are in the order of the data.
    public var isOrdered: Bool
    /// Application-defined metadata.
    public var appMetadata: ByteBuffer

    /// Creates a flight's information.
    public init(
        schema: ByteBuffer = ByteBuffer(), descriptor: FlightDescriptor? = nil,
        endpoints: [FlightEndpoint] = [], totalRecords: Int64 = -1, totalBytes: Int64 = -1,
        isOrdered: Bool = false, appMetadata: ByteBuffer = ByteBuffer()
    ) {
        self.schema = schema
        self.descriptor = descriptor
        self.endpoints = endpoints
        self.totalRecords = totalRecords
        self.totalBytes = totalBytes
        self.isOrdered = isOrdered
        self.appMetadata = appMetadata
    }
}

/// One part of a flight and the locations that serve it.
public struct FlightEndpoint: Sendable, Hashable {
    /// The ticket to pass to `DoGet`.
    public var ticket: FlightTicket
    /// The locations that serve the ticket, in order of preference. If empty, use the server that
    /// returned this endpoint.
    public var locations: [FlightLocation]
    /// The time at which the ticket expires, if it does.
    public var expiration: FlightTimestamp?
    /// Application-defined metadata.
    public var appMetadata: ByteBuffer

    /// Creates an endpoint.
    public init(
        ticket: FlightTicket, locations: [FlightLocation] = [], expiration: FlightTimestamp? = nil,
        appMetadata: ByteBuffer = ByteBuffer()
    ) {
        self.ticket = ticket
        self.locations = locations
        self.expiration = expiration
        self.appMetadata = appMetadata
    }
}

/// The URI of a Flight service, e.g. `grpc+tcp://host:5001`.
public struct FlightLocation: Sendable, Hashable {
    /// The URI as it was given.
    public var uri: String

    /// Creates a location from a URI.
    public init(uri: String) { self.uri = uri }
    /// Creates a location from a host and port.
    /// - Parameters:
    ///   - host: A host name or IP address. An IPv6 address is enclosed in brackets automatically.
    ///   - port: The TCP port.
    ///   - usesTLS: Whether the scheme is `grpc+tls` instead of `grpc+tcp`.
    public init(host: String, port: Int, usesTLS: Bool = false) {
        let scheme = usesTLS ? "grpc+tls" : "grpc+tcp"
        self.uri = "\(scheme)://\(host.contains(":") ? "[\(host)]" : host):\(port)"
    }
    /// Creates the location of a service on the same machine, which listens on a Unix domain socket
    /// (`grpc+unix`).
    /// - Parameter unixSocketPath: The socket's absolute path.
    public init(unixSocketPath: String) {
        self.uri = "grpc+unix://\(PercentEncoding.encodePath(unixSocketPath))"
    }
}

/// A point in time, represented as in `google.protobuf.Timestamp`.
public struct FlightTimestamp: Sendable, Hashable {
    /// Seconds since 1970-01-01T00:00:00Z.
    public var seconds: Int64
    /// Nanoseconds after that second, 0 to 999,999,999.
    public var nanoseconds: Int32

    /// Creates a timestamp.
    public init(seconds: Int64, nanoseconds: Int32 = 0) {
        self.seconds = seconds
        self.nanoseconds = nanoseconds
    }
}

/// The progress of a long-running query, as returned by `PollFlightInfo`.
public struct FlightPollInfo: Sendable, Hashable {
    /// The results available so far. A server replaces `nil` with a flight that has no endpoints.
    public var info: FlightInfo?
    /// The descriptor for the next poll, or `nil` if the query is complete.
    public var descriptor: FlightDescriptor?
    /// The query's progress from 0.0 to 1.0, if known.
    public var progress: Double?
    /// The time at which the descriptor expires, if it does.
    public var expiration: FlightTimestamp?

    /// Creates a poll response.
    public init(
        info: FlightInfo? = nil, descriptor: FlightDescriptor? = nil, progress: Double? = nil,
        expiration: FlightTimestamp? = nil
    ) {
        self.info = info
        self.descriptor = descriptor
        self.progress = progress
        self.expiration = expiration
    }
}

/// A flight's schema, as returned by `GetSchema`.
public struct FlightSchemaResult: Sendable, Hashable {
    /// The schema as an encapsulated IPC message (continuation marker, length, flatbuffer).
    public var schema: ByteBuffer

    /// Creates a result from an encapsulated IPC message.
    public init(schema: ByteBuffer) { self.schema = schema }
}
